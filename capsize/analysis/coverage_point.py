"""A situation that a run of a hunt was in. Hunts count these, and `capsize serve` shows them as a matrix."""

from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum
from typing import Any

from capsize.history.migrations.coverage import migrate_count, migrate_point, migrate_result
from capsize.history.records import SparseRecord


class Leadership(StrEnum):
    """How many nodes led when a fault came. Hunts store the values."""

    NONE = "none"
    ONE = "one"
    TWO = "two"
    NEW = "new"


WORDS: Mapping[str, str] = {
    Leadership.NONE: "no node leads",
    Leadership.ONE: "one node leads",
    Leadership.TWO: "two nodes lead",
    Leadership.NEW: "the leader is new",
}


@dataclass(frozen=True, slots=True)
class CoveragePoint(SparseRecord):
    """`label` is for people. The other fields are set if the situation is a fault in a state of the cluster."""

    label: str
    fault: str | None = None
    leadership: str | None = None
    condition: str | None = None
    """What else was true of the cluster, such as "some are down"."""
    target: str | None = None

    @classmethod
    def of_fault(cls, fault: str, target: str, leadership: str, condition: str | None = None) -> CoveragePoint:
        """Return the point of a fault that hit `target`.

        >>> CoveragePoint.of_fault("kill", "the leader", Leadership.ONE, "some are down").label
        'kill of the leader while one node leads, some are down'
        """
        label = f"{fault} of {target} while {_state(leadership, condition)}"
        return cls(label, fault, str(leadership), condition, target)

    @classmethod
    def of_client_error(cls, error: str) -> CoveragePoint:
        """Return the point of an error that a client received."""
        return cls(f"client error: {error}")

    @property
    def state(self) -> str | None:
        """The leadership with the condition."""
        return None if self.leadership is None else _state(self.leadership, self.condition)

    @classmethod
    def from_json(cls, stored: Mapping[str, Any]) -> CoveragePoint:
        """Return the point that `to_json` wrote."""
        stored = migrate_point(stored)
        if "fault" not in stored:
            return cls(str(stored["label"]))
        condition = str(stored["condition"]) if "condition" in stored else None
        return cls.of_fault(str(stored["fault"]), str(stored["target"]), str(stored.get("leadership")), condition)


def point_of_count(line: Mapping[str, Any]) -> CoveragePoint:
    """Return the point that a line of learned.jsonl counts."""
    return CoveragePoint.from_json(migrate_count(line)["point"])


def points_of_result(result: Mapping[str, Any]) -> tuple[CoveragePoint, ...]:
    """Return the points of a stored trial result."""
    return tuple(CoveragePoint.from_json(point) for point in migrate_result(result)["points"])


def _state(leadership: str, condition: str | None) -> str:
    words = WORDS.get(leadership, leadership)
    return words if condition is None else f"{words}, {condition}"
