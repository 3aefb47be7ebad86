"""Values, times and counts as short text that is safe to show.

The system under test writes values into the history: they may contain control characters or change the reading
direction. This module makes such characters visible and limits the length; templates escape markup.
"""

import json
import re
import shlex
from collections.abc import Set
from itertools import pairwise
from typing import Any

from capsize.masking import masked

LONGEST = 400
"""Characters shown of one value; the rest is counted."""

_INVISIBLE = re.compile(
    "[\x00-\x1f\x7f-\x9f\u00ad\u061c\u200b-\u200f\u2028-\u202e\u2060-\u206f\ufeff\ufffe\uffff\ud800-\udfff]"
)
_NULL = re.compile(r'("(?:[^"\\]|\\.)*"?)|null')
"""A text of JSON, or a null outside of one."""

DECIMALS = (3, 6, 9)
"""Times are written to the millisecond; finer only where events of a user's file would look simultaneous."""


def visible(text: str, longest: int = LONGEST) -> str:
    """Return `text` on one line with every invisible character written as an escape, cut after `longest`.

    >>> visible("a\\nb\\u202ec")
    'a\\\\nb\\\\u202ec'
    """
    text = masked(text)  # later, a secret would be escaped or cut, and so not be found
    kept = text[:longest]
    shown = _INVISIBLE.sub(lambda match: _escape(match[0]), kept)
    return f"{shown}… ({len(text) - len(kept):,} more characters)" if len(kept) < len(text) else shown


def middle_out(text: str, longest: int = 36) -> str:
    """Return `text`, shortened in its middle if it is longer than `longest`.

    >>> middle_out("read → [1, 2, 3, 4, 5, 6, 7, 8, 9]", 20)
    'read → [1… 7, 8, 9]'
    """
    text, half = masked(text), (longest - 1) // 2
    return text if len(text) <= longest else f"{text[:half]}…{text[len(text) - half :]}"


def several_lines(text: object, longest: int = 6000, widest: int = 300) -> str:
    """Return a text of several lines, such as a stack trace, with every other invisible character escaped.

    >>> several_lines("panic\\n\\tmain.go:12\\x1b[0m")
    'panic\\n    main.go:12\\\\u001b[0m'
    """
    lines = text[:longest].expandtabs(4).split("\n") if isinstance(text, str) else []
    return "\n".join(visible(line, widest) for line in lines)


def terminal_line(text: str) -> str:
    """Return `text` as one line for a terminal, with escape codes made visible and of limited length."""
    return visible(text, 4000)


def _escape(character: str) -> str:
    short = {"\n": "\\n", "\r": "\\r", "\t": "\\t"}.get(character)
    return short or f"\\u{ord(character):04x}"


def value_text(value: Any, longest: int = LONGEST) -> str:
    """Return a value as JSON, with invisible characters escaped.

    >>> value_text(["x", None, 3])
    '["x", null, 3]'
    """
    try:
        text = json.dumps(value, ensure_ascii=False, default=str)
    except TypeError, ValueError, RecursionError:
        text = f"<{type(value).__name__}, not JSON>"
    return visible(text, longest)


def answer_text(value: Any, longest: int = LONGEST) -> str:
    """Return what a client sent or got: as JSON, but with `nil` as in the checkers' sentences.

    >>> answer_text(["null", None, 3])
    '["null", nil, 3]'
    """
    text = value_text(value, longest)
    return _NULL.sub(lambda match: match[1] or "nil", text) if "null" in text else text


def name_text(value: Any, longest: int = LONGEST) -> str:
    """Return a key, a name or a setting as text: a string without quotes, "" for None, anything else as JSON."""
    if value is None:
        return ""
    return visible(value, longest) if isinstance(value, str) else value_text(value, longest)


def seconds(time_ns: float | None, decimals: int = DECIMALS[0]) -> str:
    """Return a time of the run in seconds. The page links each text of this form; a span of time is a `duration`.

    >>> seconds(12_377_000_000), seconds(12_377_040_000, 6)
    ('12.377 s', '12.377040 s')
    """
    if time_ns is None:
        return "–"
    if decimals == 9:  # a float has too few digits
        whole, fraction = divmod(abs(int(time_ns)), 10**9)
        return f"{'-' if time_ns < 0 else ''}{whole}.{fraction:09} s"
    return f"{time_ns / 1e9:.{decimals}f} s"


def decimals_for(times_ns: Set[int]) -> int:
    """Return the fewest decimals with which `seconds` writes all these times differently.

    >>> decimals_for({0, 5_000_000}), decimals_for({0, 5_000}), decimals_for({0, 5})
    (3, 6, 9)
    """
    ordered = sorted(times_ns)
    for decimals in DECIMALS[:-1]:
        close = ((a, b) for a, b in pairwise(ordered) if b - a <= 10 ** (9 - decimals))
        if all(seconds(a, decimals) != seconds(b, decimals) for a, b in close):
            return decimals
    return DECIMALS[-1]


def moment(time_ns: float) -> str:
    """Return a time of the run in words. The run's clock starts with the load.

    >>> moment(12_377_000_000), moment(-178_000_000)
    ('12.377 s of the run', '178.0 ms before the load began')
    """
    if time_ns <= -500_000:
        return f"{duration(-time_ns)} before the load began"
    return f"{seconds(max(time_ns, 0))} of the run"


def duration(time_ns: float | None) -> str:
    """Return a duration in a fitting unit.

    >>> duration(1_500_000), duration(61_000_000_000)
    ('1.5 ms', '61.0 s')
    """
    if time_ns is None:
        return "–"
    if abs(time_ns) < 1e6:
        return f"{time_ns / 1e3:.0f} µs"
    if abs(time_ns) < 1e9:
        return f"{time_ns / 1e6:.1f} ms"
    return f"{time_ns / 1e9:.1f} s"


def size(number: int) -> str:
    """Return a number of bytes with a fitting unit.

    >>> size(900), size(4_149_599)
    ('900 B', '4.1 MB')
    """
    amount = float(number)
    for unit in ("B", "kB", "MB"):
        if amount < 1000:
            return f"{amount:.0f} B" if unit == "B" else f"{amount:.1f} {unit}"
        amount /= 1000
    return f"{amount:.1f} GB"


def count(number: int, noun: str, plural: str = "") -> str:
    """Return "1 anomaly", "2 anomalies".

    >>> count(1, "anomaly", "anomalies"), count(2000, "operation")
    ('1 anomaly', '2,000 operations')
    """
    return f"{number:,} {noun if number == 1 else plural or noun + 's'}"


def command_line(argv: Any) -> str:
    """Return an argument list as one line for a shell; "" if there is none.

    >>> command_line(["/usr/bin/capsize", "run", "--seed", "7"])
    'capsize run --seed 7'
    """
    if isinstance(argv, str):
        return terminal_line(argv)
    if not isinstance(argv, list) or not argv:
        return ""
    words = [terminal_line(str(word)) for word in argv]
    first = words[0].replace("\\", "/").rsplit("/", 1)[-1]
    words = ["capsize", *words[1:]] if first in ("capsize", "__main__.py", "capsize.exe") else ["capsize", *words]
    return shlex.join(words)
