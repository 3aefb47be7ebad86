"""Read a text file of any size page by page, or search it for a text."""

import os
from dataclasses import dataclass, field
from typing import BinaryIO

from capsize.text.formatting import visible

PAGE_BYTES = 48 << 10
LONGEST_LINE = 2_000
MAX_FOUND = 400
SEARCHED_BYTES = 64 << 20
"""Bytes searched in one request; the page has a link to search further."""
CHUNK = 1 << 20


@dataclass(slots=True)
class Page:
    """Some lines of a file, each with its offset. `before` and `end` are the offsets of the neighbouring pages."""

    size: int
    start: int = 0
    end: int = 0
    lines: list[tuple[int, str]] = field(default_factory=list[tuple[int, str]])
    find: str = ""
    more: bool = False

    @property
    def before(self) -> int:
        return max(0, self.start - PAGE_BYTES)


def page(file: BinaryIO, *, at: int = 0, find: str = "") -> Page:
    """Return a page of lines from offset `at` (negative: the last page), or only the lines that contain `find`."""
    size = os.fstat(file.fileno()).st_size
    at = max(0, size - PAGE_BYTES) if at < 0 else min(at, size)
    return _search(file, size, at, find) if find else _read(file, size, at)


def _read(file: BinaryIO, size: int, at: int) -> Page:
    file.seek(max(0, at - 1))
    inside = at > 0 and file.read(1) != b"\n"
    data = file.read(PAGE_BYTES)
    if inside:  # begin with a complete line if possible
        first = data.find(b"\n") + 1
        at, data = (at + first, data[first:]) if 0 < first < len(data) else (at, data)
    last = data.rfind(b"\n") + 1
    if at + len(data) < size and last > 0:
        data = data[:last]
    page = Page(size, at, at + len(data), more=at + len(data) < size)
    position = at
    for line in data.split(b"\n")[: None if not data.endswith(b"\n") else -1]:
        page.lines.append((position, _text(line)))
        position += len(line) + 1
    return page


def _search(file: BinaryIO, size: int, at: int, find: str) -> Page:
    file.seek(at)
    needle = find.encode("utf-8", "surrogateescape").lower()
    page = Page(size, at, at, find=find)
    position, rest = at, b""
    while position - at < SEARCHED_BYTES and len(page.lines) < MAX_FOUND:
        data = file.read(CHUNK)
        if not data:
            _take(page, position - len(rest), rest, needle)
            page.end = size
            return page
        position += len(data)
        whole = rest + data
        last = whole.rfind(b"\n") + 1
        if last == 0 and len(whole) < 4 * CHUNK:
            rest = whole
            continue
        last = last or len(whole)
        start = position - len(whole)
        if needle in whole[:last].lower():
            for line in whole[:last].split(b"\n"):
                _take(page, start, line, needle)
                start += len(line) + 1
        rest = whole[last:]
    page.end, page.more = min(position - len(rest), size), True
    return page


def _take(page: Page, position: int, line: bytes, needle: bytes) -> None:
    if needle in line.lower():
        page.lines.append((position, _text(line)))


def _text(line: bytes) -> str:
    return visible(line[: LONGEST_LINE * 4].decode("utf-8", "replace"), LONGEST_LINE)
