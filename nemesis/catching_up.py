"""Detect nodes that are still catching up. Another change of leader can delay them for a long time."""

from __future__ import annotations

from dataclasses import dataclass

from capsize.nemesis.active import ActiveFaults
from capsize.nemesis.fault import Skip
from capsize.text.joining import joined


@dataclass
class Progress:
    """The highest applied index of any node at the last poll; 0 after all had reached it."""

    goal: int = 0


def catching_up(active: ActiveFaults) -> Skip | None:
    """Return why a fault that needs all nodes has to wait; None if each has reached the goal of the last poll."""
    notes = active.notes(Progress)
    indexes = {name: status.applied_index or status.commit_index for name, status in active.admin.statuses().items()}
    goal = notes.goal
    notes.goal = max((index or 0 for index in indexes.values()), default=0)

    def is_behind(name: str) -> bool:
        if name not in indexes:
            return True
        if not notes.goal:  # the system reports no indexes
            return False
        return not goal or (indexes[name] or notes.goal) < goal

    if behind := [name for name in active.names if is_behind(name)]:
        verb = "is" if len(behind) == 1 else "are"
        return Skip(f"{joined(behind)} {verb} still catching up", passing=True)
    notes.goal = 0  # the next fault may come much later
    return None
