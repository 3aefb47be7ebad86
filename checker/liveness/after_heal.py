"""What worked before the faults must work after them: find the duties that the healed cluster did not serve.

Only what a run has tried counts.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from capsize.checker.cluster.replica_digests import STILL_S
from capsize.checker.liveness.assumptions import Assumption
from capsize.checker.liveness.duty import DUTIES, UNSERVED, Duty
from capsize.checker.liveness.limits import LAST_TRY_S, ns
from capsize.checker.liveness.requests import Probe, tried_until_ns
from capsize.checker.liveness.service import MAY_BE_HONEST, ONLY_POLLS, CheckedStall, Service
from capsize.checker.liveness.stall import DID_NOT_RECOVER, LEFT_BEHIND, Stall, frequent_errors
from capsize.checker.liveness.vitals import Vitals
from capsize.history.json_object import JsonObject

CATCH_UP = "catch-up"


class LastChecks:
    """What the healed cluster of one run did."""

    def __init__(self, service: Service) -> None:
        self._service, self._timeline, self._limits = service, service.timeline, service.limits
        self._healed_ns = service.timeline.began_ns("recover") or 0
        excused = service.majorities.roster.excused()
        self._excused = {node for node, excuse in excused.items() if excuse.is_certain}
        self._last_writes = [probe for probe in service.writes.probes if probe.final]
        self._served_ns = min((probe.return_ns for probe in self._last_writes if probe.ok), default=None)

    def stalls(self) -> Iterator[CheckedStall]:
        """Yield every stall; none if the run did not end as planned."""
        if not self._ended_as_planned():
            return
        if self._last_writes and self._served_ns is None and not self.had_no_change:
            yield self._check_cluster(self._healed_ns, self._last_writes)
            return
        for line in self._timeline.lines(UNSERVED):
            yield from self._check(JsonObject.of(line.value))
        yield from self._left_behind()

    @property
    def had_no_change(self) -> bool:
        """Whether the run went on to its duties without a last write: it had none that the system must accept."""
        return self._served_ns is None and bool(self._timeline.lines(DUTIES))

    def untried(self) -> int:
        """Return the number of duties for which no time was left."""
        return sum(JsonObject.of(line.value).whole("left") or 0 for line in self._timeline.lines(DUTIES))

    def _ended_as_planned(self) -> bool:
        """Return whether all faults are gone, except on excused nodes, and the run had the time for its requests."""
        timeline = self._timeline
        unhealed = [fault for fault in timeline.faults.values() if fault.errors or fault.healed is False]
        if timeline.errors or any(self._excused.isdisjoint(fault.targets) for fault in unhealed):
            return False
        return "done" in timeline.phases and "interrupted" not in timeline.phases

    def _check(self, unserved: JsonObject) -> Iterator[CheckedStall]:
        """Yield the stall of a duty whose probes failed from `since_ns` on, unless all tried nodes are excused.

        The line's `other_ns` is when another write last succeeded, if the run tried one. `is_certain` says that the
        request has no reason of its own to fail; `assumes` is the `Assumption` behind that, if the run inferred it.
        """
        service, limits = self._service, self._limits
        duty, since_ns, other_ns = Duty.of(unserved), unserved.whole("since_ns") or 0, unserved.whole("other_ns")
        own = [probe for probe in (*self._last_writes, *service.key_probes) if probe.duty == duty]
        probes = [probe for probe in (self._last_writes if duty == Duty() else own) if probe.return_ns >= since_ns]
        if not probes:
            return
        if duty == Duty():  # after the check of the state had restarted the nodes
            yield self._check_cluster(since_ns, probes)
            return
        limit_s, end_ns = limits.after_heal_s(of_cluster=False), probes[-1].return_ns
        if other_ns is not None and other_ns < since_ns + ns(limit_s / 2):
            yield self._check_cluster(max(since_ns, other_ns), probes)  # it stopped as a whole
            return
        down = Vitals(self._timeline, since_ns, end_ns).down  # another checker reports crashes
        nodes = tuple(sorted({probe.node for probe in probes} - self._excused - down))
        if not nodes:
            return
        stall = Stall(duty.anomaly, duty.own_nodes, since_ns, end_ns, final=True, key=duty.key, operation=duty.f)
        # After a late election, the nodes need time to find the new leader.
        elected_ns = (self._served_ns or 0) + ns(limits.usual_s)
        deadline_ns = max(service.deadline_ns(stall, since_ns, limit_s), elected_ns) - ns(LAST_TRY_S)
        stall = replace(stall, nodes=nodes, errors=frequent_errors((), (probe.error for probe in probes)))
        if Vitals(self._timeline, end_ns - ns(limits.node_s), end_ns).catching_up_ns(duty.own_nodes):
            yield CheckedStall(service.with_facts(stall), "allowed")
        elif unserved.get("is_certain") is True:
            assumed = unserved.text("assumes"), None if duty.node is None else Assumption.FOLLOWERS_SERVE.value
            stall = replace(stall, assumes=tuple(filter(None, assumed)))
            yield service.decide(stall, deadline_ns, tried_until_ns(probes, nodes), probes)
        else:
            doubt = ONLY_POLLS if service.had_no_leader(stall) else MAY_BE_HONEST
            yield CheckedStall(stall, "open", f"{doubt}; it got: {next(iter(stall.errors))}")

    def _check_cluster(self, since_ns: int, probes: Sequence[Probe]) -> CheckedStall:
        """Return the stall of a cluster that takes no write at all. It may need elections, so its limit is longer."""
        service = self._service
        stall = Stall(DID_NOT_RECOVER, service.nodes, since_ns, probes[-1].return_ns, final=True)
        deadline_ns = service.deadline_ns(stall, since_ns, self._limits.after_heal_s(of_cluster=True))
        return service.decide(stall, deadline_ns - ns(LAST_TRY_S), stall.end_ns, probes)

    def _left_behind(self) -> Iterator[CheckedStall]:
        """Yield the members that stood still behind the leader, unless the comparison of replicas reports them."""
        service = self._service
        reported = {
            node for line in self._timeline.lines("replicas") for node in stuck_nodes(JsonObject.of(line.value))
        }
        for line in self._timeline.lines(CATCH_UP):
            value = JsonObject.of(line.value)
            since_ns = value.whole("since_ns") or 0
            down = Vitals(self._timeline, since_ns, line.time_ns).down
            for node in sorted(stuck_nodes(value) - self._excused - reported - down):
                reported.add(node)  # a scenario may have waited for it before the end of the run did
                stall = Stall(LEFT_BEHIND, (node,), since_ns, line.time_ns, final=True, goal=value.whole("goal"))
                last_write_ns = service.writes.last_served_ns([node], line.time_ns)
                recovered_ns = service.majorities.recovered_ns([node], since_ns, last_write_ns)
                deadline_ns = max(since_ns + ns(self._limits.after_heal_s(of_cluster=False)), recovered_ns)
                yield service.decide(stall, deadline_ns, stall.end_ns, ())


def stuck_nodes(value: JsonObject) -> set[str]:
    """Return the nodes of a line that are behind, and whose index no longer grows."""
    behind = value.child("behind")
    return {node for node in behind if (behind.child(node).number("still_s") or 0) >= STILL_S}
