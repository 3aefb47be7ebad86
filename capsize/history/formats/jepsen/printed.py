"""Read the operations that Jepsen prints: in `history.txt`, in its logs, and in text pasted from them.

    3  :ok  :read  4                                                              history.txt, an error may follow
    INFO  jepsen.util - 3  :ok  :read  4                                          2014, also in Porcupine's test data
    INFO [2026-03-09 14:05:17,749] jepsen worker 3 - jepsen.util 3  :ok  :read  4
    2026-03-09 14:05:17,749{GMT}  INFO  [jepsen worker 3] jepsen.util: 3  :ok  :read  4

Fields are separated by tabs, or by blanks in pasted text. The order of the lines is the order of the events.
In the format of 2014, a `:fail` of a cas without an error is an answer: the comparison failed.
"""

import re
from collections.abc import Iterator, Sequence
from functools import lru_cache
from pathlib import Path

from capsize.errors import HistoryError
from capsize.history.columns import History
from capsize.history.formats.blocks import blocks_of_lines
from capsize.history.formats.jepsen.edn import read_edn
from capsize.history.formats.jepsen.edn_literals import form_end
from capsize.history.formats.jepsen.edn_text import TOKEN
from capsize.history.formats.mapping.options import NOTHING_CHOSEN, Chosen

_LOGGER = rb"\bjepsen\.(?:util|print)[ \t]*[:-]?[ \t]+"
_OPERATION = re.compile(
    rb"(?P<log>.*?" + _LOGGER + rb")?\s*(?P<process>-?\d+|:[\w.-]+)[ \t]+(?P<type>:\w+)[ \t]+(?P<f>:\S+)"
    rb"(?:[ \t]+(?P<rest>.*?))?\s*$"
)
_CI_TIME = re.compile(rb"^\d{4}-\d\d-\d\dT[\d:.]+Z +")
"""What services that run tests write before each line."""
_KEYWORD = re.compile(rb":[\w./?!*+-]+$")
_IS_LOG = re.compile(rb"(?:^|[\s\]])(?:TRACE|DEBUG|INFO|WARN|ERROR|FATAL)\s")
_HALF = re.compile(rb":(?:invoke|ok|fail|info)[ \t]+:\w|" + _LOGGER + rb"(?:-?\d+|:nemesis)[ \t]*(?::|$)")
"""Matches damaged or incomplete lines of operations."""
_EXPECTED = "expected `process :type :f value`, as Jepsen prints operations"


def looks_like_jepsen_text(lines: list[bytes]) -> bool:
    """Return whether a file that begins with these lines is one of these texts."""
    first = _OPERATION.match(_CI_TIME.sub(b"", lines[0])) if lines else None
    if first is not None and first["type"] in (b":invoke", b":ok", b":fail", b":info"):
        return True
    return any(b"jepsen" in line[:200] and _IS_LOG.search(line[:200]) for line in lines[:20])


def read_jepsen_text(path: Path, chosen: Chosen = NOTHING_CHOSEN) -> History:
    """Return the history in `path`. Raises HistoryError for a damaged line, and for a log without operations."""
    return read_edn(path, chosen, blocks=_translated)


def _translated(path: Path) -> Iterator[tuple[Sequence[int], bytes]]:
    """Yield EDN with one map for each line, and the numbers of these lines in the file."""
    reader = _Lines(path)
    for first, block in blocks_of_lines(path):
        numbers: list[int] = []
        maps: list[bytes] = []
        for number, line in enumerate(block.split(b"\n"), first):
            event = reader.as_edn(line, number)
            if event is not None:
                numbers.append(number)
                maps.append(event)
        if maps:
            reader.operations += len(maps)
            yield numbers, b"\n".join([*maps, b""])
    if not reader.operations:
        raise HistoryError(f"no operation in this log; {_EXPECTED}", where=f"{path}:1")


class _Lines:
    """Converts lines to EDN. It remembers whether the file is a log, and whether an error may continue."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.operations = 0
        self.is_log: bool | None = None
        self.in_error = False
        self.preface: tuple[int, bytes] | None = None
        """The first line before any operation: only logs may have one."""

    def as_edn(self, line: bytes, number: int) -> bytes | None:
        """Return the operation as an EDN map; None for a blank line, another message, or the rest of an error."""
        line = _CI_TIME.sub(b"", line)
        match = _OPERATION.match(line)
        if match is None or (self.is_log is not None and self.is_log is not bool(match["log"])):
            if _HALF.search(line):
                raise HistoryError(
                    f"{_shown(line)} is not a complete operation; {_EXPECTED}", where=f"{self.path}:{number}"
                )
            if self.is_log is None and _IS_LOG.search(line[:200]):
                self.is_log = True
            if line.strip() and self.is_log is None:  # the command, in a console's output
                self.preface = self.preface or (number, line)
            elif line.strip() and not (self.is_log or self.in_error):
                raise HistoryError(f"{_shown(line)}; {_EXPECTED}", where=f"{self.path}:{number}")
            return None
        log, process, kind, f, rest = match.groups()
        self.is_log = bool(log)
        if self.preface and not log:
            raise HistoryError(f"{_shown(self.preface[1])}; {_EXPECTED}", where=f"{self.path}:{self.preface[0]}")
        value, error = self._value_and_error(rest or b"nil", number)
        self.in_error = bool(error)
        if value == b":timed-out":
            value, error, kind = b"nil", value, b":fail" if f == b":read" else kind
        elif kind == b":fail" and f == b":cas" and not error and log and log.split()[-2:] == [b"jepsen.util", b"-"]:
            kind, value = b":ok", b"false"
        event = b"{:process %b, :type %b, :f %b, :value %b" % (process, kind, f, value)
        return event + (b", :error %b}" % _error(error) if error else b"}")

    def _value_and_error(self, rest: bytes, number: int) -> tuple[bytes, bytes]:
        end = _end_of_form(rest)
        if not end:
            raise HistoryError(
                f"the value {_shown(rest)} is not closed; expected a complete operation on one line",
                where=f"{self.path}:{number}",
            )
        return rest[:end], rest[end:].strip()


@lru_cache(maxsize=256)
def _end_of_form(text: bytes) -> int:
    """Return where the first EDN form in `text` ends; 0 if it does not.

    >>> _end_of_form(b'#{1 "}"} :timeout'), _end_of_form(b"[1 2")
    (8, 0)
    """
    tokens = list(TOKEN.finditer(text.decode("latin-1")))  # one character for each byte
    end = form_end([token[0] for token in tokens], 0)
    return tokens[end - 1].end() if end <= len(tokens) else 0


def _error(text: bytes) -> bytes:
    """Return an error as EDN; Jepsen prints it without quotes."""
    return text if _KEYWORD.match(text) else b'"%b"' % text.replace(b"\\", b"\\\\").replace(b'"', b'\\"')


def _shown(line: bytes) -> str:
    return repr(line.strip()[:60].decode("utf-8", "backslashreplace"))
