"""Find the stalls during the load: the gaps in the service of a working majority."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import pairwise

from capsize.checker.liveness.assumptions import Assumption
from capsize.checker.liveness.duty import MIN_FAILED
from capsize.checker.liveness.limits import ns
from capsize.checker.liveness.majorities import Period
from capsize.checker.liveness.requests import Probe, Requests, tried_until_ns
from capsize.checker.liveness.service import MODE, SERVED, CheckedStall, Service
from capsize.checker.liveness.stall import MAJORITY_STALLED, NODE_STALLED, READS_STALLED, Stall
from capsize.history.cluster.active_faults import faults_between
from capsize.history.columns import INFO, History
from capsize.history.json_object import JsonObject


class Gaps:
    """The gaps of one run."""

    def __init__(self, service: Service) -> None:
        self._service, self._limits = service, service.limits
        self._suspect_ns = ns(service.limits.suspect_s)
        self._unfinished: dict[tuple[str, tuple[str, ...]], Stall] = {}
        """The last long stall of each kind and nodes that a fault cut short, before the nodes had served again."""

    def stalls(self) -> Iterator[CheckedStall]:
        """Yield every stall; none if the test itself chose when clients sent requests."""
        service = self._service
        end_ns = service.timeline.began_ns("recover")
        if end_ns is None or not self._limits.election_s or "by-hand" in service.timeline.phases:
            return
        for period in service.majorities.periods(end_ns, self._suspect_ns):
            yield from self._of_writes(period)
            if period.do_nodes_owe:
                yield from self._of_reads(period)
                for node in period.majority:
                    yield from self._of_node(period, node, NODE_STALLED, service.writes)
                    yield from self._of_node(period, node, READS_STALLED, service.reads)
        yield from self._while_degraded(end_ns)

    def _while_degraded(self, end_ns: int) -> Iterator[CheckedStall]:
        """Yield the long gaps during faults that stop no node and cut no link, such as a slow disk. They get a note."""
        service, nodes = self._service, tuple(self._service.nodes)
        faults = [each for each in service.timeline.landed() if each.facts.state is None and not each.facts.kills]
        for start_ns, until_ns in pairwise([*service.writes.served_ns(nodes, 0, end_ns), end_ns] if faults else ()):
            if until_ns - start_ns < ns(self._limits.usual_s):
                continue
            lasting = [
                each.name
                for each in faults
                if 2 * (min(until_ns, each.end_ns or end_ns) - max(start_ns, each.start_ns)) >= until_ns - start_ns
            ]
            if lasting and len(service.writes.failed_operations(nodes, start_ns, until_ns)) >= MIN_FAILED:
                stall = Stall(MAJORITY_STALLED, nodes, start_ns, until_ns, tuple(dict.fromkeys(lasting)))
                yield CheckedStall(service.with_facts(stall), "allowed")

    def _gaps(self, period: Period, marks_ns: Sequence[int]) -> Iterator[tuple[int, int]]:
        """Yield the times between the marks that are long enough to be suspect."""
        for start_ns, end_ns in pairwise([period.start_ns, *marks_ns, period.end_ns]):
            if end_ns - start_ns >= self._suspect_ns:
                yield start_ns, end_ns

    def _of_writes(self, period: Period) -> Iterator[CheckedStall]:
        writes = self._service.writes
        for start_ns, end_ns in self._gaps(period, writes.served_ns(period.side, period.start_ns, period.end_ns)):
            stall = self._stall(period, MAJORITY_STALLED, period.majority, start_ns, end_ns)
            failed = writes.failed_operations(period.majority, start_ns, end_ns)
            probes = writes.failed_probes(period.majority, start_ns, end_ns)
            if period.conditions - self._limits.claims:
                if (failed.columns.outcome == INFO).any():
                    yield CheckedStall(self._service.with_facts(stall), "allowed")
            elif probes or len(failed) >= MIN_FAILED:
                is_over = end_ns < period.end_ns
                if not is_over:  # the load may have ended before the period
                    stall = replace(stall, end_ns=_last_try_ns(failed, probes))
                stall = self._while_asked(stall, failed, probes)
                yield from self._check(stall, self._limits.cluster_s, probes, is_over=is_over)

    def _while_asked(self, stall: Stall, failed: History, probes: Sequence[Probe]) -> Stall:
        """Return the gap; of one group only the part in which requests failed, because it may be idle for long."""
        if self._service.timeline.group is None:
            return stall
        first_ns = min([*failed.columns.call_ns.tolist(), *(probe.call_ns for probe in probes)])
        return replace(stall, start_ns=first_ns, end_ns=_last_try_ns(failed, probes))

    def _of_reads(self, period: Period) -> Iterator[CheckedStall]:
        reads = self._service.reads
        for start_ns, end_ns in self._gaps(period, reads.served_ns(period.side, period.start_ns, period.end_ns)):
            failed = reads.failed_operations(period.majority, start_ns, end_ns)
            probes = reads.failed_probes(period.majority, start_ns, end_ns)
            if probes or len(failed) >= MIN_FAILED:
                stall = self._stall(period, READS_STALLED, period.majority, start_ns, _last_try_ns(failed, probes))
                yield from self._beside_writes(period, stall, probes, is_over=end_ns < period.end_ns)

    def _of_node(self, period: Period, node: str, name: str, requests: Requests) -> Iterator[CheckedStall]:
        probes = requests.failed_probes([node], period.start_ns, period.end_ns)
        marks_ns = requests.served_ns([node], period.start_ns, period.end_ns)
        marks_ns += [probe.return_ns for probe in probes if not probe.owed]
        for start_ns, end_ns in self._gaps(period, sorted(marks_ns)):
            owed = [probe for probe in probes if probe.owed and start_ns <= probe.call_ns and probe.return_ns <= end_ns]
            if owed and requests.served_ns(period.side, owed[-1].return_ns - self._suspect_ns, owed[-1].return_ns):
                stall = self._stall(period, name, (node,), start_ns, owed[-1].return_ns)
                stall = replace(stall, assumes=(Assumption.FOLLOWERS_SERVE.value,))
                yield from self._beside_writes(period, stall, owed, is_over=end_ns < period.end_ns)

    def _beside_writes(
        self, period: Period, stall: Stall, probes: Sequence[Probe], *, is_over: bool
    ) -> Iterator[CheckedStall]:
        """Check the part of a stall in which the cluster took writes: no election can explain it."""
        since_ns = self._service.writes.serving_since_ns(period.side, stall.start_ns, stall.end_ns, self._suspect_ns)
        if stall.end_ns - since_ns >= self._suspect_ns:
            stall = replace(stall, start_ns=since_ns)
            yield from self._check(stall, self._limits.node_s, probes, is_over=is_over)

    def _check(self, stall: Stall, limit_s: float, probes: Sequence[Probe], *, is_over: bool) -> Iterator[CheckedStall]:
        """Yield what a gap means. `is_over`: service ended it, and not a change of the faults."""
        service, since_ns, usual_s = self._service, stall.start_ns, self._limits.usual_s
        earlier = self._take_unfinished(stall)
        if earlier is not None:  # a run without liveness mode did not hold its faults: the parts add up
            limit_s = max(usual_s, limit_s - earlier.seconds)
        if not is_over and stall.seconds >= usual_s:
            self._unfinished[stall.name, stall.nodes] = stall
        deadline_ns = service.deadline_ns(stall, since_ns, limit_s)
        is_left_open = not is_over and stall.end_ns >= service.deadline_ns(stall, since_ns, usual_s)
        if (is_left_open or stall.end_ns >= deadline_ns) and not self._ended_well(stall):
            if earlier is not None:
                between = faults_between(service.timeline.intended(), earlier.end_ns, stall.start_ns)
                across = tuple(dict.fromkeys(fault.name for fault in between))
                stall = replace(stall, start_ns=earlier.start_ns, across=across)
            yield service.decide(
                stall, deadline_ns, tried_until_ns(probes, self._limits.with_clients(stall.nodes)), probes
            )
        elif probes or stall.name == READS_STALLED or stall.seconds >= usual_s:
            stall = replace(stall, limit_s=round(max(deadline_ns - since_ns, stall.end_ns - since_ns) / 1e9, 1))
            yield CheckedStall(service.with_facts(stall), "allowed")

    def _take_unfinished(self, stall: Stall) -> Stall | None:
        """Return the earlier part of this stall, if its nodes have not served in between."""
        earlier = self._unfinished.pop((stall.name, stall.nodes), None)
        requests = self._service.reads if stall.name == READS_STALLED else self._service.writes
        if earlier is None or requests.served_ns(stall.nodes, earlier.end_ns, stall.start_ns):
            return None
        return earlier

    def _ended_well(self, stall: Stall) -> bool:
        """Return whether liveness mode saw the end of the stall. On a busy machine it waits beyond the limit."""
        outcomes = [
            line.value.get("outcome")
            for line in self._service.timeline.lines(MODE)
            if (JsonObject.of(line.value).whole("call_ns") or 0) <= stall.end_ns and stall.start_ns <= line.time_ns
        ]
        return outcomes[-1:] == [SERVED]

    def _stall(self, period: Period, name: str, nodes: tuple[str, ...], start_ns: int, end_ns: int) -> Stall:
        others = tuple(node for node in self._service.nodes if node not in period.majority)
        return Stall(name, nodes, start_ns, end_ns, tuple(period.faults), others, tuple(sorted(period.conditions)))


def _last_try_ns(failed: History, probes: Sequence[Probe]) -> int:
    """Return until when requests were certainly failing."""
    calls_ns: list[int] = failed.columns.call_ns.tolist()
    return max([*calls_ns, *(probe.return_ns for probe in probes)])
