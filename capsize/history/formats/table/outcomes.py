"""Find out whether each operation of a table happened, from its outcome, its error and words in its answer.

`vocabulary.py` has the words for that, and `--word` adds the user's. A word that a client also wrote is a value.
"""

from collections import Counter
from collections.abc import Iterator
from typing import Any

import numpy as np

from capsize.history.columns import grouped
from capsize.history.formats.mapping.cas_answers import may_be_mismatch
from capsize.history.formats.mapping.event_errors import DENIED_LOOKUPS, LOOKUPS, answer_to_no_key, means_empty
from capsize.history.formats.mapping.field_names import is_flag_name, part_of
from capsize.history.formats.mapping.omissions import Omissions
from capsize.history.formats.mapping.options import READS, Chosen, open_part, open_word, spellings
from capsize.history.formats.mapping.vocabulary import (
    DENIALS,
    NO_ERROR,
    NOTHING,
    NULLS,
    OUTCOMES,
    TRUTHS,
    Part,
    is_nothing,
    means_absent,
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
    mapped,
    numbered,
    only,
    scalars,
)
from capsize.history.formats.table.columns import LogTable
from capsize.history.formats.table.fields import Parts
from capsize.history.formats.table.operations import CONFIRMED, COUNTS, LOCKED, Operations
from capsize.history.formats.table.values import as_truth
from capsize.history.operation import FAIL, INFO, OK
from capsize.history.operation import OUTCOMES as OUTCOME_NAMES
from capsize.history.previous import CHANGES

