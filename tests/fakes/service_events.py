"""Parts of small histories for the checks on liveness. Times are in seconds.

Unless a test changes them, a stall is suspect after 2 s, its limit is 6 s, the last heal is at 30 s, and the limit
after it is 30 s.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any

from capsize.checker.liveness.progress import check_progress
from capsize.history.columns import History
from capsize.history.verdict import Verdict

S = 10**9
NODES = ("n1", "n2", "n3")
Events = list[dict[str, Any]]
ISOLATED = {"n1": ["n2", "n3"], "n2": ["n1"], "n3": ["n1"]}
STATUSES = {
    "n2": {"role": "leader", "term": 4, "applied_index": 90},
    "n3": {"role": "follower", "term": 4, "leader": "n2", "applied_index": 90},
}


def line(f: str, at_s: float, /, **value: Any) -> Events:
    return [{"time_ns": int(at_s * S), "process": "nemesis", "type": "info", "f": f, "value": value}]


def fault(word: str, targets: Sequence[str], start_s: float, end_s: float, **seen: Any) -> Events:
    does = {"kill": ["restarts"], "bit-flip": ["restarts", "ends", "damages"]}.get(word, [])
    head = {"id": f"{word} {start_s}", "fault": {"fault": word}, "targets": list(targets), "does": does}
    phases = {"intend": start_s, "inject": start_s + 0.01, "probe": start_s + 0.02, "heal": end_s}
    phases["heal-probe"] = end_s + 0.01
    return [
        line(word, at_s, **head, phase=phase, **({"landed": True, "detail": seen} if "probe" in phase else {}))[0]
        for phase, at_s in phases.items()
    ]


def writes(nodes: Iterable[str], start_s: int, end_s: int, outcome: str = "ok") -> Events:
    events: Events = []
    for node in nodes:
        for half in range(2 * start_s, 2 * end_s):
            head = {"process": 1000 * int(node[1]) + half, "f": "write", "key": 1, "value": half, "node": node}
            events.append(head | {"type": "invoke", "time_ns": half * S // 2 + 1})
            events.append(head | {"type": outcome, "time_ns": half * S // 2 + 1000, "result": None})
    return events


def probes(nodes: Iterable[str], start_s: int, end_s: int, **more: Any) -> Events:
    failed = {"outcome": "fail", "error": "no leader is known", "served_as_follower": True}
    return [
        line("write-probe", at_s + 0.5, node=node, call_ns=at_s * S, **(failed | more))[0]
        for node in nodes
        for at_s in range(start_s, end_s)
    ]


def vitals(*times_s: float, **more: Any) -> Events:
    value = {"cpus": 0.9, "fsync_s": 0.01, "down": [], "statuses": STATUSES} | more
    return [line("vitals", at_s, **value)[0] for at_s in times_s]


def judged(*parts: Events, nodes: Sequence[str] = NODES, until_s: int = 30, **terms: Any) -> Verdict:
    events = line("liveness", 0, **({"election_s": 2.0, "declared": True, "recovery_s": 30.0} | terms))
    events += line("phase", until_s, phase="recover") + line("phase", until_s + 40, phase="done")
    events += [event for part in parts for event in part]
    return check_progress(History.from_events(sorted(events, key=lambda event: event["time_ns"])), nodes, ["read"])


def stalled(nodes: Sequence[str] = ("n2", "n3"), **measured: Any) -> Events:
    """Return a load in which no write succeeds from second 5 to 20."""
    failing = writes(nodes, 5, 20, "info") + probes(nodes, 7, 20)
    return writes(NODES, 0, 5) + failing + vitals(8, 12, **measured) + writes(NODES, 21, 30)


CUT = fault("partition", ["n1"], 5, 20, dropped=ISOLATED)


def reads(nodes: Iterable[str], start_s: int, end_s: int, error: str = "") -> Events:
    events = writes(nodes, start_s, end_s, "fail" if error else "ok")
    for event in events:
        event |= {"f": "read", "value": None, "process": event["process"] + 500}
        event |= {"error": error} if event["type"] == "fail" else {}
    return events


def changed(events: Events, **fields: Any) -> Events:
    return [event | fields for event in events]


def history_of(*parts: Events) -> History:
    return History.from_events(sorted((event for part in parts for event in part), key=lambda event: event["time_ns"]))


def outcome(verdict: Verdict) -> str:
    """Return the anomalies with their nodes, such as "node-stalled n3"; else "unknown", "note" or "valid"."""
    if verdict.anomalies:
        return "; ".join(" ".join([anomaly.name, *anomaly.details["nodes"]]) for anomaly in verdict.anomalies)
    if verdict.valid == "unknown":
        return "unknown"
    return "note" if verdict.figures["stalls"] else "valid"
