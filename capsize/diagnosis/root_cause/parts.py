"""Typography of sentences: the parts that become links, and long keys. It decides nothing.

The author of a sentence marks a reference by its notation: `#7` for an operation, `seconds` for a time. Text of the
user or the server is never a reference. The author puts it in double quotes (`value_text`) or backticks; keys and
errors of the anomaly's own operations may also stand bare.
"""

import re
from collections.abc import Iterable
from typing import NamedTuple

from capsize.checker.cluster.self_reports import texts_in
from capsize.checker.models.model import plain
from capsize.history.operation import Operation, Value
from capsize.history.verdict import Anomaly, facts_of
from capsize.text.formatting import middle_out, visible

LONGEST_KEY = 60
_ENDLESS = re.compile(r"\S{400,}")

_REFERENCE = re.compile(r"#(?P<operation>\d{1,9})\b|\b(?P<time>\d{1,10}\.(?:\d{3}){1,3}) s\b")
"""An operation's number, or a time as `seconds` writes it. The words around them do not matter."""
_QUOTED = r'"(?:[^"\\]|\\.)*(?:"|$)|`[^`]*`'
"""A long value is cut, and then lacks its closing quote."""


class Part(NamedTuple):
    """`kind` is "text", or what `target` is: the number of an "operation", or a "time" of the run in seconds."""

    text: str
    kind: str = "text"
    target: str = ""


def parts_of(sentence: str, operations: Iterable[Operation] = ()) -> list[Part]:
    """Return the parts of a sentence about these operations; their texts together are the sentence.

    >>> [part[1:] for part in parts_of('#7 wrote "order #1" at 1.250 s.') if part.target]
    [('operation', '7'), ('time', '1.250')]
    """
    texts = {text for op in operations for text in texts_in((op.key, op.value, op.result, op.error))}
    bare = {form for text in texts if _REFERENCE.search(text) for form in (visible(text), short_key(text))}
    skipped = [rf"{re.escape(text)}(?!\d)" for text in sorted(bare, key=len, reverse=True)]
    parts: list[Part] = []
    position = 0
    for match in re.finditer("|".join([_QUOTED, *skipped, _REFERENCE.pattern]), sentence):
        if kind := match.lastgroup:
            parts += [Part(sentence[position : match.start()]), Part(match.group(), kind, match[kind])]
            position = match.end()
    return [part for part in (*parts, Part(sentence[position:])) if part.text]


def short_key(key: Value) -> str:
    """Return a key as sentences and headings show it; the middle of a long one is left out."""
    return middle_out(plain(key), LONGEST_KEY)


def with_short_keys(sentence: str, anomalies: Iterable[Anomaly]) -> str:
    """Return a sentence with the long keys of these anomalies shortened, and any other endless word."""
    if len(sentence) <= LONGEST_KEY:
        return sentence
    for anomaly in anomalies:
        asked = [op.value for op in anomaly.operations if op.f == "txn" and isinstance(op.value, tuple)]
        keys = [part[1] for parts in asked for part in parts if isinstance(part, tuple) and len(part) == 3]
        for key in (anomaly.key, *keys):
            if len(text := plain(key)) > LONGEST_KEY:
                sentence = sentence.replace(text, short_key(key))
    return _ENDLESS.sub(lambda match: short_key(match[0]), sentence)


def plain_reasons(anomaly: Anomaly) -> tuple[str, ...]:
    """Return the reasons of an anomaly, with its summary instead of the first one if it has a summary."""
    summary = facts_of(anomaly).summary
    return (with_short_keys(summary, [anomaly]), *anomaly.because[1:]) if summary else anomaly.because
