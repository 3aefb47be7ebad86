"""Nemesis lines for small histories. Times are in seconds."""

from __future__ import annotations

from typing import Any

S = 10**9


def line(at_s: float, word: str, **value: Any) -> dict[str, Any]:
    return {"time_ns": round(at_s * S), "process": "nemesis", "type": "info", "f": word, "value": value}


def fault(name: str, nodes: str, start_s: float, end_s: float | None, *, landed=True, healed=True, **probed: Any):
    """Return the lines of a fault, without a heal if it has no end. A name outside the table declares no harm."""
    head = {"id": f"{name} {nodes} {start_s}", "fault": {"fault": name}, "targets": nodes.split()}
    lines = [line(start_s, name, phase=phase, **head) for phase in ("intend", "inject")]
    lines.append(line(start_s, name, phase="probe", landed=landed, detail=probed, **head))
    if end_s is not None:
        lines += [line(end_s, name, phase="heal", **head), line(end_s, name, phase="heal-probe", landed=healed, **head)]
    return lines


def skip(start_s: float, end_s: float, seconds: float, *, landed=True):
    """Return the lines of a skip of time, during which the nodes stood still."""
    head = {"id": f"skip {start_s}", "fault": {"fault": "skip-time", "seconds": seconds}, "targets": ["n1", "n2"]}
    return [
        line(start_s, "skip-time", phase="intend", **head),
        line(end_s, "skip-time", phase="inject", **head),
        line(end_s, "skip-time", phase="probe", landed=landed, **head),
        line(end_s, "skip-time", phase="heal-probe", landed=True, **head),
    ]
