"""The places in which two JSON answers differ. No name or value has a meaning here."""

import json
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from enum import Enum
from typing import Any

Path = tuple[str | int, ...]
"""The keys and indexes that lead to a place in an answer."""
EACH = "*"
"""In a field, it stands for any element of a list."""
ORDER = "(order)"
"""The last part of the field that stands for the order of a list."""
MAX_SHARED = 8
"""A value that more elements of a list share does not help to tell them apart."""


class Missing(Enum):
    """The value on the side that lacks a field or an element."""

    MISSING = "missing"


MISSING = Missing.MISSING
BLANKS: tuple[Any, ...] = (MISSING, None, [], {})


@dataclass(frozen=True, slots=True)
class Difference:
    """Two values at one place. `text` names it for the user, as in `jobs[id=7].owner`.

    An element may have another index on each side. A side that lacks the element gets the index of the other side.
    """

    text: str
    left_path: Path
    right_path: Path
    left: Any
    right: Any

    @property
    def is_order(self) -> bool:
        """Whether two lists have the same elements in another order."""
        return isinstance(self.left, list) and isinstance(self.right, list)

    @property
    def is_presence(self) -> bool:
        """Whether only one side has the field or the element."""
        return self.left is MISSING or self.right is MISSING

    @property
    def shape(self) -> tuple[str, ...]:
        """The path without its indexes, which is the same for all jobs: ("jobs", "*", "owner")."""
        steps = tuple(step if isinstance(step, str) else EACH for step in self.right_path)
        return (*steps, ORDER) if self.is_order else steps

    @property
    def field(self) -> Path:
        """The end of the path from its last key on, which is what `ignore` names: ("owner",), or ("pair", 0)."""
        if self.is_order or self.is_presence:
            start = len(self.right_path) - len(field_of(self.right_path))
            return self.shape[start:]
        return field_of(self.right_path)


def field_of(path: Path) -> Path:
    """Return the end of a path from its last key on."""
    keys = [index for index, step in enumerate(path) if isinstance(step, str)]
    return path[max(keys, default=0) :]


def is_scalar(value: Any) -> bool:
    """Return whether a value is neither a list nor an object."""
    return not isinstance(value, dict | list)


def parts_of(value: Any) -> Iterable[tuple[str | int, Any]]:
    """Return the items of an object or a list, each after its key or index."""
    if isinstance(value, dict):
        return value.items()
    return enumerate(value) if isinstance(value, list) else ()


def places(value: Any, path: Path = ()) -> Iterator[tuple[Path, Any]]:
    """Yield a value and all its parts, each after its path."""
    yield path, value
    for step, item in parts_of(value):
        yield from places(item, (*path, step))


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


def differences(left: Any, right: Any) -> list[Difference]:
    """Return the differences. Elements of lists are matched in any order; another order is one more difference.

    >>> left, right = [{"id": 1, "owner": "a"}, {"id": 2}], [{"id": 1, "owner": "b"}]
    >>> [(each.text, each.field) for each in differences(left, right)]
    [('[id=1].owner', ('owner',)), ('[]', ('*',))]
    """
    return list(_compare(left, right, "", (), ()))


def _are_equal(left: Any, right: Any) -> bool:
    """Unlike Python, JSON tells `true` from 1."""
    if left != right:
        return False
    if is_scalar(left):
        return isinstance(left, bool) == isinstance(right, bool)
    return left is right or canonical(left) == canonical(right)


def _compare(left: Any, right: Any, text: str, left_path: Path, right_path: Path) -> Iterator[Difference]:
    if _are_equal(left, right):
        return
    if isinstance(left, dict) and isinstance(right, dict):
        for name in sorted(left.keys() | right.keys()):
            sides = left.get(name, MISSING), right.get(name, MISSING)
            yield from _compare(*sides, f"{text}.{name}" if text else name, (*left_path, name), (*right_path, name))
    elif isinstance(left, list) and isinstance(right, list):
        yield from _compare_lists(left, right, text, left_path, right_path)
    else:
        yield Difference(text, left_path, right_path, left, right)


def _compare_lists(
    left: list[Any], right: list[Any], text: str, left_path: Path, right_path: Path
) -> Iterator[Difference]:
    partners, labels = _pair(left, right)
    if len(partners) == len(left) == len(right) and any(old != new for old, new in partners.items()):
        yield Difference(text, left_path, right_path, left, right)
    for old, element in enumerate(left):
        if old in partners:
            new = partners[old]
            inner = f"{text}[{labels.get(old, new)}]"
            yield from _compare(element, right[new], inner, (*left_path, old), (*right_path, new))
        else:
            yield Difference(f"{text}[]", (*left_path, old), (*right_path, old), element, MISSING)
    for new in sorted(set(range(len(right))).difference(partners.values())):
        yield Difference(f"{text}[]", (*left_path, new), (*right_path, new), MISSING, right[new])


def _pair(left: Sequence[Any], right: Sequence[Any]) -> tuple[dict[int, int], dict[int, str]]:
    """Return the right index for each left element that has a partner, and labels such as `id=7` for some of them.

    Equal elements belong together, then those that share the most values. If equally many are left on both sides, they
    are taken for the same elements with other values.
    """
    partners = {index: index for index, pair in enumerate(zip(left, right, strict=False)) if pair[0] == pair[1]}
    free: defaultdict[str, list[int]] = defaultdict(list)
    for new, element in enumerate(right):
        if new not in partners:
            free[canonical(element)].append(new)
    for old, element in enumerate(left):
        if old not in partners and (equal := free[canonical(element)]):
            partners[old] = equal.pop(0)
    lefts = {old: element for old, element in enumerate(left) if old not in partners}
    rights = {new: right[new] for new in sorted(new for indexes in free.values() for new in indexes)}
    labels: dict[int, str] = {}
    for old, new, label in _similar(lefts, rights):
        if old in lefts and new in rights:
            partners[old], labels[old] = new, label
            del lefts[old], rights[new]
    if len(lefts) == len(rights):
        partners.update(zip(lefts, rights, strict=True))
    return partners, labels


def _similar(lefts: dict[int, Any], rights: dict[int, Any]) -> list[tuple[int, int, str]]:
    """Return the pairs of elements that share values, the most alike first, each with its most telling value.

    A place weighs as much as it has different values on both sides, so an id outweighs a state or a countdown.
    """
    old_owners, new_owners = _owners(lefts), _owners(rights)
    shared = [leaf for leaf in old_owners if 0 < len(new_owners.get(leaf, ())) <= MAX_SHARED]
    weights = Counter(path for path, _ in shared)
    scores = Counter[tuple[int, int]]()
    labels: dict[tuple[int, int], str] = {}
    for path, value in sorted(shared, key=lambda leaf: -weights[leaf[0]]):
        for pair in ((old, new) for old in old_owners[path, value] for new in new_owners[path, value]):
            scores[pair] += weights[path]
            labels.setdefault(pair, f"{'.'.join(map(str, path))}={json.dumps(value, ensure_ascii=False)}")
    best_first = sorted(scores, key=lambda pair: (-scores[pair], abs(pair[0] - pair[1]), pair))
    return [(*pair, labels[pair]) for pair in best_first]


def _owners(elements: dict[int, Any]) -> dict[tuple[Path, Any], list[int]]:
    """Return for each single value, with its path, the indexes of the elements that have it."""
    owners: defaultdict[tuple[Path, Any], list[int]] = defaultdict(list)
    for index, element in elements.items():
        for path, value in places(element):
            if is_scalar(value):
                owners[path, value].append(index)
    return owners
