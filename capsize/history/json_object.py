"""A JSON object from a file that may be old or damaged, whose values are read by type."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any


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

    def array(self, name: str) -> list[Any]:
        return list(value) if isinstance(value := self.get(name), list | tuple) else []

    def texts(self, name: str) -> list[str]:
        return [str(item) for item in self.array(name)]

    def children(self, name: str) -> list[JsonObject]:
        """Return the objects in an array."""
        return [JsonObject(item) for item in self.array(name) if isinstance(item, Mapping)]
