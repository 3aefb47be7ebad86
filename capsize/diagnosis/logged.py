"""The lines that failing nodes logged and healthy nodes did not. That they concern the failure is not proved."""

import re
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace

from capsize.trace.logs.levels import BELOW_ERROR_LEVEL, Level
from capsize.trace.logs.reader import LogLine, NodeLog

MAX_LINES = 8
MAX_OF_LEADER = 2
MAX_BYTES = 512 << 10
"""What is read of each log."""
_VARYING = re.compile(r"\w*\d[\w.]*")
_TROUBLE = re.compile(r"\b(error|fail(ed|ure)?|cannot|unable)\b", re.IGNORECASE)
_TIMESTAMP = re.compile(r"(?:\d{4}[-/]\d\d[-/]\d\d[T ]|\d\d? \w{3} \d{4} )?\d\d:\d\d:\d\d[\d.,:+Z-]* ?")
_THREAD = re.compile(r"^\[[^\]]*\] +(?=[A-Z]{4,7} )|(?<=ERROR|WARN ) *\[[^\]]{16,}\]")
_EXCEPTION = re.compile(r"[\w.$]*(Error|Exception):")
_PACKAGE = re.compile(r"\b(?:[a-z]\w*\.){2,}(?=[A-Z])")
_BEFORE_MESSAGE = re.compile(r'^\{.+?(?="@?(?:msg|message)":)')


@dataclass(frozen=True, slots=True)
class Logged:
    """The first of `times` lines of a node that differ only in their numbers, without its timestamp."""

    node: str
    time_ns: int | None
    text: str
    level: Level
    times: int = 1

    def __str__(self) -> str:
        return f"{self.node}  {self.times:,} × {_brief(self.text)}"


def _brief(text: str) -> str:
    """Return a line without what pushes its message off the screen: a thread's name, packages, fields of JSON.

    >>> _brief("[read-callback #6] ERROR org.example.store.Reader - timeout")
    'ERROR Reader - timeout'
    """
    return _BEFORE_MESSAGE.sub("{…", _PACKAGE.sub("", _THREAD.sub("", text, count=1)))


def unusual_lines(logs: Sequence[NodeLog], nodes: Collection[str], start_ns: int, end_ns: int) -> list[Logged]:
    """Return what only `nodes` logged in this period, each line once, the weightiest first."""
    usual: set[str] = set()
    counted: dict[tuple[str, str], Logged] = {}
    for log in logs:
        for line, level in _with_levels(_with_messages(log.around(start_ns, MAX_BYTES))):
            text = _TIMESTAMP.sub("", line.text.strip(), count=1)
            shape = _VARYING.sub("", _THREAD.sub("", text, count=1))
            if log.node not in nodes or (line.time_ns or 0) < 0:  # before the load, each node was healthy
                usual.add(shape)
            elif line.time_ns is None or start_ns <= line.time_ns <= end_ns:
                first = counted.get((log.node, shape)) or Logged(log.node, line.time_ns, text, level, 0)
                counted[log.node, shape] = replace(first, times=first.times + 1)
            elif line.time_ns < start_ns and shape not in usual and level == Level.INFO:
                usual.add(shape)
    unusual: dict[str, Logged] = {}
    for (_, shape), logged in sorted(counted.items(), key=lambda item: _weight(item[1]), reverse=True):
        if shape not in usual or logged.level == Level.CRASH:
            unusual.setdefault(shape, logged)
    return _with_early_error([each for each in unusual.values() if each.level > Level.INFO] or list(unusual.values()))


def _with_early_error(lines: Sequence[Logged]) -> list[Logged]:
    """Return the first lines. Repeated warnings must not push the only error off the screen, so it comes second."""
    error = next((each for each in lines if each.level >= Level.ERROR), None)
    return [*lines[:1], *sorted(lines[1:], key=lambda each: each is not error)][:MAX_LINES]


def with_leaders_lines(
    lines: Sequence[Logged], logs: Sequence[NodeLog], leader: str, start_ns: int, end_ns: int
) -> list[Logged]:
    """Add the complaints that the leader kept logging in this period: a follower may stall because of its leader.

    Other nodes may have logged the same while they led, so that does not count against a line.
    """
    own = unusual_lines([log for log in logs if log.node == leader], [leader], start_ns, end_ns)
    repeated = [each for each in own if each.level > Level.INFO and each.times > 1]
    return _with_early_error(sorted([*lines, *repeated[:MAX_OF_LEADER]], key=_weight, reverse=True))


def _level(line: LogLine) -> Level:
    """Return the level of a line; if it names none, its words decide."""
    is_error = line.level == Level.INFO and _TROUBLE.search(line.text) and not BELOW_ERROR_LEVEL.search(line.text)
    return Level.ERROR if is_error else line.level


def _weight(logged: Logged) -> tuple[bool, bool, int, int]:
    """Order lines: a crash, then what a node keeps logging. Each fault leaves some single errors about peers."""
    return logged.level == Level.CRASH, logged.times > 1, logged.level, logged.times


def _with_levels(lines: Iterable[LogLine]) -> Iterator[tuple[LogLine, Level]]:
    """Yield each line with its level. An exception that a logger prints below a warning or an error is no crash."""
    before = Level.INFO
    for line in lines:
        is_caught = before in (Level.WARNING, Level.ERROR) and _EXCEPTION.match(line.text)
        yield line, before if is_caught else _level(line)
        before = line.level


def _with_messages(lines: Iterable[LogLine]) -> Iterator[LogLine]:
    """Yield the lines; a panic that ends with a colon is joined with the next line, which has its message."""
    remaining = iter(lines)
    for line in remaining:
        is_open = line.text.rstrip().endswith(":") and line.level == Level.CRASH
        message = next(remaining, None) if is_open else None
        yield line if message is None else replace(line, text=f"{line.text.rstrip()} {message.text.strip()}")
