"""Find out what the operations of a table asked, what was answered, and whether each of them happened.

`vocabulary.py` has the words for that. A word that a client also wrote is a value.
"""

from __future__ import annotations

import shlex
from collections import Counter
from collections.abc import Sequence
from typing import Any

from capsize.history.formats import TWO_LINES
from capsize.history.formats.chosen import READS, Chosen, option
from capsize.history.formats.operation_fields import Parts
from capsize.history.formats.operation_table import LogTable
from capsize.history.formats.operation_times import Time
from capsize.history.formats.operation_values import as_truth, unified, with_types
from capsize.history.formats.vocabulary import NO_ERROR, NOTHING, NULLS, OUTCOMES, WORDS, Part, is_nothing, plain
from capsize.history.operation import INFO, OK

CONFIRMED = frozenset({"write", "put"})
"""Operations whose answer has no information."""
NEED_VALUE = CONFIRMED | {"append", "enqueue", "cas", "txn"}
COUNTS = frozenset({"incr", "decr"})
LOCKED = frozenset({"acquire", "release"})
DONE = READS | CONFIRMED | COUNTS | LOCKED | {"add", "append", "delete", "enqueue", "remove"}
"""Operations for which true and false mean the outcome if there is no column for outcomes."""
SYNONYMS = {"r": "read", "w": "write", "del": "delete", "set": "put"}
WORDS_SHOWN = 3
_SCALARS = frozenset({int, float, str, bool, type(None)})


def read_words(table: LogTable, column: Sequence[Any], chosen: Chosen) -> list[str]:
    """Return the operations in lower case, unless they are written `likeThis`."""
    words: list[str] = []
    for row, item in enumerate(column):
        word = chosen.word(item.strip() if isinstance(item, str) else item)
        if not isinstance(word, str) or not word or word.isdigit():
            problem = "no operation" if word in (None, "") else f"operation {word!r}"
            advice = f", or its meaning: --word {word}=read" if word not in (None, "") else ""
            raise table.error(row, f"{problem}; expected a word such as read or write{advice}")
        if word.lower().removeprefix(":") == "invoke":
            raise table.error(row, f"calls and answers on lines of their own; expected JSON for them: {TWO_LINES}")
        simple = word if word[1:] != word[1:].lower() and word != word.upper() else word.lower()
        words.append(SYNONYMS.get(simple, simple))
    return words


def hashable(column: Sequence[Any]) -> Sequence[Any]:
    """Return the items of a column, with one text for all arrays and objects."""
    if _SCALARS.issuperset(map(type, column)):
        return column
    return [item if item is None or isinstance(item, str | int | float) else "[]" for item in column]


