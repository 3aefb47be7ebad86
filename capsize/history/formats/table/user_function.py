"""Read a log through the user's function, which converts each record (`capsize.history.logs`)."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import numpy as np

from capsize.errors import HistoryError, in_words, line_of
from capsize.history.columns import History
from capsize.history.formats.joined import files_of
from capsize.history.formats.mapping.omissions import Omissions, shown
from capsize.history.formats.mapping.options import Chosen
from capsize.history.formats.mapping.raw_answers import NO_FIELD
from capsize.history.formats.mapping.records import Kind, kind_of, record_blocks
from capsize.history.formats.mapping.unread import fields_by_line
from capsize.history.formats.mapping.vocabulary import UNITS, Part, plain
from capsize.history.formats.table.cells import (
    Cells,
    Ints,
    among,
    cells_of,
    empty_cells,
    filled,
    first,
    mapped,
    scalars,
)
from capsize.history.formats.table.columns import LogTable, TableBuilder
from capsize.history.formats.table.fields import Layout, Parts
from capsize.history.formats.table.pairs import answer_rows, of_answers, refuse_untimed_files
from capsize.history.formats.table.reader import history_of
from capsize.history.logs import Before, Entry
from capsize.history.previous import CHANGES

_OF_CALLS: tuple[Part, ...] = ("op", "client", "key", "value", "start", "node")
_OF_ANSWERS: tuple[Part, ...] = ("result", "end", "outcome", "error")
_OPTIONAL = frozenset({"client", "key", "node", "error"})
_EXPECTED = "expected operation(…), call(…) or answer(…) of capsize.history.logs, several of them, or None"


class FunctionError(HistoryError):
    """The user's function raised an exception, or returned something else than entries."""


def read_converted(path: Path, chosen: Chosen, *, as_lines: bool) -> History:
    """Return the history of what `chosen.function` makes of the records in `path`. Raises HistoryError."""
    assert chosen.function is not None
    omitted, builder = Omissions(), TableBuilder(path, chosen)
    records = dropped = first_dropped = 0
    kinds: list[Kind] = ["lines" if as_lines else kind_of(file, chosen) for file in files_of(path)]
    for number, (file, kind) in enumerate(zip(files_of(path), kinds, strict=True)):
        for lines, block in record_blocks(file, kind, chosen, omitted):
            own_lines, entries, without = converted(file, chosen.function, lines, block)
            records, dropped = records + len(block), dropped + len(without)
            first_dropped = first_dropped or next(iter(without), 0)
            columns = zip(Entry._fields, zip(*entries, strict=True), strict=False)
            builder.add(own_lines, [(name, items) for name, items in columns if items != (None,) * len(items)], number)
    table = builder.finish()
    if not len(table):
        raise HistoryError(f"the function returned nothing for all {records:,} records; {_EXPECTED}", where=str(path))
    if dropped:
        omitted.other.append(
            f"the function returned nothing for {dropped:,} of {records:,} records, first at line {first_dropped}"
        )
    table, parts, last_lines = _operations(table)
    _unpack_results(parts)
    for part, field_paths in chosen.fields.items():
        if part in parts and field_paths[0].path == part and field_paths[0].pattern in UNITS:
            chosen.match(field_paths[0].option)
    layout = Layout({part: part for part in parts})
    history = history_of(table, parts, layout, chosen, omitted, last_lines=last_lines, own={})
    if len(kinds) == 1:
        history.own_fields = fields_by_line(history, path, kinds[0], chosen, lambda _: True)
    return history


def _unpack_results(parts: Parts) -> None:
    """Give `previous` and `found` of the entries their own columns."""
    results = parts["result"].tolist()
    if {Before, dict}.isdisjoint(map(type, results)):
        return
    changes = among(mapped(parts["op"], plain), {*CHANGES, "del", "set"}).tolist()
    rows = [_as_before(result, is_change=is_change) for result, is_change in zip(results, changes, strict=True)]
    parts["result"], previous, found = map(cells_of, zip(*rows, strict=True))
    parts |= {"previous": previous, "found": found}


