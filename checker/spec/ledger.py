"""What one state knows about the ids of its object: which values are taken, and which an unknown id may still have."""

import math
from collections.abc import Collection, Iterable
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from capsize.checker.spec.ids import Bindings, IdTable, IdValue, UnknownId


class Range(NamedTuple):
    """The least and the greatest value that an unknown increasing id may have."""

    id: UnknownId
    low: float
    high: float


@dataclass(frozen=True, slots=True)
class Ledger:
    """`taken` has the bits of all known ids so far. `distinct` has unknown ids, each with a text that it is not.

    `ranges` are by kind, and then in the order of creation. `floors` has the least value of each kind's next id.
    An id that becomes known stays in `unknown` and `ranges` until the end of that step.
    """

    table: IdTable = field(compare=False)
    taken: int = 0
    distinct: frozenset[tuple[UnknownId, str]] = frozenset()
    ranges: tuple[Range, ...] = ()
    floors: tuple[tuple[str, float], ...] = ()
    unknown: frozenset[UnknownId] = field(default=frozenset(), compare=False)

    def known(self, value: IdValue) -> dict[str, IdValue]:
        """Return by kind the known ids that are written as `value` is."""
        return self.table.known_in(self.taken, value)

    def range_of(self, unknown: UnknownId) -> Range:
        """Return the range of an increasing id."""
        return next(each for each in self.ranges if each.id is unknown)

    def objection(self, unknown: UnknownId, value: IdValue) -> str | None:
        """Return why an id cannot have a value, as the words after that value; None if it can."""
        if unknown.kind in self.known(value):
            return f"was already used for an earlier {unknown.kind}"
        if (unknown, str(value)) in self.distinct:
            return f"was not the id of this {unknown.kind} in an earlier request"
        if not unknown.is_increasing:
            return None
        _, low, high = self.range_of(unknown)
        if isinstance(value, str):
            return "is no whole number"
        if value < low:
            return f"is too small: this {unknown.kind} must be at least {low}"
        return f"is too large: this {unknown.kind} must be at most {high}" if value > high else None

    def with_new(self, unknown: UnknownId) -> Ledger:
        """Return the ledger after the class has asked for an id."""
        ledger = replace(self, unknown=self.unknown | {unknown})
        if not unknown.is_increasing:
            return ledger
        floor = dict(self.floors).get(unknown.kind, 0)
        ranges = sorted([*self.ranges, Range(unknown, floor, math.inf)], key=lambda each: each.id.kind)
        return replace(ledger, ranges=tuple(ranges), floors=self._floors(unknown.kind, floor + 1))

    def with_values(self, bindings: Bindings) -> Ledger | None:
        """Return the ledger in which these ids are known; None if they cannot have these values."""
        ledger: Ledger | None = self
        for unknown, value in bindings.items():
            if ledger is None or ledger.objection(unknown, value) is not None:
                return None
            ledger = replace(ledger, taken=ledger.taken | self.table.bit(unknown.kind, value))
            if unknown.is_increasing:
                ledger = ledger.narrowed(unknown, int(value), int(value))
        return ledger

    def without_value(self, ids: Iterable[UnknownId], value: IdValue) -> Ledger | None:
        """Return the ledger in which none of these ids has the value; None if one of them must have it."""
        listed = list(ids)
        ledger: Ledger | None = replace(self, distinct=self.distinct.union((each, str(value)) for each in listed))
        for unknown in listed:
            if ledger is not None and unknown.is_increasing:
                ledger = ledger.narrowed(unknown)
        return ledger

    def narrowed(self, unknown: UnknownId, low: float = 0, high: float = math.inf) -> Ledger | None:
        """Return the ledger in which an increasing id is within these bounds; None if it or another has no room."""
        ranges = list(self.ranges)
        chain = [index for index, each in enumerate(ranges) if each.id.kind == unknown.kind]
        least: float = 0
        greatest = math.inf
        for index in chain:
            each = ranges[index]
            least = self._skip_distinct(each.id, max(each.low, least, low if each.id is unknown else 0), 1)
            ranges[index] = each._replace(low=least)
            least += 1
        for index in reversed(chain):
            each = ranges[index]
            greatest = self._skip_distinct(
                each.id, min(each.high, greatest, high if each.id is unknown else math.inf), -1
            )
            if greatest < each.low:
                return None
            ranges[index] = each._replace(high=greatest)
            greatest -= 1
        return replace(self, ranges=tuple(ranges), floors=self._floors(unknown.kind, least))

    def only(self, unknown: Collection[UnknownId]) -> Ledger:
        """Return the ledger without the ids that the class has forgotten or that are known now."""
        distinct = frozenset(pair for pair in self.distinct if pair[0] in unknown)
        ranges = tuple(each for each in self.ranges if each.id in unknown)
        return Ledger(self.table, self.taken, distinct, ranges, self.floors, frozenset(unknown))

    def _skip_distinct(self, unknown: UnknownId, bound: float, step: int) -> float:
        while (unknown, str(bound)) in self.distinct:
            bound += step
        return bound

    def _floors(self, kind: str, floor: float) -> tuple[tuple[str, float], ...]:
        floors = dict(self.floors)
        floors[kind] = max(floors.get(kind, 0), floor)
        return tuple(sorted(floors.items()))
