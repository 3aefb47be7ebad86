"""Decide what the answers of a log's writes, appends and deletes say about the value before them.

Readers put what they find into the result (`raw_answers.py`). Only the whole log shows what such a field means:
programs also fill it, with null or false, for operations that have no such answer. The results end as those of
`history.previous`, and as true or false for a cas (`cas_answers.py`).
"""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

import numpy as np

from capsize.errors import HistoryError
from capsize.history.columns import History
from capsize.history.formats.mapping.answer_edits import AnswerEdits
from capsize.history.formats.mapping.cas_answers import Cas, CasLog, NoAnswer, cas_meanings
from capsize.history.formats.mapping.omissions import Omissions, shown
from capsize.history.formats.mapping.options import Chosen, blank, option
from capsize.history.formats.mapping.raw_answers import entries_of
from capsize.history.formats.mapping.vocabulary import NULLS, Part, means_absent
from capsize.history.operation import OK, Value
from capsize.history.previous import CHANGES, found_result, previous_result
from capsize.history.value_table import NONE

_EMPTY = NULLS | {"-"}


def cas_pairs(history: History) -> list[tuple[Any, ...]]:
    """Return the different (old, new) of a history's cas."""
    return [pair for pair in history.arguments("cas") if isinstance(pair, tuple) and len(pair) == 2]


def written_values(history: History) -> set[Any]:
    """Return the values that clients wrote, or tried to write."""
    values = map(history.arguments, ("write", "put", "enqueue", "append", "add"))
    return {new for _, new in cas_pairs(history)}.union(*values) - {None}


def with_write_answers(
    history: History, names: Mapping[Part, str], chosen: Chosen, omitted: Omissions, *, is_table: bool
) -> History:
    """Return the history whose models can check these answers. `names` has the log's fields. Raises HistoryError."""
    columns, code = history.columns, history.table.code
    is_cas = history.has_f(["cas"])
    changes = np.flatnonzero(history.has_f(CHANGES) & (columns.outcome == OK) & (columns.result != NONE)).tolist()
    if not changes and not is_cas.any():
        return history
    swaps = _alike(history, np.flatnonzero(is_cas & (columns.outcome == OK)).tolist())
    answers = _WriteAnswers(history, [*changes, *(rows[0] for rows in swaps)], names, chosen, omitted)
    edits = answers.edits
    common = {id(each): code(each) for each in map(found_result, (True, False))}  # coding an object is slow
    edits.result[changes] = [common.get(id(each)) or code(each) for each in map(answers.result, changes)]
    if is_cas.any():
        answers.read_cas(swaps, is_table=is_table)
    return replace(edits.applied(omitted), other_readings=omitted.readings)


def _alike(history: History, rows: list[int]) -> list[list[int]]:
    """Return groups of cas with the same answer. A cas that reports the value it found is a group by itself."""
    by_result: dict[int, list[int]] = {}
    for row, code in zip(rows, history.columns.result[rows].tolist(), strict=True):
        by_result.setdefault(code, []).append(row)
    groups: list[list[int]] = []
    for code, group in by_result.items():
        groups += (
            [group] if entries_of(history.table[code]).keys() <= {"applied", "ended"} else [[row] for row in group]
        )
    return groups


