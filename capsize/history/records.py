"""Writes dataclasses as JSON objects, and reads them by the annotations of their fields.

A value that does not fit is an error. What must open even if it is damaged is read with `JsonObject`.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import fields
from functools import cache
from types import NoneType, UnionType
from typing import Annotated, Any, Self, Union, get_args, get_origin, get_type_hints

SCALARS: Mapping[Any, Any] = {str: str, bool: bool, int: int | float, float: int | float}
_hints = cache(get_type_hints)


class Record:
    """A base for dataclasses. Each field is a key; `Annotated[int, "key"]` gives it another name in the file."""

    __slots__ = ()

    def to_json(self) -> dict[str, Any]:
        """Return the record as one JSON object."""
        return write_fields(self)

    @classmethod
    def from_json(cls, stored: Mapping[str, Any]) -> Self:
        """Return what `to_json` wrote. Raises as `read_fields`."""
        return cls(**read_fields(cls, stored))


class SparseRecord:
    """A base for dataclasses whose files leave out what is not set."""

    __slots__ = ()

    def to_json(self: Any) -> dict[str, Any]:
        """Return the fields that differ from their defaults."""
        values = ((each, getattr(self, each.name)) for each in fields(self))
        return {each.name: _write(value) for each, value in values if value != each.default}


def write_fields(record: Any, *, without: Sequence[str] = ()) -> dict[str, Any]:
    """Return the fields of a dataclass by their keys."""
    return {key: _write(getattr(record, name)) for name, key, _ in _keys(record.__class__) if name not in without}


def read_fields(kind: type, stored: Mapping[str, Any], *, without: Sequence[str] = ()) -> dict[str, Any]:
    """Return the values of those fields of a dataclass that `stored` has. Other keys may be of a later release.

    Raises AttributeError, TypeError or ValueError if a value does not fit its field.
    """
    keys = stored.keys()
    return {name: _read(hint, stored[key]) for name, key, hint in _keys(kind) if key in keys and name not in without}


@cache
def _keys(kind: Any) -> list[tuple[str, str, Any]]:
    """Return the name, the key and the type of each field."""
    hints, annotated = _hints(kind), get_type_hints(kind, include_extras=True)
    keys = {name: hint.__metadata__[0] for name, hint in annotated.items() if get_origin(hint) is Annotated}
    return [(each.name, keys.get(each.name, each.name), hints[each.name]) for each in fields(kind)]


def _write(value: Any) -> Any:
    if hasattr(value, "to_json"):
        return value.to_json()
    if isinstance(value, Mapping):
        return {key: _write(item) for key, item in value.items()}
    if isinstance(value, list | tuple | set):
        return list(map(_write, sorted(value) if isinstance(value, set) else value))
    return value


def _read(hint: Any, value: Any) -> Any:
    kind: Any = get_origin(hint) or hint
    parts = get_args(hint)
    if kind in (Union, UnionType):  # only with None, for which an empty text may stand
        return None if value in (None, "") else _read(next(part for part in parts if part is not NoneType), value)
    if kind is Any or isinstance(value, SCALARS.get(kind, ())):
        return value
    if hasattr(kind, "from_json"):
        return kind.from_json(value)
    if hasattr(kind, "__dataclass_fields__"):
        return kind(**read_fields(kind, value))
    if hasattr(kind, "items"):
        items = {key: _read(int if kind is Counter else (*parts, Any, Any)[1], item) for key, item in value.items()}
        return items if kind is Mapping else kind(items)
    if kind in SCALARS or not isinstance(value, list | tuple):
        raise TypeError(f"{value!r} is no {kind.__name__ if kind in SCALARS else 'list'}")
    if hasattr(kind, "_fields"):  # a named tuple
        return kind(*map(_read, _hints(kind).values(), value))
    if kind is tuple and Ellipsis not in parts:
        return tuple(_read(*pair) for pair in zip(parts, value, strict=True))
    return (list if kind is Sequence else kind)(_read(parts[0], item) for item in value)
