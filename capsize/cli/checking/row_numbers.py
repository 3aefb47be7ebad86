"""Say which lines and clients of a table the numbers in a verdict stand for."""

from __future__ import annotations

from collections.abc import Iterable

from capsize.history.columns import History
from capsize.history.verdict import Anomaly

SHOWN = 6


def origins(history: History, anomalies: Iterable[Anomaly]) -> str:
    """Return a note for the anomalies' witnesses: `#1 is line 3; p0 is anna`; "" without a table."""
    if not history.lines:
        return ""
    witnesses = [op for anomaly in anomalies for op in anomaly.operations]
    rows = dict.fromkeys(op.row for op in witnesses)
    numbers = dict.fromkeys(op.process for op in witnesses)
    lines = [f"#{row} is line {history.lines[row]}" for row in rows if 0 <= row < len(history.lines)]
    clients = [f"p{number} is {history.clients[number]}" for number in numbers if number in history.clients]
    unit = [f"times name no unit and count as {history.assumed_unit}"] if history.assumed_unit else []
    return "; ".join([*lines[:SHOWN], *clients[:SHOWN], *unit])
