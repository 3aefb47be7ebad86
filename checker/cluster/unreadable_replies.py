"""Replies that say "success", but that the client cannot parse, although it understands the server otherwise.

    unreadable-reply   such a reply is no text, or it is all that the cluster answers for a key

A client reports the reply as unknown (`history/unknown_replies.py`), because it may be the server's way to write a
value, an absent key or a refusal. The history can rule these out. The form of the answer is known if the client has
understood such an answer. A refusal is text, and a cluster without faults must not refuse a key for long.
"""

import re
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence

import numpy as np

from capsize.checker.checker import safety_verdict
from capsize.checker.cluster.trouble import trouble_between
from capsize.checker.liveness.limits import Limits, ns
from capsize.history.cluster import rollbacks
from capsize.history.cluster.active_faults import ActiveFault, faults_between
from capsize.history.cluster.fault_table import STEP
from capsize.history.cluster.roster import END_NS
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import OK, History
from capsize.history.operation import Operation, Value
from capsize.history.unknown_replies import unknown_reply
from capsize.history.verdict import Anomaly, Facts, Verdict
from capsize.text.formatting import duration, seconds

NAME, ANOMALY = "replies", "unreadable-reply"
SUCCESS = re.compile(r"(200|OK:)( |$)")
"""The status of HTTP or gRPC at the start of a quoted reply."""
NO_TEXT = re.compile("[\x00-\x08\x0e-\x1a\x1c-\x1f\x7f\ufffd]")
"""Control characters but spaces and ESC, and what clients put in place of invalid UTF-8."""
WORD = re.compile(r"[A-Za-z]{2,}")
SHARE_OF_LIMIT = 0.9
"""A test asks until a limit is over, so its first and its last request lie a little closer together."""
GAP_SHARE = 1 / 3
"""After this share of the limit, a reply says nothing about the cluster any more."""
MAX_ANOMALIES, MAX_QUOTED = 5, 200


def check_unreadable_replies(
    history: History, nodes: Collection[str], reads: Collection[str], *, is_map: bool, has_timers: bool
) -> Verdict | None:
    """Return an invalid verdict if replies are garbage, and otherwise None. `nodes` take clients; `reads` only read.

    With `is_map`, `write`, `put` and `cas` store their values. With `has_timers`, objects also change by themselves.
    """
    failed = history.take(np.flatnonzero(history.columns.outcome != OK))
    unreadable = [op for op in failed if _reply(op) is not None]
    if not unreadable:
        return None
    operations = list(history)
    anomalies = [*_binary(unreadable, operations)]
    timeline = Timeline.of(history)
    if not anomalies and not has_timers and not timeline.lines(rollbacks.WORD):
        anomalies += _lasting(operations, timeline, nodes, reads, is_map=is_map)
    return safety_verdict(NAME, anomalies[:MAX_ANOMALIES]) if anomalies else None


def _reply(op: Operation) -> str | None:
    """Return the reply to an operation if it says "success", and the client did not understand it."""
    reply = unknown_reply(op.error)
    return reply.text if reply is not None and SUCCESS.match(reply.text) else None


def _is_binary(reply: str) -> bool:
    """Return whether a reply is no text. A refusal may have an accent or a colour code, or be padded with NULs."""
    body = SUCCESS.sub("", reply, count=1)
    letters = sum(map(len, WORD.findall(body)))
    return NO_TEXT.search(body) is not None and letters <= len(NO_TEXT.findall(re.sub(r"(.)\1+$", r"\1", body)))


def _binary(unreadable: Sequence[Operation], operations: Sequence[Operation]) -> Iterator[Anomaly]:
    """Yield the first reply of each key that is no text, if others of its operation had a result."""
    understood = {op.f: op for op in reversed(operations) if op.outcome == "ok" and op.result is not None}
    first = {op.key: op for op in reversed(unreadable) if op.f in understood and _is_binary(_reply(op) or "")}
    for op in sorted(first.values(), key=lambda op: op.call_ns):
        yield _anomaly(op, understood[op.f], "That is no text, so it is neither a value nor a refusal.")