def _as_before(result: Any, *, is_change: bool) -> Before:
    if is_change and type(result) is dict and result.keys() in ({"previous"}, {"found"}):
        return Before(None, result.get("previous", NO_FIELD), result.get("found"))
    return result if type(result) is Before else Before(result, NO_FIELD, None)


def converted(
    path: Path, function: Callable[[Any], Any], lines: Sequence[int], records: Sequence[Any]
) -> tuple[Sequence[int], list[Entry], list[int]]:
    """Return the lines of the entries that a block of records makes, these entries, and the lines without one."""
    returned: list[Any] = []
    try:
        returned.extend(map(function, records))
        if len(returned) < len(records):  # `map` takes this exception for its end
            function(records[len(returned)])
    except Exception as error:  # the user's code may raise anything
        raise _failure(path, function, error, lines[len(returned)], records[len(returned)]) from None
    if set(map(type, returned)) == {Entry}:
        return lines, returned, []
    own_lines, entries, without = list[int](), list[Entry](), list[int]()
    for line, record, made in zip(lines, records, returned, strict=True):
        try:  # a generator runs only now
            several = made if isinstance(made, Iterator | list) or type(made) is tuple else [made]
            items: list[Any] = [item for item in several if item is not None]
        except Exception as error:
            raise _failure(path, function, error, line, record) from None
        for item in items:
            if type(item) is not Entry:
                problem = f"the function returned {shown(item)} for the record {shown(record, 200)}"
                raise FunctionError(f"{problem}; {_EXPECTED}", where=f"{path}:{line}")
        entries += items
        own_lines += [line] * len(items)
        if not items:
            without.append(line)
    return own_lines, entries, without


def _failure(path: Path, function: Any, error: Exception, line: int, record: Any) -> FunctionError:
    file = getattr(getattr(function, "__code__", None), "co_filename", None)
    problem = f"the function raised {in_words(error)}{line_of(error, file)} for the record {shown(record, 300)}"
    return FunctionError(problem, where=f"{path}:{line}")


def _operations(table: LogTable) -> tuple[LogTable, Parts, Ints]:
    """Return a table without columns, the parts of its operations, and their last lines. Raises HistoryError."""
    names: list[Part] = [part for part in (*_OF_CALLS, *_OF_ANSWERS) if part in table.columns or part not in _OPTIONAL]
    parts: Parts = {part: _column(table, part) for part in names}
    whole = table.columns["kind"] == "operation"
    if whole.all():
        if "duration" in table.columns and not {"start", "end"} <= table.columns.keys():
            del parts["end" if "start" in table.columns else "start"]
            parts["duration"] = table.columns["duration"]
        return replace(table, columns={}), parts, table.lines
    if "duration" in table.columns:
        raise table.error(
            first(filled(table.columns["duration"])), "a duration beside calls and answers; expected an end"
        )
    is_call = table.columns["kind"] == "call"
    if "start" not in table.columns:
        refuse_untimed_files(table)
        parts["start"] = cells_of(range(1, len(table) + 1))
    ids = _column(table, "id")
    if (nameless := ~whole & ~filled(ids) & ~filled(_column(table, "client"))).any():
        raise table.error(
            first(nameless), "a call or an answer without a client or an id; expected one that joins them"
        )
    identities = scalars(np.where(filled(ids), ids, _column(table, "client")))
    rows = np.flatnonzero(whole | is_call)
    answers = np.where(whole, np.arange(len(table)), answer_rows(table, identities, is_call, ~whole & ~is_call))[rows]
    parts["end"] = np.where(whole, parts["end"].astype(object), parts["start"])
    joined: Parts = {
        part: of_answers(cells, answers) if part in _OF_ANSWERS else cells[rows] for part, cells in parts.items()
    }
    return table.places(rows), joined, table.lines[np.maximum(rows, answers)]


def _column(table: LogTable, name: str) -> Cells:
    return table.columns[name] if name in table.columns else empty_cells(len(table))
