"""Recognise a panic or an uncaught exception that may end only one thread or request, not the whole process."""

import re
from collections.abc import Sequence

MARKERS = (
    " [running]:",
    "panicked at ",
    "Exception in thread ",
    "Exception occurred during processing of request",
    "Task exception was never retrieved",
)
"""Each has a line with one of these: in Go the line below its message, otherwise the first."""

_GOROUTINE = re.compile(r"goroutine \d+ \[running\]:")
_RUST = re.compile(r"thread '[^']*'(?: \(\d+\))? panicked at .+")
_JAVA = re.compile(r'Exception in thread "[^"]*" (?P<error>.+)')
_PYTHON = re.compile(r"Exception in thread .*:|Exception occurred during processing of request .*|.*never retrieved")
_PYTHON_ERROR = re.compile(r"[A-Za-z_][\w.]*(?:: .*)?")
_PEER_LEFT = re.compile(r"BrokenPipeError|Connection\w*Error")
"""Faults and clients that time out cause these."""


def begins_uncaught(line: str) -> bool:
    """Return whether `uncaught_error` needs the lines around this one."""
    return any(pattern.fullmatch(line) for pattern in (_GOROUTINE, _RUST, _JAVA, _PYTHON))


def uncaught_error(before: str, lines: Sequence[str]) -> str | None:
    r"""Return the message of the panic or exception whose marker is in the first line; None if it is none.

    `before` is the line above.

    >>> uncaught_error("", ['Exception in thread "apply" java.lang.IllegalStateException: gap', "\tat Log.get(L:1)"])
    'java.lang.IllegalStateException: gap'
    """
    first, second = lines[0], "".join(lines[1:2])
    if _GOROUTINE.fullmatch(first):  # the stack of a recovered panic still has the call of `panic`
        is_recovered = not before.startswith(("panic: ", "\tpanic: ", "[signal ", "fatal error: "))
        return before if is_recovered and any(line.startswith("panic(") for line in lines[:12]) else None
    if _RUST.fullmatch(first):
        return f"{first} {second}" if first.endswith(":") else first
    if match := _JAVA.fullmatch(first):
        return match["error"] if second.startswith("\tat ") else None
    if _PYTHON.fullmatch(first) and "Traceback (most recent call last):" in lines[1:3]:
        error = next((line for line in lines[3:] if _PYTHON_ERROR.fullmatch(line)), None)
        return None if error is None or _PEER_LEFT.match(error) else error
    return None
