"""Compare an expected answer with the actual one, and learn the values of unknown ids from it."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

from capsize.checker.models.model import TooManyStates
from capsize.checker.spec.answers import ANY, AnyOrder, Including, leaves
from capsize.checker.spec.ids import Bindings, KnownId, UnknownId, can_be_id

MAX_WAYS = 6000
"""The most ways to assign the items of one answer to unknown ids: enough for seven ids."""


class Matcher:
    """`candidate` returns the id for a value if an unknown id may have that value. `comparisons` counts the work."""

    def __init__(self, candidate: Callable[[UnknownId, int | str], KnownId | None]) -> None:
        self._candidate = candidate
        self.comparisons = 0

    def match(self, expected: Any, actual: Any, bound: Bindings) -> list[Bindings]:
        """Return every extension of `bound` under which `actual` is the expected answer. Raises TooManyStates."""
        self.comparisons += 1
        if isinstance(expected, dict):
            fields = as_object(actual)
            return [] if fields is None else self._match_object(expected, fields, bound)
        if isinstance(expected, list):
            items = list(map(list, actual.items())) if isinstance(actual, dict) else actual
            if not isinstance(items, list) or len(items) != len(expected):
                return []
            if isinstance(expected, AnyOrder):
                return self._match_unordered(expected, items, bound)
            return self._match_each(expected, items, bound)
        if isinstance(expected, UnknownId):
            if expected in bound:
                return self.match(bound[expected], actual, bound)
            known = self._candidate(expected, actual) if can_be_id(actual) else None
            return [] if known is None or known in bound.values() else [{**bound, expected: known}]
        if isinstance(expected, KnownId):  # as the key of an object, a number is a text
            return [bound] if can_be_id(actual) and str(actual) == str(expected.value) else []
        is_equal = expected == actual and isinstance(expected, bool) == isinstance(actual, bool)
        return [bound] if is_equal or expected is ANY else []

    def _match_each(self, expected: Sequence[Any], actual: Sequence[Any], bound: Bindings) -> list[Bindings]:
        ways = [bound]
        for wanted, item in zip(expected, actual, strict=True):
            ways = [extended for way in ways for extended in self.match(wanted, item, way)]
            if not ways:
                break
            if len(ways) > MAX_WAYS:
                raise TooManyStates
        return ways

    def _match_object(self, expected: dict[Any, Any], actual: dict[str, Any], bound: Bindings) -> list[Bindings]:
        if len(actual) != len(expected) and not isinstance(expected, Including):
            return []
        named = {str(name): item for name, item in expected.items() if not isinstance(name, UnknownId)}
        if not named.keys() <= actual.keys():
            return []
        ways = self._match_each(list(named.values()), [actual[name] for name in named], bound)
        if len(named) == len(expected):
            return ways
        unnamed = [[name, item] for name, item in expected.items() if isinstance(name, UnknownId)]
        others = [[name, item] for name, item in actual.items() if name not in named]
        return [extended for way in ways for extended in self._match_unordered(unnamed, others, way)]

    def _match_unordered(self, expected: Sequence[Any], actual: Sequence[Any], bound: Bindings) -> list[Bindings]:
        """Give each expected item an actual item of its own. Only items with unknown ids need every way tried."""
        ways = [(bound, sorted(actual, key=_likeness))]
        known: list[Any] = []
        for wanted in sorted(expected, key=_likeness):
            if UnknownId not in map(type, leaves(wanted)):
                known.append(wanted)
                continue
            ways = [
                (extended, left[:index] + left[index + 1 :])
                for way, left in ways
                for index, item in enumerate(left)
                for extended in self.match(wanted, item, way)
            ]
            if len(ways) > MAX_WAYS:
                raise TooManyStates
        self.comparisons += 3 * len(expected)
        return [way for way, left in ways if self._can_pair(known, left)]

    def _can_pair(self, expected: Sequence[Any], actual: Sequence[Any]) -> bool:
        """Return whether a bipartite matching covers `expected`. With `ANY`, an item may fit several others."""
        free = list(range(len(actual)))
        partners: dict[int, Any] = {}

        def place(wanted: Any, visited: set[int]) -> bool:
            for index in free:
                if self.match(wanted, actual[index], {}):
                    free.remove(index)
                    partners[index] = wanted
                    return True
            for index, partner in list(partners.items()):
                if index not in visited and partner is not wanted and self.match(wanted, actual[index], {}):
                    visited.add(index)
                    if place(partner, visited):
                        partners[index] = wanted
                        return True
            return False

        return all(place(wanted, set()) for wanted in expected)


def _likeness(item: Any) -> str:
    """Return a sort key under which items that match mostly come in the same order."""
    if isinstance(item, dict):
        return " ".join([_likeness(item[name]) for name in sorted(item, key=_likeness)])
    if isinstance(item, list):
        return " ".join(sorted(map(_likeness, item)))
    return str(item.number if isinstance(item, UnknownId) else item)


def as_object(value: Any) -> dict[str, Any] | None:
    """Return `value` as a dict, if it is an object. In a history, an object equals the array of its sorted pairs."""
    if isinstance(value, dict):
        return value
    if not isinstance(value, list):
        return None
    fields = dict(pair for pair in value if isinstance(pair, list) and len(pair) == 2 and isinstance(pair[0], str))
    return fields if len(fields) == len(value) else None
