"""The secrets that this process knows, and their removal from text. `credentials.py` decides what is a secret.

A password such as `1234` or `leader` also occurs in capsize's own records, where a mask would change a verdict. So
how widely a value is masked depends on the value: see `Reach`.
"""

import binascii
import json
import re
import threading
from collections.abc import Container, Iterable, Iterator
from enum import IntEnum
from typing import NamedTuple

MASK = "***"
MIN_LENGTH = 6
HEAD = 6
"""The first characters of a secret, by which it is looked up."""
MAX_SEARCHES = 64
"""This many searches for one head cost as much as a look-up at each position of the text."""
MAX_BEFORE = 200
"""How far before a value its name is looked for."""
_ORDINARY = re.compile(r"[\d.:-]+|(?=.{,15}$)[A-Za-z][a-z]*([ _-][a-z]+)?")
"""A number, or one or two plain words."""
_ASSIGNS = r"""(?:\\?["']?\s*[:=,]\s*\\?["']|\s*[:=]\s*|\s+'?|>)"""
"""The text between a name and its value. The pattern never matches before a number in JSON, where a mask is invalid."""


class Reach(IntEnum):
    """Where a value is masked. Each member includes the later ones."""

    EVERYWHERE = 0
    """The value occurs nowhere by chance."""
    NAMED = 1
    """After its name, as in `password=1234`."""
    WORD = 2
    """As a whole word of a server's answer or data."""
    PROSE = 3
    """In a log or an error message: also values that only may be secret."""


class _Rule(NamedTuple):
    value: str
    """The secret."""
    spelling: str
    """How it is written in a text."""
    reach: Reach
    before: str = ""
    after: str = ""
    """Regular expressions for what surrounds it."""


_lock = threading.Lock()
_rules: dict[str, frozenset[_Rule]] = {}
"""By spelling. Other threads read both tables without the lock, so their sets are replaced, not changed."""
_lengths: dict[str, frozenset[int]] = {}
"""A head -> the lengths of the spellings that begin with it."""
_head_sizes: set[int] = set()
_public = {"capsize"}
_choices: set[str] = set()
_workload_sources: set[str] = set()


def add_secret(value: str, name: str = "") -> None:
    """Mask `value` from now on. `name` is the word that precedes it in an option, a variable or a file."""
    rules: list[_Rule] = []
    is_ordinary = len(value) < MIN_LENGTH or _ORDINARY.fullmatch(value) is not None
    for spelling in _spellings(value):
        if not is_ordinary:
            rules.append(_Rule(value, spelling, Reach.EVERYWHERE))
        elif len(value) >= MIN_LENGTH:
            rules.append(_Rule(value, spelling, Reach.WORD, r"(?<![A-Za-z0-9])", r"(?![A-Za-z0-9])"))
        if name:
            rules.append(_Rule(value, spelling, Reach.NAMED, f"(?i:{re.escape(name)}){_ASSIGNS}", r"(?![\w-])"))
    if len(value) >= MIN_LENGTH:
        encoded = binascii.b2a_base64(value.encode(errors="replace"), newline=False).decode()
        rules.append(_Rule(value, encoded, Reach.EVERYWHERE))
    _add(rules)


def add_possible_secret(value: str) -> None:
    """Mask `value` from now on, but only in logs and error messages: a record may need it."""
    _add([_Rule(value, value, Reach.PROSE)])


def add_secret_between(value: str, before: str, after: str) -> None:
    """Mask `value` from now on wherever these two texts surround it."""
    _add([_Rule(value, each, Reach.NAMED, re.escape(before), re.escape(after)) for each in _spellings(value)])


def add_public(names: Iterable[str]) -> None:
    """Keep names that a run needs, such as its folder, whole. A secret that is part of one is only masked by name."""
    _public.update(names)


def add_choices(values: Iterable[str]) -> None:
    """Never mask these values: capsize chooses among them, so a run must say which one it had."""
    _choices.update(values)


def add_workload_source(text: str) -> None:
    """Keep the plain words of this text in answers and data: the workload may expect them."""
    _workload_sources.add(text.lower())


