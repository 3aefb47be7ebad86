"""The faults of a run as rows: what was planned, what landed, and how clients were affected.

All effects are measured from the beginning of the fault's injection to its heal, except recovery: the time from the
heal to the first ok answer of a write called after it, for all clients and for the clients of the faulted nodes. Reads
and writes are counted apart, because a cluster that commits nothing may still answer reads.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from itertools import pairwise
from typing import Any, NamedTuple

import numpy as np

from capsize.diagnosis.fault_elections import elections_by_fault
from capsize.history.cluster.by_group import by_group
from capsize.history.cluster.fault_table import FaultFacts
from capsize.history.cluster.timeline import SCENARIO, RecordedFault, Timeline
from capsize.history.columns import OK, History
from capsize.history.json_object import JsonObject
from capsize.text.formatting import visible

RECORDED = "recorded"
"""Another tool's history names the fault; no probe checked that it landed."""
REACHED, NOT_REACHED, CUT_SHORT = "reached", "not reached", "cut short"
"""The states of a scenario or a step. The run has ended during one that was cut short."""
READS = frozenset({"read", "get", "watch", "replay"})
"""Operations that change nothing, besides those that a run names. All others count as writes."""


class Share(NamedTuple):
    """How many operations were called during a fault, and how many of them were answered ok."""

    called: int = 0
    ok: int = 0


@dataclass(slots=True)
class FaultRow:
    """One fault; times in microseconds of the run, None where nothing was recorded."""

    name: str
    targets: list[str]
    state: str
    landed: bool
    start_us: int
    healed_us: int | None
    plan: Mapping[str, Any]
    details: list[tuple[str, Any]]
    facts: FaultFacts = field(default_factory=FaultFacts)
    writes: Share = field(default_factory=Share)
    reads: Share = field(default_factory=Share)
    silence_us: int | None = None
    """The longest time during the fault in which no write succeeded."""
    recovery_us: int | None = None
    target_recovery_us: int | None = None
    leader_after_us: int | None = None
    """The time until a new leader was seen, if this fault led to the election."""
    group: str | None = None
    """The Raft group that it was aimed at. `leader_after_us` is about that group."""
    group_writes: Share | None = None
    step: str | None = None
    """As in `RecordedFault`: set for a scenario, and for a step such as `lead`."""


def reads_of(run: JsonObject) -> frozenset[str]:
    """Return the operations of a run that change nothing."""
    return READS.union(run.texts("reads"))


def fault_rows(history: History, reads: frozenset[str] = READS) -> list[FaultRow]:
    """Return the faults that the nemesis recorded, and the scenarios and steps that began, in order of their start."""
    faults = [fault for fault in Timeline.of(history).faults.values() if fault.step is None or "intend" in fault.last]
    rows = sorted((_row(fault, history) for fault in faults), key=lambda row: row.start_us)
    measure_effects(rows, history, reads)
    _add_elections([row for row in rows if row.group is None], history)
    _, *parts = by_group(history)
    are_keys_placed = any(map(len, parts))
    for part in parts:
        aimed = [row for row in rows if row.group == part.group and row.landed]
        _add_elections(aimed, part)
        in_group = [replace(row) for row in aimed if are_keys_placed]
        measure_effects(in_group, part, reads)
        for row, measured in zip(aimed, in_group, strict=False):
            row.group_writes = measured.writes
    return rows


def _add_elections(rows: list[FaultRow], history: History) -> None:
    elections = {(visible(each.name), each.start_ns // 1000): ns for each, ns in elections_by_fault(history).items()}
    for row in rows:
        if (elected_ns := elections.get((row.name, row.start_us))) is not None:
            row.leader_after_us = elected_ns // 1000 - row.start_us


def _row(fault: RecordedFault, history: History) -> FaultRow:
    healed_us = fault.last["heal"].time_ns // 1000 if "heal" in fault.last else None
    if fault.step is not None:
        healed_us = (fault.over_ns or history.last_ns) // 1000
    details = [(visible(str(value["phase"])), value["detail"]) for _, _, value in fault.lines if value.get("detail")]
    return FaultRow(
        visible(fault.label),
        [visible(target) for target in fault.targets],
        _state(fault) if fault.step is None else _state_of_step(fault, Timeline.of(history)),
        fault.landed or fault.recorded,
        fault.start_ns // 1000,
        healed_us,
        fault.plan,
        details,
        fault.facts,
        group=fault.group,
        step=fault.step,
    )


def _state_of_step(step: RecordedFault, timeline: Timeline) -> str:
    """Return whether a scenario or step was reached, not reached, or cut short.

    A scenario records its state as soon as it reaches it, so it can count as reached even if the run ended during it.
    """
    if step.landed or (step.step == SCENARIO and "inject" in step.last):
        return REACHED
    stopped_ns = timeline.began_ns("stopped")
    return CUT_SHORT if step.over_ns is None or (stopped_ns or step.over_ns) < step.over_ns else NOT_REACHED


def _state(fault: RecordedFault) -> str:
    """Return how far a fault got, in the words of the report."""
    if fault.landed and (fault.errors or fault.healed is False):
        return "heal not proven"
    if fault.landed:
        return "healed" if "heal" in fault.last else "landed"
    if fault.recorded:
        return RECORDED
    if fault.errors:
        return "error"
    if fault.skipped:
        return "skipped"
    if fault.landed is False:
        return "did not land"
    return "not proven" if "inject" in fault.last else "intended"


def measure_effects(faults: list[FaultRow], history: History, reads: frozenset[str]) -> None:
    """Fill in how clients were affected by each fault that landed."""
    columns = history.columns
    calls, ends, ok = columns.call_ns // 1000, columns.return_ns // 1000, columns.outcome == OK
    is_read = history.has_f(reads)
    answered = np.flatnonzero(ok & ~is_read)
    answered = answered[np.argsort(ends[answered], kind="stable")]
    for fault in faults:
        if not fault.landed:
            continue
        start, stop = fault.start_us, fault.healed_us if fault.healed_us is not None else history.last_ns // 1000
        first, last = (int(row) for row in np.searchsorted(calls, [start, stop]))
        fault.writes, fault.reads = (
            Share(int(np.count_nonzero(kind)), int(np.count_nonzero(kind & ok[first:last])))
            for kind in (~is_read[first:last], is_read[first:last])
        )
        inside = [end for end in ends[answered].tolist() if start <= end < stop]
        fault.silence_us = max((after - before for before, after in pairwise([start, *inside, stop])), default=0)
        if fault.healed_us is not None:
            later = answered[(ends[answered] >= stop) & (calls[answered] >= stop)]
            targets = [code for code, node in enumerate(history.nodes) if visible(str(node)) in fault.targets]
            of_targets = later[np.isin(columns.node[later], targets)] if fault.targets else later
            fault.recovery_us, fault.target_recovery_us = (
                int(ends[rows[0]]) - stop if len(rows) else None for rows in (later, of_targets)
            )