class Answers:
    """The outcomes, arguments and answers of a table's operations `f`, and `notes` on what was chosen."""

    def __init__(self, table: LogTable, parts: Parts, names: dict[Part, str], f: list[str], chosen: Chosen) -> None:
        self.table, self.parts, self.names, self.f, self.chosen = table, parts, names, f, chosen
        self.absent = "" if table.textual else None
        nothing = [self.absent] * len(f)
        self.outcome = [OK] * len(f)
        self.value: list[Any] = list(parts.get("value", nothing))
        self.result: list[Any] = list(parts.get("result", nothing))
        self.empty: set[int] = set()
        """Rows of reads whose outcome or error says that there was nothing."""
        self.notes = list(table.notes)
        self.written = {plain(item) for item, word in zip(hashable(self.value), f, strict=True) if word not in READS}
        if chosen.words:
            self.result = [chosen.word(item) for item in self.result]

    def read(self, end: list[Time]) -> None:
        """Find everything out. Operations without an `end` have an unknown outcome. Raises HistoryError."""
        if "outcome" not in self.parts and "result" in self.parts:
            self._take_outcomes()
        if "outcome" in self.parts:
            self._read_outcomes(self.parts["outcome"])
        if "error" in self.parts:
            self._read_errors()
        for row, time in enumerate(end):
            if time is None and self.outcome[row] == OK:
                self.outcome[row] = INFO
        for row in self.empty:
            self.result[row] = self.absent
        self._find_answers()
        self._clear_nothing()
        self._read_values()

    def _take_outcomes(self) -> None:
        """Move words for outcomes out of the answers."""
        answers = hashable(self.result)
        reads = [row for row, word in enumerate(self.f) if word in READS]
        shown = {plain(answers[row]) for row in reads} - {""}
        known_words = {word for word in OUTCOMES.keys() | NOTHING if not word.isdecimal()}
        if shown & OUTCOMES.keys() and shown <= known_words and shown.isdisjoint(self.written):
            self.parts["outcome"] = self.parts.pop("result")  # not what was read, but how it went
            self.result = [self.absent] * len(self.f)
            return
        for row, (word, answer) in enumerate(zip(self.f, answers, strict=True)):
            if not isinstance(answer, str | bool) or not plain(answer) or str(answer).isdecimal():
                continue
            known = plain(answer)
            code = None if known in self.written else OUTCOMES.get(known)
            if code is None or (code == OK and word in READS):
                continue
            if word in DONE or not isinstance(as_truth(answer), bool):
                self.outcome[row] = code
                self.result[row] = "true" if word == "cas" and code == OK else self.absent

    def _read_outcomes(self, column: Sequence[Any]) -> None:
        """Read the column of outcomes. Its digits 1 and 0 are true and false only if it is called so."""
        name = self.names.get("outcome", "")
        boolean = plain(name) in ("", "ok", "success") or "outcome" in self.chosen.places
        for row, item in enumerate(column):
            word = plain(self.chosen.word(item)) or str(item or "").strip("-")  # `-` is empty, but `<-` is a word
            if word in NOTHING:
                self.outcome[row] = OK if self.f[row] in READS else INFO
                self.empty.update([row] if self.f[row] in READS else [])
                continue
            if word in ("0", "1") and not boolean:
                problem = f"{name} {item!r}: if 1 means success, add {option('outcome', name)}"
                raise self.table.error(row, f"{problem}; if 0 does, add {option('error', name)}")
            if word not in OUTCOMES:
                words = ", ".join(dict.fromkeys(["ok", "fail", "info", *WORDS["ok"], *WORDS["info"]]))
                advice = f"=fail (not done), =info (unknown) or --word {shlex.quote(f'{item}=ok')}"
                raise self.table.error(row, f"outcome {item!r}; expected one of {words}; or its meaning: {advice}")
            self.outcome[row] = OUTCOMES[word]

    def _read_errors(self) -> None:
        """Read the column of errors. They decide the outcome if there is no column for it."""
        errors: list[Any] = []
        unread: Counter[str] = Counter()
        for row, item in enumerate(self.parts["error"]):
            error = self.chosen.word(item)
            if plain(error) in NO_ERROR:
                errors.append(None)
            elif self.f[row] in READS and is_nothing(error):
                errors.append(None)
                self.outcome[row] = OK
                self.empty.add(row)
            else:
                errors.append(error)
                if "outcome" not in self.parts:
                    self.outcome[row] = INFO
                    unread[str(error)[:60]] += self.f[row] in READS
        self.parts["error"] = errors
        for word, count in unread.most_common(WORDS_SHOWN):
            if count:
                advice = f"if it means that there was nothing, add --word {shlex.quote(f'{word}=nothing')}"
                reads = "1 read" if count == 1 else f"{count:,} reads"
                self.notes.append(f"not judged: {reads} with the error {word!r}; {advice}")

    def _find_answers(self) -> None:
        """Take the values of reads as their answers if there is no column for answers.

        Raises HistoryError if no read has an answer: it may stand in a column that is not read.
        """
        f, value, result, table = self.f, self.value, self.result, self.table
        if "value" not in self.parts and (writes := [row for row, word in enumerate(f) if word in NEED_VALUE]):
            problem = f"{f[writes[0]]} without an argument"
            raise table.error(writes[0], f"{problem}; name its column with {option('value', 'NAME')}")
        done = [row for row, word in enumerate(f) if word in READS and self.outcome[row] == OK]
        reads = [row for row in done if row not in self.empty]
        if any(result[row] not in (None, "") for row in reads):
            for row in reads:
                if value[row] != result[row] and _is_argument(value[row]):
                    problem = f"{f[row]} has the value {value[row]!r} and the answer {result[row]!r}"
                    name = self.names.get("value", "NAME")
                    advice = "expected the name of an object as 'key'"
                    raise table.error(row, f"{problem}; {advice}: {option('key', name)} and {option('value', 'NAME')}")
        elif all(value[row] in (None, "") for row in reads):
            if reads and "result" not in self.parts:
                problem = "no read has an answer"
                raise table.error(reads[0], f"{problem}; name its column with {option('result', 'NAME')}")
        elif "result" in self.parts:
            problem = f"{f[reads[0]]} has a value but no result"
            advice = f"if the value was read, add {option('result', self.names['value'])}"
            raise table.error(reads[0], f"{problem}; {advice}")
        else:
            for row in reads:
                result[row] = value[row]

    def _clear_nothing(self) -> None:
        """Replace answers like "not found" by nothing, unless a client wrote that text."""
        numbers = any(map(str.isdecimal, self.written))
        counts = Counter(
            answer for answer, word in zip(self.result, self.f, strict=True)
            if isinstance(answer, str) and word in READS and is_nothing(answer) and not (answer.isdecimal() and numbers)
            and plain(answer) not in self.written
        )  # fmt: skip
        if not counts:
            return
        self.result = [self.absent if isinstance(item, str) and item in counts else item for item in self.result]
        for answer, count in counts.most_common(WORDS_SHOWN):
            noun = f"{count:,} answers" if count > 1 else "1 answer"
            self.notes.append(f"{noun} {answer!r} {'count' if count > 1 else 'counts'} as empty")

    def _read_values(self) -> None:
        """Give the arguments and answers their types. A lock that was refused changes its outcome."""
        f, outcome, answers, table, absent = self.f, self.outcome, self.result, self.table, self.absent
        given = self.value
        arguments = [absent if word in READS else item for word, item in zip(f, given, strict=True)]
        truths: dict[int, bool] = {}
        for row, (word, answer) in enumerate(zip(f, answers, strict=True)):
            if answer == absent or (word in READS and outcome[row] == OK):
                continue
            if word in CONFIRMED or outcome[row] != OK:
                if outcome[row] == OK and "outcome" not in self.parts:
                    _refuse_reason(table, row, word, answer, given[row])
                answers[row] = absent
            elif word in LOCKED and as_truth(answer) is False:  # the lock was not granted
                outcome[row], answers[row] = INFO, absent
            elif isinstance(truth := as_truth(answer), bool):
                truths[row], answers[row] = truth, absent
        old, joined = self.parts.get("old"), "append" in f
        if table.textual:
            columns = [arguments, answers, *([old] if old else [])]
            try:
                arguments, answers, *rest = with_types(columns, joined=joined)
            except ValueError as reason:
                raise table.error(0, f"the values have {reason}") from None
            old = rest[0] if rest else None
            if not COUNTS.isdisjoint(f):
                _refuse_texts(table, f, arguments, answers)
        else:
            arguments, answers = unified(arguments, answers, joined=joined)
        if found := self.parts.get("found"):
            there = [as_truth(item) for item in found]
            truths |= {row: there[row] for row, word in enumerate(f) if word == "cas" and isinstance(there[row], bool)}
            answers = [None if each is False else item for item, each in zip(answers, there, strict=True)]
        for row, truth in truths.items():
            answers[row] = truth
        self.value, self.result = arguments, answers
        self._complete_cas(old)

    def _complete_cas(self, old: Sequence[Any] | None) -> None:
        """Join the old and the new value of each compare-and-set, and refuse unclear answers."""
        arguments, answers, table = self.value, self.result, self.table
        for row in [row for row, word in enumerate(self.f) if word == "cas"]:
            if old:
                arguments[row] = [old[row], arguments[row]]
            if not isinstance(arguments[row], list) or len(arguments[row]) != 2:
                problem = f"cas {arguments[row]!r}; expected [old, new], or the old value as 'old'"
                raise table.error(row, f"{problem}: {option('old', 'NAME')}")
            if self.outcome[row] == OK and not isinstance(answers[row], bool):
                if answers[row] is not None or "outcome" not in self.parts:
                    problem = f"cas answered {answers[row]!r}; expected true or false as 'result'"
                    raise table.error(row, f"{problem}: {option('result', 'NAME')}")
                answers[row] = True


def _is_argument(value: Any) -> bool:
    """Return whether a read has this value on purpose. In Go, a field without a value is 0."""
    return value not in (*NULLS, None, 0, "0")


def _refuse_texts(table: LogTable, f: list[str], arguments: list[Any], answers: list[Any]) -> None:
    """Raise HistoryError if an operation counts, but the columns have texts, so that no cell is a number."""
    for row, (word, amount, total) in enumerate(zip(f, arguments, answers, strict=True)):
        if word in COUNTS and (isinstance(amount, str) or isinstance(total, str)):
            problem = f"{word} counts, but the values of this table are not all numbers"
            raise table.error(row, f"{problem}; expected JSON, in which each value has its type")


def _refuse_reason(table: LogTable, row: int, word: str, answer: Any, value: Any) -> None:
    """Raise HistoryError if a write was answered with a text that may be an error."""
    if isinstance(answer, str) and answer != value and not answer.isdecimal():
        advice = f"if so, add --word {shlex.quote(f'{answer[:40]}=ok')}, else =fail, or =info if unknown"
        raise table.error(row, f"{word} answered {answer[:40]!r}: did it happen? {advice[0].upper()}{advice[1:]}")
