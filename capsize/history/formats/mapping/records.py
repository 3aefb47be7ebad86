"""Read a log as plain records, without a meaning: rows of a table, JSON values, EDN maps or lines of text."""

import re
import sys
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any, Literal

from capsize.errors import HistoryError
from capsize.history.formats.blocks import JSON_OBJECTS, blocks_of_lines, open_text, text_of
from capsize.history.formats.jepsen.edn_text import EdnError, EdnReader
from capsize.history.formats.json_text import json_blocks
from capsize.history.formats.mapping.omissions import Omissions
from capsize.history.formats.mapping.options import Chosen
from capsize.history.formats.table.delimited import Delimited, looks_like_table
from capsize.history.operation import Unordered

Kind = Literal["table", "json", "edn", "lines"]
Block = tuple[Sequence[int], Sequence[Any]]
"""The lines of some records, and these records."""

HEAD_BYTES = 1 << 14
_JSON_ARRAYS = re.compile(rb'\s*\[\s*(?:[\["]|-?\d[\d.]*\s*,)')
_EDN = re.compile(rb"(?:\s|;[^\n]*\n|[\[(]|#[\w./-]+)*\{[\s,]*:")


def kind_of(path: Path, chosen: Chosen) -> Kind:
    """Return what the records of a file are, by its first bytes."""
    with open_text(path) as file:
        head = file.read(HEAD_BYTES)
    if JSON_OBJECTS.match(head) or _JSON_ARRAYS.match(head):
        return "json"
    if _EDN.match(head):
        return "edn"
    return "table" if looks_like_table(head, chosen) else "lines"


def record_blocks(path: Path, kind: Kind, chosen: Chosen, omitted: Omissions) -> Iterator[Block]:
    """Yield the records of a file in blocks. Raises HistoryError for damaged text."""
    if kind == "json":
        yield from json_blocks(path, chosen, omitted)
    elif kind == "edn":
        yield from _maps(path)
    elif kind == "lines":
        yield from _lines(path)
    else:
        table = Delimited(path, chosen, omitted)
        as_dict = _dict_maker(table.names)
        for lines, columns in table.blocks():
            yield lines, list(map(as_dict, *columns))


def _dict_maker(names: Sequence[str]) -> Callable[..., dict[str, str]]:
    """Return the function that makes a dictionary of a row's cells. A display is much faster than `dict(zip(…))`.

    >>> _dict_maker(["op", "it's"])("read", "1")
    {'op': 'read', "it's": '1'}
    """
    cells = ", ".join(f"cell{at}" for at in range(len(names)))
    entries = ", ".join(f"name{at}: cell{at}" for at in range(len(names)))
    known = {f"name{at}": sys.intern(name) for at, name in enumerate(names)}  # no text of the file becomes code
    maker: Callable[..., dict[str, str]] = eval(f"lambda {cells}: {{{entries}}}", known)
    return maker


def records_of(path: Path, kind: Kind, chosen: Chosen) -> Iterator[tuple[int, Any]]:
    """Yield each record with its line."""
    for lines, records in record_blocks(path, kind, chosen, Omissions()):
        yield from zip(lines, records, strict=True)


def _lines(path: Path) -> Iterator[Block]:
    """Yield the lines that are not blank, without their ends."""
    for first, block in blocks_of_lines(path):
        texts = text_of(block, path, first).replace("\r\n", "\n").split("\n")
        lines = [line for line, text in enumerate(texts, first) if text.strip()]
        yield lines, [texts[line - first] for line in lines]


def _maps(path: Path) -> Iterator[Block]:
    """Yield EDN maps as dictionaries whose keys have no colon."""
    reader, line = EdnReader(all_keys=True), 1
    try:
        for first, block in blocks_of_lines(path):
            maps: list[tuple[int, dict[str, Any]]] = []
            for line, text in enumerate(text_of(block, path, first).split("\n"), first):
                maps += reader.feed(text, line)
            yield [at for at, _ in maps], [{name: _plain(item) for name, item in each.items()} for _, each in maps]
        reader.finish()
    except EdnError as reason:
        raise HistoryError(str(reason), where=f"{path}:{line}") from None


def _plain(value: Any) -> Any:
    """Return a value of EDN with dictionaries for maps, and lists for vectors and sets."""
    if not isinstance(value, tuple):
        return value
    items: tuple[Any, ...] = value
    if type(value) is Unordered and all(type(item) is tuple and len(item) == 2 for item in items):
        return {name: _plain(item) for name, item in items}
    return list(map(_plain, items))
