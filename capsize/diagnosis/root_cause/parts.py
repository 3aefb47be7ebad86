"""The parts of a sentence about an anomaly. Verdicts hold plain text; only this module takes it apart."""

from __future__ import annotations

import re
from collections.abc import Iterable
from string import ascii_uppercase
from typing import NamedTuple

from capsize.checker.models.model import plain
from capsize.history.json_object import JsonObject
from capsize.history.operation import Value
from capsize.history.verdict import Anomaly
from capsize.text.graphemes import middle_out

LONGEST_KEY = 60
_TWO_STATES = re.compile(r"^(\S+) had state hash (\w+) after it applied index (\d+); (\S+) had (\w+) at")
_ENDLESS = re.compile(r"\S{400,}")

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


def _earlier_first(sentence: str) -> str:
    """Return the checker's sentence about two state hashes with the one that it saw first at the beginning."""
    return _TWO_STATES.sub(r"\4 had state hash \5 after it applied index \3; \1 had \2 at", sentence)


def hash_names(anomaly: Anomaly) -> dict[str, str]:
    """Return a letter for each hash of a state or an entry that the anomaly's first sentence has, in their order."""
    events = [JsonObject(event) for event in anomaly.events]
    hashes = {item.text("h") for event in events for item in (event, *event.children("e"))}
    words = re.findall(r"\w+", _earlier_first(anomaly.because[0])) if anomaly.because else []
    named = (word for word in words if word.startswith("0x") or (word in hashes and len(word) >= 8))
    return dict(zip(dict.fromkeys(named), ascii_uppercase, strict=False)) if "invariant" in anomaly.details else {}


def in_plain_words(sentence: str, anomaly: Anomaly) -> str:
    """Return a sentence about a broken rule without the rule and the ids of reads, and with letters for hashes.

    >>> because = "n1 applied entry 5 (0xa1); n2 had applied entry 5 (0xb2)."
    >>> in_plain_words(because, Anomaly("x", (because,), details={"invariant": "I10"}))
    'n1 applied entry 5 (content A); n2 had applied entry 5 (content B).'
    """
    names, sentence = hash_names(anomaly), _earlier_first(sentence)
    for digest, letter in names.items():
        sentence = sentence.replace(f" ({digest})", f" (content {letter})" if len(names) > 1 else "")
        sentence = re.sub(rf"\b{digest}\b", letter, sentence)
    for event in map(JsonObject, anomaly.events):
        if request := event.child("x").text("rid") or event.child("msg").text("rid"):
            sentence = sentence.replace(f" read {request} ", " a read ")
    return without_rule(sentence)
