"""Say which lines and clients of a table the numbers in a verdict stand for."""

from __future__ import annotations

import re
from collections.abc import Iterable

from capsize.diagnosis.root_cause.parts import parts_of
from capsize.history.columns import History

_PROCESS = re.compile(r"\bp(\d+)\b")
SHOWN = 6


def origins(history: History, texts: Iterable[str]) -> str:
    """Return a note for the operations and processes in `texts`: `#1 is line 3; p0 is anna`; "" without a table."""
    if not history.lines:
        return ""
    text = "\n".join(texts)
    rows = dict.fromkeys(int(part.target) for part in parts_of(text) if part.kind == "operation")
    numbers = (int(number) for number in dict.fromkeys(_PROCESS.findall(text)))
    lines = [f"#{row} is line {history.lines[row]}" for row in rows if row < len(history.lines)]
    clients = [f"p{number} is {history.clients[number]}" for number in numbers if number in history.clients]
    unit = [f"times name no unit and count as {history.assumed_unit}"] if history.assumed_unit else []
    return "; ".join([*lines[:SHOWN], *clients[:SHOWN], *unit])