def _lasting(
    operations: Sequence[Operation], timeline: Timeline, nodes: Collection[str], reads: Collection[str], *, is_map: bool
) -> Iterator[Anomaly]:
    """Yield each query that got only unreadable replies for as long as a stall, although its form was known."""
    values = {type(op.result): op for op in operations if is_map and op.f in reads and op.outcome == "ok"}
    by_key: dict[Value, list[Operation]] = defaultdict(list)
    for op in operations:
        by_key[op.key].append(op)
    faults, gap_ns = _faults(timeline), ns(GAP_SHARE * Limits.of(timeline).node_s)
    for of_key in by_key.values():
        for query in dict.fromkeys((op.f, op.value) for op in of_key if op.f in reads and _reply(op) is not None):
            asked = [op for op in of_key if (op.f, op.value) == query]
            for first, last in _stretches(asked, faults, nodes, gap_ns):
                if not _is_stall(first.call_ns, last.call_ns, operations, timeline):
                    continue
                earlier = [op for op in of_key if op.call_ns <= (last.return_ns or END_NS) and op.outcome != "fail"]
                commands = [op for op in earlier if op.f not in reads]
                answered = [op for op in earlier if (op.f, op.value) == query]
                if understood := _same_answer(answered, commands) or _stored_value(first, commands, values):
                    lasted = duration(last.call_ns - first.call_ns)
                    why = f"No node did better for {lasted} without a fault, so the data is damaged, lost or refused."
                    yield _anomaly(first, understood, why)
                    break


def _faults(timeline: Timeline) -> list[ActiveFault]:
    """Return the faults without the scenarios and steps around them."""
    return [fault for fault in timeline.landed() if fault.facts is not STEP]


def _stretches(
    asked: Sequence[Operation], faults: Sequence[ActiveFault], nodes: Collection[str], gap_ns: int
) -> Iterator[tuple[Operation, Operation]]:
    """Yield the first and the last of each dense series of unreadable replies, during which all nodes were asked."""
    for series in _unanswered(asked, faults):
        calls_ns = [sorted(op.call_ns for op in series if op.node == node) for node in nodes]
        stretches: list[tuple[Operation, Operation]] = []
        for op in series:
            if _reply(op) is not None and all(_is_near(each, op.call_ns, gap_ns) for each in calls_ns):
                goes_on = stretches and op.call_ns - stretches[-1][1].call_ns <= gap_ns
                stretches.append((stretches.pop()[0] if goes_on else op, op))
        yield from stretches


def _unanswered(asked: Sequence[Operation], faults: Sequence[ActiveFault]) -> Iterator[list[Operation]]:
    """Yield each series of requests that no answer and no fault interrupts."""
    series: list[Operation] = []
    for op in asked:
        if series and (op.outcome == "ok" or faults_between(faults, series[0].call_ns, op.call_ns)):
            yield series
            series = []
        if op.outcome != "ok":
            series.append(op)
    yield series


def _is_near(times_ns: Sequence[int], time_ns: int, gap_ns: int) -> bool:
    return bisect_left(times_ns, time_ns - gap_ns) < bisect_left(times_ns, time_ns + gap_ns)


def _is_stall(start_ns: int, end_ns: int, operations: Sequence[Operation], timeline: Timeline) -> bool:
    """Return whether a time without faults is longer than a sound cluster may refuse a key."""
    limits = Limits.of(timeline)
    if end_ns - start_ns < SHARE_OF_LIMIT * ns(limits.node_s) or trouble_between(timeline, start_ns, end_ns):
        return False
    healed_ns = max((fault.end_ns or 0 for fault in faults_between(_faults(timeline), 0, start_ns)), default=0)
    has_served = any(op.outcome == "ok" and healed_ns <= op.call_ns <= end_ns for op in operations)
    return has_served or end_ns - start_ns >= SHARE_OF_LIMIT * ns(limits.cluster_s)


def _same_answer(answered: Sequence[Operation], commands: Sequence[Operation]) -> Operation | None:
    """Return the last answer to a query, if no command can have changed it."""
    if answered and all(op.return_ns is not None and op.return_ns < answered[-1].call_ns for op in commands):
        return answered[-1]
    return None


def _stored_value(read: Operation, commands: Sequence[Operation], values: Mapping[type, Operation]) -> Operation | None:
    """Return a read of a like value, if the key must hold a value of a type that the client has understood."""
    written = [op.value[1] if op.f == "cas" and isinstance(op.value, tuple) else op.value for op in commands]
    is_known = all(op.f in ("write", "put", "cas") for op in commands) and {*map(type, written)} <= values.keys()
    is_there = any(op.f != "cas" and op.return_ns is not None and op.return_ns < read.call_ns for op in commands)
    return values[type(written[0])] if is_known and is_there and None not in written else None


def _anomaly(op: Operation, understood: Operation, why: str) -> Anomaly:
    reply = (_reply(op) or "")[:MAX_QUOTED]
    because = (
        f"{op.node} answered {_request(op)} with {reply!r}, which the client cannot parse.",
        f"The client understood the answer to {_request(understood)}.",
        why,
    )
    facts = Facts(nodes=(str(op.node),), time_ns=op.call_ns)
    return Anomaly(ANOMALY, because, key=op.key, details={"reply": reply}, facts=facts)


def _request(op: Operation) -> str:
    return f"{op.f} of key {op.key!r} at {seconds(op.call_ns)}"
