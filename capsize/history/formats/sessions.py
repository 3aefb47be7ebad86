"""Read transactions on registers, listed by session and without times, as other isolation checkers write them.

- Plume, PolySI: one operation for each line, `r(key,value,session,transaction)` or `w(…)`; 0 is the initial value,
  transaction -1 an aborted write
- AWDIT: `r key value` and `w key value`; `-----` ends a transaction, `=====` a session
- Cobra: a folder with one binary log for each session; `S` begins a transaction, `C` commits it, `W` and `R` are its
  operations

The order between sessions is unknown, so `History.sessions_only` is True.
"""

import re
import struct
from collections.abc import Iterable, Iterator
from pathlib import Path

import numpy as np

from capsize.errors import HistoryError
from capsize.history.columns import History
from capsize.history.formats.blocks import read_text
from capsize.history.operation import Operation, Outcome, Value

EVENT = re.compile(rb"\s*([rw])\((-?\d+),(-?\d+),(-?\d+),(-?\d+)\)\s*")
LINE = re.compile(rb"\s*(?:([rw])\s+(-?\d+)\s+(-?\d+|\?)|-+|(=+))\s*")
ABORTED = -1
INITIAL_WRITERS = (0xBEBEEBEE, 0xDEADBEEF)
"""The writer that Cobra's reads name for an initial value."""
Micro = tuple[str, Value, Value]
Transaction = tuple[int, bool, list[Micro], int]
"""(session, committed, operations, first line); the line is 0 in a binary file."""


def looks_like_sessions(head: bytes) -> bool:
    """Return whether a file that begins with `head` has one of the two text formats."""
    first = next((line for line in head.splitlines() if line.strip()), b"")
    return any(match is not None and match[1] is not None for match in (EVENT.fullmatch(first), LINE.fullmatch(first)))


def read_sessions(path: Path) -> History:
    """Return the transactions of a file in one of the two text formats."""
    data = read_text(path)
    return history_of(_by_number(data, path) if b"(" in data else _by_lines(data, path), path)


def read_cobra(path: Path) -> History:
    """Return the transactions of all Cobra logs beside `path`. Raises HistoryError for an incomplete one."""
    logs = sorted(path.parent.glob("*.log"))
    sessions = (_log(log.read_bytes(), session, log) for session, log in enumerate(logs))
    history = history_of((transaction for session in sessions for transaction in session), path)
    if len(names := [log.name for log in logs]) > 1:
        history.files = [names[session] for session in history.columns.process.tolist()]
    return history


def _log(data: bytes, session: int, path: Path) -> Iterator[Transaction]:
    """Yield the transactions of one session. Writes are identified by their number, because values may repeat."""
    at, operations = 0, list[Micro]()
    while at < len(data):
        word = chr(data[at])
        count = {"S": 1, "C": 1, "W": 3, "R": 4}.get(word, 0)
        if not count or at + 1 + 8 * count > len(data):
            raise HistoryError(
                f"{word!r} at byte {at:,} begins no complete entry; expected S, W, R or C", where=str(path)
            )
        numbers = struct.unpack_from(f">{count}Q", data, at + 1)
        at += 1 + 8 * count
        if word == "W":
            operations.append(("w", numbers[1], numbers[0]))
        elif word == "R":
            operations.append(("r", numbers[2], None if numbers[1] in INITIAL_WRITERS else numbers[1]))
        elif operations:
            yield session, word == "C", operations, 0
            operations = []


def _lines(data: bytes, pattern: re.Pattern[bytes], expected: str, path: Path) -> Iterator[tuple[int, re.Match[bytes]]]:
    for number, line in enumerate(data.splitlines(), 1):
        if line.strip():
            if (event := pattern.fullmatch(line)) is None:
                raise HistoryError(f"{line[:60]!r}; expected {expected}", where=f"{path}:{number}")
            yield number, event


def _by_number(data: bytes, path: Path) -> Iterator[Transaction]:
    transactions: dict[tuple[int, int], Transaction] = {}
    for line, event in _lines(data, EVENT, "r(key,value,session,transaction)", path):
        f, (key, value, session, transaction) = event[1].decode(), map(int, event.groups()[1:])
        micro = (f, key, None if f == "r" and value == 0 else value)
        if transaction == ABORTED:
            yield session, False, [micro], line
        else:
            transactions.setdefault((session, transaction), (session, True, [], line))[2].append(micro)
    yield from transactions.values()


def _by_lines(data: bytes, path: Path) -> Iterator[Transaction]:
    session, operations, first = 0, list[Micro](), 0
    for line, event in _lines(data + b"\n=====", LINE, "r or w, a key and a value", path):
        if event[1]:
            first = first if operations else line
            operations.append((event[1].decode(), int(event[2]), None if event[3] == b"?" else int(event[3])))
            continue
        if operations:
            yield session, True, operations, first
            operations = []
        session += event[4] is not None


def history_of(transactions: Iterable[Transaction], path: Path) -> History:
    """Return the history of transactions, given session by session."""
    operations: list[Operation] = []
    lines: list[int] = []
    for at, (session, committed, micro, line) in enumerate(transactions):
        lines.append(line)
        request = tuple((f, key, None if f == "r" else value) for f, key, value in micro)
        result = tuple(micro) if committed else None
        outcome: Outcome = "ok" if committed else "fail"
        call, ret = 2 * at, 2 * at + 1
        operations.append(Operation(session, "txn", None, request, call, ret, outcome, result, call, ret))
    history = History.of(operations)
    history.source, history.timed, history.sessions_only = str(path), False, True
    history.first_lines = history.last_lines = np.array(lines, dtype=np.int64)
    return history
