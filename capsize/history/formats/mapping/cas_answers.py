"""Decide whether each cas of a log swapped, and what it found. No reader interprets the fields around a cas.

Only the whole log shows what such a field means: programs fill it for all operations, only on success or only on
failure, and with null or false where they have no answer. If the log does not show it, the documented meaning counts,
and the other one becomes an `OtherReading`: the log is refused if its verdict depends on the choice.
"""

from collections.abc import Mapping, Sequence, Set
from dataclasses import dataclass
from typing import Any, NamedTuple

from capsize.history.formats.mapping.field_names import is_flag_name, may_be_found_value, part_of
from capsize.history.formats.mapping.omissions import Omissions
from capsize.history.formats.mapping.options import Chosen, blank, open_part, open_word, option, segments
from capsize.history.formats.mapping.raw_answers import NO_FIELD
from capsize.history.formats.mapping.vocabulary import CONDITIONS, DENIALS, ZEROS, Part, plain
from capsize.history.previous import Previous
from capsize.history.recording import OtherReading

ABSENT, EXISTS = Previous(None), Previous(None, is_exact=False)
MAX_ERRORS = 3
"""Each error that may mean a mismatch reads the file again."""


class Cas(NamedTuple):
    """The arguments of a cas, and its fields as `fields_result` describes them."""

    old: Any
    new: Any
    applied: bool | None = None
    ended: bool | None = None
    found: bool | None = None
    previous: Any = NO_FIELD
    failed: tuple[str, str] | None = None

    @property
    def is_blank(self) -> bool:
        """Whether the cas reports no previous value."""
        return self.previous is None or self.previous is NO_FIELD

    @property
    def found_another_value(self) -> bool:
        """Whether the previous value is more than a filler or a copy of an argument."""
        return not self.is_blank and self.previous not in (self.old, self.new, *ZEROS)

    @property
    def answer(self) -> bool | None:
        """Whether the cas swapped, if its own record says so."""
        if self.failed:
            return False
        return self.ended if self.applied is None else self.applied


@dataclass(frozen=True, slots=True)
class CasLog:
    """The log around some cas: the `names` of its fields, and the values that its clients have `written`.

    `is_table`: an ok cas needs an answer; in events, ok means that it swapped.
    `writes_have_previous`: other operations fill the field for the previous value.
    """

    names: Mapping[Part, str]
    chosen: Chosen
    omitted: Omissions
    written: Set[Any]
    is_table: bool
    writes_have_previous: bool


class NoAnswer(ValueError):
    """The log does not say whether `cas` swapped."""

    def __init__(self, problem: str, cas: Cas) -> None:
        super().__init__(problem)
        self.cas = cas


def may_be_mismatch(reason: Any) -> bool:
    """Return whether the outcome or the error of a cas that is not ok may mean that it found another value."""
    return plain(reason) in (*DENIALS, "fail", "failed") or reason == "" or bool(CONDITIONS.search(str(reason)))


def cas_meanings(operations: Sequence[Cas], log: CasLog) -> list[tuple[bool, Previous | None]]:
    """Return whether each cas swapped, and what else it says about the value before it. Raises NoAnswer."""
    swaps = _Swaps(operations, log)
    swapped = list(map(swaps.of, operations))
    log.omitted.readings += _readings_of_values(log) + swaps.other_readings()
    successes = [cas for cas, flag in zip(operations, swapped, strict=True) if flag]
    failures = [cas for cas, flag in zip(operations, swapped, strict=True) if not flag]
    values = _FoundValues(successes, failures, swaps, log)
    return [
        (flag, values.of_success(cas) if flag else values.of_failure(cas))
        for cas, flag in zip(operations, swapped, strict=True)
    ]


