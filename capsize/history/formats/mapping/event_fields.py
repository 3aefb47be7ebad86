"""Name the fields and words of an event as capsize does: `output` is the result; `--field` and `--word` say more."""

from collections import Counter
from collections.abc import Mapping
from functools import lru_cache
from pathlib import Path
from typing import Any, NamedTuple

from capsize.errors import HistoryError, UsageError
from capsize.history.formats.append_answers import OWN_FIELD
from capsize.history.formats.jepsen.edn_values import is_transaction
from capsize.history.formats.mapping.cas_answers import may_be_mismatch
from capsize.history.formats.mapping.event_errors import DENIED_LOOKUPS, LOOKUPS, answer_to_no_key
from capsize.history.formats.mapping.field_names import is_further_name, part_of
from capsize.history.formats.mapping.omissions import Omissions, shown
from capsize.history.formats.mapping.options import READS, Chosen, blank, fields_beside, open_word, opened, scoped
from capsize.history.formats.mapping.raw_answers import NO_FIELD, entries_of, fields_result
from capsize.history.formats.mapping.vocabulary import (
    DENIALS,
    NO_ERROR,
    NOTHING,
    OUTCOMES,
    PARTS,
    TRUTHS,
    VERSIONS,
    Part,
    means_absent,
    plain,
)
from capsize.history.operation import OUTCOME_CODES, freeze
from capsize.history.previous import CHANGES

OWN = frozenset({
    "capsize", "index", "time", "time_ns", "process", "type", "f", "key", "value", "result", "error", "node", "final",
    "final?", "meta",
})  # fmt: skip
"""The fields of events in capsize's own histories and in Jepsen's."""
NEMESES = ("nemesis", ":nemesis")
_NAMES = {"client": "process", "op": "f", "outcome": "type", "start": "time", "end": "time"}
_HEAD: tuple[Part, ...] = ("client", "op", "outcome")
_ON_CALLS = frozenset({"key", "value", "old"})
_FLAGS: tuple[Part, ...] = ("found", "applied", "deleted")
_ABOUT_BEFORE: tuple[Part, ...] = ("previous", *_FLAGS)
_ON_ANSWERS = frozenset({"result", "error", *_ABOUT_BEFORE})
_CONFIRMING = frozenset({"write", "put", "append", "enqueue", "delete", "release"})
"""Operations whose answers are no values that they read."""
_TYPES = ("ok", "fail", "info")
"""The types of completions, in the order of their codes."""
_RENUMBERED = 10**9
"""Added to the number of a process whose operation `--word` made unknown."""


@lru_cache(1024)
def other_name(field: str) -> str:
    """Return which part of an event a field with another name has; "" if it has none."""
    part = "" if field in OWN else PARTS.get(plain(field)) or part_of(field)
    if part in (*_ABOUT_BEFORE, "op"):
        return str(part)
    return part if part in ("key", "value", "result", "old", "client") and not is_further_name(field) else ""


def may_matter(field: str) -> bool:
    """Return whether an unread field may change a verdict; ids, comments and nodes do not."""
    return part_of(field) not in ("ignore", "node", "client", "duration") or plain(field.rpartition(".")[2]) in VERSIONS


class Settled(NamedTuple):
    """The answer on a line of Jepsen's that a word has settled. Unlike its :value, it never contains a key."""

    answer: Any


class Apart(NamedTuple):
    """An answer in a field of its own, which may lack the key that the `value` on its line has."""

    answer: Any
    value: Any


