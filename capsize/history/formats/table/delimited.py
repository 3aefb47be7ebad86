"""Read text with separators as spreadsheets and loggers save it, in blocks of columns."""

import csv
import io
import re
from collections.abc import Iterator, Sequence
from itertools import chain, islice
from pathlib import Path

from capsize.errors import HistoryError
from capsize.history.formats.blocks import MAX_LINE_BYTES, blocks_of_lines, text_of
from capsize.history.formats.mapping.field_names import is_header
from capsize.history.formats.mapping.omissions import Omissions
from capsize.history.formats.mapping.options import Chosen

SEPARATORS = (",", ";", "\t", "|")
_ALL_BUT_SIGNS = {separator: bytes(set(range(256)) - set(f"{separator}\r\n".encode())) for separator in SEPARATORS}
"""Without these bytes, all ordinary rows of a table are equal."""
BLOCK_BYTES = 1 << 15
"""The cells of a block, as objects, stay in the processor's cache."""
MAX_TITLES = 10
"""The names of the columns stand in one of this many first lines."""
_NAME = re.compile(r"[^\W\d][\w .:/()-]*$")
"""What people call columns."""
_RULE = re.compile(r"[-=:+]{6,}")
"""The line under the header of a table that was printed for people."""
_TRAILING = re.compile(r" +(?=\r?\n)")
"""Spaces at the end of lines: behind a quoted cell they would be an error."""

Block = tuple[Sequence[int], list[list[str]]]
"""The lines of some rows, and their cells by column."""


class Delimited:
    """A table in a file: the `names` of its columns, and its rows. Raises HistoryError without a header."""

    def __init__(self, path: Path, chosen: Chosen, omitted: Omissions) -> None:
        self.path, self.omitted = path, omitted
        self._texts = self._whole_rows()
        _, text = next(self._texts, (1, ""))
        lines = text.split("\n", MAX_TITLES + 1)
        header = find_header(lines[: MAX_TITLES + 1], chosen)
        if header is None:
            problem = "no line with the names of the columns; expected client, op, key, value, result, start and end"
            raise HistoryError(problem, where=f"{path}:1")
        number, self.separator = header
        self._header = lines[number].rstrip("\r")
        self.names = names_in(self._header, self.separator)
        if twice := next((name for name in self.names if name and self.names.count(name) > 1), None):
            raise HistoryError(f"two columns are called {twice!r}; expected one", where=f"{path}:{number + 1}")
        self._first = number + 2, "\n".join(lines[number + 1 :])

    def blocks(self) -> Iterator[Block]:
        """Yield the rows, without empty ones, markers and repeated headers. Raises HistoryError for damaged ones."""
        for line, text in chain([self._first], self._texts):
            block = self._split(line, text) or self._parsed(line, text)
            if block[0]:
                yield block

    def _whole_rows(self) -> Iterator[tuple[int, str]]:
        """Yield the text in blocks that do not end inside quotes, each with its first line."""
        waiting: list[bytes] = []
        quotes = first = 0
        for line, block in blocks_of_lines(self.path, block_bytes=BLOCK_BYTES):
            first = first if waiting else line
            waiting.append(block)
            quotes += block.count(b'"') if b'"' in block else 0
            if quotes % 2 == 0:
                yield first, text_of(b"".join(waiting), self.path, first)
                waiting = []
        if waiting:
            yield first, text_of(b"".join(waiting), self.path, first)

    def _split(self, line: int, text: str) -> Block | None:
        """Return the rows of a block quickly; None unless each line is an ordinary row without quotes."""
        separator, width = self.separator, len(self.names)
        if '"' in text or self._header in text or "---" in text:
            return None
        signs = text.encode().translate(None, _ALL_BUT_SIGNS[separator])
        ending = "\r\n" if signs.endswith(b"\r\n") else "\n"
        row = f"{separator * (width - 1)}{ending}".encode()
        count, step = len(signs) // len(row), len(row)
        if signs != row * count or not text.endswith("\n"):
            return None
        cells = text.replace("\r", separator).replace("\n", separator).split(separator)
        cells.pop()
        if step > width and any(cells[width::step]):  # a carriage return inside a row
            return None
        columns = [cells[at::step] for at in range(width)]
        if " " in text or not text.isascii() or ("\t" in text and separator != "\t"):
            columns = [list(map(str.strip, column)) for column in columns]
        if len(list(islice(filter(all, columns), 2))) < 2:  # some row may be empty, or a marker
            return None
        return range(line, line + count), columns

    def _parsed(self, line: int, text: str) -> Block:
        """Return the rows of any block."""
        if " \n" in text or " \r\n" in text:
            text = _TRAILING.sub("", text)
        csv.field_size_limit(MAX_LINE_BYTES)
        reader = csv.reader(io.StringIO(text, newline=""), delimiter=self.separator, skipinitialspace=True, strict=True)
        names, width, formulas = self.names, len(self.names), '="' in text
        rows, lines = list[list[str]](), list[int]()
        try:
            for row in reader:
                cells = list(map(str.strip, row))
                if formulas:
                    cells = [cell[2:-1] if cell[:2] == '="' and cell[-1] == '"' else cell for cell in cells]
                number, used = line - 1 + reader.line_num, len(cells) - cells.count("")
                fits = len(cells) == width or (len(cells) > width and not any(cells[width:]))
                if used < 2 or _RULE.fullmatch("".join(cells)) or (not fits and cells[0].startswith("#")):
                    if used:
                        self.omitted.skipped.append(number)
                elif not fits:
                    problem = f"{len(cells)} cells; expected {width}, as in the header"
                    raise HistoryError(problem, where=f"{self.path}:{number}")
                elif (cells := cells[:width]) != names:
                    rows.append(cells)
                    lines.append(number)
        except csv.Error as reason:
            problem = f"no table: {reason}; expected cells with separators"
            raise HistoryError(problem, where=f"{self.path}:{line - 1 + reader.line_num}") from None
        return lines, [list(column) for column in zip(*rows, strict=True)]


def looks_like_table(head: bytes, chosen: Chosen) -> bool:
    """Return whether a file that begins with `head` has a line with the names of columns for operations."""
    text = head.decode(errors="replace")  # reading the table then names the cause
    return find_header(text.split("\n")[: MAX_TITLES + 1], chosen) is not None


def find_header(lines: Sequence[str], chosen: Chosen) -> tuple[int, str] | None:
    """Return the number of the line with the names of the columns, from 0, and the separator; None without one.

    Without known ones, any names above a row with other texts, such as numbers, are some.
    """
    for number, line in enumerate(lines[:MAX_TITLES]):
        for separator in SEPARATORS:
            if is_header(names_in(line, separator), chosen):
                return number, separator
    for number, line in enumerate(lines[:MAX_TITLES]):
        for separator in SEPARATORS:
            names = names_in(line, separator)
            if len(names) <= 3 or not all(map(_NAME.match, names[not names[0] :])):  # pandas' first has no name
                continue
            rows = (names_in(row, separator) for row in lines[number + 1 :] if row.count(separator) >= len(names) - 1)
            cells = next(filter(None, rows), [])
            if 1 < len(cells) <= len(names) and not all(map(_NAME.match, cells)):
                return number, separator
    return None


def names_in(line: str, separator: str) -> list[str]:
    """Return the cells of a line, without empty ones at its end."""
    try:
        cells = next(csv.reader([line.strip("\r\n ")], delimiter=separator, skipinitialspace=True), [])
    except csv.Error:
        return []
    names = [name.strip() for name in cells]
    return names[: max((at for at, name in enumerate(names, 1) if name), default=0)]
