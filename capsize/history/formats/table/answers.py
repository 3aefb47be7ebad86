"""Give the arguments and answers of a table's operations their types, and refuse those with two meanings."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

import numpy as np

from capsize.history.formats.mapping.field_names import part_of
from capsize.history.formats.mapping.omissions import shown
from capsize.history.formats.mapping.options import blank, open_part, open_word, opened
from capsize.history.formats.mapping.vocabulary import DENIALS, NULLS, Part, plain
from capsize.history.formats.table.cells import (
    Cells,
    Mask,
    among,
    cells_of,
    empty_cells,
    filled,
    first,
    mapped,
    only,
    scalars,
)
from capsize.history.formats.table.outcomes import CONFIRMED, COUNTS, LOCKED, Outcomes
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

    def read(self, displaced: Mapping[str, Cells], beside: Mapping[str, Mapping[int, Any]]) -> None:
        """Find everything out. Raises HistoryError.

        `displaced`: unread columns with a name for values. `beside`: unread fields of the answers, by row.
        """
        ends = self.ends
        self._refuse_missing_arguments(displaced)
        self._refuse_misplaced_answers()
        self.result[ends.outcome != OK] = None
        self._drop_answers_of_writes(beside)
        self._take_truths()
        if {"add", "append", "enqueue"} & set(self.f.words):
            rows = np.flatnonzero(ends.reads).tolist()
            self.unordered = next((row for row in rows if is_unordered(self.result[row])), None)
        old, previous = self._give_types()
        truths = filled(ends.truth) & (ends.outcome == OK)
        self.result[truths] = ends.truth[truths]
        if ends.swaps.any():
            self._complete_cas(old, previous)
        if previous is not None:
            self._writes_as_cas(previous)

    def _writes_as_cas(self, previous: Cells) -> None:
        """Make each write that answered with the value it replaced a cas from that value."""
        writes = self.f.are(CONFIRMED) & (self.ends.outcome == OK)
        if self.ends.swaps.any() and writes.any() and not filled(previous[writes]).any():
            self.ends.omitted.other.append("no write has a previous value, so --field previous counts only for cas")
        elif writes.any():
            self.value[writes] = cells_of(zip(previous[writes], self.value[writes], strict=True))
            self.result[writes] = True
            self.f.rename(writes, "cas")

    def _refuse_missing_arguments(self, displaced: Mapping[str, Cells]) -> None:
        lacking = self.f.are(NEED_VALUE) & ~filled(self.value)
        is_blank = self.table.textual and "old" not in self.parts and not filled(self.value).any()
        if ("value" not in self.parts or (is_blank and not self.ends.swaps.any())) and lacking.any():
            problem = f"{self.f[first(lacking)]} without an argument"
            raise self.table.error(first(lacking), f"{problem}; name its column with --field value={_NAME}")
        for name, column in displaced.items():
            if (rows := lacking & filled(column)).any():
                problem = f"{self.f[first(rows)]} without an argument, but {name!r} is not read"
                raise self.table.error(first(rows), f"{problem}; a part may have several fields: add {open_part(name)}")

    def _refuse_misplaced_answers(self) -> None:
        """Raise HistoryError if the answers of reads may stand in another column."""
        ends, table = self.ends, self.table
        reads = ends.reads & (ends.outcome == OK) & ~ends.empty
        answered = (reads & filled(self.result)).any()
        if "result" not in self.parts:
            if reads.any() and not answered:
                raise table.error(first(reads), f"no read has an answer; name its column with --field result={_NAME}")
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
            raise table.error(row, f"{problem}; expected a read without an argument, and its object as 'key'")

    def _drop_answers_of_writes(self, beside: Mapping[str, Mapping[int, Any]]) -> None:
        """Note the answers of writes. Raises HistoryError if they may be errors, or the values that were replaced."""
        ends, table = self.ends, self.table
        writes = self.f.are(CONFIRMED) & (ends.outcome == OK)
        answered = writes & filled(self.result)
        answered[answered] = ~among(self.result[answered], NULLS) & (self.result[answered] != self.value[answered])
        answered[answered] = mapped(self.result[answered], lambda item: as_truth(item) is not True).astype(bool)
        if "previous" not in self.parts:
            own = {row: self.result[row] for row in np.flatnonzero(answered).tolist()}
            fields = {name: values for name, values in beside.items() if part_of(name) is None}
            for name, values in ({ends.names.get("result", "result"): own} | fields).items():
                of_writes = {row: item for row, item in values.items() if writes[row]}
                if of_writes and not ends.chosen.ignores("previous") and self._may_be_replaced(of_writes, writes):
                    row = next(iter(of_writes))
                    raise table.error(
                        row,
                        f"{self.f[row]} answered {shown(of_writes[row])} in {name!r}, and answers of writes are not "
                        f"checked; if it is the value that was replaced, add --field previous={_NAME}; if it does not "
                        "matter, --field ignore=previous",
                    )
            denied = not ends.chosen.ignores("previous") and _has_denials(list(own.values()))
            for row, item in own.items() if denied or "outcome" not in self.parts else ():
                if plain(item) in DENIALS if denied else isinstance(item, str) and not item.isdecimal():
                    advice = open_word(item[:200] if isinstance(item, str) else item, "ok", "fail", "info")
                    raise table.error(row, f"{self.f[row]} answered {item!r:.42}: did it happen? Add {advice}")
            if own and not ends.chosen.ignores("previous"):
                for f, times in self.f.counted(answered).items():
                    ends.omitted.add_answer(f, self.result[first(answered)], times)
        self.result[writes] = None

    def _may_be_replaced(self, answers: Mapping[int, Any], writes: Mask) -> bool:
        """Return whether each answer is null, or has a value that another operation wrote to the same key."""
        keys = scalars(self.parts.get("key", empty_cells(len(writes))))
        rows = np.flatnonzero(writes | self.ends.swaps | self.f.are(CONFIRMED)).tolist()
        written = {(keys[row], leaf) for row in rows for leaf in _leaves(self.value[row])}
        return all(
            any(leaf is None or ((keys[row], leaf) in written and leaf != self.value[row]) for leaf in _leaves(item))
            for row, item in answers.items()
        )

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
        """Give all values their types together; return the old values of cas, and those that writes replaced."""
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
        if "previous" in typed:
            typed["previous"] = mapped(typed["previous"], self._unless_nothing)
        return typed.get("old"), typed.get("previous")

    def _unless_nothing(self, item: Any) -> Any:
        """Return None for the user's word for nothing, else the value."""
        return None if self.ends.chosen.answer(item) == "nothing" else item

    def _complete_cas(self, old: Cells | None, previous: Cells | None) -> None:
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
        done = ends.swaps & (ends.outcome == OK)
        unclear = done & ~filled(ends.truth)
        if previous is not None:
            pairs = zip(self.value[unclear], previous[unclear], strict=True)
            self.result[unclear] = [pair[0] == found for pair, found in pairs]
        elif (rest := unclear & filled(self.result)).any():
            answer = self.result[first(rest)]
            problem = f"cas answered {answer!r}; expected true or false"
            advice = f"{open_word(answer, 'true', 'false', 'fail', 'info')}, or if it is the value that the cas found"
            raise table.error(first(rest), f"{problem}: {advice}, --field previous={_NAME}")
        elif unclear.any():
            self.result[unclear] = self._without_answer(
                unclear, others=bool((done & ~unclear & ~ends.mismatched).any())
            )

    def _clear_empty_old_values(self, rows: list[int]) -> None:
        """Let a cas that expects "" expect nothing, unless some client wrote that text."""
        empty = [row for row in rows if self.value[row][0] == ""]
        if empty and "" not in [*self.value.tolist(), *(self.value[row][1] for row in rows)]:
            self.value[empty] = cells_of((None, self.value[row][1]) for row in empty)

    def _without_answer(self, rows: Mask, *, others: bool) -> bool:
        """Return what the missing answer of a cas means. Raises HistoryError if `others` have one."""
        ends = self.ends
        if (meaning := ends.chosen.answer(None)) in ("true", "false", "ok"):
            return meaning != "false"
        advice = open_word(None, "true", "false")
        if others:
            raise self.table.error(
                first(rows), f"this cas has no answer, but others have one; say what it means: {advice}"
            )
        if ends.mismatched.any():
            return True
        if "outcome" not in self.parts or any(
            part_of(name) in (None, "found", "result") for name in ends.omitted.fields if "." in name
        ):
            raise self.table.error(
                first(rows), f"cas answered None; expected true or false: --field found={_NAME}, or {advice}"
            )
        ends.omitted.other.append(
            f"{int(rows.sum()):,} cas without an answer count as swapped; if a field has it, add --field found={_NAME}"
        )
        return True


def _has_denials(answers: Sequence[Any]) -> bool:
    """Return whether some answers of writes may say no. 0 does only beside 1: else it is a version, or Go's zero."""
    words = set(map(plain, answers))
    return words == {"0", "1"} or not words.isdisjoint(DENIALS - {"0"})


def _leaves(item: Any) -> Iterator[Any]:
    """Yield the single values in a cell."""
    inside = opened(item)
    if isinstance(inside, dict | list | tuple):
        for each in inside.values() if isinstance(inside, dict) else inside:
            yield from _leaves(each)
    else:
        yield inside
