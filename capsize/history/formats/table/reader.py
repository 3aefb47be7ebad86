"""Read operations that stand on one line each, with their start and end: JSON objects, CSV or text with tabs.

`vocabulary.py` has the names of the columns. The rows may be in any order, because the times order them.
"""

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

import numpy as np

from capsize.errors import HistoryError
from capsize.history.columns import Columns, History
from capsize.history.extras import Extras
from capsize.history.formats.joined import names_of
from capsize.history.formats.mapping.event_fields import NEMESES
from capsize.history.formats.mapping.field_names import part_of
from capsize.history.formats.mapping.omissions import Omissions
from capsize.history.formats.mapping.options import NOTHING_CHOSEN, READS, Chosen
from capsize.history.formats.mapping.vocabulary import Part
from capsize.history.formats.mapping.write_answers import with_write_answers
from capsize.history.formats.table.answers import Answers
from capsize.history.formats.table.cells import (
    Cells,
    Ints,
    among,
    cells_of,
    empty_cells,
    filled,
    mapped,
    numbered,
    unpacked,
)
from capsize.history.formats.table.columns import LogTable, read_table
from capsize.history.formats.table.fields import (
    Layout,
    Parts,
    layout_of,
    markers,
    parts_of,
    refuse_lacking,
    unread_parts,
    with_answers_opened,
)
from capsize.history.formats.table.operations import LOCKED, Operations
from capsize.history.formats.table.outcomes import Outcomes
from capsize.history.formats.table.pairs import of_answers, with_calls_joined
from capsize.history.formats.table.processes import processes_of, with_files
from capsize.history.formats.table.times import NEVER, read_times
from capsize.history.formats.table.values import with_types
from capsize.history.operation import INFO
from capsize.history.value_table import ValueTable

BLOCK = 2048
"""The number of rows that get their codes at once."""


def read_operations(path: Path, chosen: Chosen = NOTHING_CHOSEN) -> History:
    """Return the history in `path`. Raises HistoryError with the line of a wrong operation."""
    omitted = Omissions()
    table = without_markers(with_answers_opened(read_table(path, chosen, omitted), chosen), chosen, omitted)
    layout = layout_of(table, chosen)
    table = _with_only_times_packed(table, layout, chosen)
    parts = parts_of(table, layout, chosen)
    inner = unread_parts(table, chosen)
    omitted.fields = dict.fromkeys([*layout.unread, *inner])
    own = {
        name: cells.astype(object, copy=False)
        for name, cells in table.columns.items()
        if name and name not in (*layout.names.values(), *(other for _, other in layout.further))
    }
    own |= {name: cells_of(map(values.get, range(len(table)))) for name, values in inner.items()}
    last_lines = table.lines
    if layout.calls:
        calls, answers, parts = with_calls_joined(table, parts, layout, chosen)
        own = {
            name: np.where(filled(cells[calls]), cells[calls], of_answers(cells, answers))
            for name, cells in own.items()
        }
        last_lines = table.lines[np.maximum(calls, answers)]
        table = table.places(calls)
    elif "result" in chosen.fields:
        refuse_lacking(table, chosen, Operations(table, parts["op"], chosen).are(READS))
    table = replace(table, columns={})
    return history_of(table, parts, layout, chosen, omitted, last_lines=last_lines, own=own)


def _with_only_times_packed(table: LogTable, layout: Layout, chosen: Chosen) -> LogTable:
    """Return the table in which only those dates are still packed that go to `read_times` as they are."""
    times: tuple[Part, ...] = ("start", "end")
    field_paths = [chosen.fields.get(part, ()) for part in times]
    are_plain = not layout.calls and all(len(each) < 2 and not any(one.pattern for one in each) for each in field_paths)
    kept = {layout.names.get(part) for part in times} if are_plain else set()
    columns = {name: cells if name in kept else unpacked(cells) for name, cells in table.columns.items()}
    return replace(table, columns=columns)


