"""Read a table of any kind into named columns: JSON objects, or text with separators."""

import re
from array import array
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import chain, islice, repeat
from pathlib import Path
from typing import Any

import numpy as np

from capsize.errors import HistoryError
from capsize.history.formats.joined import files_of
from capsize.history.formats.mapping.field_names import part_of
from capsize.history.formats.mapping.omissions import Omissions
from capsize.history.formats.mapping.options import Chosen, NeedsOptions
from capsize.history.formats.mapping.records import kind_of, record_blocks, records_of
from capsize.history.formats.mapping.vocabulary import Part
from capsize.history.formats.table.cells import (
    Cells,
    Ints,
    Mask,
    cells_of,
    empty_cells,
    integers_in,
    is_packed,
    unpacked,
)
from capsize.history.formats.table.delimited import Delimited

_TEXTS = frozenset({str, type(None)})
_DATE = re.compile(r"\d{4}-\d\d-\d\d")
MAX_DATE_BYTES = 40
MAX_SHARED = 1 << 12
"""Equal texts of a column are one object, until the column has this many different ones."""


@dataclass(frozen=True, slots=True)
class LogTable:
    """Named columns of equal length, and the line of each row. Cells of a `textual` table are text, without types.

    If `path` stands for several files, `files` has the number of each row's file.
    """

    path: Path
    columns: Mapping[str, Cells]
    lines: Ints
    textual: bool = False
    files: Ints | None = None

    def __len__(self) -> int:
        return len(self.lines)

    def error(self, row: int, problem: str, advice: str | None = None) -> HistoryError:
        """Return the error for a row. `advice` names options, which may be only the first of several, or none."""
        where = f"{self._file_of(row)}:{self.lines[row]}"
        return HistoryError(problem, where=where) if advice is None else NeedsOptions(problem, advice, where=where)

    def has_field(self, row: int, name: str, chosen: Chosen) -> bool:
        """Return whether the record of a row has a field, which may be null. This reads the file again."""
        path = self._file_of(row)
        records = records_of(path, kind_of(path, chosen), chosen)
        return any(name in record for line, record in records if line == self.lines[row])

    def _file_of(self, row: int) -> Path:
        return self.path if self.files is None else files_of(self.path)[self.files[row]]

    def take(self, rows: Ints | Mask) -> LogTable:
        """Return the table of some rows."""
        return replace(self.places(rows), columns={name: cells[rows] for name, cells in self.columns.items()})

    def places(self, rows: Ints | Mask) -> LogTable:
        """Return the lines and files of some rows, without columns."""
        return replace(self, columns={}, lines=self.lines[rows], files=None if self.files is None else self.files[rows])


class TableBuilder:
    """Collects blocks of columns. A column may be missing in some blocks."""

    def __init__(self, path: Path, chosen: Chosen, *, textual: bool = False) -> None:
        self._path, self._chosen, self._textual = path, chosen, textual
        self._lines: list[Ints] = []
        self._files: list[int] = []
        self._blocks: dict[str, dict[int, Cells]] = {}
        self._shared: dict[str, dict[str | None, str | None] | None] = {}
        self._recent: dict[str, str | None] = {"": None}
        """The latest values and answers. An answer is usually such a value, and then both are one object."""

    def add(self, lines: Sequence[int], columns: Iterable[tuple[str, Sequence[Any]]], file: int = 0) -> None:
        """Add rows of the file with this number."""
        self._files.append(file)
        for name, items in columns:
            self._blocks.setdefault(name, {})[len(self._lines)] = self._cells(name, items)
        self._lines.append(
            np.arange(lines.start, lines.stop) if isinstance(lines, range) else np.array(lines, dtype=int)
        )

    def _cells(self, name: str, items: Sequence[Any]) -> Cells:
        parts: set[Part | None] = {
            part for part, field_paths in self._chosen.fields.items() if any(name == each.path for each in field_paths)
        }
        parts = parts or {part_of(name)}
        if self._textual and parts <= {"start", "end"} and (dates := _packed_dates(items)) is not None:
            return dates
        if parts <= {"start", "end"} and (integers := _integers(items, are_ends=parts == {"end"})) is not None:
            return integers
        if self._textual and parts <= {"value", "result"}:
            if len(self._recent) > MAX_SHARED:
                self._recent = {"": None}
            return np.fromiter(map(self._recent.setdefault, items, items), dtype=object, count=len(items))
        shared = self._shared.setdefault(name, {"": None} if self._textual else {})
        if shared is not None:
            self._shared[name], known = None, len(shared)
            with suppress(TypeError):  # an array or an object
                cells = np.fromiter(map(shared.setdefault, items, items), dtype=object, count=len(items))
                if _TEXTS.issuperset(map(type, islice(shared, known, None))):  # else true may have become 1
                    self._shared[name] = shared if len(shared) < MAX_SHARED else None
                    return cells
        cells = np.fromiter(items, dtype=object, count=len(items))
        if self._textual and not all(items):
            cells[~cells.astype(bool)] = None
        return cells

    def finish(self) -> LogTable:
        """Return the table."""
        columns: dict[str, Cells] = {}
        for name in list(self._blocks):
            blocks = self._blocks.pop(name)
            parts = [blocks[at] if at in blocks else empty_cells(len(lines)) for at, lines in enumerate(self._lines)]
            columns[name] = np.concatenate(parts if all(map(is_packed, parts)) else list(map(unpacked, parts)))
        files = np.repeat(self._files, list(map(len, self._lines))) if len(files_of(self._path)) > 1 else None
        lines = np.concatenate([np.zeros(0, dtype=int), *self._lines])
        return LogTable(self._path, columns, lines, self._textual, files)


