"""The figures `health` of a verdict, with types: how the load and the faults of a run went."""

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from capsize.history.json_object import JsonObject


@dataclass(frozen=True, slots=True)
class FaultFigures:
    """What became of the faults of one kind."""

    intended: int
    landed: int
    skipped: int
    skipped_because: list[str]
    missed_because: list[str]


@dataclass(frozen=True, slots=True)
class HealthFigures:
    """A figure is None or empty if the verdict lacks it, as that of a simulated, unfinished or damaged run may."""

    operations: int | None
    keys: int | None
    outcomes: dict[str, Counter[str]]
    """For each kind of operation, how many ended as `ok`, `fail` and `info`."""
    failures: Counter[str]
    """The operations without success, by their reason."""
    unknown_replies: dict[str, Counter[str]]
    """By the file of a client program, the patterns of the replies that it did not know."""
    faults: dict[str, FaultFigures]
    wanted_rate: float | None
    asked_rate: float | None
    longest_gap_s: float | None
    failed_without_leader: list[str]
    """The kinds of operations that never succeeded, and were hardly tried while a node led."""
    seldom_landed: list[str]
    """The kinds of faults and scenarios that landed too seldom. Each is one reason for an unknown coverage."""

    @classmethod
    def of(cls, figures: Mapping[str, Any]) -> HealthFigures:
        """Read the figures of a verdict.

        >>> HealthFigures.of({"health": {"outcomes": {"read": {"ok": 2, "fail": 1}, "cas": "damaged"}}}).successes
        2
        """
        health = JsonObject.of(figures.get("health"))
        outcomes, replies = health.child("outcomes"), health.child("unknown_replies")
        return cls(
            operations=health.whole("operations"),
            keys=health.whole("keys"),
            outcomes={kind: outcomes.counts(kind) for kind in outcomes},
            failures=health.counts("failures"),
            unknown_replies={file: replies.counts(file) for file in replies},
            faults={kind: _fault_figures(health, kind) for kind in health.child("faults")},
            wanted_rate=health.child("rate").number("wanted"),
            asked_rate=health.child("rate").number("asked"),
            longest_gap_s=health.number("longest_gap_s"),
            seldom_landed=list(health.texts("seldom_landed")),
            failed_without_leader=health.texts("failed_without_leader"),
        )

    @property
    def successes(self) -> int:
        """How many operations succeeded."""
        return sum(by["ok"] for by in self.outcomes.values())


def _fault_figures(health: JsonObject, kind: str) -> FaultFigures:
    counts = health.child("faults").counts(kind)
    return FaultFigures(
        counts["intended"],
        counts["landed"],
        counts["skipped"],
        health.child("skipped_because").texts(kind),
        health.child("missed_because").texts(kind),
    )
