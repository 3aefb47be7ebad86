"""Explain a stall: what worked, who led, which errors the clients got, and where each node stood."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from capsize.checker.liveness.majorities import CLAIMS, PARTIAL_PARTITION, STALLED_DISK
from capsize.checker.liveness.stall import DID_NOT_RECOVER, LEFT_BEHIND, MAJORITY_STALLED, Stall
from capsize.history.verdict import Anomaly, Facts
from capsize.text.formatting import seconds
from capsize.text.joining import joined

CONDITIONS = {PARTIAL_PARTITION: "a partial partition", STALLED_DISK: "a stalled disk"}


def as_anomaly(stall: Stall) -> Anomaly:
    """Return the anomaly of a stall."""
    lines = [f"{headline(stall)}.", _promise(stall), _leaders(stall), _errors(stall), _standing(stall)]
    details = {"at_s": round(stall.start_ns / 1e9, 3), "nodes": list(stall.nodes), "stall": stall.to_json()}
    facts = Facts(nodes=tuple(stall.nodes), time_ns=stall.start_ns)
    return Anomaly(stall.name, tuple(line for line in lines if line), details=details, facts=facts)


def headline(stall: Stall) -> str:
    """Return what did not happen, for how long, and although what worked."""
    nodes, length = joined(list(stall.nodes)), f"{stall.seconds:.1f} s"
    when = f"during {joined(list(stall.faults))}" if stall.faults else "with all faults healed"
    if stall.name == DID_NOT_RECOVER:
        return f"No write succeeded for {length} after all faults were healed"
    if stall.name == LEFT_BEHIND:
        return f"{nodes} did not reach the leader's index {stall.goal} in {length} after all faults were healed"
    if stall.name == MAJORITY_STALLED:
        return f"No write succeeded for {length} {when}, although {nodes} ran and reached each other"
    return f"{nodes} completed no write for {length} {when}, although other nodes did"


def as_note(stall: Stall, unclaimed: frozenset[str]) -> str:
    """Return a stall that breaks no promise, and what would make it one."""
    if not unclaimed:
        return f"{headline(stall)}; declare election_s, so that capsize can tell a slow election from a stall"
    words = [CONDITIONS[condition] for condition in sorted(unclaimed)]
    claims = [CLAIMS[condition] for condition in sorted(unclaimed)]
    return f"{headline(stall)}; Raft promises nothing with {joined(words)}, unless the system sets {joined(claims)}"


def as_read_note(stall: Stall) -> str:
    """Return a stall of reads alone, with their most frequent error."""
    error, count = next(iter(stall.errors.items()))
    return (
        f"No read succeeded for {stall.seconds:.1f} s from {seconds(stall.start_ns)}, "
        f"although {joined(list(stall.nodes))} took writes; reads got {count:,} × {error}"
    )


def _promise(stall: Stall) -> str:
    parts = [f"It lasted from {seconds(stall.start_ns)} until at least {seconds(stall.end_ns)}"]
    if stall.limit_s is not None:
        parts.append(f"the {'recovery timeout' if stall.final else 'limit'} is {stall.limit_s:g} s")
    if stall.others:
        parts.append(f"the majority was without {joined(list(stall.others))}")
    if stall.conditions:
        parts.append(f"the system claims to serve with {joined([CONDITIONS[word] for word in stall.conditions])}")
    return f"{'; '.join(parts)}."


def _leaders(stall: Stall) -> str:
    if not any("role" in status for status in stall.standing.values()):
        return ""
    leaders = [
        f"{node}{_term(status)}{', outside the majority' if node in stall.others else ''}"
        for node, status in stall.standing.items()
        if status.get("role") == "leader"
    ]
    return f"The leader was {'; also '.join(leaders)}." if leaders else "No node reported that it was the leader."


def _errors(stall: Stall) -> str:
    errors = "; ".join(f"{count:,} × {error}" for error, count in stall.errors.items())
    last = ""
    if stall.last_write_ns:
        node, time_ns = max(stall.last_write_ns.items(), key=lambda item: item[1])
        last = f"The last write of these nodes succeeded at {seconds(time_ns)}, on {node}. "
    return f"{last}Writes got: {errors}." if errors else ""


def _standing(stall: Stall) -> str:
    nodes = [_node(node, status) for node, status in stall.standing.items()]
    silent = [node for node in stall.nodes if node not in stall.standing]
    if nodes and silent:
        nodes.append(f"{joined(silent)} gave no status")
    return f"In the end, {'; '.join(nodes)}." if nodes else ""


def _node(node: str, status: Mapping[str, Any]) -> str:
    parts = [f"{node} was {status.get('role', 'running')}{_term(status)}"]
    if status.get("leader") not in (None, node):
        parts.append(f"leader {status['leader']}")
    for word in ("commit", "applied"):
        if (index := status.get(f"{word}_index")) is not None:
            parts.append(f"{word} index {index}")
    return ", ".join(parts)


def _term(status: Mapping[str, Any]) -> str:
    return "" if status.get("term") is None else f" in term {status['term']}"
