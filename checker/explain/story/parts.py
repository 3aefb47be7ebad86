"""The parts of a sentence about an anomaly. Verdicts hold plain text; only this module takes it apart."""

from __future__ import annotations

import re
from typing import NamedTuple

_PART = re.compile(
    r"#(?P<operation>\d{1,9})\b"
    r"|\b(?P<time>\d{1,9}\.\d{3}) s\b(?! before (?:the load|#))"
    r"| \(breaks (?P<rule>I\d+), [^\n]*\)(?=\.$)"  # as `Invariant.sentence` writes it
)


class Part(NamedTuple):
    """`kind` is "text", or what `target` is: the number of an "operation", a "time" of the run in seconds, a "rule"."""

    text: str
    kind: str = "text"
    target: str = ""


def parts_of(sentence: str) -> list[Part]:
    """Return the parts of a sentence; their texts together are the sentence.

    >>> [part[1:] for part in parts_of("#7 ended at 1.250 s (breaks I2, one vote: §5.2).") if part.target]
    [('operation', '7'), ('time', '1.250'), ('rule', 'I2')]
    """
    parts: list[Part] = []
    position = 0
    for match in _PART.finditer(sentence):
        kind = str(match.lastgroup)
        parts += [Part(sentence[position : match.start()]), Part(match.group(), kind, match[kind])]
        position = match.end()
    return [part for part in (*parts, Part(sentence[position:])) if part.text]


def without_rule(sentence: str) -> str:
    """Return a sentence without the number, title and source of the rule of Raft that it names."""
    return "".join(part.text for part in parts_of(sentence) if part.kind != "rule")
