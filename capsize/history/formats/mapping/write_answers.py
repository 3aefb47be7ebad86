"""Decide what the answers of a log's writes, appends and deletes say about the value before them.

Readers put what they find into the result: the fields for the previous value and for `found` (`fields_result`), or that
the operation was answered "not found" (`absent_result`). Only the whole log shows what such a field means: programs
also fill it, with null or false, for operations that have no such answer. The results end as those of
`history.previous`.
"""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

import numpy as np

from capsize.errors import HistoryError
from capsize.history.assembly.ordering import rearranged
from capsize.history.columns import History
from capsize.history.edits import as_unknown, merged, with_cells
from capsize.history.formats.mapping.omissions import Omissions, shown
from capsize.history.formats.mapping.options import Chosen, blank, option
from capsize.history.formats.mapping.vocabulary import NULLS, Part, means_absent
from capsize.history.operation import OK, Outcome, Unordered, Value
from capsize.history.previous import CHANGES, found_result, previous_result
from capsize.history.value_table import NONE

NO_FIELD: Any = object()
_EMPTY = NULLS | {"-"}
_NAMES = frozenset({"absent", "found", "previous"})


def fields_result(previous: Any, found: bool | None) -> Value:
    """Return the result of an operation with these fields; `previous` is NO_FIELD if the log has none."""
    entries: list[tuple[str, Any]] = [] if found is None else [("found", found)]
    return Unordered(entries if previous is NO_FIELD else [*entries, ("previous", previous)]) or None


def absent_result(outcome: Outcome) -> Value:
    """Return the result of an operation that found no key. `outcome` says whether its change happened all the same."""
    return Unordered((("absent", outcome),))


def entries_of(result: Any) -> dict[str, Any]:
    """Return the entries of a result that these functions made; nothing for other results."""
    if isinstance(result, tuple) and all(isinstance(each, tuple) and len(each) == 2 for each in result):
        return dict(result) if _NAMES.issuperset(name for name, _ in result) else {}
    return {}


def cas_pairs(history: History) -> list[tuple[Any, ...]]:
    """Return the different (old, new) of a history's cas."""
    return [pair for pair in history.arguments("cas") if isinstance(pair, tuple) and len(pair) == 2]


def written_values(history: History) -> set[Any]:
    """Return the values that clients wrote, or tried to write."""
    values = map(history.arguments, ("write", "put", "enqueue", "append", "add"))
    return {new for _, new in cas_pairs(history)}.union(*values) - {None}


def with_write_answers(history: History, names: Mapping[Part, str], chosen: Chosen, omitted: Omissions) -> History:
    """Return the history whose models can check these answers. `names` has the log's fields. Raises HistoryError."""
    columns = history.columns
    rows = np.flatnonzero(history.has_f([*CHANGES, "cas"]) & (columns.outcome == OK) & (columns.result != NONE))
    is_flag = np.isin(columns.result[rows], [history.table.find(truth) or NONE for truth in (True, False)])
    rows = rows[~(is_flag & history.has_f(["cas"])[rows])]
    if not len(rows):
        return history
    answers = _WriteAnswers(history, rows.tolist(), names, chosen, omitted)
    result = columns.result.copy()
    code = history.table.code
    common = {id(each): code(each) for each in map(found_result, (True, False))}  # coding an object is slow
    result[rows] = [common.get(id(each)) or code(each) for each in map(answers.result, rows.tolist())]
    return _with_reads(history.with_columns(result=result), answers.reads, answers.pending, omitted)


