"""Read dbcop's histories of transactions on registers, listed by session: as JSON, text or binary file.

- JSON: sessions of transactions of events; alone, or as `data` of an object. An event is
  `{"Write": {"variable": 0, "version": 1}}`, `["w", 0, 1]`, or in 2019 `{"write": true, "variable": 0, "value": 1,
  "success": true}`, where a read of 0 returned the initial value
- text: `[x:=1 y==2]` is a transaction, `[…]!` an aborted one; a line of dashes ends a session; `==?` reads the
  initial value
- binary, of 2019: five 64-bit numbers, three texts, then sessions, transactions and events, each counted
"""

import re
import struct
from collections.abc import Iterator
from itertools import accumulate
from pathlib import Path
from typing import Any

from capsize.errors import HistoryError
from capsize.history.columns import History
from capsize.history.formats.blocks import read_text
from capsize.history.formats.compressed import open_bytes
from capsize.history.formats.json_text import json_values
from capsize.history.formats.sessions import Micro, Transaction, history_of

_TRANSACTION = re.compile(rb"\s*\[([^\[\]]*)\](!?)")
_EVENT = re.compile(rb"([A-Za-z_]\w*)(:=|==)(\d+|\?)$")
_EVENTS = re.compile(rb'"events"\s*:')
_TEXT_START = re.compile(rb"(?:\s|//[^\n]*\n|-+\n)*\[\s*[A-Za-z_]\w*(?::=|==)")


def looks_like_dbcop_text(head: bytes) -> bool:
    """Return whether a file that begins with `head` is dbcop's text."""
    return _TEXT_START.match(head) is not None


def read_dbcop(path: Path) -> History:
    """Return the transactions in `path`."""
    with open_bytes(path) as file:
        head = file.read(64)
    if b"\0" in head.removeprefix(b"\xff\xfe") and not head.startswith((b"\xff\xfe", b"\xfe\xff")):
        with open_bytes(path) as file:
            return history_of(_binary(file.read(), path), path)
    text = read_text(path)
    if looks_like_dbcop_text(text):
        return history_of(_text(text, path), path)
    lines = _lines_of_events(text)
    history = history_of(_json(path, iter(lines)), path)
    if len(lines) != len(history):  # other objects have `events`, too
        history.first_lines = history.last_lines = history.first_lines[:0]
    return history


def _lines_of_events(text: bytes) -> list[int]:
    """Return the line of each name `events` in JSON; a transaction has one."""
    return list(accumulate((part.count(b"\n") for part in _EVENTS.split(text)), initial=1))[1:-1]


def _json(path: Path, lines: Iterator[int]) -> Iterator[Transaction]:
    sessions = list(json_values(path))
    if len(sessions) == 1 and isinstance(sessions[0][1], dict) and isinstance(sessions[0][1].get("data"), list):
        line, whole = sessions[0]
        sessions = [(line, session) for session in whole["data"]]
    for number, (line, session) in enumerate(sessions):
        for transaction in session if isinstance(session, list) else [session]:
            match transaction:
                case {"events": [*events], "committed": bool() as ok} | {"events": [*events], "success": bool() as ok}:
                    micro = [_event(event, path, line) for event in events]
                    yield number, ok, [event for event in micro if event is not None], next(lines, 0)
                case _:
                    raise _wrong(transaction, "a transaction with `events` and `committed`", path, line)


def _event(event: Any, path: Path, line: int) -> Micro | None:
    """Return the operation of an event; None for an unsuccessful one (2019)."""
    match event:
        case {"Read": {"variable": int() | str() as key, "version": int() | None as value}}:
            return "r", key, value
        case {"Write": {"variable": int() | str() as key, "version": int() as value}}:
            return "w", key, value
        case ["r", int() | str() as key, int() | None as value]:
            return "r", key, value
        case ["w", int() | str() as key, int() as value]:
            return "w", key, value
        case {"write": bool() as writes, "variable": int() as key, "value": int() as value, "success": bool() as done}:
            if not done:
                return None
            return ("w", key, value) if writes else ("r", key, value or None)
        case _:
            raise _wrong(event, "a read or a write of a variable", path, line)


def _wrong(value: Any, expected: str, path: Path, line: int) -> HistoryError:
    return HistoryError(f"{value!r:.60}; expected {expected}, as dbcop writes them", where=f"{path}:{line}")


def _text(data: bytes, path: Path) -> Iterator[Transaction]:
    session = 0
    for number, line in enumerate(data.split(b"\n"), 1):
        text = line.partition(b"//")[0].strip()
        if text and not text.strip(b"-"):
            session += 1
            continue
        at = 0
        while at < len(text):
            transaction = _TRANSACTION.match(text, at)
            words = transaction[1].split() if transaction else []
            events = [event for event in map(_EVENT.match, words) if event is not None]
            if transaction is None or len(events) < len(words):
                problem = f"{text[at : at + 60].decode('utf-8', 'replace')!r}; expected `[x:=1 y==2]`"
                raise HistoryError(problem, where=f"{path}:{number}")
            yield session, not transaction[2], [_written(event) for event in events], number
            at = transaction.end()


def _written(event: re.Match[bytes]) -> Micro:
    value = None if event[3] == b"?" else int(event[3])
    return "w" if event[2] == b":=" else "r", event[1].decode(), value


def _binary(data: bytes, path: Path) -> Iterator[Transaction]:
    at = 0

    def take(form: str) -> int:
        nonlocal at
        try:
            (value,) = struct.unpack_from(form, data, at)
        except struct.error:
            raise HistoryError(f"ends after {len(data):,} bytes, within a transaction", where=str(path)) from None
        at += struct.calcsize(form)
        return int(value)

    for _ in range(5):
        take("<q")
    for _ in range(3):
        length = take("<q")
        at += length
    for session in range(take("<q")):
        for _ in range(take("<q")):
            operations: list[Micro] = []
            for _ in range(take("<q")):
                writes, key, value, done = take("<?"), take("<q"), take("<q"), take("<?")
                if done:
                    operations.append(("w", key, value) if writes else ("r", key, value or None))
            yield session, bool(take("<?")), operations, 0
