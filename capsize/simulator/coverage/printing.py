"""Leaves out code that only prints or panics: a sound library never panics, and its messages decide nothing."""

import re
from collections.abc import Iterator
from dataclasses import dataclass, replace
from itertools import accumulate

from capsize.simulator.coverage.profile import Block, FileProfile

PRINTING_FUNCTION = re.compile(r"(?:^|\.)(?:String|GoString|[Dd]escribe\w*|fmt|to_string)$")
TOKEN = re.compile(
    rb"""
      //[^\n]* | /\*.*?\*/ | "(?:\\.|[^"\\])*" | `[^`]*` | '(?:\\.|[^'\\])'
    | (?<![\w.]) (?:
          (?P<panic> panic | abort | [\w.]+\.(?:Panic|Fatal)f? | (?:panic|fatal|unreachable|unimplemented)! )
        | (?P<print>
              [\w.]*[Ll]og(?:ger)?\.(?:Trace|Debug|Info|Warn|Warning|Error|Print)(?:f|ln)?
            | fmt\.Print(?:f|ln)? | f?printf
            | (?:\w+::)?(?:trace|debug|info|warn|error|e?print(?:ln)?|(?:debug_)?assert(?:_eq|_ne)?)!
          )
      ) (?=\ ?[({])
    | (?P<open>[({]) | (?P<close>[)}])
    """,
    re.VERBOSE | re.DOTALL,
)


@dataclass(frozen=True, slots=True)
class Call:
    """A call that prints or panics, with its arguments, as offsets into the source."""

    start: int
    end: int
    panics: bool


def without_printing(profile: FileProfile) -> Iterator[Block]:
    """Yield the blocks without their calls that print or panic, whether a run reached these or not."""
    source = profile.source
    if source is None:
        yield from profile.blocks
        return
    calls = list(_find_calls(source))
    offsets = dict(enumerate(accumulate((len(line) + 1 for line in source.split(b"\n")), initial=0), 1))
    for block in profile.blocks:
        start, end = (offsets.get(line, len(source)) + column - 1 for line, column in (block.start, block.end))
        overlapping = [call for call in calls if call.start < end and start < call.end]
        if not overlapping:
            yield block
        elif block.statements > len(overlapping) and not any(call.panics for call in overlapping):
            yield replace(block, statements=block.statements - len(overlapping))


def _find_calls(source: bytes) -> Iterator[Call]:
    name: re.Match[bytes] | None = None
    depth = 0
    for token in TOKEN.finditer(source):
        if name is None:
            if token.lastgroup in ("panic", "print"):
                name = token
        elif token.lastgroup == "open":
            depth += 1
        elif token.lastgroup == "close":
            depth -= 1
            if depth == 0:
                yield Call(name.start(), token.end(), name.lastgroup == "panic")
                name = None
