"""Search whole logs for what servers report about their own bugs: sanitizers' reports, panics and exceptions."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import islice
from typing import NamedTuple

from capsize.trace.logs import sanitizer_reports, uncaught
from capsize.trace.logs.reader import LogLine, NodeLog
from capsize.trace.logs.sanitizer_reports import Report

MAX_FOUND = 1_000
"""What a log has after this many is not read."""
REPORT_BYTES = 32 << 10
STACK_BYTES = 8 << 10


class LoggedReport(NamedTuple):
    node: str
    time_ns: int | None
    report: Report


class Uncaught(NamedTuple):
    node: str
    time_ns: int | None
    message: str


def find_reports(logs: Iterable[NodeLog]) -> Iterator[LoggedReport]:
    """Yield the reports of race detectors and sanitizers. Cost: linear in the logs."""
    for log in logs:
        for line in _first_lines(log, sanitizer_reports.MARKERS, sanitizer_reports.begins_report):
            if report := sanitizer_reports.parse_report(log.texts(line.offset, line.offset + REPORT_BYTES)):
                yield LoggedReport(log.node, line.time_ns, report)


def find_uncaught(logs: Iterable[NodeLog]) -> Iterator[Uncaught]:
    """Yield the panics and uncaught exceptions that need not end a process. Cost: linear in the logs."""
    for log in logs:
        for line in _first_lines(log, uncaught.MARKERS, uncaught.begins_uncaught):
            before = "".join(log.texts(max(0, line.offset - STACK_BYTES), line.offset)[-1:])
            if message := uncaught.uncaught_error(before, log.texts(line.offset, line.offset + STACK_BYTES)):
                yield Uncaught(log.node, line.time_ns, message)


def _first_lines(log: NodeLog, markers: Sequence[str], begins: Callable[[str], bool]) -> Iterator[LogLine]:
    offsets = (offset for offset, text in log.containing(markers) if begins(text))
    return (line for offset in islice(offsets, MAX_FOUND) for line in log.read(offset, offset + 1))