def masked(text: str, reach: Reach = Reach.NAMED, *, keep_length: bool = False, but: Container[str] = ()) -> str:
    """Return `text` with the mask in the place of each known secret, `but` these.

    Cost: linear in the text, however many secrets there are.
    """
    spans: list[list[int]] = []
    for start, end in sorted(_occurrences(text)):
        if not any(_applies(rule, reach, text, start) and rule.value not in but for rule in _rules[text[start:end]]):
            continue
        if spans and start < spans[-1][1]:
            spans[-1][1] = max(spans[-1][1], end)
        else:
            spans.append([start, end])
    parts: list[str] = []
    done = 0
    for start, end in spans:
        parts += [text[done:start], "*" * (end - start) if keep_length else MASK]
        done = end
    return "".join([*parts, text[done:]])


def masked_bytes(data: bytes, reach: Reach, *, but: Container[str] = ()) -> bytes:
    """Return `masked` for any bytes, with a star for each byte, so that offsets stay right."""
    if not _rules:
        return data
    return masked(data.decode("latin-1"), reach, keep_length=True, but=but).encode("latin-1")


def secrets_in(data: bytes) -> set[str]:
    """Return the known secrets that occur in `data`."""
    text = data.decode("latin-1") if _rules else ""
    return {rule.value for start, end in _occurrences(text) for rule in _rules[text[start:end]]}


def has_secrets() -> bool:
    """Return whether there is anything to mask."""
    return bool(_rules)


def _occurrences(text: str) -> Iterator[tuple[int, int]]:
    """Yield the start and the end of each spelling in `text`."""
    for start, head in _heads_in(text):
        for length in _lengths[head]:
            if start + length <= len(text) and text[start : start + length] in _rules:
                yield start, start + length


def _heads_in(text: str) -> Iterator[tuple[int, str]]:
    if len(_lengths) <= MAX_SEARCHES:
        for head in tuple(_lengths):
            start = -1
            while (start := text.find(head, start + 1)) >= 0:
                yield start, head
    else:
        for size in tuple(_head_sizes):
            for start in range(len(text) - size + 1):
                if (head := text[start : start + size]) in _lengths:
                    yield start, head


def _applies(rule: _Rule, reach: Reach, text: str, start: int) -> bool:
    """Return whether `rule` masks its spelling at this position."""
    if rule.reach > reach or rule.value in _choices:
        return False
    if rule.reach != Reach.NAMED and any(rule.value in name for name in tuple(_public)):
        return False
    if rule.reach == reach == Reach.WORD and any(rule.value.lower() in each for each in tuple(_workload_sources)):
        return False
    return bool(
        re.compile(rule.after).match(text, start + len(rule.spelling))
        and (not rule.before or re.compile(rf"{rule.before}\Z").search(text, max(0, start - MAX_BEFORE), start))
    )


def _spellings(value: str) -> set[str]:
    """Return how JSON, Python, a shell, a URL and HTML write `value`, and how `masked_bytes` sees it."""
    from html import escape
    from urllib.parse import quote

    in_shell = value.replace("'", "'\"'\"'")
    spellings = {
        value,
        json.dumps(value)[1:-1],
        json.dumps(value, ensure_ascii=False)[1:-1],
        json.dumps(json.dumps(value)[1:-1])[1:-1],
        repr(value)[1:-1],
        in_shell,
        json.dumps(in_shell)[1:-1],  # a command that is stored, or shown on a page
        json.dumps(in_shell, ensure_ascii=False)[1:-1],
        escape(in_shell),
        quote(value, safe="", errors="replace"),
        escape(value),
        escape(value, quote=False),
    }
    return spellings | {each.encode(errors="replace").decode("latin-1") for each in spellings}


def _add(rules: list[_Rule]) -> None:
    with _lock:
        for rule in rules:
            if head := rule.spelling[:HEAD]:
                _rules[rule.spelling] = _rules.get(rule.spelling, frozenset[_Rule]()) | {rule}
                _lengths[head] = _lengths.get(head, frozenset[int]()) | {len(rule.spelling)}
                _head_sizes.add(len(head))
