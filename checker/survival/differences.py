"""The fields in which two JSON answers differ."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from enum import Enum
from typing import Any

Path = tuple[str, ...]
EACH = "*"
"""In a field, it stands for any element of a list, and for any id or name that is a key of an object."""
ORDER = "(order)"
"""The last part of the field that stands for the order of a list."""


class Missing(Enum):
    """The value on the side that lacks a field or an element."""

    MISSING = "missing"


MISSING = Missing.MISSING


@dataclass(frozen=True, slots=True)
class Difference:
    """Two values at `path`, such as `jobs[id=7].owner`. `field` is the same for all jobs: ("jobs", "*", "owner")."""

    path: str
    field: Path
    left: Any
    right: Any

    @property
    def is_order(self) -> bool:
        """Whether two lists have the same elements in another order."""
        return self.field[-1:] == (ORDER,)

    @property
    def is_presence(self) -> bool:
        """Whether only one side has the field or the element."""
        return self.left is MISSING or self.right is MISSING


def canonical(value: Any) -> str:
    """Return a text that is equal for values that differ only in the order of lists.

    >>> canonical({"b": [2, 1.0], "a": True}) == canonical({"a": True, "b": [1, 2]})
    True
    """
    if isinstance(value, dict):
        return "{" + ",".join(sorted(f"{name!r}:{canonical(item)}" for name, item in value.items())) + "}"
    if isinstance(value, list):
        return "[" + ",".join(sorted(map(canonical, value))) + "]"
    return repr(int(value) if isinstance(value, float) and value.is_integer() else value)


def is_scalar(value: Any) -> bool:
    """Return whether a value is neither a list nor an object."""
    return not isinstance(value, dict | list)


class Differ:
    """Compares answers. A key of an object is data, and not the name of a field, if it has a digit or is in `names`.

    The values of the `volatile` fields have no say in which elements of two lists belong together.
    """

    def __init__(self, names: Collection[str] = (), volatile: Collection[Path] = ()) -> None:
        self._names = names
        self._volatile = volatile

    def compare(self, left: Any, right: Any, path: str = "", field: Path = ()) -> Iterator[Difference]:
        """Yield the differences. Elements of lists are matched in any order; another order is one more difference.

        >>> left, right = [{"id": 1, "owner": "a"}, {"id": 2}], [{"id": 1, "owner": "b"}]
        >>> [(each.path, each.field) for each in Differ().compare(left, right)]
        [('[id=1].owner', ('*', 'owner')), ('[id=2]', ('*',))]
        """
        if left == right:
            return
        left, right = _or_empty(left, right), _or_empty(right, left)
        if isinstance(left, dict) and isinstance(right, dict):
            for name in sorted(left.keys() | right.keys()):
                inner = f"{path}.{name}" if path else name
                yield from self._compare_entries(
                    left.get(name, MISSING), right.get(name, MISSING), inner, self._field_of(field, name)
                )
        elif isinstance(left, list) and isinstance(right, list):
            yield from self._compare_lists(left, right, path, field)
        else:
            yield Difference(path, field, left, right)

    def _compare_entries(self, left: Any, right: Any, path: str, field: Path) -> Iterator[Difference]:
        """Many encoders leave out a field that is null or empty. But an empty object under an id still exists."""
        is_blank = all(side in (MISSING, None, [], {}) for side in (left, right))
        if not is_blank or field[-1] == EACH:
            yield from self.compare(left, right, path, field)

    def _field_of(self, parent: Path, name: str) -> Path:
        is_data = name in self._names or any(character.isdigit() for character in name)
        return (*parent, EACH if is_data else name)

    def _compare_lists(self, left: list[Any], right: list[Any], path: str, field: Path) -> Iterator[Difference]:
        each = (*field, EACH)
        sides = [self._steady(side, field) for side in (left, right)]
        identity = _identity(*sides)
        left_labels, right_labels = (_labels(side, identity) for side in sides)
        lefts, rights = dict(zip(left_labels, left, strict=True)), dict(zip(right_labels, right, strict=True))
        only_left, only_right = sorted(lefts.keys() - rights.keys()), sorted(rights.keys() - lefts.keys())
        if not only_left and not only_right and left_labels != right_labels:
            yield Difference(path, (*field, ORDER), left, right)
        if identity is None and len(only_left) == len(only_right):  # probably the same elements with other values
            for old, new in zip(only_left, only_right, strict=True):
                rights[old] = rights.pop(new)
        for label in lefts | rights:
            text, copy = label
            position = text if identity else f"copy {copy}" if copy > 1 else ""
            inner = f"{path}[{position}]"
            yield from self.compare(lefts.get(label, MISSING), rights.get(label, MISSING), inner, each)

    def _steady(self, value: Any, field: Path) -> Any:
        """Return a value without the volatile fields of its objects."""
        if isinstance(value, list):
            return [self._steady(item, (*field, EACH)) for item in value]
        if not isinstance(value, dict) or not self._volatile:
            return value
        fields = {name: self._field_of(field, name) for name in value}
        return {name: self._steady(value[name], inner) for name, inner in fields.items() if inner not in self._volatile}


def _or_empty(value: Any, other: Any) -> Any:
    """Return an empty list for a null that is compared with a list: Go encodes an empty slice in both ways."""
    return [] if value is None and isinstance(other, list) else value


def _identity(left: Sequence[Any], right: Sequence[Any]) -> str | None:
    """Return the field that tells the objects of each list apart, and matches most of them across the lists."""
    elements = [*left, *right]
    if not elements or not all(isinstance(element, dict) for element in elements):
        return None
    scores: dict[str, tuple[int, bool]] = {}
    for name in sorted(elements[0]):
        if all(isinstance(element.get(name), str | int) for element in elements):
            lefts, rights = ({element[name] for element in side} for side in (left, right))
            if len(lefts) + len(rights) == len(elements) and lefts & rights:
                scores[name] = len(lefts & rights), name.lower() in ("id", "key", "name")
    return max(scores, key=lambda name: scores[name], default=None)


def _labels(elements: Sequence[Any], identity: str | None) -> list[tuple[str, int]]:
    """Return a unique label for each element: its identity or else its content, and a count of equal ones."""
    counts = Counter[str]()
    labels: list[tuple[str, int]] = []
    for element in elements:
        text = canonical(element) if identity is None else f"{identity}={json.dumps(element[identity])}"
        counts[text] += 1
        labels.append((text, counts[text]))
    return labels
