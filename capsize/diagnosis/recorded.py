"""Look up in a history what a diagnosis names: the numbers of operations, and the faults that landed."""

from __future__ import annotations

from typing import NamedTuple

import numpy as np

from capsize.history.cluster.fault_table import FaultFacts
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History
from capsize.history.operation import Operation
from capsize.text.formatting import visible


class LandedFault(NamedTuple):
    """`healed_ns` is None if no heal was recorded."""

    name: str
    targets: tuple[str, ...]
    start_ns: int
    healed_ns: int | None
    facts: FaultFacts


def landed_faults(history: History) -> list[LandedFault]:
    """Return the faults that a probe saw or another tool recorded, in order of their start."""
    faults = (
        LandedFault(
            visible(fault.name), tuple(map(visible, fault.targets)), fault.start_ns, fault.time_ns("heal"), fault.facts
        )
        for fault in Timeline.of(history).faults.values()
        if fault.landed or fault.recorded
    )
    return sorted(faults, key=lambda fault: fault.start_ns)


def row_of(op: Operation, history: History) -> int | None:
    """Return the number of an anomaly's operation in the history; None if the history does not contain it."""
    columns = history.columns
    rows = np.flatnonzero((columns.process == op.process) & (columns.call_ns == op.call_ns))
    return int(rows[-1]) if len(rows) else None
