"""Join the lines of a table that has two for each operation, its call and its answer."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from capsize.history.formats.chosen import READS, Chosen
from capsize.history.formats.operation_fields import Parts, calls_in, refuse_lacking
from capsize.history.formats.operation_table import LogTable
from capsize.history.formats.vocabulary import Part, plain

_OF_ANSWERS = frozenset({"result", "error", "found", "outcome", "end"})
_VALUE_READ = READS | {"cas", "contains"}


def with_calls_joined(table: LogTable, parts: Parts, chosen: Chosen) -> tuple[LogTable, Parts]:
    """Return the lines of the calls, and the parts of the operations with what the lines of their answers say.

    Both lines have the same client, or the same id. Without times, the order of the lines counts. Raises HistoryError.
    """
    kinds = calls_in(table, chosen)
    is_call = [plain(chosen.word(item)) == "invoke" for item in table.columns[kinds]]
    ids = (column for name, column in table.columns.items() if plain(name).endswith("id") and _joins(column, is_call))
    identities = next(ids, parts.get("client"))
    if identities is None:
        raise table.error(0, "calls and answers without a client or an id; expected one that joins them")
    waiting: dict[Any, int] = {}
    answers: dict[int, int | None] = {}
    """Row of each call -> row of its answer."""
    f: list[Any] = [None] * len(is_call)
    """The operation that a line answers."""
    for row, identity in enumerate(identities):
        if is_call[row]:
            waiting[identity] = row
            answers[row] = None
        elif identity in waiting:
            call = waiting.pop(identity)
            answers[call], f[row] = row, chosen.word(parts["op"][call])
        else:
            raise table.error(row, f"{identity!r} has an answer without a call; expected its call before it")
    refuse_lacking(table, chosen, f)
    absent = "" if table.textual else None
    times = parts.get("start", list(map(str, table.lines)))
    given: Parts = {**parts, "start": times, "end": times}
    if "result" not in parts and "value" in parts:
        shown = zip(parts["value"], f, strict=True)
        given["result"] = [item if plain(word) in _VALUE_READ else absent for item, word in shown]

    def joined(part: Part) -> list[Any]:
        rows = answers.values() if part in _OF_ANSWERS else answers
        return [absent if row is None else given[part][row] for row in rows]

    return replace(table, lines=[table.lines[call] for call in answers]), {part: joined(part) for part in given}


def _joins(ids: Sequence[Any], is_call: Sequence[bool]) -> bool:
    """Return whether each call shares its id with one answer at most."""
    lines = list(zip(ids, is_call, strict=True))
    asked = {item for item, call in lines if call}
    return len(set(lines)) == len(lines) and all(item in asked for item in ids)
