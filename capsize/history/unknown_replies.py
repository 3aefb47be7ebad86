"""Replies that a client program did not understand, and the lines of its table `REPLIES` that settle them.

The program marks such an answer with `unlisted`. capsize keeps that mark at the end of the error, so that it reaches
every place that records or prints errors.
"""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Iterable
from typing import NamedTuple

MARKED = re.compile(r"(.*) \(not in REPLIES of (\S+)\)", re.DOTALL)
UNDECIDED = "MEANING"
MEANINGS = "ok, absent, not-leader, fail or info"
NO_SERVICE = ("502", "503", "504", "UNAVAILABLE")
"""HTTP and gRPC define these statuses for a server that cannot serve."""
MAX_LENGTH = 160
MAX_CODES = 3
"""A number that takes more values in otherwise equal replies is no error code."""
NAME_OR_ADDRESS = re.compile(
    r"\b(?:[\w.-]+:\d+|\d+(?:\.\d+)+\w*|(?=[a-z\d-]*\d)(?=[\d-]*[a-z])[a-z\d][a-z\d-]*|\d{6,})\b"
)
UNQUOTABLE = re.compile(r'[^ -~]+|[\\`$#]|"{3,}')
"""What the string literal of some language would not keep."""
NUMBER = re.compile(r"(?<=\W)(\d+)")
"""Any but the HTTP status at the start."""


class UnknownReply(NamedTuple):
    """The server's reply as the client quotes it, and the client's source file."""

    text: str
    file: str

    def __str__(self) -> str:
        return f"{self.text} (not in REPLIES of {self.file})"


def unknown_reply(error: BaseException | str | None) -> UnknownReply | None:
    """Return the reply that the client did not understand; None for any other error."""
    match = MARKED.fullmatch(str(error))
    return None if match is None else UnknownReply(match[1], match[2])


def may_be_answer(error: BaseException | UnknownReply | str | None) -> bool:
    """Return whether an error is an unknown reply that may be a success, or the application's refusal."""
    reply = error if isinstance(error, UnknownReply) else unknown_reply(error)
    return reply is not None and not reply.text.startswith(NO_SERVICE)


def patterns_of(texts: Iterable[str]) -> dict[str, str]:
    """Return a pattern for each reply, with * for what varies. A number may be an error code, so it usually stays.

    >>> list(patterns_of(["503 ask n2 at 10.0.0.2:80", '200 {"code": 7}']).values())
    ['503 ask * at *', '200 {"code": 7}']
    """
    alike: dict[tuple[str, ...], dict[str, list[str]]] = defaultdict(dict)
    for text in texts:
        pattern = NAME_OR_ADDRESS.sub("*", UNQUOTABLE.sub("*", text[: 4 * MAX_LENGTH]))
        if len(pattern) > MAX_LENGTH or len(text) > 4 * MAX_LENGTH:
            pattern = f"{pattern[:MAX_LENGTH]}*"
        parts = NUMBER.split(pattern)
        alike[tuple(parts[::2])][text] = parts
    patterns: dict[str, str] = {}
    for replies in alike.values():
        varies = [len(set(column)) > MAX_CODES for column in zip(*replies.values(), strict=True)]
        for text, parts in replies.items():
            pattern = "".join("*" if is_free else part for part, is_free in zip(parts, varies, strict=True))
            patterns[text] = re.sub(r"\*+", "*", pattern)
    return patterns


def count_unknown_replies(errors: Iterable[BaseException | str | None]) -> dict[str, dict[str, int]]:
    """Return how often each pattern occurs among these errors, by the client's file, the most frequent first."""
    replies = Counter(filter(None, map(unknown_reply, errors)))
    patterns = patterns_of(reply.text for reply in replies)
    counts: dict[str, Counter[str]] = defaultdict(Counter)
    for reply, times in replies.items():
        counts[reply.file][patterns[reply.text]] += times
    return {file: dict(each.most_common()) for file, each in counts.items()}
