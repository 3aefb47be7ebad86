"""Read a table of any kind into columns: JSON objects, or text with separators as spreadsheets and loggers save it."""

from __future__ import annotations

import csv
import io
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path
from typing import Any

from capsize.errors import HistoryError
from capsize.history.formats.blocks import LINE_BYTES_MAX, open_text, read_text
from capsize.history.formats.chosen import Chosen
from capsize.history.formats.json_text import json_values

NOT_UTF8 = "the file is not UTF-8: letters other than a to z may look wrong here; they are compared correctly"
SEPARATORS = (",", ";", "\t", "|")
TITLES_MAX = 10
"""The names of the columns stand in one of this many first lines."""
_NAME = re.compile(r"[^\W\d][\w .:/()-]*$")
"""What people call columns."""
_TRAILING = re.compile(r" +(?=\r?\n)")
"""Spaces at the end of lines: behind a quoted cell they would be an error."""


@dataclass(frozen=True, slots=True)
class LogTable:
    """Named columns of equal length, and the line of each row. Cells of a `textual` table are text, without types."""

    path: Path
    columns: Mapping[str, Sequence[Any]]
    lines: Sequence[int]
    textual: bool = False
    notes: tuple[str, ...] = ()

    def error(self, row: int, problem: str) -> HistoryError:
        """Return the error for a row."""
        return HistoryError(problem, where=f"{self.path}:{self.lines[row]}")


def read_table(path: Path, chosen: Chosen) -> LogTable:
    """Return the table in a file of JSON objects or of text with separators. Raises HistoryError."""
    with open_text(path) as file:
        first = file.read(64).lstrip()[:1]
    return _read_objects(path) if first in (b"[", b"{") else _read_cells(path, chosen)


def _read_objects(path: Path) -> LogTable:
    """Return the table of JSON objects. Raises HistoryError for other values."""
    values = list(json_values(path))
    lines, records = [line for line, _ in values], [record for _, record in values]
    for line, record in zip(lines, records, strict=True):
        if type(record) is not dict:
            problem = f"{str(record)[:40]!r} is no object; expected one for each operation"
            raise HistoryError(problem, where=f"{path}:{line}")
    nested = {name for record in records[:1] for name, item in record.items() if type(item) is dict and _is_part(name)}
    if nested or any(type(item) is dict and _is_part(name) for record in records for name, item in record.items()):
        records = [dict(_flat(record)) for record in records]
    names = dict.fromkeys(name for shape in dict.fromkeys(map(tuple, records)) for name in shape)
    return LogTable(path, {name: [record.get(name) for record in records] for name in names}, lines)


def _is_part(name: str) -> bool:
    """Return whether a field is the request or the answer, as in Porcupine's `Operation`."""
    return name.lower() in ("input", "output", "request", "response")


def _flat(record: Mapping[str, Any]) -> Iterator[tuple[str, Any]]:
    """Yield the fields of a record and of its `Input` and `Output`. In Go, "" stands for an absent value."""
    for name, item in record.items():
        if isinstance(item, dict) and _is_part(name):
            fields: dict[str, Any] = item
            for inner, value in fields.items():
                yield f"{name}.{inner}", None if value == "" else value
        else:
            yield name, None if item == "" and _is_part(name) else item


def _read_cells(path: Path, chosen: Chosen) -> LogTable:
    """Return the table of a text with separators. Raises HistoryError for rows of another length."""
    data = read_text(path)
    try:
        text = data.decode()
        blanks = None
    except UnicodeDecodeError:  # an old code page: which one does not matter, because cells are only compared
        text, blanks = data.decode("latin-1"), " \t"  # in others, 0xa0 is a part of letters
    if " \n" in text or " \r\n" in text:
        text = _TRAILING.sub("", text)
    header = _header(text.split("\n", TITLES_MAX)[:TITLES_MAX], chosen)
    if header is None:
        problem = "no line with the names of the columns; expected client, op, key, value, result, start and end"
        raise HistoryError(problem, where=f"{path}:1")
    number, separator = header
    names, rows, lines = list[str](), list[list[str]](), list[int]()
    csv.field_size_limit(LINE_BYTES_MAX)
    reader = csv.reader(io.StringIO(text, newline=""), delimiter=separator, skipinitialspace=True, strict=True)
    try:
        for row in reader:
            cells = [cell.strip(blanks) for cell in row]
            cells = [cell[2:-1] if cell[:2] == '="' and cell[-1] == '"' else cell for cell in cells]
            if reader.line_num <= number or not any(cells):
                continue
            if not names:
                names = cells[: max(at for at, cell in enumerate(cells, 1) if cell)]
                continue
            if len(cells) < len(names) or any(cells[len(names) :]):
                problem = f"{len(cells)} cells; expected {len(names)}, as in the header"
                raise HistoryError(problem, where=f"{path}:{reader.line_num}")
            rows.append(cells[: len(names)])
            lines.append(reader.line_num)
    except csv.Error as reason:
        problem = f"no table: {reason}; expected cells with separators"
        raise HistoryError(problem, where=f"{path}:{reader.line_num}") from None
    if len(set(names)) < len(names):
        twice = next(name for name in names if names.count(name) > 1)
        raise HistoryError(f"two columns are called {twice!r}; expected one", where=f"{path}:{number + 1}")
    columns = zip(*rows, strict=True) if rows else [() for _ in names]
    notes = (NOT_UTF8,) if blanks else ()
    return LogTable(path, dict(zip(names, columns, strict=True)), lines, textual=True, notes=notes)


def looks_like_table(head: bytes, chosen: Chosen, *, known_names: bool) -> bool:
    """Return whether a file that begins with `head` has a line with the names of columns for operations."""
    lines = head.decode("latin-1").split("\n", TITLES_MAX)[:TITLES_MAX]
    return _header(lines, chosen, known_names=known_names) is not None


def _header(lines: Sequence[str], chosen: Chosen, *, known_names: bool = False) -> tuple[int, str] | None:
    """Return the number of the line with the names of the columns, from 0, and the separator; None without one.

    If they need not be `known_names`, any names above numbers are some.
    """
    from capsize.history.formats.operation_fields import is_header

    for number, line in enumerate(lines):
        for separator in SEPARATORS:
            if is_header(names_in(line, separator), chosen):
                return number, separator
    for number, (line, row) in enumerate([] if known_names else pairwise(lines)):
        for separator in SEPARATORS:
            names, cells = names_in(line, separator), names_in(row, separator)
            if len(names) == len(cells) > 3 and all(map(_NAME.match, names)) and not all(map(_NAME.match, cells)):
                return number, separator
    return None


def names_in(line: str, separator: str) -> list[str]:
    """Return the names of the columns in a line."""
    return [name.strip().strip('"').strip() for name in line.split(separator)]
