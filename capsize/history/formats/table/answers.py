"""Give the arguments and answers of a table's operations their types, and refuse those with two meanings."""

from collections.abc import Mapping, Sequence
from typing import Any

import numpy as np

from capsize.history.formats.mapping.field_names import only_describes, part_of
from capsize.history.formats.mapping.options import blank, open_part, open_word, option
from capsize.history.formats.mapping.raw_answers import NO_FIELD, fields_result
from capsize.history.formats.mapping.vocabulary import DENIALS, NULLS, Part, means_absent, plain
from capsize.history.formats.table.cells import (
    Cells,
    Mask,
    among,
    cells_of,
    distinct,
    empty_cells,
    filled,
    first,
    mapped,
    only,
    scalars,
)
from capsize.history.formats.table.operations import CONFIRMED, COUNTS, LOCKED
from capsize.history.formats.table.outcomes import Outcomes
from capsize.history.formats.table.values import as_truth, is_unordered, unified, with_types
from capsize.history.operation import INFO, OK

NEED_VALUE = CONFIRMED | {"append", "enqueue", "cas", "txn"}
_NO_ARGUMENT = frozenset({*NULLS, None, 0, "0", "-"})
"""What a read has as its value without meaning it. In Go, a field without a value is 0."""
_NAME = blank("NAME")


