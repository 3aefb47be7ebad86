"""Read operations that stand on one line each, with their start and end: JSON objects, CSV or text with tabs.

`operation_fields.py` has the names of the columns. The rows may be in any order, because the times order them.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from operator import itemgetter
from pathlib import Path
from typing import Any

from capsize.errors import HistoryError
from capsize.history.columns import History
from capsize.history.formats.blocks import in_blocks
from capsize.history.formats.chosen import NOTHING_CHOSEN, Chosen
from capsize.history.formats.operation_answers import Answers, read_words
from capsize.history.formats.operation_clients import by_start, processes_of
from capsize.history.formats.operation_fields import calls_in, find_parts, refuse_lacking
from capsize.history.formats.operation_pairs import with_calls_joined
from capsize.history.formats.operation_table import read_table
from capsize.history.formats.operation_times import Time, read_times
from capsize.history.formats.operation_values import with_types
from capsize.history.operation import INFO, OUTCOMES
from capsize.history.pairing import Events, Pairing


def read_operations(path: Path, chosen: Chosen = NOTHING_CHOSEN) -> History:
    """Return the history in `path`. Raises HistoryError with the line of a wrong operation."""
    table = read_table(path, chosen)
    if not table.lines:
        raise HistoryError("no operation; expected one a line", where=f"{path}:1")
    parts, names = find_parts(table, chosen)
    if calls_in(table, chosen):
        table, parts = with_calls_joined(table, parts, chosen)
    else:
        refuse_lacking(table, chosen, parts["op"])
    f = read_words(table, parts["op"], chosen)
    start, end, unit, file_times = read_times(table, parts, names, chosen)
    answers = Answers(table, parts, names, f, chosen)
    answers.read(end)
    outcome, value, result = answers.outcome, answers.value, answers.result
    key = parts.get("key", [None] * len(f))
    if table.textual and "key" in parts:
        with suppress(ValueError):  # 7 and 007 are two keys
            (key,) = with_types([key], joined=False)
    known = {*start, *(time for time, code in zip(end, outcome, strict=True) if code != INFO)}
    if len(f) > 1 and len(known) == 1:
        raise table.error(0, "all operations have the same time; expected times that order them")
    order = by_start(start, end)
    process = processes_of(table, parts.get("client"), f, outcome, start, end, order)
    pairing = Pairing(str(table.path))
    nothing = [None] * len(f)
    node, error = (list(map(_text, parts[part])) if part in parts else nothing for part in ("node", "error"))
    by_row: dict[str, Sequence[Any]] = {
        "line": table.lines, "process": process, "f": f, "word": f, "key": key, "value": value, "result": result,
        "error": error, "node": node, "meta": nothing, "final": nothing,
    }  # fmt: skip
    for block in in_blocks(_events(order, start, end, outcome)):
        times, rows, types = map(list, zip(*block, strict=True))
        columns = {name: [column[row] for row in rows] for name, column in by_row.items()}
        pairing.add(Events(time_ns=times, type=types, **columns))
    history = pairing.finish()
    history.reading = tuple(answers.notes)
    history.answer_field = names.get("result", names.get("value", "result"))
    history.unread = tuple(name for name in table.columns if name and name not in names.values())
    history.assumed_unit, history.file_times = unit, file_times
    history.lines = [table.lines[row] for row in order]
    clients = zip(process, parts.get("client", ()), strict=False)
    history.clients = {number: str(name) for number, name in clients if str(name) not in ("", "None", str(number))}
    return history


def _events(
    order: Sequence[int], start: Sequence[int], end: Sequence[Time], outcome: Sequence[int]
) -> list[tuple[int, int, str]]:  # fmt: skip
    """Return the calls and answers of all rows by their times: (time, row, type)."""
    events: list[tuple[int, int, str]] = []
    for row in order:
        events.append((start[row], row, "invoke"))
        if (time := end[row]) is not None or outcome[row] != INFO:
            events.append((start[row] if time is None else time, row, OUTCOMES[outcome[row]]))
    return sorted(events, key=itemgetter(0))  # stable: the events of one client keep their order


def _text(item: Any) -> str | None:
    return None if item in (None, "") else str(item)
