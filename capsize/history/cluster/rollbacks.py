"""Rollbacks: forced recoveries and restores, after which a new cluster goes on from an earlier state.

Each is a nemesis line `rollback` in the history. The time from one rollback to the next is an *era*.
"""

from bisect import bisect_right
from collections.abc import Callable, Mapping, Sequence
from dataclasses import asdict, dataclass
from typing import Any

from capsize.history.cluster.fault_table import fault_facts, faults_where
from capsize.history.cluster.node_status import integer
from capsize.history.cluster.timeline import Timeline

WORD = "rollback"
FAULTS = faults_where(lambda facts: facts.rolls_back_to is not None)
"""The faults that end in a rollback."""


@dataclass(frozen=True, slots=True)
class Rollback:
    """The new cluster starts from the state of one moment between `earliest_ns` and `latest_ns`.

    All times are on the run's clock. The moment is in the era of `latest_ns`: a backup may be older than another
    rollback, but none may happen while it is taken.
    """

    kind: str
    """The fault: "restore" or "recover-quorum"."""
    earliest_ns: int
    """Every operation that completed before it is kept: the start of the backup, or a time up to which the survivor
    had provably applied everything."""
    latest_ns: int
    """Nothing invoked after it is kept: the end of the backup, or the time when the survivor was down."""
    stopped_ns: int
    """All nodes of the old cluster are down."""
    resumed_ns: int
    """Just before the first node of the new cluster starts."""
    source: str | None = None
    """The node whose data the new cluster starts from: the survivor, or the one that the backup was taken through."""

    @property
    def commits_log(self) -> bool:
        """Whether the new cluster may commit the survivor's whole log, with entries that were not committed there."""
        return fault_facts(self.kind).rolls_back_to == "survivor"

    @property
    def in_order(self) -> bool:
        """Whether its times are possible."""
        return self.earliest_ns <= self.latest_ns <= self.resumed_ns and self.stopped_ns <= self.resumed_ns


def record_rollback(record: Callable[[str, Mapping[str, Any]], object], rollback: Rollback) -> None:
    """Write a rollback with `record` (`Recorder.nemesis`): once, before the first node of the new cluster starts.

    Raises ValueError if its times are out of order.
    """
    if not rollback.in_order:
        raise ValueError(f"{rollback}; expected earliest_ns <= latest_ns <= resumed_ns, and stopped_ns <= resumed_ns")
    record(WORD, asdict(rollback))


def rollbacks_of(timeline: Timeline) -> list[Rollback]:
    """Return the rollbacks of a run in their order. A damaged line allows the most that its own time does."""
    rollbacks: list[Rollback] = []
    for line in timeline.lines(WORD):
        earliest_ns, latest_ns, stopped_ns, resumed_ns = (
            integer(line.value.get(name)) for name in ("earliest_ns", "latest_ns", "stopped_ns", "resumed_ns")
        )
        resumed_ns = line.time_ns if resumed_ns is None else resumed_ns
        stopped_ns = resumed_ns if stopped_ns is None else min(stopped_ns, resumed_ns)
        latest_ns = resumed_ns if latest_ns is None else min(latest_ns, resumed_ns)
        earliest_ns = min(earliest_ns or 0, latest_ns)
        kind, source = str(line.value.get("kind", WORD)), line.value.get("source")
        rollbacks.append(
            Rollback(kind, earliest_ns, latest_ns, stopped_ns, resumed_ns, source if isinstance(source, str) else None)
        )
    return sorted(rollbacks, key=lambda rollback: rollback.resumed_ns)


def is_recovering(timeline: Timeline, time_ns: int) -> bool:
    """Return whether a fault that ends in a rollback was under way: some nodes may have belonged to the old cluster."""
    return any(
        fault.start_ns <= time_ns and (fault.over_ns is None or time_ns <= fault.over_ns or fault.healed is False)
        for fault in timeline.faults.values()
        if fault.facts.rolls_back_to and not fault.skipped
    )


def era_at(rollbacks: Sequence[Rollback], time_ns: int) -> int:
    """Return the era of a time: how many of the rollbacks had resumed before it.

    >>> rollbacks = [Rollback("restore", 10, 20, 50, 60)]
    >>> era_at(rollbacks, 55), era_at(rollbacks, 60), era_at(rollbacks, 61)
    (0, 0, 1)
    """
    return bisect_right([rollback.resumed_ns for rollback in rollbacks], time_ns - 1)
