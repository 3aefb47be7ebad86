"""The results that a test's client returns: the history's tuples, which also behave like the lists and dicts they mean.

Tests that were written for the tuples keep working, and so does a comparison with what the test has written.
"""

from __future__ import annotations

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


class FrozenObject(Unordered):
    """Sorted pairs that equal the dict with these entries, and give a value for its name."""

    __slots__ = ()
    __hash__ = tuple.__hash__

    def __eq__(self, other: object) -> bool:
        return not isinstance(other, list) and _equals(self, other)

    def __ne__(self, other: object) -> bool:
        return not self == other

    def __getitem__(self, index: Any) -> Any:
        return dict(iter(self))[index] if isinstance(index, str) else super().__getitem__(index)

    def __contains__(self, item: object) -> bool:
        return item in dict(iter(self)) if isinstance(item, str) else super().__contains__(item)

    def get(self, name: str, default: Any = None) -> Any:
        """Return the value for a name, like a dict."""
        return dict(iter(self)).get(name, default)


def comparable(value: Value) -> Value:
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
