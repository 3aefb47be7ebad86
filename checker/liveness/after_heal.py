"""Find the stalls after the last heal: of the last write, of single nodes, of catching up, and of keys."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

import numpy as np

from capsize.checker.cluster.replica_digests import STILL_S
from capsize.checker.liveness.limits import LAST_TRY_S, ns
from capsize.checker.liveness.requests import Requests, tried_until_ns
from capsize.checker.liveness.service import STALLED, CheckedStall, Service
from capsize.checker.liveness.stall import (
    DID_NOT_RECOVER,
    KEY_STALLED,
    LEFT_BEHIND,
    NODE_STALLED,
    READS_STALLED,
    Stall,
    frequent_errors,
)
from capsize.checker.liveness.vitals import Vitals
from capsize.history.columns import OK
from capsize.history.json_object import JsonObject

CATCH_UP, KEY_WRITES = "catch-up", "key-writes"
OVERWRITES = ("write", "put")
"""Operations that capsize can repeat after the final reads, to see whether a key takes them."""
BLIND_WRITES = (*OVERWRITES, "append", "add", "incr")
"""Operations that do not depend on the key's value, so that they have no reason of their own to fail."""
MIN_FAILED = 5


class LastChecks:
    """What the healed cluster of one run did."""

    def __init__(self, service: Service) -> None:
        self._service, self._timeline, self._limits = service, service.timeline, service.limits
        self._healed_ns = service.timeline.began_ns("recover") or 0
        excused = service.majorities.roster.excused()
        self._excused = {node for node, excuse in excused.items() if excuse.is_certain}

    def stalls(self) -> Iterator[CheckedStall]:
        """Yield every stall; none if the run did not end as planned."""
        service, timeline = self._service, self._timeline
        unhealed = [fault for fault in timeline.faults.values() if fault.errors or fault.healed is False]
        broke = timeline.errors or any(self._excused.isdisjoint(fault.targets) for fault in unhealed)
        if broke or "interrupted" in timeline.phases or "done" not in timeline.phases:
            return
        probes = [probe for probe in service.writes.probes if probe.final]
        if probes and not any(probe.ok for probe in probes):
            stall = Stall(DID_NOT_RECOVER, service.nodes, self._healed_ns, probes[-1].return_ns, final=True)
            deadline_ns = service.deadline_ns(stall, self._healed_ns, self._limits.after_heal_s(of_cluster=True))
            yield service.decide(stall, deadline_ns - ns(LAST_TRY_S), stall.end_ns)
            return
        if probes:
            served_ns = min(probe.return_ns for probe in probes if probe.ok)
            yield from self._of_nodes(NODE_STALLED, service.writes, served_ns)
            yield from self._of_nodes(READS_STALLED, service.reads, served_ns)
            yield from self._left_behind()
            yield from self._of_probed_keys()
        yield from self._of_other_keys()

    def _of_nodes(self, name: str, requests: Requests, served_ns: int) -> Iterator[CheckedStall]:
        """Yield the nodes that still owed service when capsize gave up; the cluster served from `served_ns` on."""
        service = self._service
        down = Vitals(self._timeline, served_ns, service.history.last_ns).down  # another checker reports crashes
        last = {probe.node: probe for probe in requests.probes if probe.final}
        for node, probe in sorted(last.items()):
            if not probe.owed or node in self._excused | down:
                continue
            since_ns = max([self._healed_ns, *requests.served_ns(node, self._healed_ns, probe.call_ns)])
            stall = Stall(name, (node,), since_ns, probe.return_ns, final=True)
            deadline_ns = service.deadline_ns(stall, since_ns, self._limits.after_heal_s(of_cluster=False))
            deadline_ns = max(deadline_ns, served_ns + ns(self._limits.usual_s)) - ns(LAST_TRY_S)
            if Vitals(self._timeline, stall.end_ns - ns(self._limits.node_s), stall.end_ns).catching_up_ns([node]):
                yield CheckedStall(service.with_facts(stall), "allowed")
            else:
                yield service.decide(stall, deadline_ns, stall.end_ns)

    def _left_behind(self) -> Iterator[CheckedStall]:
        service = self._service
        compared = [JsonObject.of(line.value).child("behind") for line in self._timeline.lines("replicas")]
        reported = {n for behind in compared for n in behind if (behind.child(n).number("still_s") or 0) >= STILL_S}
        for line in self._timeline.lines(CATCH_UP)[-1:]:
            value = JsonObject.of(line.value)
            behind, since_ns = value.child("behind"), value.whole("since_ns") or 0
            down = Vitals(self._timeline, since_ns, line.time_ns).down
            for node in sorted(set(behind) - self._excused - reported - down):
                if (behind.child(node).number("still_s") or 0) >= STILL_S:
                    stall = Stall(LEFT_BEHIND, (node,), since_ns, line.time_ns, final=True, goal=value.whole("goal"))
                    last_write_ns = service.writes.last_served_ns([node], line.time_ns)
                    recovered_ns = service.majorities.recovered_ns([node], since_ns, last_write_ns)
                    deadline_ns = max(since_ns + ns(self._limits.after_heal_s(of_cluster=False)), recovered_ns)
                    yield service.decide(stall, deadline_ns, stall.end_ns)

    def _of_probed_keys(self) -> Iterator[CheckedStall]:
        """Yield the key that took no write in the end, or the keys for which no time was left."""
        service = self._service
        for line in self._timeline.lines(KEY_WRITES)[-1:]:
            value = JsonObject.of(line.value)
            since_ns = value.whole("since_ns") or 0
            stall = Stall(KEY_STALLED, (), since_ns, line.time_ns, final=True, key=value.get("key"))
            probes = [probe for probe in service.key_probes if probe.return_ns >= since_ns]
            if value.get("outcome") == STALLED and probes:
                down = Vitals(self._timeline, since_ns, line.time_ns).down
                nodes = tuple(sorted({probe.node for probe in probes} - self._excused - down)) or service.nodes
                stall = replace(stall, nodes=nodes, errors=frequent_errors((), (probe.error for probe in probes)))
                deadline_ns = since_ns + ns(self._limits.after_heal_s(of_cluster=False))
                other_ns = value.whole("other_ns")  # earlier runs wrote no other key meanwhile
                if other_ns is None or other_ns >= (since_ns + deadline_ns) // 2:
                    yield service.decide(stall, deadline_ns, tried_until_ns(probes, nodes))
                else:  # the whole cluster has stopped, and its limit is longer
                    stall = replace(stall, name=DID_NOT_RECOVER, key=None, start_ns=max(since_ns, other_ns))
                    deadline_ns = stall.start_ns + ns(self._limits.after_heal_s(of_cluster=True))
                    yield service.decide(stall, deadline_ns, tried_until_ns(probes, nodes))
            elif left := value.whole("left"):
                doubt = f"no time was left to try it, or {left - 1} other keys; raise --recovery-timeout"
                yield CheckedStall(stall, "open", doubt)

    def _of_other_keys(self) -> Iterator[CheckedStall]:
        """Yield the first key without a probe whose last writes all failed, at nodes that took other writes."""
        history, writes = self._service.history, self._service.writes
        columns, is_probed = history.columns, bool(self._timeline.lines(KEY_WRITES))
        is_blind = history.has_f([f for f in BLIND_WRITES if not (is_probed and f in OVERWRITES)])
        is_ok = is_blind & (columns.outcome == OK)
        if "by-hand" in self._timeline.phases or len(np.unique(columns.key[is_ok])) == is_ok.sum():
            return  # perhaps each key takes only one write
        last_ok_ns = dict(zip(columns.key[is_ok].tolist(), columns.call_ns[is_ok].tolist(), strict=True))
        pause_ns, failed = ns(self._limits.suspect_s), dict[int, list[int]]()
        for row in np.flatnonzero(is_blind & ~is_ok).tolist():
            key, call_ns = int(columns.key[row]), int(columns.call_ns[row])
            if call_ns > last_ok_ns.get(key, -1):
                failed.setdefault(key, []).append(row)
        for rows in failed.values():
            if columns.call_ns[rows[-1]] - columns.call_ns[rows[0]] < ns(self._limits.node_s):
                continue
            ops = [
                op
                for op in history.take(np.array(rows))
                if writes.served_ns(op.node, op.call_ns - pause_ns, op.call_ns)
                and writes.served_ns(op.node, op.call_ns, op.call_ns + pause_ns)
            ]
            if len(ops) >= MIN_FAILED and ops[-1].call_ns - ops[0].call_ns >= ns(self._limits.node_s):
                nodes = tuple(sorted({str(op.node) for op in ops}))
                stall = Stall(KEY_STALLED, nodes, ops[0].call_ns, ops[-1].call_ns, key=ops[0].key)
                doubt = "capsize did not probe that key; a new run with --workload register probes every key"
                yield CheckedStall(replace(stall, errors=frequent_errors(ops)), "open", doubt)
                return