class _Swaps:
    """Says whether a cas swapped. The first that speaks counts: its flag, its outcome, `found`, the previous value."""

    def __init__(self, operations: Sequence[Cas], log: CasLog) -> None:
        self.operations, self.log = operations, log
        self.by_found = self._does_found_mean_swapped()
        self.by_previous = False
        """Whether only the previous value shows that some cas did not swap."""
        self._has_flags = self.by_found or any(cas.applied is not None for cas in operations)
        self._has_mismatches = any(cas.answer is False and cas.applied is None for cas in operations)
        self._has_values = not all(cas.is_blank for cas in operations)
        self._successes_have_values = any(not cas.is_blank and cas.previous == cas.old for cas in operations)
        self._doubtful: list[Cas] = []
        """The cas whose previous value is empty or their new one, and that have no other answer."""

    def _does_found_mean_swapped(self) -> bool:
        """Return whether `found` answers the cas. Otherwise it says whether the key existed, or nothing."""
        names, chosen = self.log.names, self.log.chosen
        flagged = [cas for cas in self.operations if cas.found is not None]
        if not flagged or "applied" in names or chosen.function is not None:
            return False
        if self.log.omitted.failed_cas_found_key or any(cas.found and cas.answer is False for cas in flagged):
            return False
        if any(cas.found is not False and cas.found_another_value for cas in self.operations):
            return False
        if part_of(names.get("found", "found")) != "found":  # the user's choice, such as `--field found=matched`
            return True
        return chosen.answer("") not in ("true", "nothing") and all(cas.answer is None for cas in self.operations)

    def of(self, cas: Cas) -> bool:
        """Return whether a cas swapped. Raises NoAnswer."""
        if self.by_found and cas.found is not None:
            return cas.found
        if cas.answer is not None:
            return cas.answer
        is_ok_enough = self._has_mismatches and not self._has_flags
        may_be_value_after = cas.previous == cas.new != cas.old and not self._successes_have_values
        if not (cas.is_blank or may_be_value_after or is_ok_enough):
            return self._by_previous(cas)
        if (meaning := self.log.chosen.answer(None)) in ("true", "false", "ok"):
            return meaning != "false"
        if is_ok_enough:
            return True
        if meaning == "nothing" or (cas.previous is not NO_FIELD and self.log.chosen.function is not None):
            return self._by_previous(cas)
        return self._without_answer(cas)

    def _by_previous(self, cas: Cas) -> bool:
        swapped = cas.old is None if cas.is_blank else bool(cas.previous == cas.old)
        self.by_previous |= not swapped
        return swapped

    def _without_answer(self, cas: Cas) -> bool:
        """Return whether a cas swapped although none of its fields says so. Raises NoAnswer."""
        names, omitted = self.log.names, self.log.omitted
        advice = open_word(None, "true", "false", *(["nothing"] if self._has_values else []))
        is_answer = "previous" in names and names["previous"] == names.get("result")
        field = f"--field {blank('applied', 'previous')}={blank('NAME')}"
        if self._has_flags and not is_answer:
            if self.by_found:
                advice += f", or if another field has the answers, {field}"
            raise NoAnswer(f"this cas has no answer, but others have one; say what it means: {advice}", cas)
        if self._has_values or self._has_flags:
            self._doubtful.append(cas)
            return self._by_previous(cas)
        if self.log.is_table and not (cas.previous is None and cas.old is None):
            unread = {part_of(name) for name in omitted.fields if "." in name}
            if "outcome" not in names or unread & {None, "found", "applied", "result"}:
                raise NoAnswer(f"cas answered None; expected true or false: {field}, or {advice}", cas)
            note = f"a cas without an answer counts as swapped; if a field has it, add {field}"
            if note not in omitted.other:
                omitted.other.append(note)
        return True

    def other_readings(self) -> list[OtherReading]:
        """Return the readings in which another field says whether a cas swapped."""
        readings = self._readings_of_blanks()
        if "applied" not in self.log.names and all(cas.applied is None for cas in self.operations):
            return self._readings_of_unread_flags() or self._readings_of_outcome() + readings
        return readings

    def _readings_of_blanks(self) -> list[OtherReading]:
        """An empty previous value means an absent key, unless only successes or only failures fill the field."""
        is_on_all = self._successes_have_values and any(cas.found_another_value for cas in self.operations)
        if is_on_all or not self._doubtful:
            return []
        question = (
            f"the verdict depends on a cas whose {self.log.names.get('previous')!r} is empty or its new value; say "
            f"whether that is what it found, or whether it swapped: {open_word(None, 'nothing', 'true', 'false')}"
        )
        if is_flag_name(outcome := self.log.names.get("outcome", "")):
            question += f"; or if {outcome!r} says that a cas swapped, add {option('applied', outcome)}"
        meaning = "false" if self._successes_have_values else "true"
        if_valid = any(cas.old is not None for cas in self._doubtful)
        return [OtherReading(question, words={"": meaning}, if_valid=if_valid)]

    def _readings_of_outcome(self) -> list[OtherReading]:
        """`ok: false` is an unknown outcome, and `found` is the answer, unless the outcome is the answer."""
        names, outcome = self.log.names, self.log.names.get("outcome")
        denials = [word for f, word in self.log.omitted.reasons if f == "cas" and plain(word) in (*DENIALS, "")]
        if outcome and denials:
            question = (
                f"the verdict depends on whether {outcome!r} says that a cas swapped; if so, add "
                f"{option('applied', outcome)}; if not, {open_word(denials[0], 'info', 'fail')}"
            )
            return _as_flag(outcome, question)
        if not self.by_found or part_of(names["found"]) != "found":
            return []
        flags = {cas.found for cas in self.operations}
        is_shown = any(cas.found == (cas.old is None) and True in flags for cas in self.operations)
        question = (
            f"the verdict depends on whether {names['found']!r} says that a cas swapped; if so, add "
            f"{option('applied', names['found'])}; if an ok cas has swapped, "
        )
        by_outcome = option("applied", outcome) if outcome else "--word =true"
        question += by_outcome + ("; if its previous value says it, --word =nothing" if self._has_values else "")
        readings = _as_flag(outcome, question) if outcome else [OtherReading(question, words={"": "true"})]
        if self._has_values:
            readings.append(OtherReading(question, words={"": "nothing"}))
        return [reading._replace(if_valid=not is_shown) for reading in readings]

    def _readings_of_unread_flags(self) -> list[OtherReading]:
        readings: list[OtherReading] = []
        for name in self.log.omitted.fields:
            if is_flag_name(name) or name == "result":
                advice = open_part(name, "applied", "ignore")
                readings += _as_flag(
                    name, f"the verdict depends on whether {name!r} says that a cas swapped; add {advice}"
                )
        return readings


