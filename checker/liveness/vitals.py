"""What capsize measured during a stall, in `vitals` lines: the nodes' statuses, and the load of their machines."""

import statistics
from collections.abc import Collection, Mapping
from typing import Any

from capsize.checker.cluster.trouble import STARVED_CPUS, trouble_between
from capsize.history.cluster.node_status import integer
from capsize.history.cluster.timeline import Timeline
from capsize.history.json_object import JsonObject

LINE = "vitals"
ENOUGH_CPUS = 0.3
"""Below this share of a CPU, only that part of a stall's time counts."""
SLOW_FSYNC_S = 0.5


class Vitals:
    """The measurements from `start_ns` to `end_ns`."""

    def __init__(self, timeline: Timeline, start_ns: int, end_ns: int) -> None:
        self._timeline, self._start_ns, self._end_ns = timeline, start_ns, end_ns
        lines = (line for line in timeline.lines(LINE) if start_ns <= line.time_ns <= end_ns)
        self._lines = [(line.time_ns, JsonObject.of(line.value)) for line in lines]
        shares = [cpus for _, value in self._lines if (cpus := value.number("cpus")) is not None]
        self.cpus = statistics.mean(shares) if shares else None
        """The share of a CPU that a new process got; None if it was not measured."""

    def answers(self, node: str) -> list[tuple[int, Mapping[str, Any]]]:
        """Return each status of the node, with its time."""
        statuses = ((time_ns, value.child("statuses")) for time_ns, value in self._lines)
        return [(time_ns, each.child(node)) for time_ns, each in statuses if node in each]

    @property
    def standing(self) -> dict[str, dict[str, Any]]:
        """The last status of each node that answered."""
        statuses = (value.child("statuses") for _, value in self._lines)
        return {node: dict(each.child(node)) for each in statuses for node in each}

    @property
    def down(self) -> set[str]:
        """The nodes whose process did not run at some time."""
        return {node for _, value in self._lines for node in value.texts("down")}

    def catching_up_ns(self, nodes: Collection[str]) -> int:
        """Return when one of these nodes last applied entries that others had applied long before; 0 if none did.

        Until then it was slow, not stuck. Its own answers are compared, so a missed poll does not matter.
        """
        last_ns, ahead, applied = 0, 0, dict[str, int]()
        for time_ns, value in self._lines:
            statuses = value.child("statuses")
            for node in statuses:
                if (index := statuses.child(node).whole("applied_index")) is not None:
                    if node in nodes and applied.get(node, index) < index < ahead:
                        last_ns = time_ns
                    applied[node] = index
            ahead = max(applied.values(), default=0)
        return last_ns

    def stayed_behind(self, nodes: Collection[str]) -> bool:
        """Return whether one of these nodes never reached an index that another node had at the first measurement."""
        for name in ("commit_index", "applied_index"):
            indexes = {
                node: [index for _, status in self.answers(node) if (index := integer(status.get(name))) is not None]
                for node in self.standing
            }
            goal = max((each[0] for each in indexes.values() if each), default=0)
            if any(max(indexes.get(node, ()), default=goal) < goal for node in nodes):
                return True
        return False

    @property
    def slowdown(self) -> float:
        """How many times as long as usual the nodes may need on this machine."""
        return 1.0 if self.cpus is None else max(1.0, ENOUGH_CPUS / max(self.cpus, STARVED_CPUS))

    def doubt(self, usual_s: float) -> str | None:
        """Return why the machine or capsize may have caused a stall in this time; None if they did not.

        On a machine that is not busy, the stall would have to last `usual_s`.
        """
        if trouble := trouble_between(self._timeline, self._start_ns, self._end_ns):
            return trouble.reason
        if self.cpus is None:
            return "the load of the machine was not measured meanwhile"
        if held := max(value.whole("held_connections") or 0 for _, value in self._lines):
            return (
                f"the proxy held back connections that ended before it knew their sender ({held}); "
                "use --backend docker, which cuts packets by their address"
            )
        advice = "use an idle machine, or a lower --rate"
        if self.slowdown > 1 and (self._end_ns - self._start_ns) / 1e9 < usual_s * self.slowdown:
            return f"the machine was busy: a process got only {self.cpus:.2f} of a processor; {advice}"
        if (fsync_s := max(value.number("fsync_s") or 0.0 for _, value in self._lines)) >= SLOW_FSYNC_S:
            return f"the machine was busy: an fsync took {fsync_s:.1f} s; {advice}"
        return None
