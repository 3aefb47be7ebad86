"""The results that a test's client returns: they equal what the test has written, and its frozen form."""

from typing import Any

from capsize.history.operation import Unordered, Value, freeze, is_object


def _equals(frozen: tuple[Any, ...], other: object) -> bool:
    try:
        return tuple.__eq__(frozen, freeze(other) if isinstance(other, list | dict) else other) is True
    except TypeError:  # it is no JSON value
        return False


class FrozenList(tuple[Any, ...]):
    """A tuple that equals the list with its items."""

    __slots__ = ()
    __hash__ = tuple.__hash__

    def __eq__(self, other: object) -> bool:
        return not isinstance(other, dict) and _equals(self, other)

    def __ne__(self, other: object) -> bool:
        return not self == other


class FrozenObject(dict[str, Any]):
    """A dict that equals its sorted pairs, and has their hash."""

    __slots__ = ()

    def __hash__(self) -> int:  # type: ignore[override]
        return hash(freeze(self))

    def __eq__(self, other: object) -> bool:
        return not isinstance(other, list) and _equals(tuple(self.items()), other)

    def __ne__(self, other: object) -> bool:
        return not self == other


def comparable(value: Value) -> Any:
    """Return a frozen value that equals its plain form, too.

    >>> result = comparable(freeze({"sizes": [1, 2]}))
    >>> result == {"sizes": [1, 2]}, result == (("sizes", (1, 2)),), result["sizes"] == [1, 2], result == [1]
    (True, True, True, False)
    """
    if isinstance(value, Unordered):
        return (
            FrozenObject((entry[0], comparable(entry[1])) for entry in dict(value).items())
            if is_object(value)
            else value
        )
    return FrozenList(map(comparable, value)) if isinstance(value, tuple) else value