def _as_flag(name: str, question: str) -> list[OtherReading]:
    """Return the readings in which a field says whether a cas swapped; a program may leave out true or false."""
    return [OtherReading(question, (("applied", name),), {"": word}) for word in ("true", "false")]


def _readings_of_values(log: CasLog) -> list[OtherReading]:
    """Return the readings in which an unread field, or one beside an error, says what a cas found."""
    if log.chosen.ignores("previous"):
        return []
    readings: list[OtherReading] = []
    for name in filter(may_be_found_value, log.omitted.fields) if "previous" not in log.chosen.fields else ():
        question = (
            f"the verdict depends on {name!r}, which was not read; if it says the value that a cas found, add "
            f"{option('previous', name)}; if not, {option('ignore', name)}"
        )
        readings.append(OtherReading(question, (("previous", name),)))
    if readings or "found" in log.names or "previous" in log.names:
        errors = (part for f, error in log.omitted.reasons if f == "cas" for part in segments(error))
        for word in list(dict.fromkeys(filter(CONDITIONS.search, errors)))[:MAX_ERRORS]:
            advice = open_word(word, "false", "fail", "info")
            question = f"the verdict depends on the meaning of the error {word[:60]!r}; add {advice}"
            readings.append(OtherReading(question, words={word: "false"}))
    return readings


class _FoundValues:
    """Says what a cas found, as far as `found` and the previous value add to whether it swapped."""

    def __init__(self, successes: Sequence[Cas], failures: Sequence[Cas], swaps: _Swaps, log: CasLog) -> None:
        self.successes, self.failures, self.log = successes, failures, log
        is_explicit = log.chosen.function is not None
        self._has_values = is_explicit or swaps.by_previous or any(cas.found_another_value for cas in failures)
        is_flag = swaps.by_found or log.names.get("found") == log.names.get("applied")
        self._checks_found = not is_flag and (is_explicit or self._does_found_mean_exists())
        self._blank_is_absent = "nothing" in (log.chosen.answer("null"), log.chosen.answer(None))
        self._note_unchecked_values()

    def _does_found_mean_exists(self) -> bool:
        """Return whether `found` is more than a filler, or a copy of the flag that says whether the cas swapped."""
        if not any(cas.found is False for cas in self.failures) or any(cas.found for cas in self.failures):
            return True
        name, omitted = self.log.names["found"], self.log.omitted
        creations = {cas.found for cas in self.successes if cas.old is None}
        changes = {cas.found for cas in self.successes if cas.old is not None}
        if False not in changes and ("found" in self.log.chosen.fields or (True in changes and False in creations)):
            return True
        if self.log.chosen.ignores("previous"):
            return False
        omitted.other.append(
            f"not checked: {name!r} is false for every cas that did not swap, so it is no answer there"
        )
        if False not in changes and not self._has_values:
            question = (
                f"the verdict depends on {name!r} of a cas that did not swap; if it says whether the key existed, add "
                f"{option('found', name)}; if not, {option('ignore', name)}"
            )
            omitted.readings.append(OtherReading(question, (("found", name),), if_invalid=False))
        return False

    def _note_unchecked_values(self) -> None:
        """Note the failures whose previous value may be an answer, and is not checked."""
        name, omitted = self.log.names.get("previous"), self.log.omitted
        unchecked = [cas for cas in self.failures if self.of_failure(cas) is None and cas.old != cas.previous]
        is_for_writes = self.log.writes_have_previous and all(cas.is_blank for cas in (*self.successes, *self.failures))
        if name is None or not unchecked or is_for_writes or self.log.chosen.ignores("previous"):
            return
        omitted.other.append(f"not checked: {name!r} of a cas that did not swap is empty or its argument")
        if any(cas.is_blank for cas in unchecked):
            question = (
                f"the verdict depends on a cas that did not swap, and whose {name!r} is empty; if the key was absent, "
                "add --word null=nothing; if such a cas reports no value, --field ignore=previous"
            )
            omitted.readings.append(OtherReading(question, words={"null": "nothing"}, if_invalid=False))

    def of_success(self, cas: Cas) -> Previous | None:
        """Return the value that a cas claims to have replaced, if that is not its old one."""
        if cas.found_another_value and cas.previous in self.log.written:
            return Previous(cas.previous)
        if cas.found_another_value:
            self.log.omitted.add_answer("cas", cas.previous)
        return None

    def of_failure(self, cas: Cas) -> Previous | None:
        """Return what a cas that did not swap found."""
        if self._checks_found and cas.found is False:
            return ABSENT
        if self._has_values and not cas.is_blank:
            return Previous(cas.previous)
        if self._checks_found and cas.found:
            return EXISTS
        if cas.is_blank and (self._blank_is_absent or (self._has_values and cas.previous is None)):
            return ABSENT if "previous" in self.log.names else None
        return None
