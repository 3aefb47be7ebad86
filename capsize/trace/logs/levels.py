"""How severe a line of a server's log is, by the usual formats. It only selects lines to show, never a verdict."""

import re
from enum import IntEnum

CRASH_LINE = re.compile(
    r"panic: |fatal error: |thread '.*'.* panicked|Exception in thread |Uncaught |terminate called "
    r"|.*[Aa]ssertion.* failed|[\w.]*(Error|Exception|BUG)\b.*:"
)
"""How a fatal error begins in Go, Rust, Java, JavaScript, C++, C and Python."""
ERROR_LEVEL = re.compile(
    r"\b(ERROR|ERR|FATAL|FTL|CRITICAL|SEVERE)\b|(?i:\[(error|fatal)\]|level\W+(error|fatal|panic))"
    r'|^[EF]\d{4} |"s":"[EF]"'
)
BELOW_ERROR_LEVEL = re.compile(
    r'\b(INFO|INF|DEBUG|WARN|WARNING|WRN)\b|(?i:\[info\]|level\W+(info|warn))|^[IW]\d{4} |"s":"[IW]"'
)
WARNING_LEVEL = re.compile(r'\b(WARN|WARNING|WRN)\b|(?i:\[warn(ing)?\]|level\W+warn)|^W\d{4} |"s":"W"|:\d\d\.\d{3} # ')
"""The last form is that of Redis."""
LEVEL_WITHIN = 80
"""A line has its level within this many characters."""
CRASH_WITHIN = 300


class Level(IntEnum):
    """The severity of a line. One that names no level is INFO."""

    INFO = 0
    WARNING = 1
    ERROR = 2
    CRASH = 3


def level_of(line: str) -> Level:
    """Return the level that the line names, or CRASH if it begins a panic or an uncaught exception.

    >>> level_of("04:36:44 [ERROR] broken pipe").name, level_of("panic: log is empty").name
    ('ERROR', 'CRASH')
    """
    start = line[:LEVEL_WITHIN]
    if WARNING_LEVEL.search(start):
        return Level.WARNING
    if BELOW_ERROR_LEVEL.search(start):
        return Level.INFO
    if CRASH_LINE.match(line[:CRASH_WITHIN]):
        return Level.CRASH
    return Level.ERROR if ERROR_LEVEL.search(start) else Level.INFO
