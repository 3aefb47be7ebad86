"""Ids that the server chooses, as the user's class sees them. Each id is one object, so it equals only itself."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass
from typing import NoReturn, Self, TypeGuard


class Id:
    """An id of some `kind`. The class may not use its value, because that is unknown if an answer was lost."""

    kind: str

    def __lt__(self, other: object) -> NoReturn:
        raise TypeError("ids have no order; keep them in a list, or answer with a set or any_order(…)")

    __gt__ = __le__ = __ge__ = __lt__

    def __deepcopy__(self, memo: object = None) -> Self:
        return self

    __copy__ = __deepcopy__


@dataclass(eq=False, repr=False)
class KnownId(Id):
    """An id that an answer has shown. `bit` stands for it in a set of ids."""

    kind: str
    value: int | str
    bit: int

    def __str__(self) -> str:
        return str(self.value)

    def __repr__(self) -> str:
        return json.dumps(self.value, ensure_ascii=False)


@dataclass(eq=False, repr=False)
class UnknownId(Id):
    """An id that no answer has shown yet. `number` gives such ids a repeatable order."""

    kind: str
    number: int

    def __str__(self) -> str:
        raise TypeError("a new id cannot be part of a text, because only the server knows it; use a tuple or a field")

    def __repr__(self) -> str:
        return f"<a new {self.kind} id>"


Bindings = Mapping[UnknownId, KnownId]
"""What unknown ids have turned out to be."""


def can_be_id(value: object) -> TypeGuard[int | str]:
    """Return whether a JSON value is a whole number or a text."""
    return type(value) in (int, str)
