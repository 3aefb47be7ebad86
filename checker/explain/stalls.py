"""Explain a stall: what worked, who led, which errors the clients got, and where each node stood."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from capsize.checker.liveness.assumptions import Assumption
from capsize.checker.liveness.limits import CLAIMS, PARTIAL_PARTITION, STALLED_DISK
from capsize.checker.liveness.stall import (
    DID_NOT_RECOVER,
    KEY_STALLED,
    LEFT_BEHIND,
    MAJORITY_STALLED,
    OPERATION_STALLED,
    READS_STALLED,
    Stall,
)
from capsize.checker.models.model import plain
from capsize.history.cluster.by_group import in_group
from capsize.history.operation import freeze
from capsize.history.verdict import Anomaly, Facts
from capsize.text.formatting import seconds
from capsize.text.joining import joined

CONDITIONS = {PARTIAL_PARTITION: "a partial partition", STALLED_DISK: "a stalled disk"}
ASSUMPTIONS: dict[str, str] = {
    Assumption.FOLLOWERS_SERVE: (
        "capsize inferred from the load that followers serve; if one may refuse, let the client answer not_leader"
    ),
    Assumption.NEVER_REFUSED: (
        "capsize inferred from the load that a healthy server accepts this request; if it may refuse, let the client "
        "answer ok with the refusal as the result"
    ),
    Assumption.ALL_VOTE: "capsize inferred which nodes vote; if it is wrong, add the hook `members` to the adapter",
    Assumption.NO_SHARED_STATE: (
        "capsize assumed that the clients share no stale state, because the adapter did not work in a new process"
    ),
}


def as_anomaly(stall: Stall) -> Anomaly:
    """Return the anomaly of a stall."""
    lines = [f"{headline(stall)}.", _promise(stall), _leaders(stall), _errors(stall), _standing(stall)]
    lines[2:2] = [f"{ASSUMPTIONS[name]}." for name in stall.assumes if name in ASSUMPTIONS]
    details = {"at_s": round(stall.start_ns / 1e9, 3), "nodes": list(stall.nodes), "stall": stall.to_json()}
    facts = Facts(nodes=tuple(stall.nodes), time_ns=stall.start_ns)
    return in_group(
        Anomaly(stall.name, tuple(line for line in lines if line), details=details, facts=facts), stall.group
    )


def headline(stall: Stall) -> str:
    """Return what did not happen, for how long, and although what worked."""
    nodes, length, when = joined(list(stall.nodes)), f"{stall.seconds:.1f} s", _when(stall)
    if stall.group is not None:
        length += f" in group {stall.group}"
    if stall.name == DID_NOT_RECOVER:
        return f"No write succeeded for {length} {when}"
    if stall.name == LEFT_BEHIND and stall.goal is None:
        return f"{nodes} gave no status for {length} {when}, although other nodes took writes"
    if stall.name == LEFT_BEHIND:
        return f"{nodes} did not reach the leader's index {stall.goal} in {length} {when}"
    if stall.name == MAJORITY_STALLED:
        worked = "ran and reached each other" if len(stall.nodes) > 1 else "ran, the only voter"
        return f"No write succeeded for {length} {when}, although {nodes} {worked}"
    key, operation = plain(freeze(stall.key)), stall.operation or "write"
    if stall.name == READS_STALLED:
        of_key = "" if stall.key is None else f" of key {key}"
        return f"{nodes} answered no {stall.operation or 'read'}{of_key} for {length} {when}, although writes succeeded"
    if stall.name == KEY_STALLED:
        through = f" through {nodes}" if len(stall.nodes) == 1 else ""
        others = "did" if operation == "write" else "took writes"
        return f"Key {key} took no {operation}{through} for {length}, although other keys {others}"
    if stall.name == OPERATION_STALLED:
        return f"No {operation} succeeded for {length} {when}, although it had succeeded before"
    return f"{nodes} completed no {operation} for {length} {when}, although other nodes did"


def as_note(stall: Stall, claims: frozenset[str]) -> str:
    """Return a stall that breaks no promise, and why it does not."""
    if unclaimed := sorted(set(stall.conditions) - claims):
        words, attributes = [CONDITIONS[word] for word in unclaimed], [CLAIMS[word] for word in unclaimed]
        why = f"Raft promises nothing with {joined(words)}, unless the system sets {joined(attributes)}"
    elif stall.limit_s is None and stall.faults:
        return f"{headline(replace(stall, name=DID_NOT_RECOVER))}; capsize demands no service then"
    elif stall.limit_s is None:
        why = "it was still catching up"
    else:
        why = f"that is within the limit of {stall.limit_s:g} s"
    if stall.name == READS_STALLED and stall.errors:
        error, count = next(iter(stall.errors.items()))
        why = f"reads got {count:,} × {error}; {why}"
    return f"{headline(stall)}; {why}"


def _when(stall: Stall) -> str:
    """Return which faults lasted all the time. Without any, nodes may still be lost: crashed, damaged, or for good."""
    if stall.across:
        return f"across {joined(list(stall.across))}"
    if stall.faults:
        return f"during {joined(list(stall.faults))}"
    if stall.others:
        return f"while {joined(list(stall.others))} {'was' if len(stall.others) == 1 else 'were'} out of service"
    if stall.unhealed:
        return f"with {joined(list(stall.unhealed))} not healed"
    return "after all faults were healed" if stall.name in (DID_NOT_RECOVER, LEFT_BEHIND) else "with all faults healed"


def _promise(stall: Stall) -> str:
    parts = [f"It lasted from {seconds(stall.start_ns)} until at least {seconds(stall.end_ns)}"]
    if stall.limit_s is not None:
        setting = "" if stall.setting is None else f" ({stall.setting})"
        parts.append(f"the limit is {stall.limit_s:g} s{setting}")
    if stall.others and stall.faults:
        parts.append(f"the majority was without {joined(list(stall.others))}")
    if stall.conditions:
        parts.append(f"the system claims to serve with {joined([CONDITIONS[word] for word in stall.conditions])}")
    if stall.after is not None and stall.after_ns is not None:
        hit = stall.nodes[0] if len(stall.nodes) == 1 else "one of these nodes"
        parts.append(f"the last earlier fault on {hit} was {stall.after}, healed at {seconds(stall.after_ns)}")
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
    return f"{last}{'Reads' if stall.name == READS_STALLED else 'Writes'} got: {errors}." if errors else ""


def _standing(stall: Stall) -> str:
    nodes = [_node(node, status) for node, status in stall.standing.items()]
    silent = [node for node in stall.nodes if node not in stall.standing]
    if nodes and silent and stall.group is None:  # other nodes need not have a replica of the group
        nodes.append(f"{joined(silent)} gave no status")
    return f"In the end, {'; '.join(nodes)}." if nodes else ""


def _node(node: str, status: Mapping[str, Any]) -> str:
    parts = [f"{node} was {status.get('role', 'running')}{_term(status)}"]
    if status.get("leader") not in (None, "", node):
        parts.append(f"leader {status['leader']}")
    for word in ("commit", "applied"):
        if (index := status.get(f"{word}_index")) is not None:
            parts.append(f"{word} index {index}")
    return ", ".join(parts)


def _term(status: Mapping[str, Any]) -> str:
    return "" if status.get("term") is None else f" in term {status['term']}"
