"""Find out whether each operation of a table happened, from its outcome, its error and words in its answer.

`vocabulary.py` has the words for that, and `--word` adds the user's. A word that a client also wrote is a value.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from typing import Any

import numpy as np

from capsize.history.columns import grouped
from capsize.history.formats.mapping.event_errors import means_empty
from capsize.history.formats.mapping.omissions import Omissions
from capsize.history.formats.mapping.options import READS, Chosen, open_part, open_word, spellings
from capsize.history.formats.mapping.vocabulary import (
    DENIALS,
    NO_ERROR,
    NOTHING,
    NULLS,
    OUTCOMES,
    SYNONYMS,
    TRUTHS,
    Part,
    is_nothing,
    plain,
)
from capsize.history.formats.table.cells import (
    Cells,
    Mask,
    among,
    among_objects,
    cells_of,
    distinct,
    empty_cells,
    filled,
    first,
    numbered,
    only,
    scalars,
)
from capsize.history.formats.table.columns import LogTable
from capsize.history.formats.table.fields import Parts
from capsize.history.formats.table.values import as_truth
from capsize.history.operation import FAIL, INFO, OK

CONFIRMED = frozenset({"write", "put"})
"""Operations whose answer no model compares."""
COUNTS = frozenset({"incr", "decr"})
LOCKED = frozenset({"acquire", "release"})
DONE = READS | CONFIRMED | COUNTS | LOCKED | {"add", "append", "delete", "enqueue", "remove"}
"""Operations for which true and false mean the outcome if there is no column for outcomes."""
MEANINGS = ("ok", "fail", "info", "nothing", "false")
"""What `--word` can say about an outcome."""


class Operations:
    """The operation of each row: `codes` index `words`. Raises HistoryError for a cell that is no word."""

    def __init__(self, table: LogTable, column: Cells, chosen: Chosen) -> None:
        codes, items = numbered(column)
        names = [operation_name(item, chosen) for item in items]
        if None in names:
            item = items[code := names.index(None)]
            problem = "no operation" if item in (None, "") else f"operation {str(item)[:60]}"
            advice = f", or its meaning: {open_word(item, 'OPERATION')}" if str(item).isdigit() else ""
            raise table.error(first(codes == code), f"{problem}; expected a word such as read or write{advice}")
        self.words = tuple(dict.fromkeys(map(str, names)))
        self.codes = np.array([self.words.index(str(name)) for name in names])[codes]

    def __getitem__(self, row: int) -> str:
        return self.words[int(self.codes[row])]

    def are(self, words: frozenset[str] | set[str]) -> Mask:
        """Return which rows have one of these operations."""
        mask: Mask = np.array([word in words for word in self.words])[self.codes]
        return mask

    def counted(self, rows: Mask) -> Counter[str]:
        """Return how often each operation stands in these rows."""
        return Counter(
            {word: n for word, n in zip(self.words, np.bincount(self.codes[rows]).tolist(), strict=False) if n}
        )

    def rename(self, rows: Mask, word: str) -> None:
        """Give these rows another operation."""
        self.words = tuple(dict.fromkeys([*self.words, word]))
        self.codes[rows] = self.words.index(word)


def operation_name(item: Any, chosen: Chosen) -> str | None:
    """Return the operation in a cell, in lower case unless it is written `likeThis`; None if it is no word."""
    word = chosen.operation(item.strip() if isinstance(item, str) else item)
    if not isinstance(word, str) or not word or word.isdigit() or word[0] in "[{":
        return None
    word = word.removeprefix(":")
    simple = word if word[1:] != word[1:].lower() and word != word.upper() else word.lower()
    return SYNONYMS.get(simple, simple)


def groups(cells: Cells, rows: Mask) -> Iterator[tuple[Any, Any]]:
    """Yield each different cell of these rows, with the numbers of its rows."""
    indices = np.flatnonzero(rows)
    codes, items = numbered(cells[indices])
    by_code = np.split(indices[grouped(codes)], np.cumsum(np.bincount(codes))[:-1])
    return zip(items, by_code, strict=False)


class Outcomes:
    """How the operations of a table ended.

    outcome     OK, FAIL or INFO
    result      the answers, without words that only say how it went
    truth       True or False if a word says whether a cas swapped; else None
    mismatched  the cas whose outcome or error says that they found another value
    empty       the reads that found nothing, as a word says
    error       the errors, as text
    """

    def __init__(
        self, table: LogTable, parts: Parts, names: dict[Part, str], f: Operations, chosen: Chosen, omitted: Omissions
    ) -> None:
        self.table, self.parts, self.names, self.f, self.chosen, self.omitted = table, parts, names, f, chosen, omitted
        size = len(table)
        self.reads, self.swaps = f.are(READS), f.are({"cas"})
        self.value = parts.get("value", empty_cells(size))
        self.result = parts["result"].copy() if "result" in parts else only(self.value, self.reads)
        self.outcome = np.full(size, OK, dtype=np.int8)
        self.truth, self.error = empty_cells(size), empty_cells(size)
        self.empty = np.zeros(size, dtype=bool)
        self.mismatched = np.zeros(size, dtype=bool)
        self._explained = np.zeros(size, dtype=bool)
        """The rows whose outcome the user has settled with --word."""
        self._reason = empty_cells(size)
        self._unwritten: set[Any] = set()
        """The answers that no client wrote."""

    def read(self, ended: Mask) -> None:
        """Read all columns. Operations that have not `ended` have an unknown outcome. Raises HistoryError."""
        words = self._words_in_answers()
        if "outcome" not in self.parts and "result" in self.parts and self._answers_are_outcomes(words):
            self.parts["outcome"] = self.parts.pop("result")  # not what was read, but how it went
            self.result = only(self.value, self.reads)
            words = self._words_in_answers()
        if "outcome" in self.parts:
            self._read_outcomes(self.parts["outcome"], ended)
        self._read_answers(words)
        if "error" in self.parts:
            self._read_errors(self.parts["error"])
        if "found" in self.parts:
            self._read_found(self.parts["found"])
        self.outcome[~ended & (self.outcome == OK)] = INFO
        self.result[self.empty] = None
        unchecked = (self.reads | self.swaps) & (self.outcome != OK) & ~self._explained & ended
        for reason, rows in groups(self._reason, unchecked & filled(self._reason)):
            if plain(reason) in DENIALS:  # it may mean "nothing there", which the verdict must not depend on
                self.error[rows[self.reads[rows]]] = reason
            for code, times in Counter(self.f.codes[rows].tolist()).items():
                self.omitted.add_reason(self.f.words[code], reason, times)

    def _words_in_answers(self) -> Mask:
        """Return the rows whose answer may be a word: a text that no client wrote, or a word of the user."""
        answered = filled(self.result)
        written = self.value[~self.reads & filled(self.value)]
        if not self.chosen.answers:
            answered[answered] = ~among_objects(self.result[answered], written)
            answered[answered] = ~_are_digits(self.result[answered].tolist())
        if not answered.any():
            return answered
        answers = distinct(self.result[answered])
        theirs = (
            {item for item in self._each_answer(answered) if not self.chosen.answers.keys().isdisjoint(spellings(item))}
            if self.chosen.answers
            else set()
        )
        try:
            answers.difference_update(written.tolist())
        except TypeError:  # an array or an object
            answers.difference_update(scalars(written))
        self._unwritten = answers
        known = {item for item in answers if isinstance(item, str | bool) and _is_word(item)}
        answered[answered] = among(self.result[answered], known | theirs)
        return answered

    def _each_answer(self, rows: Mask) -> list[Any]:
        """Return the different single answers in these rows; unlike in a set, `false` and 0 are two."""
        return scalars(cells_of(numbered(self.result[rows])[1]))

    def _answers_are_outcomes(self, words: Mask) -> bool:
        """Return whether all answers of reads are words, and some of them outcomes."""
        answered = self.reads & filled(self.result)
        if (answered & ~words).any() or any(map(self.chosen.is_value, distinct(self.result[answered]))):
            return False
        shown = {self.chosen.answer(item) or plain(item) for item in distinct(self.result[answered])} - {""}
        return bool(shown & OUTCOMES.keys()) and shown <= OUTCOMES.keys() | NOTHING

    def _settle(self, rows: Any, meaning: str, item: Any) -> None:
        """Apply the meaning that the user gave to a word."""
        self._explained[rows] = True
        if meaning == "nothing":
            self._found_nothing(rows)
            self.outcome[rows[~self.reads[rows] & (self.outcome[rows] == OK)]] = INFO
        elif meaning == "false":
            self.outcome[rows] = np.where(self.swaps[rows], OK, FAIL if plain(item) == "fail" else INFO)
            self.truth[rows[self.swaps[rows]]] = False
            self.mismatched[rows] = self.swaps[rows]
        else:
            self.outcome[rows] = OUTCOMES.get(meaning, INFO)

    def _found_nothing(self, rows: Any) -> None:
        reads = rows[self.reads[rows]]
        self.outcome[reads], self.empty[reads] = OK, True

    def _read_outcomes(self, column: Cells, ended: Mask) -> None:
        """Read the column of outcomes. Its digits 1 and 0 are true and false only if it is called so."""
        name = self.names.get("outcome", "")
        boolean = plain(name.rpartition(".")[2]) in ("", "ok", "success") or "outcome" in self.chosen.fields
        for item, rows in groups(column, ended | filled(column)):
            text = "" if item is None else str(item).removesuffix(".0")  # as tables of floats write 200
            word = plain(text) or text.strip("-")  # `-` is empty, but `<-` is a word
            if meaning := self.chosen.answer(item):
                self._settle(rows, meaning, item)
            elif word in NOTHING:
                self.outcome[rows], self._reason[rows] = INFO, item
                self._found_nothing(rows)
            elif word in ("0", "1") and not boolean:
                problem = f"{name} {item!r} may be a success or an error"
                raise self.table.error(rows[0], f"{problem}; add {open_word(item, *MEANINGS)}")
            elif word not in OUTCOMES:
                raise self.table.error(rows[0], f"unknown outcome {item!r}; add {open_word(item, *MEANINGS)}")
            elif not word:
                self.outcome[rows] = INFO
                self.omitted.other.append(
                    f"not checked: the answers of {len(rows):,} operations whose {name or 'outcome'!r} is empty; if "
                    f"their outcome is known, add {open_word(item, 'ok', 'fail')}"
                )
            else:
                self.outcome[rows], self._reason[rows] = OUTCOMES[word], spellings(item)[0]

    def _read_answers(self, words: Mask) -> None:
        """Move words for outcomes and for nothing out of the answers."""
        decides = "outcome" not in self.parts and "result" in self.parts
        done = self.f.are(DONE)
        for item, rows in groups(self.result, words):
            meaning = self.chosen.answer(item)
            word = meaning or plain(item)
            if meaning in ("nothing", "ok") and as_truth(item) is False:  # the user means other operations than cas
                swaps, rows = rows[self.swaps[rows]], rows[~self.swaps[rows]]
                self.truth[swaps], self.result[swaps] = False, None
            is_value = self.chosen.is_value(item) or (meaning is None and type(item) is int)
            if is_value or (word in OUTCOMES and item not in self._unwritten):
                rows = rows[~self.reads[rows]]
            if word in TRUTHS:
                swaps = rows[self.swaps[rows]]
                self.truth[swaps], self.result[swaps] = TRUTHS[word], None
                rows = rows[~self.swaps[rows] & ~(self.reads[rows] & TRUTHS[word])]
            if word in ("true", "false") and (meaning or isinstance(as_truth(item), bool)):
                kept = ~done[rows] | (not decides)  # the answer of `contains`, or of a lock
                self.result[rows[kept]] = word if self.table.textual else word == "true"
                rows = rows[~kept]
            if meaning is not None and OUTCOMES.get(meaning) != OK:
                self._settle(rows, meaning if meaning in OUTCOMES else "nothing", item)
            elif word in OUTCOMES and word and (decides or OUTCOMES[word] == OK):
                unsettled = rows[self.outcome[rows] == OK]
                self.outcome[unsettled], self._reason[unsettled] = OUTCOMES[word], spellings(item)[0]
            elif item in NULLS or item == "-" or is_nothing(item):
                rows = rows if item == "-" else rows[self.reads[rows]]
                self.empty[rows] = self.reads[rows]
                if self.reads[rows].any() and item not in NULLS:
                    self.omitted.empty[str(item)] += int(self.reads[rows].sum())
            else:
                continue
            self.result[rows] = None

    def _read_errors(self, column: Cells) -> None:
        """Read the column of errors. They decide the outcome if there is no column for it, or if `--word` says how."""
        for item, rows in groups(column, filled(column)):
            meaning = self.chosen.error(item)
            if meaning != "false" and (meaning or plain(item)) in NO_ERROR | ({"true"} if meaning else set()):
                continue
            self.error[rows] = self._reason[rows] = str(item)
            if meaning is not None:
                self._settle(rows, meaning, item)
                continue
            if "outcome" not in self.parts:
                self.outcome[rows[(self.outcome[rows] == OK) & ~self._explained[rows]]] = INFO
            if means_empty(item):
                self._found_nothing(rows)
            elif overruled := int(((self.outcome[rows] == OK) & ~self._explained[rows]).sum()):
                self.omitted.overruled[str(item)] += overruled
        self.error[self.empty] = None

    def _read_found(self, column: Cells) -> None:
        """Read the column that says whether a read found something, or a cas its old value."""
        name = self.names["found"]
        refused = np.zeros(len(column), dtype=bool)
        writes = self.f.are(CONFIRMED) & (self.outcome == OK)
        for item, rows in groups(column, filled(column) & ~among(column, NULLS)):
            meaning = self.chosen.answer(item)
            word = meaning or plain(item)
            truth = False if word in NOTHING else TRUTHS.get(word)
            if truth is None and word in OUTCOMES:
                self._settle(rows, word, item)
            elif truth is None:
                problem = f"{name!r} is {item!r}; expected true or false"
                raise self.table.error(rows[0], f"{problem}: {open_word(item, 'true', 'false', 'fail', 'info')}")
            else:
                self.truth[rows[self.swaps[rows]]] = truth
                self.empty[rows[self.reads[rows]]] |= not truth
                refused[rows] = not truth
        if (writes & refused).any() and (writes & ~refused).any():  # else it is the zero of a field for others
            self._doubt_writes(writes & refused, name, column)

    def _doubt_writes(self, rows: Mask, name: str, column: Cells) -> None:
        """Note writes with `applied: false`. With `found: false`, the key may only have been new."""
        if plain(name.rpartition(".")[2]) not in ("found", "exists"):
            self.outcome[rows] = INFO
        item = column[first(rows)]
        self.omitted.other.append(
            f"not checked: {name!r} is {spellings(item)[0]} for {int(rows.sum()):,} writes; if they did not happen, "
            f"add {open_part(name, 'outcome', 'ignore')} and {open_word(item, 'fail', 'info')}"
        )


def _are_digits(items: list[Any]) -> Mask:
    """Return which answers are numbers, as far as that is quick to see; these are no words."""
    try:
        return np.frombuffer(bytes(map(str.isdecimal, items)), dtype=bool)
    except TypeError:
        return np.full(len(items), {int}.issuperset(map(type, items)))


def _is_word(item: str | bool) -> bool:
    """Return whether an answer is in the table of words; digits are values."""
    word = plain(item)
    if word.isdecimal() or str(item)[:1] in ("[", "{"):
        return False
    return item in NULLS or word in OUTCOMES or is_nothing(item)