def without_markers(table: LogTable, chosen: Chosen, omitted: Omissions) -> LogTable:
    """Return the rows that have operations, and their columns. Raises HistoryError if there is none."""
    if len(table):
        layout = layout_of(table, chosen)
        skipped = markers(table, layout)
        omitted.skipped += table.lines[skipped].tolist()
        if table.files is not None and layout.calls and "client" in layout.names:
            skipped |= among(table.columns[layout.names["client"]], NEMESES)
        if "op" in layout.names and "ignore" in chosen.operations.values():
            skipped |= mapped(table.columns[layout.names["op"]], chosen.operation) == "ignore"
        if skipped.any():
            only_there = {name for name, cells in table.columns.items() if not filled(cells[~skipped]).any()}
            names = [name for name in table.columns if name in layout.names.values() or name not in only_there]
            table = replace(table, columns={name: table.columns[name] for name in names}).take(~skipped)
    if not len(table):
        raise HistoryError("no operation; expected one a line", where=f"{table.path}:1")
    return table


def history_of(
    table: LogTable,
    parts: Parts,
    layout: Layout,
    chosen: Chosen,
    omitted: Omissions,
    *,
    last_lines: Ints,
    own: Mapping[str, Cells],
) -> History:
    """Return the history of operations with these `parts`, which it uses up. Raises HistoryError.

    `own`: the columns that are not read.
    """
    names = layout.names
    times = read_times(table, parts, names, chosen)
    for part in ("start", "end", "duration"):
        parts.pop(part, None)  # their texts take most of the memory
    f = Operations(table, parts["op"], chosen)
    paths: dict[Part, str] = {part: each[0].path for part, each in chosen.fields.items() if part in names}
    ends = Outcomes(table, parts, names | paths, f, chosen, omitted)
    ends.read(times.end != NEVER)
    answers = Answers(ends)
    answers.read({name: own[name] for name in layout.unread if name in own and part_of(name) in ("value", None)})
    ends.note_reasons(times.end != NEVER)
    own = {**own, **answers.unchecked}
    order = np.lexsort((times.end, times.start))
    outcome, start, end = ends.outcome[order], times.start[order], times.end[order]
    table = table.places(order)
    value, result, unordered, errors = answers.value, answers.result, answers.unordered, _errors(ends.error[order])
    assumed_unit, form = times.assumed_unit, times.form
    fields, answers_have_errors = ends.names, ends.answers_have_errors
    del answers, ends, times  # the table of values needs their memory
    for part in parts.keys() - {"client", "key", "node"}:
        del parts[part]
    clients = parts.pop("client", empty_cells(len(order)))[order]
    files = () if table.files is None else cells_of(names_of(table.path))[table.files].tolist()
    clients = with_files(clients, files) if files else clients
    process, named, sessions = processes_of(
        table, clients, start, end, outcome == INFO, locks=bool(f.are(LOCKED).any())
    )
    values = ValueTable()
    node, nodes = _nodes(parts["node"][order]) if "node" in parts else (np.full(len(order), -1), ())
    positions, tied = _positions(table, start, np.where(end == NEVER, start, end), outcome != INFO)
    keys = _keys(table, values, parts["key"], order) if "key" in parts else np.zeros(len(order))
    value_codes, result_codes = _codes(table, values, [value, result], order)
    columns = Columns.of(
        process=process,
        f=f.codes[order],
        key=keys,
        value=value_codes,
        result=result_codes,
        outcome=outcome,
        node=node,
        **positions,
    )
    gave_up = np.flatnonzero((outcome == INFO) & (end != NEVER))
    history = History(
        columns,
        words=f.words,
        nodes=nodes,
        table=values,
        extras=errors,
        tied=tied,
        gave_up=dict(zip(gave_up.tolist(), end[gave_up].tolist(), strict=True)),
        source=str(table.path),
        first_lines=table.lines,
        last_lines=last_lines[order],
        lines=table.lines.data,
        answer_field=names.get("result" if "result" in fields else "value", "result"),
        answers_have_errors=answers_have_errors,
        unread=tuple(omitted.fields),
        files=files,
        clients=named,
        sessions=sessions,
        assumed_unit=assumed_unit,
        file_times=form,
        own_fields=_own_fields(own, order),
        unordered_line=0 if unordered is None else int(last_lines[unordered]),
    )
    history = with_write_answers(history, fields, chosen, omitted, is_table=True)
    history.reading, history.unchecked_answers = omitted.notes(), tuple(omitted.answer_fields)
    if len(history) > len(order):  # some rows have become two operations
        history.lines, history.sessions = history.first_lines.data, None
    return history


