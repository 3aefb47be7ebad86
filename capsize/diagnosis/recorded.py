"""Look up in a history the number by which a diagnosis names an operation."""

import numpy as np

from capsize.history.columns import History
from capsize.history.operation import Operation


def row_of(op: Operation, history: History) -> int | None:
    """Return the number of an anomaly's operation in the history; None if the history does not contain it."""
    columns = history.columns
    rows = np.flatnonzero((columns.process == op.process) & (columns.call_ns == op.call_ns))
    return int(rows[-1]) if len(rows) else None
