"""Decides whether a node has caught up. Faults, scenarios and the end of a run all use `Goal` for that."""

from collections.abc import Iterable
from dataclasses import dataclass, field

from capsize.cluster.system import NodeStatus
from capsize.nemesis.active import ActiveFaults
from capsize.nemesis.fault import Skip
from capsize.text.joining import joined


@dataclass(frozen=True, slots=True)
class Goal:
    """An index that nodes must reach; None if the system reports none. Applied and commit indexes are never mixed."""

    index: int | None = None
    is_applied: bool = True
    """Whether it is an applied index, and not a commit index."""

    @classmethod
    def of(cls, statuses: Iterable[NodeStatus | None]) -> Goal:
        """Return the highest applied index of these nodes, or else their highest commit index."""
        known = [status for status in statuses if status is not None]
        applied = [status.applied_index for status in known if status.applied_index is not None]
        if any(applied):  # some systems report 0 for ever
            return cls(max(applied))
        committed = [status.commit_index for status in known if status.commit_index is not None]
        return cls(max(committed), is_applied=False) if committed else cls(max(applied, default=None))

    def position(self, status: NodeStatus) -> int | None:
        """Return the node's applied index or its commit index, whichever kind the goal is."""
        return status.applied_index if self.is_applied else status.commit_index

    def is_reached(self, status: NodeStatus | None) -> bool:
        """Return whether a node answers, and is not known to be behind."""
        if status is None:
            return False
        position = self.position(status)
        return self.index is None or position is None or position >= self.index

    def has_caught_up(self, status: NodeStatus | None) -> bool:
        """Return whether a node has reached the goal, and is no candidate."""
        return status is not None and status.role != "candidate" and self.is_reached(status)


@dataclass
class Progress:
    """The goal of the last poll, for each Raft group. A group's entry is removed once all nodes have reached it."""

    goals: dict[str | None, Goal] = field(default_factory=dict[str | None, Goal])


def catching_up(active: ActiveFaults) -> Skip | None:
    """Return why a fault that needs all nodes has to wait; None if each node has reached the goal of the last poll.

    The fault waits because another change of leader can delay a lagging node for a long time.
    """
    goals, group, statuses = active.notes(Progress).goals, active.admin.group, active.admin.statuses()
    earlier = goals.get(group)
    latest = goals[group] = Goal.of(statuses.values())

    def is_behind(name: str) -> bool:
        if name not in statuses:
            return True
        if not latest.index:  # the system reports no indexes
            return False
        if earlier is None or not earlier.index:
            return True
        status = statuses[name]
        return bool(status.applied_index or status.commit_index) and not earlier.is_reached(status)  # 0 may be unknown

    if behind := [name for name in active.names if is_behind(name)]:
        verb = "is" if len(behind) == 1 else "are"
        return Skip(f"{joined(behind)} {verb} still catching up", passing=True)
    goals.pop(group, None)  # the next fault may come much later
    return None
