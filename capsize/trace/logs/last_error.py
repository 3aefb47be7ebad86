"""Finds the line of a server's log that says why its process ended."""

import re
from collections.abc import Sequence
from itertools import pairwise

from capsize.trace.logs.causes import find_cause, start_of_chain
from capsize.trace.logs.levels import BELOW_ERROR_LEVEL, CRASH_LINE, ERROR_LEVEL, LEVEL_WITHIN
from capsize.trace.logs.reader import COLOUR
from capsize.trace.logs.sanitizer_reports import Report, begins_report, parse_report

MAX_LINE = 300
STACK_LINES = 40
"""How many lines of a stack trace are kept."""
SHUTDOWN_LINES = 30
"""How many lines of a lower level a server may log between its last error and its end."""
FATAL_SIGNAL = re.compile(r"\bSIG(ABRT|SEGV|BUS|ILL|FPE)\b")
"""A handler of such a signal names it, and then prints the stack."""
AFTER_REPORT = re.compile(r"=+\d+=+ABORTING|Exiting|SUMMARY: \w+Sanitizer: .*|={18}")
"""The last line of a process that a sanitizer has ended."""


def last_error(log: str) -> str:
    r"""Return the last error in a log, without its stack trace, or the last line if there is no error.

    For a program that rejects a flag, return the line before its usage text. A line at the level ERROR counts if
    only lines of a lower level follow it, or the report of a fatal signal. An error that ends with a colon goes on in
    the next line.

    >>> last_error("ready\npanic: log is empty\n\ngoroutine 1 [running]:\nmain.main()\n\t/srv/main.go:12\n")
    'panic: log is empty'
    >>> last_error("flag provided but not defined: -raft\nUsage of server:\n  -addr string\n    \tthe address\n")
    'flag provided but not defined: -raft'
    >>> last_error("[ERROR] agent: Error starting agent: the node ID is empty\n[INFO] agent: Exit code: code=1\n")
    '[ERROR] agent: Error starting agent: the node ID is empty'
    >>> last_error("thread 'main' panicked at src/log.rs:742:21:\nthe log has a gap\nstack backtrace:\n")
    "thread 'main' panicked at src/log.rs:742:21: the log has a gap"
    >>> last_error("[ERROR] cannot apply entry 7\ngot SIGABRT\nserver(main+0x61)\nend of the report\n")
    '[ERROR] cannot apply entry 7'
    >>> last_error("[INFO] leading\ngot SIGSEGV\nserver(main+0x61)\nend of the report\n")
    'got SIGSEGV'
    """
    lines = [line for line in _lines(log) if line]
    if not lines:
        return ""
    if report := _final_report(log):
        return str(report)
    at = _find_error(lines)
    length = 2 if lines[at].endswith(":") else 1
    return " ".join(line.strip() for line in lines[at : at + length])


def from_last_error(log: str) -> str:
    r"""Return the end of a log from its last error on, at most `STACK_LINES` lines. They include its innermost cause.

    >>> from_last_error("ready\npanic: log is empty\n\ngoroutine 1 [running]:\nmain.main()\n")
    'panic: log is empty\n\ngoroutine 1 [running]:\nmain.main()'
    """
    if report := _final_report(log):
        return "\n".join(report.lines[:STACK_LINES])
    lines = _lines(log)
    numbers = [number for number, line in enumerate(lines) if line]
    if not numbers:
        return ""
    first = numbers[_find_error([lines[number] for number in numbers])]
    start = start_of_chain(lines, first)
    last, half = first + find_cause(lines[first:])[0], STACK_LINES // 2
    if last - start > half and len(lines) - start > STACK_LINES:
        return "\n".join([*lines[start : start + half - 1], "\t…", *lines[last : last + half]]).strip()
    return "\n".join(lines[start : start + STACK_LINES]).strip()


def _final_report(log: str) -> Report | None:
    """Return the sanitizer's report with which the log ends.

    A list of leaks, or a complaint about a signal handler, comes after the reason for an exit.
    """
    lines = [line.rstrip() for line in COLOUR.sub("", log).splitlines() if line.strip()]
    first = max((at for at, line in enumerate(lines) if begins_report(line)), default=len(lines))
    report = parse_report(lines[first:])
    if report is None or "leak" in report.error or report.error.startswith("signal"):
        return None
    return report if first + len(report.lines) == len(lines) or AFTER_REPORT.fullmatch(lines[-1]) else None


def _lines(log: str) -> list[str]:
    return [line.rstrip()[:MAX_LINE] for line in log.splitlines()]


def _find_error(lines: Sequence[str]) -> int:
    """Return the position of the last error among lines that are not empty."""
    found = [at for at, line in enumerate(lines) if CRASH_LINE.match(line)]
    found = found or [at for at, (_, below) in enumerate(pairwise(lines)) if below.lower().startswith("usage")]
    if found:
        return found[-1]
    signals = [at for at in range(len(lines))[-STACK_LINES:] if FATAL_SIGNAL.search(lines[at])]
    if signals:
        at = signals[-1]
        return at - 1 if at and ERROR_LEVEL.search(lines[at - 1]) else at
    ending = range(len(lines))[-SHUTDOWN_LINES:]
    severe = [at for at in ending if not BELOW_ERROR_LEVEL.search(lines[at][:LEVEL_WITHIN])]
    return severe[-1] if severe and ERROR_LEVEL.search(lines[severe[-1]]) else len(lines) - 1