class Answers:
    """The `value` and `result` of a table's operations; `unordered` is the first row that read a set or an object."""

    def __init__(self, ends: Outcomes) -> None:
        self.ends, self.table, self.parts, self.f = ends, ends.table, ends.parts, ends.f
        self.value: Cells = only(ends.value, ~ends.reads)
        self.result = ends.result
        self.unordered: int | None = None
        self.unchecked: dict[str, Cells] = {}
        """The answers of writes and deletes that are not checked, by the names of their columns."""

    def read(self, displaced: Mapping[str, Cells]) -> None:
        """Find everything out. `displaced`: unread columns that may have arguments or answers. Raises HistoryError."""
        ends = self.ends
        self._refuse_missing_arguments(displaced)
        self._refuse_misplaced_answers(displaced)
        failed = self._take_refused_cas()
        self.result[ends.outcome != OK] = None
        self._take_truths()
        has_previous = self._take_previous()
        self._refuse_open_errors()
        self._keep_unchecked()
        self._drop_answers_of_writes()
        if {"add", "append", "enqueue"} & set(self.f.words):
            rows = np.flatnonzero(ends.reads & ~self.f.are({"dequeue"})).tolist()  # an element may be an object
            self.unordered = next((row for row in rows if is_unordered(self.result[row])), None)
        old, previous = self._give_types()
        done = ends.outcome == OK
        truths = filled(ends.truth) & done & ~self.f.are(CONFIRMED)
        self.result[truths] = ends.truth[truths]
        if ends.swaps.any():
            self._complete_cas(old, has_previous)
        flags = only(ends.found, ends.changes | ends.swaps)
        given = done & (has_previous | filled(flags) | ends.mismatched)
        values = cells_of([NO_FIELD] * int(given.sum()))
        if previous is not None:
            values[has_previous[given]] = previous[given & has_previous]
        applied = only(ends.truth, ends.swaps & ~ends.mismatched)[given]
        ended = cells_of(False if mismatched else None for mismatched in ends.mismatched[given])
        self.result[given] = cells_of(map(fields_result, values, flags[given], applied, ended, failed[given]))
        absent = done & filled(ends.absent)
        self.result[absent] = ends.absent[absent]

    def _take_refused_cas(self) -> Cells:
        ends = self.ends
        if "previous" not in self.parts or ends.chosen.ignores("previous") or ends.chosen.function is not None:
            return empty_cells(len(self.table))
        values = self.result if ends.answers_have_previous else self.parts["previous"]
        return ends.take_refused_cas(~among(values, _NO_ARGUMENT))

    def _take_previous(self) -> Mask:
        """Return the rows that have a field for the previous value. Move it out of the answers if it stands there."""
        ends, parts = self.ends, self.parts
        if "previous" not in parts or ends.chosen.ignores("previous"):
            parts.pop("previous", None)
            return np.zeros(len(self.table), dtype=bool)
        rows: Mask = (ends.changes | ends.swaps) & (parts["previous"] != NO_FIELD)
        if ends.answers_have_previous:
            parts["previous"] = self.result.copy()
            rows &= ~filled(ends.truth) | ends.swaps
        if ends.answers_have_previous or ends.names["previous"] == ends.names.get("value"):
            self.result[rows] = None
        parts["previous"] = only(parts["previous"], rows)
        return rows

    def _refuse_missing_arguments(self, displaced: Mapping[str, Cells]) -> None:
        lacking = self.f.are(NEED_VALUE) & ~filled(self.value)
        is_blank = self.table.textual and "old" not in self.parts and not filled(self.value).any()
        if ("value" not in self.parts or (is_blank and not self.ends.swaps.any())) and lacking.any():
            problem = f"{self.f[first(lacking)]} without an argument"
            raise self.table.error(first(lacking), f"{problem}; name its column with --field value={_NAME}")
        for name, column in displaced.items():
            if not lacking.any() or (part_of(name) is None and (filled(column) & ~lacking).any()):
                continue
            if (rows := lacking & filled(column)).any():
                problem = f"{self.f[first(rows)]} without an argument, but {name!r} is not read"
                raise self.table.error(first(rows), f"{problem}; a part may have several fields: add {open_part(name)}")

    def _refuse_misplaced_answers(self, displaced: Mapping[str, Cells]) -> None:
        """Raise HistoryError if the answers of reads may stand in another column."""
        ends, table = self.ends, self.table
        reads = ends.reads & (ends.outcome == OK) & ~ends.empty
        answered = (reads & filled(self.result)).any()
        if "result" not in self.parts:
            if reads.any() and not answered and "result" not in ends.chosen.fields:
                self._refuse_unlogged_answers(reads, displaced)
            return
        rows = reads & filled(ends.value)
        rows[rows] = ends.value[rows] != self.result[rows]
        rows[rows] = ~among(ends.value[rows], _NO_ARGUMENT if answered else {*NULLS, "-"})
        if rows.any():
            row, name = first(rows), ends.names.get("value", "value")
            if not answered:
                raise table.error(
                    row, f"{self.f[row]} has a value but no result; add {open_part(name, 'result', 'key')}"
                )
            problem = f"{self.f[row]} has the value {ends.value[row]!r} and the answer {self.result[row]!r}"
            advice = f"if the answer only says how it went, add {option('outcome', self._answer_field)}"
            raise table.error(
                row, f"{problem}; {advice}; else expected a read without an argument, and its object as 'key'"
            )

    def _refuse_unlogged_answers(self, reads: Mask, displaced: Mapping[str, Cells]) -> None:
        """Raise HistoryError unless these reads, whose values are all empty, can only have found nothing."""
        table, name = self.table, self.ends.names.get("value")
        may_be_elsewhere = any(
            filled(cells[reads]).any() and not only_describes(other, scalars(cells[reads]), has_keys=True)
            for other, cells in displaced.items()
        )
        if name is None or may_be_elsewhere or not table.has_field(first(reads), name, self.ends.chosen):
            raise table.error(first(reads), f"no read has an answer; name its column with --field result={_NAME}")
        self.ends.omitted.other.append(f"{name!r} is empty for every read, so each counts as a read of nothing")

    def _refuse_open_errors(self) -> None:
        """Raise HistoryError for an answer of a change that may be an error."""
        ends = self.ends
        rows = ends.changes & (ends.outcome == OK) & (filled(self.result) | filled(ends.truth))
        if not rows.any():
            return
        answers = np.where(filled(ends.truth), ends.truth, self.result)
        writes = rows & self.f.are(CONFIRMED)
        writes[writes] = mapped(self.value[writes], as_truth) != answers[writes]
        if not ends.chosen.ignores("previous") and _has_denials(answers[writes].tolist()):
            self._did_it_happen(
                next(row for row in np.flatnonzero(writes).tolist() if plain(answers[row]) in DENIALS), answers
            )
        rows &= ~ends.has_outcome
        texts = {item for item in distinct(answers[rows]) if isinstance(item, str) and not item.isdecimal()} - NULLS
        if texts:
            texts.difference_update(scalars(self.value))
            pieces = tuple({str(item) for item in self.value[self.f.are({"append"})].tolist()})
            texts = {text for text in texts if not text.endswith(pieces) and not means_absent(text)}
            if pieces:  # an append may answer with the whole list
                texts = {text for text in texts if not _is_list_with(text, pieces)}
        if (rows := rows & among(answers, texts)).any():
            self._did_it_happen(first(rows), answers)

    def _did_it_happen(self, row: int, answers: Cells) -> None:
        item = answers[row]
        advice = open_word(item[:200] if isinstance(item, str) else item, "ok", "nothing", "fail", "info")
        raise self.table.error(
            row,
            f"{self.f[row]} answered {item!r:.42}: did it happen? Add {advice}, or if it is the value before, "
            f"--field previous={_NAME}",
        )

    def _keep_unchecked(self) -> None:
        """Keep the cells of changes that may say what was there before, so that other readings can try them."""
        ends = self.ends
        done = ends.changes & (ends.outcome == OK)
        if ends.chosen.ignores("previous"):
            self.result[done] = None
            return
        found = self._found_by_failed_cas()
        if "found" in ends.names:
            self.unchecked[ends.names["found"]] = only(ends.found, done)
        old = self.parts["old"] if "old" in self.parts and ends.names["old"] != ends.names.get("previous") else None
        for name, cells in ((self._answer_field, self.result), (ends.names.get("old", ""), old)):
            if cells is None or not (rows := done & filled(cells)).any():
                continue
            rows[rows] = ~among(cells[rows], _NO_ARGUMENT if cells is old else NULLS)
            if rows.any():
                self.unchecked[name] = only(cells, rows)
            if (rows if cells is old else rows & ~ends.deletes).any():  # the whole log decides on those of deletes
                ends.omitted.answer_fields[name] = None
            for f, times in self.f.counted(rows).items() if cells is old else ():
                ends.omitted.add_answer(f, cells[first(rows)], times)
        if found.any():
            name = self._answer_field
            self.unchecked[name] = np.where(found, self.result, self.unchecked.get(name, empty_cells(len(found))))
            ends.omitted.answer_fields[name] = None
            ends.omitted.add_answer("cas", self.result[first(found)], int(found.sum()))

    def _found_by_failed_cas(self) -> Mask:
        """Return the cas that did not swap, and whose answer says more than that, and more than their argument."""
        ends = self.ends
        rows: Mask = ends.swaps & (ends.outcome == OK) & filled(self.result)
        rows &= among(ends.truth, {False}) | ends.mismatched
        rows[rows] = ~among(self.result[rows], NULLS) & (self.result[rows] != self.value[rows])
        return rows

    @property
    def _answer_field(self) -> str:
        return self.ends.names.get("result", self.ends.names.get("value", "result"))

    def _drop_answers_of_writes(self) -> None:
        """Note and drop what writes answered, so that it has no say in the types of the values."""
        ends = self.ends
        answered = ends.changes & filled(self.result)
        answered[answered] = among(self.result[answered], NULLS)
        nulls = answered & ends.deletes
        nulls[nulls] = self.result[nulls] != ""
        for f, times in self.f.counted(nulls).items():
            ends.omitted.add_answer(f, self.result[first(nulls)], times)
        self.result[answered] = None
        writes = self.f.are(CONFIRMED) & filled(self.result)
        answered = writes.copy()
        answered[writes] = self.result[writes] != self.value[writes]
        for f, times in self.f.counted(answered).items():
            ends.omitted.add_answer(f, self.result[first(answered)], times)
        self.result[writes] = None

    def _take_truths(self) -> None:
        """Move true and false out of the answers, so that the others can be numbers. A refused lock is not held."""
        ends = self.ends
        rows = ~ends.reads & filled(self.result)
        if not rows.any():
            return
        truths = empty_cells(len(rows))
        truths[rows] = mapped(
            self.result[rows], lambda item: each if isinstance(each := as_truth(item), bool) else None
        )
        rows = filled(truths)
        ends.truth[rows], self.result[rows] = truths[rows], None
        ends.outcome[rows & self.f.are(LOCKED) & ~truths.astype(bool)] = INFO

    def _give_types(self) -> tuple[Cells | None, Cells | None]:
        """Give all values their types together; return the old values of cas, and the values that writes replaced."""
        optional: tuple[Part, ...] = ("old", "previous")
        more: list[Part] = [part for part in optional if part in self.parts]
        columns, joined = [self.value, self.result, *(self.parts[part] for part in more)], "append" in self.f.words
        try:
            self.value, self.result, *rest = (with_types if self.table.textual else unified)(columns, joined=joined)
        except ValueError as reason:
            raise self.table.error(0, f"the values have {reason}") from None
        for row in np.flatnonzero(self.f.are(COUNTS)).tolist() if self.table.textual else ():
            if isinstance(self.value[row], str) or isinstance(self.result[row], str):
                problem = f"{self.f[row]} counts, but the values of this table are not all numbers"
                raise self.table.error(row, f"{problem}; expected JSON, in which each value has its type")
        typed = dict(zip(more, rest, strict=True))
        return typed.get("old"), typed.get("previous")

    def _unless_nothing(self, item: Any) -> Any:
        """Return None for the user's word for nothing, else the value."""
        return None if self.ends.chosen.answer(item) == "nothing" else item

    def _complete_cas(self, old: Cells | None, has_previous: Mask) -> None:
        """Join the old and the new value of each compare-and-set, and refuse unclear answers."""
        ends, table = self.ends, self.table
        rows = np.flatnonzero(ends.swaps).tolist()
        if old is not None:
            self.value[rows] = cells_of(zip(old[rows], self.value[rows], strict=True))
        for row, pair in zip(rows, self.value[rows], strict=True):
            if not isinstance(pair, list | tuple) or len(pair) != 2:
                problem = f"cas {pair!r}; expected [old, new], or the old value as 'old'"
                raise table.error(row, f"{problem}: --field old={_NAME}")
        if ends.chosen.answers:
            self.value[rows] = cells_of((self._unless_nothing(old), new) for old, new in self.value[rows])
        if ends.chosen.function is not None:  # it passes empty cells on
            self._clear_empty_old_values(rows)
        answered = filled(ends.absent) | filled(ends.truth) | filled(ends.found) | ends.mismatched | has_previous
        if (rest := ends.swaps & (ends.outcome == OK) & ~answered & filled(self.result)).any():
            answer = self.result[first(rest)]
            problem = f"cas answered {answer!r}; expected true or false"
            advice = f"{open_word(answer, 'true', 'false', 'fail', 'info')}, or if it is the value that the cas found"
            raise table.error(first(rest), f"{problem}: {advice}, --field previous={_NAME}")

    def _clear_empty_old_values(self, rows: list[int]) -> None:
        """Let a cas that expects "" expect nothing, unless some client wrote that text."""
        empty = [row for row in rows if self.value[row][0] == ""]
        if empty and "" not in [*self.value.tolist(), *(self.value[row][1] for row in rows)]:
            self.value[empty] = cells_of((None, self.value[row][1]) for row in empty)


def _is_list_with(text: str, items: tuple[str, ...]) -> bool:
    """Return whether a cell is a list that is empty, or ends with one of the items."""
    return text == "[]" or (text.startswith("[") and text.endswith("]") and text.rstrip("]\"' ").endswith(items))


def _has_denials(answers: Sequence[Any]) -> bool:
    """Return whether some answers of writes may say no. 0 does only beside 1: else it is a version, or Go's zero."""
    words = set(map(plain, answers))
    return words == {"0", "1"} or not words.isdisjoint(DENIALS - {"0"})
