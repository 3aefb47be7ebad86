"""Enums in arguments. A client gets a member's value, and the class gets the member again."""

from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import suppress
from enum import Enum
from typing import Any

from capsize.history.operation import freeze, thaw

Path = tuple[Any, ...]
"""The fields that lead to a part of an argument. The items of an array, and the keys of an object, share one step."""
_ITEM, _KEY, _FIELD = object(), object(), object()
_SCALARS = (type(None), bool, int, float, str)


def as_json(value: Any) -> Any:
    """Return a copy of a value as a client gets it. Raises TypeError.

    >>> as_json({"levels": (Enum("Level", {"HIGH": "high"}).HIGH, 1)})
    {'levels': ['high', 1]}
    """
    return value if type(value) in _SCALARS else thaw(freeze(_without_members(value)))


def _without_members(value: Any) -> Any:
    if isinstance(value, Enum):
        return _without_members(value.value)
    if isinstance(value, Mapping):
        return {_without_members(name): _without_members(item) for name, item in value.items()}
    if isinstance(value, list | tuple):
        return tuple(map(_without_members, value))
    return value


class Enums:
    """Where the examples of one argument have members of enums."""

    def __init__(self, examples: Iterable[Any]) -> None:
        parts = [each for example in examples for each in _parts(example, ())]
        self._types: dict[Path, dict[type[Enum], None]] = {}
        for path, part in parts:
            for place in (path, _with_any_fields(path)) if isinstance(part, Enum) else ():
                self._types.setdefault(place, {})[type(part)] = None
        self._paths = {path for path, _ in parts} if self._types else set[Path]()
        self._plain = {(path, repr(part)) for path, part in parts if path in self._types and type(part) in _SCALARS}

    def unknown_in(self, value: Any) -> Enum | None:
        """Return a member in `value` whose enum no example has in that place."""
        if type(value) in _SCALARS:
            return None
        members = ((path, part) for path, part in _parts(value, ()) if isinstance(part, Enum))
        return next((part for path, part in members if type(part) not in self._types_at(path)), None)

    def _types_at(self, path: Path) -> Collection[type[Enum]]:
        """Return the enums of a place. The names of the fields on the way may be generated, too."""
        return self._types.get(path if path in self._paths else _with_any_fields(path), ())

    def restored(self, value: Any, path: Path = ()) -> Any:
        """Return a JSON value with members in their places."""
        if not self._types:
            return value
        for enum in () if (path, repr(value)) in self._plain else self._types_at(path):
            if (member := _member(enum, value)) is not None:
                return member
        if isinstance(value, dict):
            return {
                self.restored(name, (*path, _KEY)): self.restored(item, (*path, name)) for name, item in value.items()
            }
        return [self.restored(item, (*path, _ITEM)) for item in value] if isinstance(value, list) else value


def _with_any_fields(path: Path) -> Path:
    return tuple(step if step in (_ITEM, _KEY) else _FIELD for step in path)


def _member(enum: type[Enum], value: Any) -> Enum | None:
    for member in enum.__members__.values():
        with suppress(TypeError):  # a member that is never sent may have any value
            if repr(as_json(member)) == repr(value):
                return member
    if type(value) is int:  # a combination of flags
        with suppress(ValueError):
            if (combined := enum(value)).value == value:
                return combined
    return None


def _parts(value: Any, path: Path) -> Iterator[tuple[Path, Any]]:
    if isinstance(value, Mapping):
        for name, item in value.items():
            yield (*path, _KEY), name
            yield from _parts(item, (*path, _without_members(name)))
    elif isinstance(value, list | tuple) and not isinstance(value, Enum):
        for item in value:
            yield from _parts(item, (*path, _ITEM))
    else:
        yield path, value