def _packed_dates(texts: Sequence[str]) -> Cells | None:
    """Return dates as a packed column; None for other texts."""
    if not _DATE.match(next(filter(None, texts), "")) or (width := max(map(len, texts))) > MAX_DATE_BYTES:
        return None
    try:
        return np.array(texts, dtype=f"S{width}")
    except UnicodeEncodeError:
        return None


def _integers(items: Sequence[Any], *, are_ends: bool) -> Ints | None:
    """Return whole times as numbers, with -1 for empty ends; None for others. Objects would take most of the memory."""
    is_text = isinstance(next(filter(None, items), None), str)
    if are_ends and not all(items):
        items = [("-1" if is_text else -1) if item is None or item == "" else item for item in items]
    try:
        if is_text:
            items = integers_in(items) or list(map(int, items, repeat(10)))
        return np.array(array("q", items))
    except TypeError, ValueError, OverflowError:
        return None


def read_table(path: Path, chosen: Chosen, omitted: Omissions) -> LogTable:
    """Return the table in a file of JSON objects, of EDN maps or of text with separators. Raises HistoryError."""
    textual = kind_of(path, chosen) not in ("json", "edn")
    builder = TableBuilder(path, chosen, textual=textual)
    for number, file in enumerate(files_of(path)):
        if ((kind := kind_of(file, chosen)) not in ("json", "edn")) != textual:
            raise HistoryError(f"another format than {files_of(path)[0]}; expected one for all", where=str(file))
        if textual:
            text = Delimited(file, chosen, omitted)
            for lines, columns in text.blocks():
                builder.add(lines, zip(text.names, columns, strict=True), number)
            continue
        for lines, records in record_blocks(file, kind, chosen, omitted):
            if set(map(type, records)) - {dict}:
                line, record = next(pair for pair in zip(lines, records, strict=True) if type(pair[1]) is not dict)
                problem = f"{str(record)[:40]!r} is no object; expected one for each operation"
                raise HistoryError(problem, where=f"{file}:{line}")
            builder.add(lines, columns_of(records), number)
    return builder.finish()


def columns_of(records: Sequence[dict[str, Any]]) -> Iterator[tuple[str, Sequence[Any]]]:
    """Yield the fields of records, and those of their `Input` and `Output`. In Go, "" stands for an absent value."""
    for name, items in _fields(records):
        if str(name).lower() not in ("input", "output", "request", "response"):
            yield name, items
        else:
            yield from fields_of_answers(name, items)


def fields_of_answers(name: str, items: Sequence[Any]) -> Iterator[tuple[str, Sequence[Any]]]:
    """Yield a column for each field of the objects in a column, and one for its other items."""
    if any(type(item) is not dict for item in items if item is not None):
        yield name, [None if item == "" or type(item) is dict else item for item in items]
    for inner, values in _fields([item if type(item) is dict else {} for item in items]):
        yield f"{name}.{inner}", [None if value == "" else value for value in values]


def _fields(records: Sequence[dict[str, Any]]) -> Iterator[tuple[str, list[Any]]]:
    for name in dict.fromkeys(chain.from_iterable(dict.fromkeys(map(tuple, records)))):
        yield name, list(map(dict.get, records, repeat(name)))


def table_of(path: Path, records: Sequence[tuple[int, dict[str, Any]]]) -> LogTable:
    """Return the table of some records, each given with its line."""
    columns = {name: cells_of(items) for name, items in columns_of([record for _, record in records])}
    return LogTable(path, columns, np.array([line for line, _ in records], dtype=int))
