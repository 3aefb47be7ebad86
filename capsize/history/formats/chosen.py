"""Read `--field result=output.value`, which names the place of a part, and `--word ACK=ok`, the meaning of a word."""

from __future__ import annotations

import base64
import json
import re
import shlex
from collections.abc import Iterable, Mapping, Sequence, Set
from dataclasses import dataclass, field
from typing import Any

from capsize.errors import UsageError
from capsize.history.formats.vocabulary import FIELDS, UNITS, Part, is_nothing, plain
from capsize.history.operation import Unordered

ALIASES = {"process": "client", "f": "op", "type": "outcome", "time": "start"}
"""What the parts are called in files with two lines for each operation."""
EMPTY = frozenset({"", "none", "null", "nil", "false"})
READS = frozenset({"read", "get", "dequeue", "drain"})
"""Operations without an argument, so that their only value is the answer."""


@dataclass(frozen=True, slots=True)
class Place:
    """Where a part stands: a field, and the steps into its objects and arrays.

    Of a text, `pattern` keeps what its `*` stands for, as in `Some(*)`; `base64` decodes it. Of times, it is the unit.
    """

    path: str
    pattern: str = ""

    def within(self, names: Iterable[str]) -> tuple[str, list[str]] | None:
        """Return the field of these `names` that the path begins with, and the steps into it; None without one."""
        known = set(names)
        steps = self.path.split(".")
        for count in range(len(steps), 0, -1):
            if (name := ".".join(steps[:count])) in known:
                return name, steps[count:]
        return None

    def of(self, item: Any, steps: Sequence[str]) -> Any:
        """Return the part of one value. A value without these steps stays as it is, unless it is an object."""
        for step in steps:
            inside = opened(item)
            if not isinstance(inside, dict | list | tuple):
                break
            item = part_at(inside, step)
        return self._unwrapped(item) if self.pattern not in ("", *UNITS) and isinstance(item, str) else item

    def lacks(self, item: Any, steps: Sequence[str], read: Set[str] = frozenset()) -> bool:
        """Return whether an object has other fields instead of this part, and none of them says that it is empty.

        Fields whose paths are `read` as other parts are no reason for doubt.
        """
        for count, step in enumerate(steps):
            inside = opened(item)
            if not isinstance(inside, dict):
                return False
            fields: dict[str, Any] = inside
            if step not in fields:
                path = self.path.removesuffix(".".join(steps[count:]))
                unread = any(f"{path}{name}" not in read for name in fields)
                return unread and not any(plain(each) in EMPTY or is_nothing(each) for each in fields.values())
            item = fields[step]
        return False

    def _unwrapped(self, text: str) -> str:
        if self.pattern == "base64":
            try:
                return base64.b64decode(text, validate=True).decode()
            except ValueError:
                return text
        match = re.fullmatch("(.*)".join(map(re.escape, self.pattern.split("*"))), text, re.DOTALL)
        return match[1] if match else text


def opened(item: Any) -> Any:
    """Return an object or an array in any form: also as JSON text, and as the entries of an EDN map."""
    if isinstance(item, str) and item[:1] in ("{", "["):
        try:
            return json.loads(item)
        except (ValueError, RecursionError):
            return item
    if type(item) is Unordered and all(isinstance(entry, tuple) and len(entry) == 2 for entry in item):
        return {str(name): value for name, value in item}
    return item


def part_at(item: Any, step: str) -> Any:
    """Return a field of an object, or an item of an array; None if there is none."""
    if isinstance(item, dict):
        return item.get(step)
    return item[int(step)] if isinstance(item, list | tuple) and step.isdecimal() and int(step) < len(item) else None


@dataclass(frozen=True, slots=True)
class Chosen:
    """The places of the parts that the user named, and the meanings of words."""

    places: Mapping[Part, Place] = field(default_factory=dict[Part, Place])
    ignored: frozenset[str] = frozenset()
    words: Mapping[str, str] = field(default_factory=dict[str, str])
    options: tuple[str, ...] = ()
    """The command-line words that say all this."""

    def word(self, item: Any) -> Any:
        """Return the user's meaning of a word, or the word itself."""
        return self.words.get(str(item), item) if self.words else item


NOTHING_CHOSEN = Chosen()


def parse_chosen(fields: Sequence[str], words: Sequence[str] = ()) -> Chosen:
    """Return what `--field` and `--word` say. Raises UsageError.

    >>> parse_chosen(["result=out.value:Some(*)"]).places
    {'result': Place(path='out.value', pattern='Some(*)')}
    """
    places: dict[Part, Place] = {}
    ignored: set[str] = set()
    parts = {name: name for name in FIELDS} | ALIASES
    for text in fields:
        name, _, path = text.partition("=")
        part = parts.get(name.strip().lower())
        if part is None or not path:
            known = ", ".join(FIELDS)
            raise UsageError(f"--field: {text!r}; expected PART=NAME, as in result=output.value; parts are {known}")
        if part == "ignore":
            ignored.update(path.split(","))
            continue
        place, _, pattern = path.partition(":")
        if pattern and pattern != "base64" and pattern not in UNITS and pattern.count("*") != 1:
            place, pattern = path, ""
        places[part] = Place(place, pattern)  # type: ignore[index]
    meanings: dict[str, str] = {}
    for text in words:
        theirs, equals, ours = text.rpartition("=")
        if not equals or not ours:
            raise UsageError(f"--word: {text!r}; expected THEIRS=OURS, as in ACK=ok, 'no row=nothing' or inc=incr")
        meanings[theirs] = ours
    given = [*(("--field", text) for text in fields), *(("--word", text) for text in words)]
    return Chosen(places, frozenset(ignored), meanings, tuple(text for pair in given for text in pair))


def option(part: str, name: str) -> str:
    """Return the option that names the place of a part, as a shell needs it.

    >>> option("result", "my value")
    "--field 'result=my value'"
    """
    return f"--field {shlex.quote(f'{part}={name}')}"
