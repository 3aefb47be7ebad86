"""Compare an expected answer with the actual one, and learn the values of unknown ids from it."""

from collections.abc import Container, Sequence
from typing import Any

from capsize.checker.models.model import TooManyStates
from capsize.checker.spec.answers import ANY, AnyOrder, Including, leaves
from capsize.checker.spec.ids import Bindings, IdValue, TextWithIds, UnknownId, as_id, unpadded
from capsize.checker.spec.ledger import Ledger

MAX_WAYS = 6000
"""The most ways to assign the items of one answer to unknown ids: enough for seven ids."""
_WITH_IDS = frozenset({UnknownId, TextWithIds})
_PLAIN = frozenset({int, str})


class Matcher:
    """Compares answers in one state. `constants` has unknown ids, each with a value that is a refusal in its place.

    `comparisons` counts the work. `objections` says why values did not fit unknown ids.
    """

    def __init__(self, ledger: Ledger, constants: Container[tuple[UnknownId, IdValue]] = ()) -> None:
        self._ledger, self._constants = ledger, constants
        self.comparisons = 0
        self.objections: dict[IdValue, str] = {}

    def match(self, expected: Any, actual: Any, bound: Bindings) -> list[Bindings]:
        """Return every extension of `bound` under which `actual` is the expected answer. Raises TooManyStates."""
        self.comparisons += 1
        if isinstance(expected, dict):
            return self._match_object(expected, actual, bound) if isinstance(actual, dict) else []
        if isinstance(expected, list):
            if not isinstance(actual, list) or len(actual) != len(expected):
                return []
            if isinstance(expected, AnyOrder):
                return self._match_unordered(expected, actual, bound)
            return self._match_each(expected, actual, bound)
        if isinstance(expected, UnknownId):
            value = as_id(actual)
            return [] if value is None else self._match_id(expected, expected.as_value(value), bound)
        if isinstance(expected, TextWithIds):
            return self._match_text(expected.parts, actual, bound) if isinstance(actual, str) else []
        is_equal = expected == actual and isinstance(expected, bool) == isinstance(actual, bool)
        return [bound] if is_equal or expected is ANY or self._is_same_id(expected, actual) else []

    def _is_same_id(self, expected: Any, actual: Any) -> bool:
        """Return whether one is an id as a number, and the other the same id as a text."""
        if {type(expected), type(actual)} != {int, str} or str(unpadded(expected)) != str(unpadded(actual)):
            return False
        return bool(self._ledger.known(expected if isinstance(expected, str) else actual))

    def _match_id(self, unknown: UnknownId, value: IdValue, bound: Bindings) -> list[Bindings]:
        if unknown in bound:
            return [bound] if str(bound[unknown]) == str(value) else []
        if (unknown, value) in self._constants:
            return []
        if any(other.kind == unknown.kind and str(known) == str(value) for other, known in bound.items()):
            return []
        if (objection := self._ledger.objection(unknown, value)) is not None:
            self.objections[value] = objection
            return []
        return [{**bound, unknown: value}]

    def _match_text(self, parts: Sequence[str | UnknownId], text: str, bound: Bindings) -> list[Bindings]:
        if not parts:
            return [] if text else [bound]
        first, rest = parts[0], parts[1:]
        if isinstance(first, str):
            return self._match_text(rest, text.removeprefix(first), bound) if text.startswith(first) else []
        self.comparisons += len(text)
        return [
            extended
            for end in range(1, len(text) + 1)
            for way in self._match_text(rest, text[end:], bound)
            for extended in self._match_id(first, first.as_value(text[:end], within_text=True), way)
        ]

    def _match_each(self, expected: Sequence[Any], actual: Sequence[Any], bound: Bindings) -> list[Bindings]:
        ways = [bound]
        for wanted, item in zip(expected, actual, strict=True):
            if type(wanted) in _PLAIN and type(item) is type(wanted) and wanted == item:  # what `match` would find
                self.comparisons += len(ways)
                continue
            ways = [extended for way in ways for extended in self.match(wanted, item, way)]
            if not ways:
                break
            if len(ways) > MAX_WAYS:
                raise TooManyStates
        return ways

    def _match_object(self, expected: dict[Any, Any], actual: dict[str, Any], bound: Bindings) -> list[Bindings]:
        if len(actual) != len(expected) and not isinstance(expected, Including):
            return []
        named = {name: item for name, item in expected.items() if isinstance(name, str)}
        if not named.keys() <= actual.keys():
            return []
        ways = self._match_each(list(named.values()), [actual[name] for name in named], bound)
        if len(named) == len(expected):
            return ways
        unnamed = [[name, item] for name, item in expected.items() if name not in named]
        others = [[name, item] for name, item in actual.items() if name not in named]
        return [extended for way in ways for extended in self._match_unordered(unnamed, others, way)]

    def _match_unordered(self, expected: Sequence[Any], actual: Sequence[Any], bound: Bindings) -> list[Bindings]:
        """Give each expected item an actual item of its own. Only items with unknown ids need every way tried."""
        ways = [(bound, sorted(actual, key=_likeness))]
        known: list[Any] = []
        for wanted in sorted(expected, key=_likeness):
            if _WITH_IDS.isdisjoint(map(type, leaves(wanted))):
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
