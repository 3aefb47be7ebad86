"""Whether only a voter that never stands could win an election. A safe Raft may have such voters, as with priority 0.

Raft elects no node whose log is behind. So a majority has no leader while a passive voter is ahead of all others in it.
"""

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from operator import attrgetter

from capsize.history.cluster.node_status import Status, integer
from capsize.history.cluster.timeline import Timeline

TRANSFER, TRANSFER_NS = "transfer-leader", 2_000_000_000
"""A node that stands this soon after a transfer to it only obeys the transfer, as a passive voter may."""


class Candidates:
    """What the polls show about who stands for election, and whose log is ahead."""

    def __init__(self, timeline: Timeline) -> None:
        self._timeline = timeline
        self._answers: dict[str, list[Status]] = defaultdict(list)
        for status in sorted(timeline.statuses, key=attrgetter("time_ns")):
            self._answers[status.node].append(status)
        self.active = {node for node in self._answers if self._has_stood(node)}
        """The nodes that have stood for an election by themselves."""

    def _has_stood(self, node: str) -> bool:
        faults = self._timeline.faults.values()
        transfers = [fault for fault in faults if fault.name == TRANSFER and node in fault.targets]
        stood_before = False
        for status in self._answers[node]:
            stands = status.role == "leader" or _is_candidate(status)
            obeys = (each.start_ns <= status.time_ns <= each.lines[-1].time_ns + TRANSFER_NS for each in transfers)
            if stands and not stood_before and not any(obeys):
                return True
            stood_before = stands
        return False

    def last_leader(self, time_ns: int) -> str | None:
        """Return the node that was last seen to lead."""
        leaders = reversed(self._timeline.leaders)
        return next((each.node for each in leaders if each.node and each.time_ns <= time_ns), None)

    def leads(self, node: str, time_ns: int) -> bool:
        """Return whether the node's last answer up to this time says that it leads."""
        return any(status.role == "leader" for status in self._until(node, time_ns)[-1:])

    def may_be_ahead(self, heard_ns: Mapping[str, int], start_ns: int, end_ns: int) -> set[str]:
        """Return the passive voters that may alone have the last entries; none if an active voter has them, too.

        `heard_ns` says for each node of a majority until when it could hear the last leader.
        """
        latest = [node for node, time_ns in heard_ns.items() if time_ns == max(heard_ns.values())]
        ends = {node: self._last_index(node, end_ns) for node in latest}
        if all(ends.values()):
            latest = [node for node in latest if ends[node] == max(ends.values())]
        elif self._have_stood_between(latest, start_ns, end_ns):  # the polls show candidates, and these have lost
            latest = [node for node in latest if node not in self.active]
        return set(latest) if self.active.isdisjoint(latest) and len(latest) < len(heard_ns) else set()

    def _until(self, node: str, time_ns: int) -> Sequence[Status]:
        answers = self._answers.get(node, [])
        return answers[: bisect_right(answers, time_ns, key=attrgetter("time_ns"))]

    def _last_index(self, node: str, time_ns: int) -> int:
        return next((integer(status.line.get("last_index")) or 0 for status in self._until(node, time_ns)[-1:]), 0)

    def _have_stood_between(self, nodes: Collection[str], start_ns: int, end_ns: int) -> bool:
        answers = (self._until(node, end_ns) for node in nodes)
        return any(
            _is_candidate(status) and (status.time_ns >= start_ns or status is mine[-1])
            for mine in answers
            for status in mine
        )


def _is_candidate(status: Status) -> bool:
    return status.role in ("candidate", "pre-candidate")