class _WriteAnswers:
    """The answers of some rows, and the `edits` that let the models check them."""

    def __init__(
        self, history: History, rows: list[int], names: Mapping[Part, str], chosen: Chosen, omitted: Omissions
    ) -> None:
        self.history, self.chosen, self.omitted = history, chosen, omitted
        self.all_names = names
        self.names = names if chosen.function is None else {}
        """The fields that may be fillers. A field that a user's function returns is no filler."""
        self.edits = AnswerEdits(history)
        self.written = written_values(history)
        self.are_single = "append" not in history.asked and not any(isinstance(each, tuple) for each in self.written)
        self.entries = {row: entries_of(self._cell("result", row)) for row in rows}
        by_operation: dict[str, list[int]] = {}
        for row in rows:
            by_operation.setdefault(self._f(row), []).append(row)
        self.with_previous = self._with_previous(by_operation)
        by_operation.pop("cas", None)
        self.with_found = self._with_found(by_operation)
        deletes = by_operation.get("delete", [])
        bare = {repr(self._cell("result", row)).strip("'") for row in deletes if not self.entries[row]}
        self.deletes_count = bare == {"0", "1"} and self.written.isdisjoint((0, "0"))
        """Whether deletes answer with the number of keys that they removed."""
        self.deletes_deny = "False" in bare or any(self._is_absent(row) for row in deletes)
        """Whether some deletes found nothing. Only then does `true` say more than that a delete is done."""

    def _cell(self, column: str, row: int) -> Any:
        return self.history.table[getattr(self.history.columns, column).item(row)]

    def _f(self, row: int) -> str:
        return self.history.words[self.history.columns.f.item(row)]

    def _is_absent(self, row: int) -> bool:
        answer = self._cell("result", row)
        return "absent" in self.entries[row] or (isinstance(answer, str) and self._is_word_for_absent(answer))

    def _is_word_for_absent(self, answer: str) -> bool:
        return answer not in self.written and means_absent(answer)

    def _previous(self, row: int) -> Any:
        """Return the value in the field for it, with None for the words for nothing."""
        value = self.entries[row].get("previous")
        if isinstance(value, tuple) and len(value) == 2 and self.names.get("previous") == "value":
            value = value[1] if value[0] is not None and value[0] == self._cell("key", row) else value  # [key value]
        if isinstance(value, tuple) and value == self._cell("value", row) and self._f(row) == "cas":
            return None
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
        """Return the operations that report the previous value. Only null or their own argument does not count."""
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
        echoes = {f for f in with_values - {"delete", "cas"} if all(map(self._repeats_argument, given[f]))}
        reporting = (with_values or ({"cas"} if "cas" in self.history.asked else set(given))) - echoes
        for f in given.keys() - reporting - echoes - {"cas"}:
            self.omitted.other.append(
                f"not checked: {self.names['previous']!r} is empty for every {f}, so it is no answer there"
            )
        return reporting | {"cas"}

    def _repeats_argument(self, row: int) -> bool:
        return bool(self._previous(row) == self._cell("value", row))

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
        f, entries = self._f(row), self.entries[row]
        if "absent" in entries:
            if f == "delete" or entries["absent"] == "ok":
                return found_result(False)
            self.edits.reads.append(row)
            if entries["absent"] == "info":
                self.edits.pending.append(row)
            return None
        if not entries:
            return self._of_delete(row) if f == "delete" else self._cell("result", row)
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

    def read_cas(self, groups: list[list[int]], *, is_table: bool) -> None:
        """Give each group of alike cas its result. Raises HistoryError."""
        history, edits = self.history, self.edits
        answered: list[tuple[Cas, list[int]]] = []
        for rows in groups:
            if "absent" in self.entries[rows[0]]:
                edits.result[rows] = history.table.code(self.result(rows[0]))
            elif (cas := self._cas(rows[0], is_table=is_table)).failed and not cas.found_another_value:
                outcome, reason = cas.failed
                edits.restore_outcome(rows, outcome)
                self.omitted.add_reason("cas", reason, len(rows))
            else:
                answered.append((cas, rows))
        writes_have_previous = any(self._previous(row) is not None for row in self.entries if self._f(row) != "cas")
        names: Mapping[Part, str] = self.all_names
        if "cas" not in self.with_previous:
            names = {part: name for part, name in names.items() if part != "previous"}
        log = CasLog(names, self.chosen, self.omitted, self.written, is_table, writes_have_previous)
        try:
            meanings = cas_meanings([cas for cas, _ in answered], log)
        except NoAnswer as reason:
            row = next(rows[0] for cas, rows in answered if cas is reason.cas)
            where = f"{history.files[row] if history.files else history.source}:{history.last_lines[row]}"
            raise HistoryError(str(reason), where=where) from None
        for (_, rows), (swapped, found) in zip(answered, meanings, strict=True):
            edits.answer_cas(rows, swapped, found)

    def _cas(self, row: int, *, is_table: bool) -> Cas:
        """Return the arguments and the fields of a cas."""
        pair, answer, entries = self._cell("value", row), self._cell("result", row), dict(self.entries[row])
        old, new = pair if isinstance(pair, tuple) and len(pair) == 2 else (None, None)
        if isinstance(answer, bool):
            entries["applied" if is_table else "ended"] = answer
        if "cas" not in self.with_previous:
            entries.pop("previous", None)
        elif "previous" in entries:
            entries["previous"] = self._previous(row)
        return Cas(old, new, **entries)
