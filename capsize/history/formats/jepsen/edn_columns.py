"""Read EDN fast: a block of lines with one plain map each becomes columns.

Lines with equally many keys are split at their keys all at once; then whole columns become JSON, or each different item
is read once. Every step is verified. `edn_text` reads other lines and blocks, which takes twenty times as long.
"""

import re
from functools import lru_cache
from typing import Any

import orjson

from capsize.history.formats.blocks import parse_json
from capsize.history.formats.jepsen.edn_text import KEYS, NEMESIS_PROCESS, EdnError, EdnReader
from capsize.history.formats.mapping.event_fields import other_name

MapColumns = dict[str, list[Any]]
"""Key of an operation -> its value in each map, None where it is missing."""

_BETWEEN = b", :"
_ODD = re.compile(rb"[{#(;^\\~@\t]")
"""Signs that make a line odd, behind its first one."""
_KEYWORD = re.compile(rb":([^\s,{}\[\]:\"]+)")
_WHOLE = re.compile(rb'[^\s\[\]"]+ (?:[^\[\]"]*|\[[^\[\]"]*\]|"[^"]*")')


def read_columns(block: bytes, unread: dict[str, None] | None = None) -> MapColumns | None:
    """Return the maps of `block`, one a line, or None if they are not plain enough. `unread` gets their other keys."""
    unread = {} if unread is None else unread
    lines = block.rstrip(b"\n").split(b"\n")
    strange = block.count(b"{") > len(lines) or any(sign in block for sign in (b"#", b"(", b";", b"^", b"\\", b"\t"))
    shapes: dict[int, list[int]] = {}
    for at, line in enumerate(lines):
        shapes.setdefault(-1 if strange and _ODD.search(line, 1) else line.count(_BETWEEN), []).append(at)
    columns: MapColumns = {name: [None] * len(lines) for name in KEYS}
    for shape, indices in shapes.items():
        part = (_any_shapes if shape < 0 else _one_shape)([lines[at] for at in indices], unread)
        if part is None:
            return None
        for name, items in part.items():
            for at, item in zip(indices, items, strict=True):
                columns[name][at] = item
    return columns


def _one_shape(lines: list[bytes], unread: dict[str, None]) -> MapColumns | None:
    """Read lines that have the same keys in the same order; None for others."""
    text = b"\n".join(lines)
    if not text.startswith(b"{:") or not text.endswith(b"}") or text.count(b"}\n{:") != len(lines) - 1:
        return None
    pieces = text[2:-1].replace(b"}\n{:", _BETWEEN).split(_BETWEEN)
    width = len(pieces) // len(lines)
    columns: dict[str, list[Any] | None] = {}
    others: list[str] = []
    for at in range(width):
        name = pieces[at].partition(b" ")[0]
        joined = b"\n".join(pieces[at::width])
        prefix, key = name + b" ", name.decode("latin-1")
        if key in columns or not joined.startswith(prefix) or joined.count(b"\n" + prefix) != len(lines) - 1:
            return None
        if key in KEYS:
            columns[key] = _values(key, joined[len(prefix) :].replace(b"\n" + prefix, b"\n"), len(lines))
        elif other_name(key) not in ("", "client") or ((b"[" in joined or b'"' in joined) and not _closed(joined)):
            return None
        else:
            others.append(key)
    found = {key: column for key, column in columns.items() if column is not None}
    if len(found) != len(columns) or not found.keys() >= {"type", "f", "process"}:
        return None
    if others and found["process"].count(NEMESIS_PROCESS) < len(lines):
        unread.update(dict.fromkeys(others))
    return found


def _closed(joined: bytes) -> bool:
    """Return whether each value of an unread key is complete: else the key after it was found inside a value."""
    return all(map(_WHOLE.fullmatch, set(joined.split(b"\n"))))


def _values(key: str, text: bytes, count: int) -> list[Any] | None:
    """Return the values in the lines of a column; None if one is not plain."""
    if key not in ("value", "key", "time"):
        items = text.split(b"\n")
        maps = {item: _read_field(key, item) for item in set(items)}
        if any(each.keys() != {key} for each in maps.values()):
            return None
        return list(map({item: each[key] for item, each in maps.items()}.__getitem__, items))
    parts = text.split(b'"')
    body = b"," + b"\0".join(parts[::2]).replace(b", ", b" ").replace(b" ", b",").replace(b"\n", b",")
    if b":" in body:
        body = b'"'.join(_KEYWORD.split(body))  # every second part is a keyword without its colon
    if b"nil" in body:
        body = body.replace(b",nil", b",null").replace(b"[nil", b"[null")  # but not within a word
    if len(parts) > 1:
        parts[::2] = body.split(b"\0")
        body = b'"'.join(parts)
    try:
        values: list[Any] = parse_json(b"[" + body[1:] + b"]")
    except orjson.JSONDecodeError:
        return None
    whole_times = key != "time" or float not in set(map(type, values))  # in EDN, 1.0 is the integer 1
    return values if len(values) == count and whole_times else None


@lru_cache(maxsize=1024)
def _read_field(key: str, item: bytes) -> dict[str, Any]:
    """Return the map with only this field; an empty one if `item` is not plain."""
    return (_read_each([b"{:%b %b}" % (key.encode(), item)]) or [{}])[0]


def _any_shapes(lines: list[bytes], unread: dict[str, None]) -> MapColumns | None:
    """Read lines one by one; None if one has no process, or other names for its fields."""
    maps = _read_each(lines, unread)
    if maps is None or not all("process" in each and each.keys() <= KEYS for each in maps):
        return None
    return {name: [each.get(name) for each in maps] for name in KEYS}


def _read_each(lines: list[bytes], unread: dict[str, None] | None = None) -> list[dict[str, Any]] | None:
    """Return the map of each line; None unless each line has one."""
    reader, events = EdnReader(), list[dict[str, Any]]()
    try:
        for number, line in enumerate(lines, 1):
            events += [event for _, event in reader.feed(line.decode(), number)]
            if reader.is_open or len(events) != number:
                return None
    except EdnError, UnicodeDecodeError:
        return None
    if unread is not None:
        unread.update(reader.unread)
    return events