def _positions(table: LogTable, start: Ints, end: Ints, returned: Any) -> tuple[dict[str, Ints], bool]:
    """Return the times and positions of calls and returns, and whether times tie; at equal times, calls come first."""
    times = np.concatenate([start, end[returned]])
    order = np.argsort(times, kind="stable")
    steps = np.diff(times[order])
    if len(start) > 1 and not steps.any():
        raise table.error(0, "all operations have the same time; expected times that order them")
    positions = np.empty_like(order)
    positions[order] = np.arange(len(order))
    ret = np.full(len(start), -1)
    ret[returned] = positions[len(start) :]
    columns = {"call": positions[: len(start)], "ret": ret, "call_ns": start, "return_ns": np.where(returned, end, -1)}
    return columns, not steps.all()


def _codes(table: LogTable, values: ValueTable, columns: Sequence[Cells], order: Ints) -> Ints:
    """Return the codes of some columns, in this `order`. Raises HistoryError for a cell that no operation can have.

    The columns take turns, because an answer is usually a value that was just written, and so still in the cache.
    """
    codes = np.zeros((len(columns), len(order)), dtype=np.int64)
    given = [filled(cells)[order] for cells in columns]
    for begin in range(0, len(order), BLOCK):
        for number, cells in enumerate(columns):
            rows = begin + np.flatnonzero(given[number][begin : begin + BLOCK])
            try:
                codes[number, rows] = values.codes(cells[order[rows]].tolist())
            except TypeError:
                for row in rows.tolist():
                    try:
                        values.code(cells[order[row]])
                    except TypeError as reason:
                        raise table.error(row, str(reason)) from None
    return codes


def _keys(table: LogTable, values: ValueTable, cells: Cells, order: Ints) -> Ints:
    """Return the code of each key, in this `order`."""
    if not table.textual:
        codes: Ints = _codes(table, values, [cells], order)[0]
        return codes
    numbers, keys = numbered(cells[order])
    with suppress(ValueError):  # 7 and 007 are two keys
        keys = with_types([cells_of(keys)], joined=False)[0].tolist()
    first_rows = np.unique(numbers, return_index=True)[1]
    key_codes: Ints = _codes(table.places(first_rows), values, [cells_of(keys)], np.arange(len(keys)))[0]
    return key_codes[numbers]


def _nodes(cells: Cells) -> tuple[Ints, tuple[str, ...]]:
    """Return the number of each operation's node, -1 without one, and their names."""
    numbers, names = numbered(
        np.concatenate([empty_cells(1), mapped(cells, lambda item: None if item in (None, "") else str(item))])
    )
    return numbers[1:] - 1, tuple(names[1:])


def _errors(cells: Cells) -> Extras:
    extras = Extras()
    for row in np.flatnonzero(filled(cells)).tolist():
        extras.set(row, cells[row], {})
    return extras


def _own_fields(columns: Mapping[str, Cells], order: Ints) -> Callable[[int], dict[str, Any]] | None:
    """Return the function that gives the unread cells of an operation; None without such columns."""

    def fields(row: int) -> dict[str, Any]:
        return {name: item for name, cells in columns.items() if (item := cells.item(order.item(row))) is not None}

    return fields if columns else None
