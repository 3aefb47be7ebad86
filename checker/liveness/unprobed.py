"""Duties that a run of an earlier release did not probe, although its workload's requests for them failed for good."""

from __future__ import annotations

from collections.abc import Iterator

import numpy as np

from capsize.checker.liveness.duty import BLIND_WRITES, DUTIES, MIN_FAILED, OVERWRITES, Duty
from capsize.checker.liveness.limits import ns
from capsize.checker.liveness.service import CheckedStall, Service
from capsize.checker.liveness.stall import Stall, frequent_errors
from capsize.history.columns import OK
from capsize.history.operation import Operation

KEY_WRITES = "key-writes"
"""The line of releases that repeated only the `OVERWRITES` of each key."""


def find_unprobed(service: Service) -> Iterator[CheckedStall]:
    """Yield the first key whose last writes all failed for longer than the limit, at nodes that took other writes."""
    history, timeline = service.history, service.timeline
    if timeline.lines(DUTIES) or "by-hand" in timeline.phases:  # a test may send a write that must be refused
        return
    probed = OVERWRITES if timeline.lines(KEY_WRITES) else ()
    columns, is_blind = history.columns, history.has_f([f for f in (*BLIND_WRITES, "add") if f not in probed])
    is_ok = is_blind & (columns.outcome == OK)
    last_ok_ns = dict(zip(columns.key[is_ok].tolist(), columns.call_ns[is_ok].tolist(), strict=True))
    if len(last_ok_ns) == is_ok.sum():  # perhaps each key takes only one write
        return
    failed: dict[int, list[Operation]] = {}
    for row in np.flatnonzero(is_blind).tolist():
        key = int(columns.key[row])
        if columns.call_ns[row] > last_ok_ns.get(key, -1) and _is_between_writes(service, op := history.operation(row)):
            failed.setdefault(key, []).append(op)
    for ops in failed.values():
        first, last = ops[0], ops[-1]
        if len(ops) >= MIN_FAILED and last.call_ns - first.call_ns >= ns(service.limits.node_s):
            name, nodes = Duty(first.f, key=first.key).anomaly, tuple(sorted({str(op.node) for op in ops}))
            errors = frequent_errors(ops)
            stall = Stall(name, nodes, first.call_ns, last.call_ns, key=first.key, operation=first.f, errors=errors)
            yield CheckedStall(stall, "open", "capsize did not probe that key; a new run probes every key")
            return


def _is_between_writes(service: Service, op: Operation) -> bool:
    """Return whether the operation's node took writes shortly before and after it, so that no fault explains it."""
    nodes, pause_ns = [str(op.node)], ns(service.limits.suspect_s)
    before = service.writes.served_ns(nodes, op.call_ns - pause_ns, op.call_ns)
    return bool(before and service.writes.served_ns(nodes, op.call_ns, op.call_ns + pause_ns))
