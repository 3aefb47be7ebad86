"""The lines that failing nodes logged and healthy nodes did not. That they concern the failure is not proved."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, replace

from capsize.trace.logs.levels import BELOW_ERROR_LEVEL, Level
from capsize.trace.logs.reader import LogLine, NodeLog

MAX_LINES = 8
MAX_BYTES = 512 << 10
"""What is read of each log."""
_VARYING = re.compile(r"\w*\d[\w.]*")
_TROUBLE = re.compile(r"\b(error|fail(ed|ure)?|cannot|unable)\b", re.IGNORECASE)
_TIMESTAMP = re.compile(r"(?:\d{4}[-/]\d\d[-/]\d\d[T ]|\d\d? \w{3} \d{4} )?\d\d:\d\d:\d\d[\d.,:+Z-]* ?")


@dataclass(frozen=True, slots=True)
class Logged:
    """The first of `times` lines of a node that differ only in their numbers, without its timestamp."""

    node: str
    time_ns: int | None
    text: str
    level: Level
    times: int = 1

    def __str__(self) -> str:
        return f"{self.node}  {self.times:,} × {self.text}"


def unusual_lines(logs: Sequence[NodeLog], nodes: Collection[str], start_ns: int, end_ns: int) -> list[Logged]:
    """Return what only `nodes` logged in this period, each line once, the weightiest first."""
    usual: set[str] = set()
    counted: dict[tuple[str, str], Logged] = {}
    for log in logs:
        for line in _with_messages(log.around(start_ns, MAX_BYTES)):
            text = _TIMESTAMP.sub("", line.text.strip(), count=1)
            shape = _VARYING.sub("", text)
            if log.node not in nodes or (line.time_ns or 0) < 0:  # before the load, each node was healthy
                usual.add(shape)
            elif line.time_ns is None or start_ns <= line.time_ns <= end_ns:
                first = counted.get((log.node, shape)) or Logged(log.node, line.time_ns, text, _level(line), 0)
                counted[log.node, shape] = replace(first, times=first.times + 1)
            elif line.time_ns < start_ns and shape not in usual and _level(line) == Level.INFO:
                usual.add(shape)
    unusual: dict[str, Logged] = {}
    for (_, shape), logged in sorted(counted.items(), key=lambda item: _weight(item[1]), reverse=True):
        if shape not in usual or logged.level == Level.CRASH:
            unusual.setdefault(shape, logged)
    return ([each for each in unusual.values() if each.level > Level.INFO] or list(unusual.values()))[:MAX_LINES]


def _level(line: LogLine) -> Level:
    """Return the level of a line; if it names none, its words decide."""
    is_error = line.level == Level.INFO and _TROUBLE.search(line.text) and not BELOW_ERROR_LEVEL.search(line.text)
    return Level.ERROR if is_error else line.level


def _weight(logged: Logged) -> tuple[bool, bool, int, int]:
    """Order lines: a crash, then what a node keeps logging. Each fault leaves some single errors about peers."""
    return logged.level == Level.CRASH, logged.times > 1, logged.level, logged.times


def _with_messages(lines: Sequence[LogLine]) -> Iterator[LogLine]:
    """Yield the lines; a panic that ends with a colon is joined with the next line, which has its message."""
    remaining = iter(lines)
    for line in remaining:
        is_open = line.text.rstrip().endswith(":") and line.level == Level.CRASH
        message = next(remaining, None) if is_open else None
        yield line if message is None else replace(line, text=f"{line.text.rstrip()} {message.text.strip()}")