DONE = READS | CONFIRMED | COUNTS | LOCKED | {"add", "append", "delete", "enqueue", "remove"}
"""Operations for which true and false mean the outcome if there is no column for outcomes."""
MEANINGS = ("ok", "fail", "info", "nothing", "false")
"""What `--word` can say about an outcome."""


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
    truth       True or False if a field says whether a cas swapped; else None
    mismatched  the cas whose outcome or error says that they found another value
    empty       the reads that found nothing, as a word says
    absent      the result of each other operation that found no key
    found       True or False if a field says whether a write, a delete or a cas found the key
    error       the errors, as text
    """

    def __init__(
        self, table: LogTable, parts: Parts, names: dict[Part, str], f: Operations, chosen: Chosen, omitted: Omissions
    ) -> None:
        self.table, self.parts, self.names, self.f, self.chosen, self.omitted = table, parts, names, f, chosen, omitted
        size = len(table)
        self.reads, self.swaps = f.are(READS), f.are({"cas"})
        self.value = parts.get("value", empty_cells(size))
        self.changes, self.deletes = f.are(CHANGES), f.are({"delete"})
        self.result = parts["result"].copy() if "result" in parts else self._answers_among_values()
        self.answers_have_previous = "previous" in names and names["previous"] == names.get("result")
        self.answers_have_flags = "found" in names and names["found"] in (names.get("result"), names.get("value"))
        self.answers_have_errors = False
        self.absent, self.found = empty_cells(size), empty_cells(size)
        self.has_outcome = np.zeros(size, dtype=bool)
        """The rows that the column of outcomes speaks of."""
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
            self.result = self._answers_among_values()
            self.names["outcome"] = self.names.pop("result")
            words = self._words_in_answers()
        if "outcome" in self.parts:
            self._read_outcomes(self.parts["outcome"], ended, words)
        elif part_of(self.names.get("applied", "")) == "outcome":
            self._read_failed_reads(self.parts["applied"])
        self._read_answers(words)
        if "error" in self.parts:
            self._read_errors(self.parts["error"])
        self._read_flags()
        self.outcome[~ended & (self.outcome == OK)] = INFO
        self.result[self.empty] = None

    def take_refused_cas(self, with_values: Mask) -> Cells:
        """Make the cas ok whose value may show that they were answered; return their former outcomes and reasons."""
        rows = self.swaps & with_values & (self.outcome != OK) & ~self._explained & filled(self._reason)
        rows[rows] = (self.outcome[rows] == FAIL) | mapped(self._reason[rows], may_be_mismatch).astype(bool)
        former = empty_cells(len(rows))
        former[rows] = cells_of(
            zip((OUTCOME_NAMES[code] for code in self.outcome[rows]), self._reason[rows], strict=True)
        )
        self.outcome[rows], self.error[rows] = OK, None
        return former

    def note_reasons(self, ended: Mask) -> None:
        """Note why operations were not checked."""
        unchecked = (self.outcome != OK) & ~self._explained & ended
        unchecked &= self.reads | self.swaps | self.deletes | (self.outcome == INFO)
        for reason, rows in groups(self._reason, unchecked & filled(self._reason)):
            if plain(reason) in DENIALS:  # it may mean "nothing there", which the verdict must not depend on
                self.error[rows[self.f.are(DENIED_LOOKUPS)[rows]]] = reason
            for code, times in Counter(self.f.codes[rows].tolist()).items():
                self.omitted.add_reason(self.f.words[code], reason, times)

    def _answers_among_values(self) -> Cells:
        """Return the answers of a table that has no column for them: the values of reads and deletes."""
        deletes = self.deletes & filled(self.value)
        deletes[deletes] = ~among(self.value[deletes], {0, "0", "-"})
        return only(self.value, self.reads | deletes)

    def _words_in_answers(self) -> Mask:
        """Return the rows whose answer may be a word: a text that no client wrote, or a word of the user."""
        answered = filled(self.result)
        written = self.value[~self.reads & ~self.deletes & filled(self.value)]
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

    def _settle(self, rows: Any, meaning: str, item: Any, *, is_answer: bool = False) -> None:
        """Apply the meaning that the user gave to a word."""
        self._explained[rows] = True
        if meaning == "nothing":
            self._found_nothing(rows, item, is_answer=is_answer)
        elif meaning == "false":
            self.outcome[rows] = np.where(self.swaps[rows], OK, FAIL if plain(item) == "fail" else INFO)
            self.mismatched[rows] = self.swaps[rows]
        else:
            self.outcome[rows] = OUTCOMES.get(meaning, INFO)

    def _found_nothing(self, rows: Any, item: Any, *, is_answer: bool = False) -> None:
        """Note that these rows found no key. If that `is_answer`, a write that is ok has happened all the same."""
        lookups = self.f.are(DENIED_LOOKUPS if plain(item) in DENIALS else LOOKUPS)[rows]
        others, rows = rows[~lookups], rows[lookups]
        self.outcome[others[self.outcome[others] == OK]], self._reason[others] = INFO, spellings(item)[0]
        self.empty[rows] = self.reads[rows]
        for row in rows[~self.reads[rows]].tolist():
            outcome = OUTCOME_NAMES[self.outcome[row]]
            is_certain = outcome == "fail" or (is_answer and (self.has_outcome[row] or self.answers_have_previous))
            self.absent[row] = answer_to_no_key(self.f[row], outcome if is_certain else "info")
        self.outcome[rows] = OK

    def _read_outcomes(self, column: Cells, ended: Mask, words: Mask) -> None:
        """Read the column of outcomes. The digits 1 and 0 mean true and false only if the column's name says so."""
        name = self.names.get("outcome", "")
        boolean = not name or is_flag_name(name) or "outcome" in self.chosen.fields
        confirmed = words & ~filled(column) & ~self.reads
        confirmed[confirmed] = mapped(self.result[confirmed], lambda item: OUTCOMES.get(plain(item)) == OK).astype(bool)
        self.has_outcome = ~self._without_outcome(column) & ~confirmed
        for item, rows in groups(column, (ended | filled(column)) & self.has_outcome):
            text = "" if item is None else str(item).removesuffix(".0")  # as tables of floats write 200
            word = plain(text) or text.strip("-")  # `-` is empty, but `<-` is a word
            if meaning := self.chosen.answer(item):
                self._settle(rows, meaning, item)
            elif word in NOTHING:
                self._found_nothing(rows, item)
            elif word in ("0", "1") and not boolean:
                problem = f"{name} {item!r} may be a success or an error"
                raise self.table.error(rows[0], problem, f"add {open_word(item, *MEANINGS)}")
            elif word not in OUTCOMES:
                raise self.table.error(rows[0], f"unknown outcome {item!r}", f"add {open_word(item, *MEANINGS)}")
            elif not word:
                self.outcome[rows] = INFO
                self._reason[rows[self.swaps[rows] & is_flag_name(name)]] = ""  # Go leaves out false
                self.omitted.other.append(
                    f"not checked: the answers of {len(rows):,} operations whose {name or 'outcome'!r} is empty; if "
                    f"their outcome is known, add {open_word(item, 'ok', 'fail')}"
                )
            else:
                self.outcome[rows], self._reason[rows] = OUTCOMES[word], spellings(item)[0]

    def _read_failed_reads(self, column: Cells) -> None:
        """Keep a field such as `ok` as the outcome of reads, if `--field applied=` has taken it for the cas."""
        truths = mapped(column, lambda item: TRUTHS.get(plain(item)))
        if (self.reads & among(truths, {True})).any():
            for item, rows in groups(column, self.reads & among(truths, {False})):
                if meaning := self.chosen.answer(item):
                    self._settle(rows, meaning, item)
                else:
                    self.outcome[rows], self._reason[rows] = INFO, spellings(item)[0]

    def _without_outcome(self, column: Cells) -> Mask:
        """Return the rows that the column of outcomes does not speak of, as if `ok` answers only writes.

        Each such row is of a type of operation that has answers and never an outcome, or for reads never a success.
        """
        without = np.zeros(len(column), dtype=bool)
        codes, items = numbered(column)
        words = [self.chosen.answer(item) or plain(item) for item in items]
        blank, denied = (np.array([word in some for word in words])[codes] for some in ({""}, DENIALS))
        if not (blank | denied).any() or self.chosen.answer(False) is not None:
            return without
        succeeded = np.array([OUTCOMES.get(word) == OK for word in words])[codes]
        answered = filled(self.result) & ~among(self.result, NULLS)
        for part in ("found", "applied", "deleted"):
            if part in self.parts and not self.answers_have_flags:
                answered |= filled(self.parts[part])
        if set(words) <= {"", "true", "false"} and blank[self.changes].all() and self.changes.sum() > 1:
            was_read = not distinct(self.result[self.reads]).isdisjoint(distinct(self.value[self.changes]) - {None})
            without |= self.changes & was_read  # a flag of reads or of cas
        for word in self.f.words:
            own = self.f.are({word})
            if succeeded[own].any() or not answered[own].any():
                continue
            if blank[own].all():
                without |= own & (answered | self.reads)
            elif word in READS and not denied[own].any():
                without |= own & blank & answered
            elif word in READS and denied[own].all() and succeeded.any():  # as Go fills the field
                written = distinct(self.value[~self.reads]) - {0, "0", *NULLS, None}
                without |= own & (not written.isdisjoint(distinct(self.result[own])))
        return without

    def _read_answers(self, words: Mask) -> None:
        """Move words for outcomes and for nothing out of the answers."""
        decides = ~self.has_outcome & ("result" in self.parts)
        done = self.f.are(DONE)
        removals = self.f.are({"delete", "remove"})
        if not (words & self.f.are(CONFIRMED)).any() or not any(
            isinstance(as_truth(item), bool) for item in distinct(self.result[words & self.f.are(CONFIRMED)])
        ):
            done &= ~removals  # true and false do not say how writes went, so they say whether there was a key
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
                kept = ~done[rows] | ~decides[rows]  # the answer of `contains`, or of a lock
                self.result[rows[kept]] = word if self.table.textual else word == "true"
                rows = rows[~kept]
            if meaning is not None and OUTCOMES.get(meaning) != OK:
                self._settle(rows, meaning if meaning in OUTCOMES else "nothing", item, is_answer=True)
            elif word in OUTCOMES and word:
                rows = rows if OUTCOMES[word] == OK else rows[decides[rows]]
                self.answers_have_errors |= OUTCOMES[word] != OK and word not in TRUTHS and len(rows) > 0
                unsettled = rows[self.outcome[rows] == OK]
                self.outcome[unsettled], self._reason[unsettled] = OUTCOMES[word], spellings(item)[0]
            elif item in NULLS or item == "-" or is_nothing(item):
                if means_absent(item) and item in self._unwritten:
                    self._found_nothing(rows[~self.reads[rows]], item, is_answer=True)
                elif item != "-":
                    rows = rows[self.reads[rows] | (self.changes[rows] & self.answers_have_previous)]
                self.empty[rows] = self.reads[rows]
                if self.reads[rows].any() and item not in NULLS:
                    self.omitted.empty[str(item)] += int(self.reads[rows].sum())
            else:
                continue
            self.result[rows] = None

    def _read_errors(self, column: Cells) -> None:
        """Read the column of errors. Errors decide the outcome if no column has outcomes, or if `--word` says how."""
        for item, rows in groups(column, filled(column)):
            meaning = self.chosen.error(item)
            if meaning != "false" and (meaning or plain(item)) in NO_ERROR | ({"true"} if meaning else set()):
                continue
            self.error[rows] = self._reason[rows] = str(item)
            if meaning is not None:
                self._settle(rows, meaning, item)
                continue
            self.outcome[rows[(self.outcome[rows] == OK) & ~self._explained[rows] & ~self.has_outcome[rows]]] = INFO
            if means_empty(item):
                self._found_nothing(rows, item, is_answer=True)
            elif overruled := int(((self.outcome[rows] == OK) & ~self._explained[rows]).sum()):
                self.omitted.overruled[str(item)] += overruled
        self.error[self.empty | filled(self.absent)] = None

    def _read_flags(self) -> None:
        """Read `found`, `applied` and `deleted`, each for the operations that it answers."""
        everything = np.ones(len(self.table), dtype=bool)
        applied = self._truths("applied", ~self.reads) if "applied" in self.parts else None
        if applied is not None:
            self.truth = np.where(self.swaps & filled(applied), applied, self.truth)
        if "found" in self.parts:
            found = self._truths("found", self.deletes if self.answers_have_flags else everything)
            self.empty |= self.reads & among(found, {False})
            self.found = only(found, self.changes | self.swaps)
            self.omitted.failed_cas_found_key = bool(among(found[self.swaps & (self.outcome != OK)], {True}).any())
            if part_of(self.names["found"]) != "found":  # the user's flag may also say that a write was refused
                self.found = only(found, self.deletes | self.swaps)
                self._doubt_writes(only(found, ~self.deletes), self.names["found"])
            if self.answers_have_flags:
                self.result[filled(found)] = None
        if "deleted" in self.parts:
            self.found = np.where(self.deletes, self._truths("deleted", self.deletes), self.found)
        if applied is not None:
            self._doubt_writes(applied, self.names["applied"])

    def _truths(self, part: Part, rows: Mask) -> Cells:
        """Return a column of flags as True and False, for some rows. A word for an outcome in it settles that."""
        column, truths = self.parts[part], empty_cells(len(rows))
        for item, own in groups(column, rows & filled(column) & ~among(column, NULLS)):
            word = self.chosen.answer(item) or plain(item)
            truths[own] = truth = False if word in NOTHING else TRUTHS.get(word)
            if truth is None and word in OUTCOMES:
                self._settle(own, word, item)
            elif truth is None:
                problem = f"{self.names[part]!r} is {item!r}; expected true or false"
                raise self.table.error(own[0], f"{problem}: {open_word(item, 'true', 'false', 'fail', 'info')}")
        return truths

    def _doubt_writes(self, applied: Cells, name: str) -> None:
        """Make changes with `applied: false` unknown, unless all have it: then the field is for other operations."""
        changes = self.changes & (self.outcome == OK)
        refused = changes & among(applied, {False})
        if not (changes & ~refused).any():
            return
        missed = refused & self.deletes & among(self.found, {False})
        self.absent[missed] = cells_of([answer_to_no_key("delete", "ok")])
        refused &= ~missed
        self.outcome[refused], self._reason[refused & self.deletes] = INFO, "false"
        if count := int((refused & ~self.deletes).sum()):
            self.omitted.other.append(
                f"not checked: {name!r} is false for {count:,} writes; if they did not happen, add "
                f"{open_part(name, 'outcome', 'ignore')} and {open_word(False, 'fail', 'info')}"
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
