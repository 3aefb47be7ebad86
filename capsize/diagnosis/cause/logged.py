"""Choose a few lines of the nodes' own logs for the first screen.

A line qualifies by its level, or if it is about a snapshot. A crash comes first. Then come the kinds of lines that are
rarest in the run, since a fault makes every server repeat the same warnings about its peers.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import chain, repeat
from typing import NamedTuple

from capsize.diagnosis.kinds import line
from capsize.history.verdict import Diagnosis
from capsize.text.formatting import seconds, value_text, visible
from capsize.trace.logs.levels import Level
from capsize.trace.logs.reader import LogLine, NodeLog

AFTER_HEAL_NS = 3_000_000_000
"""A restarted server may still be reading its files for this long."""
MAX_LINES = 2
LINES_BEFORE_RESTART = 5
LONGEST_LINE = 160
MAX_BYTES = 256 << 10
"""What is read of each log to count the kinds of lines."""
_SNAPSHOTS = re.compile(r"snapshot|restor", re.IGNORECASE)
_VARYING = re.compile(r"\S*\d\S*")
_BEFORE_MESSAGE = re.compile(r"^.{0,60}?\d\d:\d\d:\d\d\S*\s+")


class Period(NamedTuple):
    node: str
    start_ns: int
    end_ns: int


def quote_logs(logs: Sequence[NodeLog], periods: Sequence[Period], least: Level = Level.WARNING) -> Iterator[Diagnosis]:
    """Yield one line of a diagnosis with what the nodes logged in these periods; nothing if no line qualifies."""
    written = [each for _, lines in _read(logs, periods) for each in lines]
    candidates = [
        each for each in written if each.level >= least or (least <= Level.WARNING and _SNAPSHOTS.search(each.text))
    ]
    if not candidates:
        return
    crash = next((each for each in candidates if each.level == Level.CRASH), None)
    if crash is not None:
        message = written[written.index(crash) + 1 :][:1] if crash.text.rstrip().endswith(":") else []
        yield _as_line([replace(crash, text=" ".join(each.text.strip() for each in (crash, *message)))])
        return
    counts = Counter(_kind(each) for log in logs for each in log.around(periods[0].start_ns, MAX_BYTES))
    first_of_kind = {_kind(each): each for each in reversed(candidates)}
    ranked = sorted(first_of_kind.values(), key=lambda each: (counts[_kind(each)], -each.level, each.time_ns))
    yield _as_line(sorted(ranked[:MAX_LINES], key=lambda each: (each.time_ns, each.offset)))


def quote_interrupted_snapshot(logs: Sequence[NodeLog], periods: Sequence[Period]) -> Diagnosis | None:
    """Return a line about a snapshot that a node logged just before it restarted, and the next one on that subject.

    A server begins each start with the same line, so the first line of a log shows its restarts.
    """
    for log, lines in _read(logs, periods):
        starts = {_kind(each) for each in log.read(0, LONGEST_LINE)[:1]}
        for start in (number for number, each in enumerate(lines) if _kind(each) in starts):
            for before in reversed(lines[max(0, start - LINES_BEFORE_RESTART) : start]):
                if subject := _SNAPSHOTS.search(before.text):
                    after = [each for each in lines[start:] if subject[0].lower() in each.text.lower()]
                    return _as_line([before, *after[:1]], (", just before it restarted", ", after that restart"))
    return None


def _read(logs: Sequence[NodeLog], periods: Sequence[Period]) -> Iterator[tuple[NodeLog, list[LogLine]]]:
    for period in periods:
        yield from ((log, log.between(period.start_ns, period.end_ns)) for log in logs if log.node == period.node)


def _kind(logged: LogLine) -> str:
    """Return the line without the words that have digits: times, numbers, addresses."""
    return _VARYING.sub("", logged.text)


def _as_line(chosen: Sequence[LogLine], remarks: Sequence[str] = ()) -> Diagnosis:
    quotes: list[str] = []
    for logged, remark in zip(chosen, chain(remarks, repeat("")), strict=False):
        about = "about " if logged.source in ("second", "previous") else ""
        message = _BEFORE_MESSAGE.sub("", logged.text.strip())
        quotes.append(f"{logged.node} at {about}{seconds(logged.time_ns)}{remark}: {quoted(message, LONGEST_LINE)}.")
    lines = [{"node": each.node, "time_ns": each.time_ns, "text": each.text} for each in chosen]
    return line("cause-log", " ".join(quotes), {"lines": lines})


def quoted(text: str, longest: int) -> str:
    """Return a text of a server in backticks, or as JSON if it has backticks itself."""
    return value_text(text, longest) if "`" in text else f"`{visible(text, longest)}`"
