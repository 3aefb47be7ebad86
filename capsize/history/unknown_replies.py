"""Replies that a client program did not understand, and the lines of its table `REPLIES` that settle them.

The program marks such an answer with `unlisted`. capsize keeps that mark at the end of the error, so that it reaches
every place that records or prints errors.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from typing import NamedTuple

MARKED = re.compile(r"(.*) \(not in REPLIES of (\S+)\)", re.DOTALL)
UNDECIDED = "MEANING"
MEANINGS = "ok, absent, not-leader, fail or info"
NO_SERVICE = ("502", "503", "504", "UNAVAILABLE")
"""HTTP and gRPC define these statuses for a server that cannot serve."""
MAX_LENGTH, WINDOW = 1000, 100
"""A reply longer than `MAX_LENGTH` is cut to windows: its two ends, and where it differs from other replies."""
MAX_CODES = 3
"""A number that takes more values in otherwise equal replies is no error code."""
NAME_OR_ADDRESS = re.compile(
    r"\b(?:[\w.-]+:\d+|\d+(?:\.\d+)+\w*|(?=[a-z\d-]*\d)(?=[\d-]*[a-z])[a-z\d][a-z\d-]*|\d{6,})\b"
)
UNQUOTABLE = re.compile(r'[^ -~]+|[\\`$#]|"{3,}')
"""What the string literal of some language would not keep."""
NUMBER = re.compile(r"(?<=\W)(\d+)")
"""Any but the HTTP status at the start."""
WORD = re.compile(r"[A-Z]?[a-z]+|[A-Z]+")
COUNTER = re.compile(
    "index|idx|term|epoch|rev|revision|version|seq|sequence|offset|leader|node|server|key|id|"
    "time|timestamp|ts|took|elapsed|duration|ms|us|ns"
)
"""The words before a number that changes during a run."""
CODE = re.compile("code|status|err|errno|error|result|rc|ret|ok|success|state|type|reason|applied|committed")
"""The words before a number that may tell a success from a refusal."""
FIELD_NAME = re.compile(r'"[^"]*"\s*:')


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


def patterns_of(texts: Iterable[str], *, trusts_words: bool = False) -> dict[str, str]:
    """Return a pattern for each reply, with * for what varies. A number may be an error code, so it usually stays.

    With `trusts_words`, the words of a reply say what it means: only numbers that look like codes stay beside them.

    >>> list(patterns_of(["503 ask n2 at 10.0.0.2:80", '200 {"code": 7, "term": 1}']).values())
    ['503 ask * at *', '200 {"code": 7, "term": *}']
    """
    alike: dict[tuple[str, ...], dict[str, list[str]]] = defaultdict(dict)
    ordered = dict.fromkeys(texts)
    for text, short in _shortened(ordered).items():
        parts = NUMBER.split(NAME_OR_ADDRESS.sub("*", UNQUOTABLE.sub("*", short)))
        alike[tuple(parts[::2])][text] = parts
    patterns: dict[str, str] = {}
    for words, replies in alike.items():
        has_words = trusts_words and re.search("[A-Za-z]", FIELD_NAME.sub("", "".join(words))) is not None
        numbers = list(zip(*replies.values(), strict=True))[1::2]
        is_free = [_is_free(label, values, has_words) for label, values in zip(words, numbers, strict=False)]
        for text, parts in replies.items():
            parts[1::2] = ["*" if free else number for number, free in zip(parts[1::2], is_free, strict=True)]
            patterns[text] = re.sub(r"\*+", "*", "".join(parts))
    return {text: patterns[text] for text in ordered}


def _is_free(label: str, values: Sequence[str], has_words: bool) -> bool:
    """Return whether a number says nothing about the outcome. `label` is the text before it. 0 often means success."""
    word = "".join(WORD.findall(label)[-1:]).lower()
    if len({*values}) > MAX_CODES or COUNTER.fullmatch(word):
        return True
    return has_words and not CODE.fullmatch(word) and {*values} != {"0"}


def _shortened(texts: Iterable[str]) -> dict[str, str]:
    """Return each reply, with * for the middle of a long one."""
    short: dict[str, str] = {}
    by_ends: dict[tuple[str, str], list[str]] = defaultdict(list)
    for text in texts:
        if len(text) > MAX_LENGTH:
            by_ends[text[:WINDOW], text[-WINDOW:]].append(text)
        else:
            short[text] = text
    for (start, end), group in by_ends.items():
        pairs = enumerate(zip(min(group), max(group), strict=False))
        differs_at = next((at for at, (one, other) in pairs if one != other), len(min(group)))
        for text in group:
            middle = text[max(WINDOW, differs_at - WINDOW // 4) : min(differs_at + WINDOW, len(text) - WINDOW)]
            short[text] = f"{start}*{middle}*{end}"
    return short


def count_unknown_replies(errors: Iterable[BaseException | str | None]) -> dict[str, dict[str, int]]:
    """Return how often each pattern occurs among these errors, by the client's file, the most frequent first."""
    replies = Counter(filter(None, map(unknown_reply, errors)))
    patterns = patterns_of(reply.text for reply in replies)
    counts: dict[str, Counter[str]] = defaultdict(Counter)
    for reply, times in replies.items():
        counts[reply.file][patterns[reply.text]] += times
    return {file: dict(each.most_common()) for file, each in counts.items()}