class EventNames:
    """Gives the events of one file our names and words.

    With `own`, events have the answer in `result`, as in `history.jsonl`. Jepsen's events have it in `value`.
    """

    def __init__(self, path: Path, chosen: Chosen, omitted: Omissions, *, own: bool) -> None:
        for field_path in chosen.fields.get("duration", ()):
            problem = f"{path} has an event for each call and each answer, which say how long it took"
            raise UsageError(f"{field_path.option}: {problem}; leave this option out")
        self.path, self.chosen, self.omitted, self.own = path, chosen, omitted, own
        omitted.names |= {part: chosen.fields[part][0].path for part in _ABOUT_BEFORE if part in chosen.fields}
        self._paths = chosen.paths
        self._nameless = False
        """Whether calls have no process, so that their answers have none either."""
        self._ended = Counter[Any]()

    def is_marker(self, event: Mapping[str, Any], line: int) -> bool:
        """Return whether a record without a process only marks a phase or describes the run; it is noted."""
        if "process" in event:
            return False
        kind = str(event.get("type")).removeprefix(":")
        self._nameless = self._nameless or kind == "invoke"
        if kind == "info" and is_transaction(event.get("value")):  # it has no call
            return False
        if kind in ("invoke", "ok", "fail") or (self._nameless if kind == "info" else "f" in event):
            return False
        self.omitted.skipped.append(line)
        return True

    def renamed(self, event: Mapping[str, Any], line: int) -> dict[str, Any] | None:
        """Return an event with only our names for its fields; None if it is no part of an operation."""
        named = {name: item for name, item in event.items() if name in OWN}
        others = [name for name in event if name not in OWN] if len(named) < len(event) else []
        if "error" in named and self.chosen.ignores("error"):
            del named["error"]
        unread = [name for name in others if not self._take(named, event, name)]
        for part in _HEAD:
            self._take_chosen(named, event, part)
        if named.get("process") in NEMESES:
            return named
        meaning = self.chosen.answer(named.get("type")) if "type" in named else None
        if meaning == "invoke":
            named["type"], meaning = meaning, None
        if meaning is None and self.is_marker(named, line):
            return None
        if self.chosen.operations and "f" in named:
            named["f"] = self.chosen.operation(named["f"])
            if named["f"] == "ignore":
                return None
        self.omitted.fields.update(dict.fromkeys(unread))
        self._interpret(named, event, meaning, line)
        return named

    def _take(self, named: dict[str, Any], event: Mapping[str, Any], name: str) -> bool:
        """Read a field by the table of names; return False if nothing reads or ignores it."""
        part = other_name(name)
        is_shared = part == "found" and self.omitted.names.get("applied") == name and "found" not in self.chosen.fields
        is_chosen = any(f"{path}.".startswith(f"{name}.") for path in self._paths)
        if self.chosen.ignores(name) or (is_chosen and not is_shared):
            return True
        if not part or part in self.chosen.fields or (part in ("client", "op") and _NAMES[part] in named):
            return False
        if part in named and (part not in event or name.lower() == part):
            problem = f"one event has several fields for the {part}, such as {name!r}"
            raise UsageError(f"{problem}; choose with --field {part}={blank('NAME')}")
        if part in _ABOUT_BEFORE:
            self.omitted.names.setdefault(part, name)
        named.setdefault(_NAMES.get(part, part), event[name])
        return True

    def _take_chosen(self, named: dict[str, Any], event: Mapping[str, Any], part: Part) -> None:
        """Read the field that `--field` names for a part."""
        for field_path in self.chosen.fields.get(part, ()):
            if (found := field_path.within(event)) is None:
                continue
            item, steps = event[found[0]], found[1]
            if (
                part == "result"
                and named.get("f") in READS
                and field_path.lacks(item, steps, self._paths | self.chosen.ignored)
            ):
                problem = f"the answer {str(item)[:80]} has no {field_path.path!r}; expected null for nothing"
                raise UsageError(f"--field: {problem}")
            if field_path.option in self.chosen.unmatched and field_path.has(item, steps):
                self.chosen.match(field_path.option)
            if steps and isinstance(inside := opened(item), dict):
                beside = (path for path, _ in fields_beside(inside, found[0], self._paths))
                self.omitted.fields.update(dict.fromkeys(path for path in beside if not self.chosen.ignores(path)))
            named[_NAMES.get(part, part)] = value = field_path.of(item, steps)
            if value is not None:
                return

    def _interpret(self, named: dict[str, Any], event: Mapping[str, Any], meaning: str | None, line: int) -> None:
        """Complete an event of a client. `meaning` is what `--word` gives its type."""
        chosen, called = self.chosen, named.get("type") in ("invoke", ":invoke")
        for part in chosen.fields:
            if part not in (*_HEAD, "scope") and part not in (_ON_ANSWERS if called else _ON_CALLS):
                self._take_chosen(named, event, part)
        if "scope" in chosen.fields:
            self._add_scopes(named, event, called=called)
        f, old = str(named.get("f")).removeprefix(":"), named.pop("old", named)
        before: dict[Part, Any] = {part: named.pop(part) for part in _ABOUT_BEFORE if part in named}
        process = named.get("process")
        if self._ended and (times := self._ended[str(process)]):
            named["process"] = process + times * _RENUMBERED if isinstance(process, int) else f"{process}/{times}"
        if called:
            if f == "cas" and old is not named:
                named["value"] = [old, named.get("value")]
            if f == "cas" and chosen.answers:
                named["value"] = self._expecting_nothing(named.get("value"))
            return
        answer = named.get("result", named.get("value"))
        if ("value" in chosen.fields and "result" in chosen.fields) or (f == "cas" and old is not named):
            named.pop("value", None)
        elif "value" in chosen.fields and "result" not in named:
            named.pop("value", None)
            if f in READS:
                self._take_chosen(named, event, "value")
            if self.own and "value" in named:
                named["result"] = named.pop("value")
        if f == "cas" and chosen.answers and "value" in named:
            named["value"] = self._expecting_nothing(named["value"])
        was_info = named.get("type") in ("info", ":info")
        self._settle(named, f, meaning, named.get("type"), word=named.get("type"))
        is_answered = named.get("type") in ("ok", ":ok") and meaning not in ("nothing", "false")
        flags: dict[Part, bool | None] = dict.fromkeys(_FLAGS)
        for part in _FLAGS if before else ():
            if (is_answered or (f == "cas" and part == "found")) and (part != "deleted" or f == "delete"):
                flags[part] = self._flag(named, f, before.get(part), line)
        if is_answered:
            self._read_answer(named, f, before, flags, line)
        self._settle(named, f, chosen.error(named.get("error")), None, word=named.get("error"))
        if f == "cas":
            is_open = meaning is None and chosen.error(named.get("error")) is None
            self._hand_over_cas(named, before, flags, answer, is_open=is_open)
        if "error" in chosen.fields and named.get("type") in ("ok", ":ok") and f in _CONFIRMING:
            self._refuse_open_error(named.get("error"), f, line)
        if named.get("type") == "info" and not was_info:
            self._ended[str(process)] += 1
        if not self.own and "result" in named:
            answer = named.pop("result")
            if named.get("type") in ("ok", ":ok") and (f not in _CONFIRMING or type(answer) is Settled):
                named["value"] = answer if type(answer) is Settled else Apart(answer, named.get("value"))

    def _hand_over_cas(
        self,
        named: dict[str, Any],
        before: Mapping[Part, Any],
        flags: Mapping[Part, bool | None],
        answer: Any,
        *,
        is_open: bool,
    ) -> None:
        """Put the fields of a cas into its result. `is_open`: no word of the user has settled its outcome."""
        result, kind = named.get("result"), str(named.get("type")).removeprefix(":")
        entries = entries_of(result.answer if type(result) is Settled else result)
        previous = NO_FIELD if self.chosen.ignores("previous") else before.get("previous", NO_FIELD)
        if kind != "ok":
            self.omitted.failed_cas_found_key |= bool(flags["found"])
            is_value = previous is not NO_FIELD and not isinstance(previous, bool | list | tuple | None)
            if is_value and is_open and (kind == "fail" or may_be_mismatch(named.get("error"))):
                self._answer_is(named, fields_result(previous, failed=(kind, str(named.get("error") or kind))))
            return
        if "absent" in entries or "previous" in entries or "found" in entries:
            return
        applied = flags["applied"] if flags["applied"] is not None or not isinstance(result, bool) else result
        ended = entries.get("ended", _truth_in(named.get("value")))
        if previous is answer and (isinstance(answer, bool) or plain(answer) == "ok"):
            previous = NO_FIELD
        if previous is NO_FIELD and False in (applied, ended) and _may_be_value(answer, self.chosen):
            self.omitted.add_answer("cas", answer)
            self.omitted.answer_fields.update(dict.fromkeys(("value", "result", "output")))
        if entries or previous is not NO_FIELD or applied is not None or flags["found"] is not None:
            error = named.get("error") if is_open else None
            self._answer_is(named, fields_result(previous, flags["found"], applied, ended))
            named["error"] = error

    def _refuse_open_error(self, error: Any, f: str, line: int) -> None:
        """Raise HistoryError if the field that the user named as the error contradicts an ok event."""
        if plain(error) not in NO_ERROR and self.chosen.error(error) is None:
            problem = f"this {f} is ok, but has the error {str(error)[:60]!r}"
            raise HistoryError(f"{problem}; add {open_word(error, 'ok', 'fail', 'info')}", where=f"{self.path}:{line}")

    def _add_scopes(self, named: dict[str, Any], event: Mapping[str, Any], *, called: bool) -> None:
        """Put the scopes before the key of a call. An answer belongs to the key of its call."""
        key = [named.pop("key")] if "key" in named else []
        scopes: list[Any] = []
        for field_path in reversed(self.chosen.fields["scope"]) if called else ():
            name, steps = field_path.within(event) or ("", [])
            if name and field_path.has(event[name], steps):
                self.chosen.match(field_path.option)
            scopes.append(field_path.of(event.get(name), steps))
        if called:
            named["key"] = scoped(*scopes, *key)

    def _expecting_nothing(self, pair: Any) -> Any:
        """Return the argument of a cas, with None for an old value that is the user's word for nothing."""
        if isinstance(pair, list | tuple) and len(pair) == 2 and self.chosen.answer(pair[0]) == "nothing":
            return None, pair[1]
        return pair

    def _settle(self, named: dict[str, Any], f: str, meaning: str | None, kind: Any, *, word: Any) -> None:
        """Apply the user's meaning of a `word`: a completion's type, answer or error."""
        if meaning == "nothing" and f in (DENIED_LOOKUPS if plain(word) in DENIALS else LOOKUPS):
            is_answer = kind is None and word is not named.get("error")
            outcome = str(named.get("type")).removeprefix(":")
            self._answer_is(named, answer_to_no_key(f, outcome if is_answer or outcome == "fail" else "info"))
        elif meaning == "false" and f == "cas":
            self._answer_is(named, fields_result(ended=False))
        elif meaning in ("nothing", "false"):
            named["type"] = "info" if kind is not None and kind not in OUTCOME_CODES else named.get("type")
        elif meaning in OUTCOMES and (kind is not None or OUTCOMES[meaning] != OUTCOME_CODES["ok"]):
            named["type"] = _TYPES[OUTCOMES[meaning]]

    def _answer_is(self, named: dict[str, Any], answer: Any) -> None:
        """Make a completion an ok event with this answer."""
        named |= {"type": "ok", "result": answer if self.own else Settled(answer), "error": None}

    def _read_answer(
        self, named: dict[str, Any], f: str, before: Mapping[Part, Any], flags: Mapping[Part, bool | None], line: int
    ) -> None:
        """Read the words in the answer of an ok event, and the fields that say what it found."""
        field = "result" if "result" in named or self.own else "value"
        answer = named.get(field)
        previous = before.get("previous", None if "previous" in self.omitted.names else NO_FIELD)
        meaning = None if answer is None else self.chosen.answer(answer)
        if f == "cas" and answer is False and meaning in ("nothing", "ok"):  # the user means other operations
            meaning = None
        if f in ("write", "put") and field == "result" and answer is False and meaning is None:
            self._refuse_denial(named, f, answer, line)
        if f in CHANGES and field == "result" and meaning is None and means_absent(answer):
            meaning = "nothing"
        if meaning is not None and not (f in READS and meaning in TRUTHS):
            named[field] = TRUTHS[meaning] if meaning in TRUTHS and f not in _CONFIRMING else None
            self._settle(named, f, "info" if meaning == "false" and f in _CONFIRMING else meaning, None, word=answer)
        elif f in _CONFIRMING and field == "result" and not self.own and (previous is NO_FIELD or previous != answer):
            self._keep_or_note(named, f, answer)
        if named["type"] not in ("ok", ":ok") or meaning == "nothing" or f == "cas":
            return
        if f in CHANGES:
            self._read_change(named, f, previous, flags, line)
        elif f in READS and flags["found"] is False:
            self._answer_is(named, None)
        elif f not in READS and False in (flags["found"], flags["applied"]):
            self.omitted.add_answer(f, False)

    def _flag(self, named: dict[str, Any], f: str, item: Any, line: int) -> bool | None:
        """Return a field such as `found` as true or false. A word for an outcome in it settles the outcome."""
        if item is None:
            return None
        word = self.chosen.answer(item) or plain(item)
        if word in TRUTHS or word in NOTHING:
            return TRUTHS.get(word, False)
        if word in OUTCOMES:
            self._settle(named, f, word, None, word=item)
        elif item != named.get("result", named.get("value")):  # else the option names the field of the answers
            advice = open_word(item, "true", "false", "fail", "info")
            raise HistoryError(f"{item!r} is neither true nor false; add {advice}", where=f"{self.path}:{line}")
        return None

    def _keep_or_note(self, named: dict[str, Any], f: str, answer: Any) -> None:
        """Keep the answer of a delete or an append, whose meaning the whole log decides; note other answers."""
        if f == "delete" and answer is not None and (isinstance(answer, bool) or not _confirms(answer, None)):
            named["result"] = Settled(answer)
        elif f == "append" and isinstance(answer, str | list | tuple) and not _confirms(answer, None):
            named["result"] = Settled(((OWN_FIELD, freeze(answer)),))
        elif not _confirms(answer, named.get("value")):
            self.omitted.add_answer(f, answer)
        else:
            return
        self.omitted.answer_fields.update(dict.fromkeys(("result", "output")))

    def _read_change(
        self, named: dict[str, Any], f: str, previous: Any, flags: Mapping[Part, bool | None], line: int
    ) -> None:
        """Give a write, an append or a delete the result that its fields make."""
        found = flags["deleted"] if f == "delete" and flags["deleted"] is not None else flags["found"]
        if flags["applied"] is False and (f != "delete" or found is None):
            speaks_of_writes = plain(self.omitted.names["applied"]) == "applied"
            if f in ("write", "put") and speaks_of_writes and self.chosen.answer(False) is None:
                self._refuse_denial(named, f, False, line)
            self.omitted.add_answer(f, False)
        if (result := fields_result(previous, found)) is not None:
            error = named.get("error")
            self._answer_is(named, result)
            named["error"] = error

    def _refuse_denial(self, named: dict[str, Any], f: str, answer: Any, line: int) -> None:
        """Raise HistoryError for an ok write whose answer may say that it was refused."""
        if named.get("value") is not False:
            problem = f"this {f} is ok, but answered {shown(answer)}: did it happen?"
            raise HistoryError(f"{problem} Add {open_word(answer, 'ok', 'fail', 'info')}", where=f"{self.path}:{line}")


def _truth_in(value: Any) -> bool | None:
    """Return the answer of a cas whose value is true or false, also after a key; None for other values."""
    if isinstance(value, list | tuple) and len(value) == 2 and not isinstance(value[0], bool | None):
        value = value[1]
    return value if isinstance(value, bool) else None


def _may_be_value(answer: Any, chosen: Chosen) -> bool:
    """Return whether the answer of a cas is neither its argument nor a word."""
    return not isinstance(answer, bool | list | tuple | None) and chosen.answer(answer) is None


def _confirms(answer: Any, value: Any) -> bool:
    """Return whether the answer to a write says no more than that it happened."""
    return answer in (None, "", value) or (isinstance(answer, str | bool) and TRUTHS.get(plain(answer), False))
