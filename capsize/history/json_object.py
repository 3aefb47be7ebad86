"""A JSON object from a file that may be old or damaged, whose values are read by type."""

from collections import Counter
from collections.abc import Callable, Mapping
from functools import cache
from typing import Any, get_type_hints


class JsonObject(dict[str, Any]):
    """A value that is missing or has another type reads as empty or None; nothing raises.

    >>> run = JsonObject.of({"seed": "x", "config": {"faults": ["kill"]}})
    >>> run.whole("seed"), run.child("config").texts("faults"), run.child("backend").text("name")
    (None, ['kill'], '')
    """

    @classmethod
    def of(cls, value: object) -> JsonObject:
        return cls(value) if isinstance(value, Mapping) else cls()

    def text(self, name: str) -> str:
        """Return any value as text; "" for null."""
        return "" if (value := self.get(name)) is None else str(value)

    def whole(self, name: str) -> int | None:
        return value if type(value := self.get(name)) is int else None

    def number(self, name: str) -> float | None:
        return value if isinstance(value := self.get(name), float) else self.whole(name)

    def child(self, name: str) -> JsonObject:
        return JsonObject.of(self.get(name))

    def read[T](self, kind: type[T], **given: Any) -> T:
        """Return a dataclass. Each field that is not `given` is read under its own name, by its type."""
        stored = {name: reader(self, name) for name, reader in _readers(kind, *given)}
        return kind(**stored, **given)

    def array(self, name: str) -> list[Any]:
        return list(value) if isinstance(value := self.get(name), list | tuple) else []

    def texts(self, name: str) -> list[str]:
        return [str(item) for item in self.array(name)]

    def counts(self, name: str) -> Counter[str]:
        """Return an object of whole numbers."""
        counts = self.child(name)
        return Counter({key: counts.whole(key) or 0 for key in counts})

    def children(self, name: str) -> list[JsonObject]:
        """Return the objects in an array."""
        return [JsonObject(item) for item in self.array(name) if isinstance(item, Mapping)]


type Reader = Callable[[JsonObject, str], Any]

_READERS: Mapping[object, Reader] = {
    str: JsonObject.text,
    str | None: lambda stored, name: stored.text(name) or None,
    int: lambda stored, name: stored.whole(name) or 0,
    int | None: JsonObject.whole,
    float: lambda stored, name: stored.number(name) or 0.0,
    bool: lambda stored, name: stored.get(name) is True,
    tuple[str, ...]: lambda stored, name: tuple(stored.texts(name)),
    tuple[int, ...]: lambda stored, name: tuple(stored.array(name)),
    Mapping[str, Any]: JsonObject.child,
}


def _field_readers(kind: type, *left_out: str) -> list[tuple[str, Reader]]:
    """Return the fields of a dataclass, each with its reader."""
    return [(name, _READERS[hint]) for name, hint in get_type_hints(kind).items() if name not in left_out]


_readers: Callable[..., list[tuple[str, Reader]]] = cache(_field_readers)
