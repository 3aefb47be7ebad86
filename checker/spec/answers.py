"""The answers that a `Spec` expects: JSON values, with ids and with parts that do not matter."""

import json
from collections import deque
from collections.abc import Iterable, Iterator, Mapping, Sequence, Set, ValuesView
from dataclasses import fields, is_dataclass
from enum import Enum
from typing import Any

from capsize.checker.spec.ids import Guarded, unguarded

SCALARS = frozenset({type(None), bool, int, float, str})
EACH = "*"
"""In a path: any item of an array, or any field."""


class _Any(Enum):
    ANY = "ANY"

    def __repr__(self) -> str:
        return "ANY"


ANY: Any = _Any.ANY
"""An answer, or a part of one, that may be any value."""
_LEAVES = SCALARS | {_Any}


class AnyOrder(list[Any]):
    """An array whose order does not matter."""


class Including(dict[Any, Any]):
    """An object that may have further fields."""


def any_order(items: Iterable[Any]) -> list[Any]:
    """Expect an array of these items in any order."""
    return AnyOrder(items)


def including(fields: Mapping[Any, Any]) -> dict[Any, Any]:
    """Expect an object with these fields, and perhaps others."""
    return Including(fields)


def as_answer(value: Any) -> Any:
    """Return a copy of what a method returned, made of lists, dicts and single values. Raises TypeError."""
    if type(value) in _LEAVES:
        return value
    if type(value) is list:
        return list(map(as_answer, value))
    if isinstance(value, Guarded):
        return unguarded(value)
    if isinstance(value, dict):
        items = getattr(value, "unordered_items", value.items)()  # see `state.Watched`
        entries = {
            name if type(name) is str else _as_name(name): item if type(item) in _LEAVES else as_answer(item)
            for name, item in items
        }
        return Including(entries) if isinstance(value, Including) else entries
    if isinstance(value, AnyOrder | Set):
        return AnyOrder(map(as_answer, value))
    if isinstance(value, list | tuple | deque | range | ValuesView):
        return list(map(as_answer, value))
    if isinstance(value, Enum):
        return as_answer(value.value)
    if is_dataclass(value):
        return {field.name: as_answer(getattr(value, field.name)) for field in fields(value)}
    raise TypeError(f"its answer has a {type(value).__name__}; expected JSON values")


def _as_name(name: Any) -> str:
    name = as_answer(name)
    if isinstance(name, str):
        return name
    if type(name) in SCALARS:
        return json.dumps(name)
    raise TypeError(f"its answer has the key {name!r}; the keys of a JSON object are texts")


def without_ignored(answer: Any, ignored: Sequence[str], path: tuple[Any, ...] = ()) -> Any:
    """Return `answer` without the fields whose path ends as one of `ignored` does. A path may leave out arrays.

    >>> without_ignored({"age": 1, "jobs": [{"age": 2, "id": 3}]}, ["jobs.age"])
    {'age': 1, 'jobs': [{'id': 3}]}

    A path that begins with a dot starts at the top. If it also ends in `*`, the keys there stay: they are state.

    >>> without_ignored({"id": 1, "jobs": [{"id": 3}], "ttls": {"a": 5}}, [".id", ".ttls.*"])
    {'jobs': [{'id': 3}], 'ttls': {'a': True}}
    """
    if isinstance(answer, list):
        return type(answer)(without_ignored(item, ignored, (*path, None)) for item in answer)
    if isinstance(answer, dict):
        kept = type(answer)()
        for name, item in answer.items():
            matches = [end for end in ignored if _ends_with((*path, name), end.split("."))]
            if not matches:
                kept[name] = without_ignored(item, ignored, (*path, name))
            elif all(end.startswith(".") and end.endswith(EACH) for end in matches):
                kept[name] = True
        return kept
    return answer


def _ends_with(path: Sequence[Any], end: Sequence[str]) -> bool:
    if list(end) == [""]:
        return not path
    if not path or not end:
        return not end
    if end[-1] in (EACH, path[-1]):
        return _ends_with(path[:-1], end[:-1])
    return path[-1] is None and _ends_with(path[:-1], end)


def leaves(answer: Any) -> Iterator[Any]:
    """Yield the single values in an answer, and the keys of its objects."""
    if isinstance(answer, dict):
        yield from answer
        answer = list(answer.values())
    if isinstance(answer, list):
        for item in answer:
            yield from leaves(item)
    else:
        yield answer
