"""Say which lines and clients of a table the numbers in a verdict stand for."""

from __future__ import annotations

from collections.abc import Iterable

import numpy as np

from capsize.history.columns import History
from capsize.history.operation import Operation
from capsize.history.verdict import Anomaly

SHOWN = 6


def origins(history: History, anomalies: Iterable[Anomaly]) -> str:
    """Return a note for the anomalies' witnesses: `#1 is line 3; p0 is anna`; "" without a table."""
    if not history.lines:
        return ""
    witnesses = [op for anomaly in anomalies for op in anomaly.operations[-SHOWN:]]  # the wrong answer comes late
    rows = dict.fromkeys(row for op in witnesses for row in _rows_of(op, history))
    numbers = dict.fromkeys(op.process for op in witnesses)
    lines = [f"#{row} is line {history.lines[row]}{_of_file(history, row)}" for row in rows if row < len(history.lines)]
    clients = [f"p{number} is {history.clients[number]}" for number in numbers if number in history.clients]
    unit = [f"times name no unit and count as {history.assumed_unit}"] if history.assumed_unit else []
    return "; ".join([*lines[:SHOWN], *clients[:SHOWN], *unit])


def _of_file(history: History, row: int) -> str:
    return f" of {history.files[row]}" if history.files else ""


def _rows_of(op: Operation, history: History) -> list[int]:
    """Return the operation's row; none if it is not from the history, such as an assumed initial write."""
    columns = history.columns
    return [int(row) for row in np.flatnonzero((columns.call == op.call) & (columns.process == op.process))]
