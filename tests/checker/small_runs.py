"""Small runs in words: one happening after the other, a second apart."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from capsize.checker.cluster.crashed import check_crashes
from capsize.checker.cluster.health import Health
from capsize.checker.cluster.readmission import check_readmission
from capsize.history.columns import History
from capsize.history.verdict import Verdict, merge
from capsize.nemesis.faults.membership import RemoveMember
from capsize.nemesis.faults.partition import Partition
from capsize.nemesis.faults.process import Kill

NODES = ("n1", "n2")
PHASES = ("load", "recover", "not-recovered", "final", "interrupted", "done")
FAULTS = {"kill": Kill, "cut": Partition, "remove": RemoveMember}
"""The page's word -> the fault."""


def judged(words: Sequence[str]) -> Verdict:
    """Return what health and the crashes say of a run."""
    kinds = [word.split()[0] for word in words if word.split()[0] in FAULTS]
    history = History.from_events(
        [event for number, word in enumerate(words) for event in _events(number, word, words)]
    )
    health = Health(list(dict.fromkeys(kinds)), NODES).check(history)
    return merge("run", [health, check_crashes(history), check_readmission(history)])


def _events(number: int, word: str, words: Sequence[str]) -> list[dict[str, Any]]:
    parts = word.split()
    time_ns = number * 10**9
    if word in PHASES:
        return [_nemesis(time_ns, "phase", {"phase": word})]
    if word == "stood-still":
        return [_nemesis(time_ns, word, {"for_s": 15.0})]
    if word == "starved":
        return [_nemesis(time_ns, word, {"node": "n1", "cpus": 0.04})]
    if parts[0] in FAULTS:
        return _fault(number, *parts)
    node = parts[0]
    if parts[1] == "lost":
        return [_nemesis(time_ns, "nemesis", {"id": -1, "phase": "error", "detail": {"error": f"{node} was lost"}})]
    if parts[1] == "ended":
        return [_nemesis(time_ns, "crash", {"node": node, "code": int(parts[2]), "last_words": "panic"})]
    final = "final" in words[:number]
    head = {"process": number, "f": parts[1], "node": node, "key": 1}
    invoke = head | {"type": "invoke", "time_ns": time_ns} | ({"final": True} if final else {})
    if parts[1] == "write":
        given = {"value": int(parts[2])}
        return [invoke | given, head | given | {"type": parts[3], "time_ns": time_ns + 1, "result": None}]
    failed = parts[2] in ("fail", "refused", "broke")
    result = None if failed or parts[2] == "-" else int(parts[2])
    done = head | {"type": "fail" if failed else "ok", "time_ns": time_ns + 1, "result": result}
    return [invoke, done | ({"meta": {parts[2]: True}} if parts[2] in ("refused", "broke") else {})]


def _fault(number: int, word: str, node: str, outcome: str) -> list[dict[str, Any]]:
    told = {"id": number, "kind": word, "targets": [node], "does": sorted(FAULTS[word].does or ())}
    phases: list[dict[str, Any]] = [{"phase": "intend"}]
    if outcome == "skipped":
        phases = [{"phase": "skip", "detail": {"reason": "nobody leads"}}]
    elif outcome == "failed":
        phases += [{"phase": "error", "detail": {"error": "half-way"}}]
    else:
        phases += [{"phase": "probe", "landed": outcome in ("landed", "stranded", "rejected")}]
        phases += [{"phase": "heal-probe", "landed": outcome not in ("stranded", "rejected")}]
    if outcome == "rejected":
        phases += [{"phase": "error", "detail": {"error": "not healed"}}]
    lines = [_nemesis(number * 10**9 + place, word, told | phase) for place, phase in enumerate(phases)]
    refused = {"node": node, "leader": "n2", "error": "too many members", "tried_s": 30.0, "down": []}
    return lines + [_nemesis(number * 10**9 + 9, "member-refused", refused)] * (outcome == "rejected")


def _nemesis(time_ns: int, f: str, value: dict[str, Any]) -> dict[str, Any]:
    return {"time_ns": time_ns, "process": "nemesis", "type": "info", "f": f, "value": value}
