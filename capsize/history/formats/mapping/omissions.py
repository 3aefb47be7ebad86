"""What a reader left out of a history although it may change the verdict. Each kind becomes one note."""

import json
from collections import Counter
from dataclasses import dataclass, field
from typing import Any

from capsize.history.formats.mapping.options import READS, blank, open_word, segments
from capsize.history.formats.mapping.vocabulary import CONDITIONS, NO_SUCCESS, UNANSWERED, Part, plain
from capsize.history.recording import OtherReading

SHOWN = 3


@dataclass(slots=True)
class Omissions:
    """What was left out of one file.

    fields      the names of fields that were not read
    skipped     the lines without an operation
    reasons     (operation, error or outcome) -> how many ended so, without an answer
    empty       the text of an answer or error -> how often it counts as "nothing there"
    answers     operation -> how many of its answers were dropped; `sample` is the first of them
    overruled   the error of an operation that counts as ok -> how often
    other       further notes
    answer_fields   the fields with answers of writes and deletes that are not checked
    failed_cas_found_key    `found` is true for a cas that is not ok
    readings    what else the fields of a cas may mean
    names       for events: the fields that were read as `previous`, `found`, `applied` and `deleted`
    """

    fields: dict[str, None] = field(default_factory=dict[str, None])
    skipped: list[int] = field(default_factory=list[int])
    reasons: Counter[tuple[str, str]] = field(default_factory=Counter[tuple[str, str]])
    empty: Counter[str] = field(default_factory=Counter[str])
    answers: Counter[str] = field(default_factory=Counter[str])
    sample: Any = None
    overruled: Counter[str] = field(default_factory=Counter[str])
    other: list[str] = field(default_factory=list[str])
    failed_cas_found_key: bool = False
    readings: list[OtherReading] = field(default_factory=list[OtherReading])
    names: dict[Part, str] = field(default_factory=dict[Part, str])
    answer_fields: dict[str, None] = field(default_factory=dict[str, None])

    def add_reason(self, f: str, reason: Any, times: int = 1) -> None:
        """Note that operations were not checked, unless their `reason` says that no answer came."""
        words = [plain(reason), *map(plain, segments(reason)[:1])]
        if f not in READS and f != "cas" and NO_SUCCESS.search(str(reason)) and not CONDITIONS.search(str(reason)):
            return
        if UNANSWERED.isdisjoint(words) and (f == "cas" or words[0] != "fail"):
            self.reasons[f, str(reason)] += times

    def add_answer(self, f: str, answer: Any, times: int = 1) -> None:
        """Note that answers of writes were not checked."""
        if not self.answers:
            self.sample = answer
        self.answers[f] += times

    def notes(self) -> tuple[str, ...]:
        """Return the notes for the verdict, except that on `fields`."""
        notes = list(self.other)
        for text, times in self.empty.most_common(SHOWN):
            notes.append(
                f"{times:,} answers {text!r} count as empty" if times > 1 else f"1 answer {text!r} counts as empty"
            )
        if self.reasons:
            notes.append(self._reasons_note())
        if self.answers:
            notes.append(unchecked_answers(self.answers, self.sample))
        for text, _ in self.overruled.most_common(1):
            notes.append(
                f"not checked: the errors of {self.overruled.total():,} ok operations, such as {text[:60]!r}; say what "
                f"it means with {open_word(text[:200], 'ok', 'fail', 'info')}"
            )
        if self.skipped:
            lines = ", ".join(map(str, sorted(self.skipped)[:SHOWN]))
            more = f" and {len(self.skipped) - SHOWN:,} more" if len(self.skipped) > SHOWN else ""
            notes.append(f"skipped, because there is no operation: line {lines}{more}")
        return tuple(notes)

    def _reasons_note(self) -> str:
        operations, texts = Counter[str](), Counter[str]()
        for (f, reason), times in self.reasons.items():
            operations[f] += times
            texts[reason if len(reason) < 60 and reason[:1] not in "[{" else (*segments(reason), reason)[0]] += times
        common = [text for text, _ in texts.most_common(SHOWN)]
        listed = ", ".join(repr(text[:80]) for text in common)
        more = f" and {len(texts) - SHOWN:,} other errors" if len(texts) > SHOWN else ""
        meanings: list[str] = []
        if not READS.isdisjoint(operations) or "delete" in operations or "remove" in operations:
            meanings.append("nothing")
        if "cas" in operations:
            meanings.append("false")
        option = open_word(common[0][:200], *meanings, "fail", "info")
        return f"not checked: {_counted(operations)} that ended with {listed}{more}; if that is an answer, add {option}"


def unchecked_answers(operations: Counter[str], sample: Any) -> str:
    """Return the note on answers that no model compares."""
    return (
        f"not checked: the answers of {_counted(operations)}, such as {shown(sample)}; say what they mean with "
        f"--field {blank('previous', 'found')}={blank('NAME')}, --word or --read"
    )


def shown(item: Any, longest: int = 60) -> str:
    """Return a value of a log as short JSON."""
    text = json.dumps(item, ensure_ascii=False, default=str)
    return text if len(text) <= longest else f"{text[: longest - 1]}…"


def _counted(operations: Counter[str]) -> str:
    return " and ".join(f"{times:,} {f}" for f, times in operations.items())
