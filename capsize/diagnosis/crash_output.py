"""Reads the crash output of a core that died, so that crashes with different causes become different findings.

A stack is named by its innermost line, anything else by what the library wrote last. Line numbers are no part of a
name: they change when the file is edited.
"""

import re
import signal
from contextlib import suppress
from dataclasses import dataclass

SHOWN = 1_500
"""This many characters of the crash output are shown."""
PYTHON = re.compile(
    r'^  File "[^\n]*, in (?P<function>\S+)\n(?:    (?P<line>.*)\n)?(?:    .*\n)*(?P<error>\w[\w.]*)(?::.*)?$', re.M
)
SANITIZER = re.compile(r"^SUMMARY: \w+Sanitizer: (?P<error>\S+)(?:.* in (?P<function>\w+))?", re.M)
C_FRAME = re.compile(r"^ +#\d+ \S+ in (?!_)(\w+) (?!\S*(?:sanitizer|sysdeps|/libc))", re.M)
ASSERTION = re.compile(r"(?P<function>\w+)(?:\(.*\))?: Assertion [`'](?P<line>.*)' failed")
GO_PANIC = re.compile(r"^(?:panic|fatal error): (.*)", re.M)
GO_FUNCTION = re.compile(r"^(?!runtime[./]|panic\()\S*?(\w+)(?:\.func[\d.]+)?(?:\[.*\])?\([^()]*\)\n\t", re.M)
GO_FILE = re.compile(r"^(?!.*(?:runtime/|/protocol\.go))\S*?(\w+)\.go:\d+$", re.M)
"""protocol.go sends only the files of a stack."""
RUST = re.compile(r"panicked at \S*?(?P<file>\w+)\.rs:[\d:]+\n(?P<line>.*)")
JAVA = re.compile(r"(?P<error>\w+(?:Exception|Error))\b.*\n(?:\tat java\..*\n)*\tat \S+\.(?P<function>[\w$]+)\(")
BEGINS = re.compile(r"^(?:=+\d+=+ERROR: |panic: |fatal error: )", re.M)
"""Where a report begins that has the innermost line first."""
VARIABLE = re.compile(r"0x[0-9a-f]+|\d+|\bself\.")


@dataclass(frozen=True, slots=True)
class ProcessEnd:
    """How the whole process of a driver was lost. A negative `code` is a signal; None if the process has not ended."""

    code: int | None = None
    timeout_s: float | None = None
    """Set if it did not answer for this long."""

    def __str__(self) -> str:
        if self.timeout_s is not None:
            return f"it did not answer within {self.timeout_s:g} s."
        if self.code is None:
            return "The process closed its pipes."
        if self.code >= 0:
            return f"The process ended with exit code {self.code}."
        return f"The process was ended by signal {-self.code}."

    def with_output(self, output: str) -> str:
        """Return how it ended, and then what it wrote last."""
        return f"{self} {output or 'It wrote nothing to stderr.'}"


def signature(output: str, end: ProcessEnd | None = None) -> str:
    """Return the words that crashes with the same cause have in common, the most telling first.

    >>> signature("driver: log.c:12: logGet: Assertion `index > 0' failed.", ProcessEnd(-6))
    'logGet index >'
    """
    return " ".join(VARIABLE.sub("", _cause(output.strip(), end)).split())


def _cause(text: str, end: ProcessEnd | None) -> str:
    if frames := list(PYTHON.finditer(text)):
        return " ".join([frames[-1]["error"].rpartition(".")[2], *filter(None, frames[-1].group("function", "line"))])
    if match := ASSERTION.search(text):
        return f"{match['function']} {match['line']}"
    if match := SANITIZER.search(text):
        frame = C_FRAME.search(text)
        return f"{match['error']} {frame[1] if frame else match['function'] or ''}"
    if match := RUST.search(text):
        return f"{match['file']} {match['line']}"
    if match := JAVA.search(text):
        return f"{match['error']} {match['function']}"
    if panic := GO_PANIC.search(text):
        return _of_go(panic[1], text[panic.end() :])
    lines = [line for line in text.splitlines() if line.strip()]
    if end is None or end == ProcessEnd():
        return _of_go(lines[0], text) if lines else ""
    if end.timeout_s is None and end.code is not None and end.code < 0:
        with suppress(ValueError):
            return " ".join([signal.Signals(-end.code).name, *lines[-1:]])
    return lines[-1] if lines and end.timeout_s is None else str(end)


def _of_go(message: str, stack: str) -> str:
    """Return the message of a panic. Those of the runtime are all alike, so the location comes before them."""
    location = GO_FUNCTION.search(stack.rpartition("\npanic(")[2]) or GO_FILE.search(stack)
    if not message.startswith("runtime error: ") or location is None:
        return message
    return f"{location[1]} {message.removeprefix('runtime error: ')}"


def shortened(output: str, end: ProcessEnd | None = None) -> str:
    """Return how the process ended, and the part of its crash output that has the innermost line.

    Of a process's stderr, that is the end.
    """
    if len(output) > SHOWN:
        if report := BEGINS.search(output):
            output = output[report.start() :][:SHOWN]
        elif end is not None or PYTHON.search(output):
            output = f"…{output[-SHOWN:]}"
        else:
            output = output[:SHOWN]
    return output if end is None else end.with_output(output)
