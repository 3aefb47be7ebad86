"""Faults that wait for a file operation of a node, and the count of the points at which a scenario has used them."""

from collections.abc import Collection, Iterable
from itertools import pairwise

from capsize.test.scenarios.manual_nemesis import InjectedFault, ManualNemesis, NotLanded
from capsize.test.scenarios.node_watch import SWITCHES
from capsize.waiter import Waiter

MAX_POINTS, MAX_POINTS_IN_SCHEDULE = 4, 12
"""How many points a scenario tries: in a generated run, and in a test that follows a given schedule.

The second limit is higher because a change to the server may move the bug's crash point further down the list. A replay
must not pass for that reason.
"""
POINTS_S = 60.0
"""A scenario begins no further point after this time."""


class ArmedFault:
    """A fault that waits for a node to reach a file operation. `hit` is the scenario's list of the points that came."""

    def __init__(
        self, nemesis: ManualNemesis, waiter: Waiter, injected: InjectedFault, point: str, hit: list[str]
    ) -> None:
        self._nemesis, self._waiter, self._injected, self._point, self._hit = nemesis, waiter, injected, point, hit
        self.was_awaited = False

    def has_come(self) -> bool:
        """Return whether the node has reached the operation."""
        return self._injected.has_begun() if self._injected.step.when else self._injected.landed

    def wait(self, within_s: float) -> bool:
        """Wait until the fault has landed; return False, and disarm it, if the operation has not come in time."""
        self.was_awaited = True
        self._waiter.until(lambda: self.has_come() or self._injected.is_decided, within_s, "a file operation")
        try:
            self._nemesis.confirm(self._injected, **({} if self.has_come() else {"within_s": 0.0}))
        except NotLanded:
            return False
        if self._point not in self._hit:
            self._hit.append(self._point)
        return True

    def discard(self) -> None:
        """Do not count the point, because the objects were not read after the fault."""
        if self._point in self._hit:
            self._hit.remove(self._point)


def points_between(operations: Iterable[str]) -> list[str]:
    """Return one crash point for each gap in a sequence of file operations. Those around a rename come first.

    So does a file that was just emptied.

    >>> points_between(["create a.tmp", "write a.tmp", "sync a.tmp", "rename a.tmp", "delete b"])
    ['before rename a.tmp', 'after rename a.tmp', 'after delete b', 'after create a.tmp']
    >>> points_between(["write a", "truncate a"])
    ['after truncate a', 'before truncate a']
    """
    changes = [each for each in operations if not each.startswith("sync")]  # a kill loses no unsynced data
    ranks: dict[str, int] = {}
    for earlier, later in pairwise([*changes, ""]):
        if earlier.startswith("rename"):
            ranks[f"before {earlier}"] = 0
        if earlier.startswith(SWITCHES):
            ranks[f"after {earlier}"] = 1 if earlier.startswith("delete") else 0
        elif later.startswith(SWITCHES):
            ranks[f"before {later}"] = 1
        else:
            ranks[f"after {earlier}"] = 2
    return sorted(ranks, key=ranks.__getitem__)


def is_recorded_name(point: str, operations: Collection[str]) -> bool:
    """Return whether a point names one of these operations exactly. A `*` in it is then no wildcard."""
    return point.partition(" ")[2] in operations