class _WriteAnswers:
    """The answers of some rows. `result` collects the rows that only read, and those whose write is `pending`."""

    def __init__(
        self, history: History, rows: list[int], names: Mapping[Part, str], chosen: Chosen, omitted: Omissions
    ) -> None:
        self.history, self.names, self.chosen, self.omitted = history, names, chosen, omitted
        self.reads, self.pending = list[int](), list[int]()
        self.written = written_values(history)
        self.are_single = "append" not in history.asked and not any(isinstance(each, tuple) for each in self.written)
        self.entries = {row: entries_of(self._cell("result", row)) for row in rows}
        by_operation: dict[str, list[int]] = {}
        for row in rows:
            by_operation.setdefault(history.words[history.columns.f.item(row)], []).append(row)
        self.with_previous = self._with_previous(by_operation)
        self.with_found = self._with_found(by_operation)
        deletes = by_operation.get("delete", [])
        bare = {repr(self._cell("result", row)).strip("'") for row in deletes if not self.entries[row]}
        self.deletes_count = bare == {"0", "1"} and self.written.isdisjoint((0, "0"))
        """Whether deletes answer with the number of keys that they removed."""
        self.deletes_deny = "False" in bare or any(self._is_absent(row) for row in deletes)
        """Whether some deletes found nothing. Only then does `true` say more than that a delete is done."""

    def _cell(self, column: str, row: int) -> Any:
        return self.history.table[getattr(self.history.columns, column).item(row)]

    def _is_absent(self, row: int) -> bool:
        answer = self._cell("result", row)
        return "absent" in self.entries[row] or (isinstance(answer, str) and self._is_word_for_absent(answer))

    def _is_word_for_absent(self, answer: str) -> bool:
        return answer not in self.written and means_absent(answer)

    def _previous(self, row: int) -> Any:
        """Return the value in the field for it, with None for the words for nothing."""
        value = self.entries[row].get("previous")
        if isinstance(value, tuple) and self.are_single:
            problem = f"the previous value {shown(value)} looks different from what was written"
            advice = f"{option('previous', self.names.get('previous', 'previous'))}.{blank('NAME')}"
            raise HistoryError(f"{problem}; name its part: {advice}", where=self.history.source)
        if self.chosen.answer(value) == "nothing":
            return None
        if isinstance(value, str) and value not in self.written and (value in _EMPTY or means_absent(value)):
            return None
        return value

    def _with_previous(self, by_operation: Mapping[str, list[int]]) -> set[str]:
        """Return the operations that report the previous value: not those that only have null or their argument."""
        given = {f: rows for f, rows in by_operation.items() if any("previous" in self.entries[row] for row in rows)}
        if "previous" not in self.names:
            return set(given)
        with_values = {f for f, rows in given.items() if any(self._previous(row) is not None for row in rows)}
        values = {self._previous(row) for f in with_values for row in given[f]} - {None}
        if values and self.are_single and "previous" not in self.chosen.fields and self.written.isdisjoint(values):
            name = self.names["previous"]  # perhaps an index or a version
            advice = f"if it is the value before, add {option('previous', name)}"
            self.omitted.other.append(f"not checked: {name!r}, because no client wrote its values; {advice}")
            return set()
        echoes = {f for f in with_values - {"delete"} if all(self._repeats_argument(row) for row in given[f])}
        reporting = (with_values or set(given)) - echoes
        for f in given.keys() - reporting - echoes - {"cas"}:
            self.omitted.other.append(
                f"not checked: {self.names['previous']!r} is empty for every {f}, so it is no answer there"
            )
        return reporting

    def _repeats_argument(self, row: int) -> bool:
        """Return whether the field for the previous value only has the value to write. A cas may leave it empty."""
        previous, value = self._previous(row), self._cell("value", row)
        is_cas = self.history.words[self.history.columns.f.item(row)] == "cas" and isinstance(value, tuple)
        return previous == value or (is_cas and (previous is None or value[1:] == (previous,)))

    def _with_found(self, by_operation: Mapping[str, list[int]]) -> set[str]:
        """Return the operations whose flag says whether the key existed: not those for which it is always the same."""
        flags = {f: {self.entries[row].get("found") for row in rows} - {None} for f, rows in by_operation.items()}
        flags = {f: seen for f, seen in flags.items() if seen}
        name = self.names.get("deleted") or self.names.get("found")
        if name is None:
            return set(flags)
        reporting = {f for f, seen in flags.items() if len(seen) > 1}
        of_writes = set[Any]().union(*(seen for f, seen in flags.items() if f != "delete"))
        is_settled = "deleted" in self.names or "found" in self.chosen.fields
        if flags.get("delete") != of_writes or is_settled:
            reporting.add("delete")
        elif "applied" not in self.names:
            self.omitted.answer_fields[name] = None
        if (others := sorted(flags.keys() - reporting)) and not self.chosen.ignores("previous"):
            name, listed = self.names.get("found", name), " and ".join(others)
            self.omitted.other.append(f"not checked: {name!r} is the same for every {listed}, so it is no answer there")
        return reporting

    def result(self, row: int) -> Value:
        """Return the result of a row for the models."""
        f, entries = self.history.words[self.history.columns.f.item(row)], self.entries[row]
        if "absent" in entries:
            if f == "delete" or entries["absent"] == "ok":
                return found_result(False)
            self.reads.append(row)
            if entries["absent"] == "info":
                self.pending.append(row)
            return None
        if not entries:
            return self._of_delete(row) if f == "delete" else self._cell("result", row)
        if f == "cas" and (f in self.with_previous or entries.get("found") is None):
            return self._of_cas(row)
        if f == "cas":
            return bool(entries["found"])
        found = entries.get("found") if f in self.with_found else None
        if found is not False and f in self.with_previous and "previous" in entries:
            previous = self._previous(row)
            if previous is not None or found is None:
                return previous_result(previous)
        return None if found is None else found_result(found)

    def _of_delete(self, row: int) -> Value:
        """Return the result of a delete that answered with a word, a truth or a count."""
        answer: Value = self._cell("result", row)
        if self.chosen.ignores("previous"):
            return None
        if answer is False or self._is_absent(row):
            return found_result(False)
        if self.deletes_count or (self.deletes_deny and answer is True):
            return found_result(answer not in (0, "0"))
        self.omitted.answer_fields[self.history.answer_field] = None
        return answer

    def _of_cas(self, row: int) -> Value:
        """Return True for a cas that found its old value. One that found another value has read it."""
        pair, previous = self._cell("value", row), self._previous(row)
        swapped = self.entries[row].get("found")
        expected = pair[0] if isinstance(pair, tuple) and pair else None
        if swapped is None:
            swapped = self.history.table.find(expected) == self.history.table.find(previous)
        elif swapped or previous is None or previous == expected:
            return bool(swapped)
        if not swapped:
            self.reads.append(row)
        return True if swapped else previous


def _with_reads(history: History, reads: list[int], pending: list[int], omitted: Omissions) -> History:
    """Return the history in which the rows `reads` are reads. The writes of `pending` stay, with an unknown outcome."""
    if not reads:
        return history
    uses_get = "get" in history.asked or ("read" not in history.asked and "write" not in history.asked)
    word = "get" if uses_get else "read"
    history = replace(history, words=tuple(dict.fromkeys([*history.words, word])))
    listed = " and ".join(sorted(history.take(reads).asked))
    note = f"{len(reads):,} {listed} that found no key or another value count as reads of what they found"
    omitted.other.append(f"{note}; {len(pending):,} may also have written" if pending else note)
    changed = with_cells(history, reads, f=history.words.index(word), value=NONE)
    if not pending:
        return changed
    both = merged(changed, as_unknown(history, pending).take(pending))
    numbered = rearranged(history, both.columns.row)
    return replace(numbered, columns=replace(both.columns, row=numbered.columns.row))
