"""The secrets that this process knows, and their removal from text. `credentials.py` decides what is a secret.

A password such as `1234` or `leader` also occurs in capsize's own records, where a mask would change a verdict. So
how widely a value is masked depends on the value: see `Reach`.
"""

import binascii
import json
import re
import threading
from collections.abc import Container, Iterable
from enum import IntEnum
from typing import NamedTuple

MASK = "***"
MIN_LENGTH = 6
_ORDINARY = re.compile(r"[\d.:-]+|(?=.{,15}$)[A-Za-z][a-z]*([ _-][a-z]+)?")
"""A number, or one or two plain words."""
_ASSIGNS = r"""(?:\\?["']?\s*[:=,]\s*\\?["']|\s*[:=]\s*|\s+'?|>)"""
"""What stands between a name and its value. It never matches before a number in JSON, where a mask is invalid."""


class Reach(IntEnum):
    """Where a value is masked. Each member includes the later ones."""

    EVERYWHERE = 0
    """Also in histories, traces and the nodes' data: the value occurs nowhere by chance."""
    NAMED = 1
    """After its name, as in `password=1234`."""
    PROSE = 2
    """As a word of a log or an error message."""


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
_rules: list[_Rule] = []
"""The longest first. It is replaced, not changed, because other threads read it."""
_public = {"capsize"}
_choices: set[str] = set()


def add_secret(value: str, name: str = "") -> None:
    """Mask `value` from now on. `name` is the word that precedes it in an option, a variable or a file."""
    rules: list[_Rule] = []
    is_ordinary = len(value) < MIN_LENGTH or _ORDINARY.fullmatch(value) is not None
    for spelling in _spellings(value):
        if not is_ordinary:
            rules.append(_Rule(value, spelling, Reach.EVERYWHERE))
        elif len(value) >= MIN_LENGTH:
            rules.append(_Rule(value, spelling, Reach.PROSE, r"(?<![A-Za-z0-9])", r"(?![A-Za-z0-9])"))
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


def masked(text: str, reach: Reach = Reach.NAMED, *, keep_length: bool = False, but: Container[str] = ()) -> str:
    """Return `text` with the mask in the place of each known secret, `but` these."""
    for rule in _rules:
        if rule.reach > reach or rule.spelling not in text or rule.value in _choices or rule.value in but:
            continue
        if rule.reach != Reach.NAMED and any(rule.value in name for name in tuple(_public)):
            continue
        mask = "*" * len(rule.spelling) if keep_length else MASK
        if rule.before:
            text = re.sub(f"({rule.before}){re.escape(rule.spelling)}(?={rule.after})", rf"\g<1>{mask}", text)
        else:
            text = text.replace(rule.spelling, mask)
    return text


def masked_bytes(data: bytes, reach: Reach, *, but: Container[str] = ()) -> bytes:
    """Return `masked` for any bytes, with a star for each byte, so that offsets stay right."""
    if not _rules:
        return data
    return masked(data.decode("latin-1"), reach, keep_length=True, but=but).encode("latin-1")


def secrets_in(data: bytes) -> set[str]:
    """Return the known secrets that occur in `data`."""
    text = data.decode("latin-1")
    return {rule.value for rule in _rules if rule.spelling in text}


def has_secrets() -> bool:
    """Return whether there is anything to mask."""
    return bool(_rules)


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
    global _rules
    with _lock:
        if not set(rules).issubset(_rules):
            _rules = sorted({*_rules, *rules}, key=lambda rule: (-len(rule.spelling), rule))
