"""The requests of a run as evidence of service: the workload's operations, and capsize's own probes."""

from bisect import bisect_left, bisect_right
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from typing import Any

import numpy as np

from capsize.checker.liveness.duty import Duty
from capsize.checker.liveness.stall import frequent_errors
from capsize.history.cluster.timeline import Line, Timeline
from capsize.history.columns import OK, History
from capsize.history.json_object import JsonObject

WRITE_PROBE, READ_PROBE, KEY_PROBE = "write-probe", "read-probe", "key-probe"
MIN_PROBES = 2
"""A node has been tried if this many probes failed."""
UNSENT, MAY_BE_REFUSED = "unsent", "may-be-refused"
"""Why a failed probe proves nothing: its client program did not start, or its object may have had a reason."""
Mask = np.ndarray[Any, np.dtype[np.bool_]]


@dataclass(frozen=True, slots=True)
class Probe:
    """A request that capsize sent to one node with a new client, outside the workload."""

    node: str
    call_ns: int
    return_ns: int
    ok: bool
    error: str
    final: bool
    owed: bool
    """Whether it failed although the node has served as a follower, and did not answer that it does not lead."""
    broke: bool
    """Whether a bug of the adapter's client hid the node's answer."""
    duty: Duty
    """What it asked for after the last heal."""
    slow_s: float | None
    """How long its answer took, if the workload's clients would have given up by then."""
    doubt: str | None = None
    """`UNSENT` or `MAY_BE_REFUSED`."""
    assumes: str | None = None
    """The `Assumption` without which its failure would have a doubt."""
    not_leader: bool = False
    """Whether the node answered that it does not lead."""
    refused: bool = False
    """Whether the node answered a change with another error, and did not time out. Only known with large values."""

    @classmethod
    def of(cls, line: Line) -> Probe:
        """Return the probe in a line."""
        value = JsonObject.of(line.value)
        ok, call_ns = value.text("outcome") == "ok", value.whole("call_ns") or line.time_ns
        owed = not ok and value.get("served_as_follower") is True and value.get("not_leader") is not True
        duty = Duty.of(value.child("duty")) if "duty" in value else Duty(node=value.text("node"))
        return value.read(
            cls, call_ns=call_ns, return_ns=line.time_ns, ok=ok, owed=owed, duty=duty, slow_s=value.number("slow_s")
        )


def tried_until_ns(probes: Sequence[Probe], nodes: Collection[str]) -> int | None:
    """Return until when each of the nodes was tried with these probes; None if one was not."""
    times = [[probe.return_ns for probe in probes if probe.node == node] for node in nodes]
    return min(map(max, times)) if all(len(each) >= MIN_PROBES for each in times) else None


class Requests:
    """The writes of a run, or its reads: the operations in `rows`, and the probes in the lines called `word`."""

    def __init__(self, history: History, rows: Mask, word: str) -> None:
        self.probes = [Probe.of(line) for line in Timeline.of(history).lines(word)]
        self._history, self._rows = history, rows
        self._served_ns: dict[frozenset[str], list[int]] = {}

    def served_ns(self, nodes: Collection[str], start_ns: int, end_ns: int) -> list[int]:
        """Return when requests to these nodes succeeded, in order."""
        nodes = frozenset(nodes)
        if nodes not in self._served_ns:
            columns = self._history.columns
            times: list[int] = columns.return_ns[self._rows & (columns.outcome == OK) & self._at(nodes)].tolist()
            times += [probe.return_ns for probe in self.probes if probe.ok and probe.node in nodes]
            self._served_ns[nodes] = sorted(times)
        times = self._served_ns[nodes]
        return times[bisect_left(times, start_ns) : bisect_right(times, end_ns)]

    def last_served_ns(self, nodes: Collection[str], until_ns: int) -> dict[str, int]:
        """Return when each of these nodes last served, if it ever did."""
        return {node: time_ns for node in nodes for time_ns in self.served_ns([node], 0, until_ns)[-1:]}

    def serving_since_ns(self, nodes: Collection[str], start_ns: int, end_ns: int, max_pause_ns: int) -> int:
        """Return since when the nodes served without a longer pause until `end_ns`; `end_ns` if they did not."""
        since_ns = end_ns
        for time_ns in reversed([start_ns, *self.served_ns(nodes, start_ns, end_ns)]):
            if since_ns - time_ns > max_pause_ns:
                break
            since_ns = time_ns
        return since_ns

    def was_asked(self, start_ns: int, end_ns: int) -> bool:
        """Return whether a request of the workload began in this time."""
        calls_ns = self._history.columns.call_ns[self._rows]
        return bool(((start_ns <= calls_ns) & (calls_ns <= end_ns)).any())

    def failed_probes(self, nodes: Collection[str], start_ns: int, end_ns: int) -> list[Probe]:
        """Return the probes of these nodes that began and failed in this time."""
        return [
            probe
            for probe in self.probes
            if not probe.ok and probe.node in nodes and start_ns <= probe.call_ns and probe.return_ns <= end_ns
        ]

    def failed_operations(self, nodes: Collection[str], start_ns: int, end_ns: int) -> History:
        """Return the workload's requests to these nodes that began in this time, and did not succeed."""
        columns = self._history.columns
        during = (columns.call_ns >= start_ns) & (columns.call_ns <= end_ns)
        return self._history.take(np.flatnonzero(self._rows & during & (columns.outcome != OK) & self._at(nodes)))

    def errors(self, nodes: Collection[str], start_ns: int, end_ns: int) -> dict[str, int]:
        """Return the most frequent errors of these nodes in this time, with their counts."""
        probed = (probe.error for probe in self.failed_probes(nodes, start_ns, end_ns))
        return frequent_errors(self.failed_operations(nodes, start_ns, end_ns), probed)

    def _at(self, nodes: Collection[str]) -> Mask:
        codes = [code for code, name in enumerate(self._history.nodes) if name in nodes]
        return np.isin(self._history.columns.node, codes)
