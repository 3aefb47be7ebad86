"""The objects that changed while a node was behind. Later queries through it show whether it has caught up."""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Collection, Iterable
from dataclasses import dataclass

from capsize.history.operation import Value
from capsize.workloads.framework.spec_objects import ServerObject

MAX_OBJECTS, MAX_ABSENCES = 12, 16
MAX_VISITS = 3
"""As a follower, as the leader, and after it. A follower may forward queries, and so hide its own state."""


@dataclass(slots=True)
class Absence:
    """What one node missed during one fault. `was_leader` is its role at the last visit."""

    node: str
    targets: list[ServerObject]
    visits: int = 0
    was_leader: bool | None = None


class MissedChanges:
    """Safe from any thread."""

    def __init__(self) -> None:
        self._absences = deque[Absence](maxlen=MAX_ABSENCES)
        self._lock = threading.Lock()

    def add(self, node: str, targets: Iterable[ServerObject]) -> None:
        """Take the objects that a node has missed; only the first few are kept."""
        if kept := list(dict.fromkeys(targets))[:MAX_OBJECTS]:
            with self._lock:
                self._absences.append(Absence(node, kept))

    def take_due(self, leader: str | None, serving: Collection[str]) -> Absence | None:
        """Return objects to query now: their node serves again, or its role has changed since then."""
        with self._lock:
            for absence in reversed(self._absences):
                is_leader = absence.node == leader
                can_ask = absence.node in serving or (absence.was_leader and leader in serving)
                if can_ask and is_leader is not absence.was_leader and absence.visits < MAX_VISITS:
                    absence.visits, absence.was_leader = absence.visits + 1, is_leader
                    return absence
        return None

    def keys(self) -> list[Value]:
        """Return the keys of the latest among the largest absences: that one most likely ended with a snapshot."""
        with self._lock:
            largest = max((each.targets for each in reversed(self._absences)), key=len, default=[])
        return [target.key for target in largest]
