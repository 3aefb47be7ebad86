"""Detect nodes that are still catching up. Another change of leader can delay them for a long time."""

from __future__ import annotations

from dataclasses import dataclass, field

from capsize.nemesis.active import ActiveFaults
from capsize.nemesis.fault import Skip
from capsize.text.joining import joined


@dataclass
class Progress:
    """For each group, the highest applied index of any node at the last poll; 0 after all had reached it."""

    goals: dict[str | None, int] = field(default_factory=dict[str | None, int])


def catching_up(active: ActiveFaults) -> Skip | None:
    """Return why a fault that needs all nodes has to wait; None if each has reached the goal of the last poll."""
    goals, group = active.notes(Progress).goals, active.admin.group
    indexes = {name: status.applied_index or status.commit_index for name, status in active.admin.statuses().items()}
    goal = goals.get(group, 0)
    highest = goals[group] = max((index or 0 for index in indexes.values()), default=0)

    def is_behind(name: str) -> bool:
        if name not in indexes:
            return True
        if not highest:  # the system reports no indexes
            return False
        return not goal or (indexes[name] or highest) < goal

    if behind := [name for name in active.names if is_behind(name)]:
        verb = "is" if len(behind) == 1 else "are"
        return Skip(f"{joined(behind)} {verb} still catching up", passing=True)
    goals[group] = 0  # the next fault may come much later
    return None
