"""Answers to writes that the logs contradict: a failed write that was applied, an acknowledged one that never was."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

import numpy as np

from capsize.diagnosis.recorded import row_of
from capsize.diagnosis.traces.circumstances import REACH_NS
from capsize.diagnosis.traces.event_text import entry_text
from capsize.history.columns import FAIL, History
from capsize.history.operation import Operation
from capsize.history.verdict import Anomaly
from capsize.text.formatting import duration, seconds, visible
from capsize.trace.events import Entry, TraceEvent
from capsize.trace.requests import Request, request_ids, session_of
from capsize.trace.seeking_reader import Traces

MAX_OPERATIONS = 40
MAX_FAILED = 12
"""Failed increments that are looked for in the logs, if a counter is too high."""
LoggedEntry = tuple[TraceEvent, Entry]
"""A log entry, and the event that names it."""


def contradicted_response(anomalies: Sequence[Anomaly], traces: Traces) -> str:
    """Return the first write of these anomalies whose answer does not fit its log entry; "" if there is none."""
    requests = [_request(op, traces.history) for anomaly in anomalies for op in _first_operations(anomaly)]
    requests += [request for anomaly in anomalies for request in _failed_increments(anomaly, traces.history)]
    writes = (request for request in requests if request.op.value is not None and request.op.outcome != "info")
    return next(filter(None, (_contradiction(request, traces) for request in writes)), "")


def _first_operations(anomaly: Anomaly) -> list[Operation]:
    return sorted(anomaly.operations, key=lambda op: op.call_ns)[:MAX_OPERATIONS]


def _request(op: Operation, history: History) -> Request:
    row = row_of(op, history)
    return Request(f"p{op.process}'s {visible(op.f, 40)}" if row is None else f"#{row}", op)


def _failed_increments(anomaly: Anomaly, history: History) -> Iterator[Request]:
    if anomaly.name != "double-increment" or "incr" not in history.words:
        return
    columns = history.columns
    if rows := [row for op in _first_operations(anomaly) if (row := row_of(op, history)) is not None]:
        failed = (columns.outcome == FAIL) & (columns.f == history.words.index("incr"))
        failed &= (columns.key == columns.key[rows[0]]) & (columns.call <= columns.ret[rows].max())
        yield from (Request(f"#{row}", history[row]) for row in np.flatnonzero(failed)[-MAX_FAILED:].tolist())


def _contradiction(request: Request, traces: Traces) -> str:
    name, op, node = request.name, request.op, visible(str(request.op.node), 40)
    if op.return_ns is None:
        return ""
    during = traces.between(op.call_ns, op.return_ns, ["client_submit", "client_reply", "apply"])
    ids = request_ids([request], during)
    own = [event for event in during if event.request in ids]
    session = next((session_of(event.extra) for event in own if event.ev == "client_submit"), None)
    other = _applied_at(op.meta.get("log_index"), node, during)
    if session is None or (op.outcome == "ok" and (other is None or other.session == session)):
        return ""
    its = [
        (event, entry)
        for event in traces.between(op.call_ns, op.return_ns + REACH_NS, [session[0]])
        for entry in event.entries()
        if entry.session == session
    ]
    appended, applied = ([(event, entry) for event, entry in its if event.ev == kind] for kind in ("append", "apply"))
    if op.outcome == "fail" and appended and applied:
        traced = next((event.extra.text("outcome") for event in reversed(own) if event.ev == "client_reply"), "fail")
        unlike = f", although its own trace has the outcome {visible(traced, 20)}" if traced != "fail" else ""
        return (
            f"{node} answered {name} with fail after {duration(op.return_ns - op.call_ns)}{unlike}. "
            f"{_stored(appended[0])}, and {applied[0][0].node} applied it at {seconds(applied[0][0].at_ns)}."
        )
    if op.outcome == "fail" or other is None:
        return ""
    replaced = [(event, entry) for event, entry in appended if event.node == node and entry.index == other.index]
    if not replaced or any(entry == replaced[0][1] for _, entry in applied):
        return ""
    return (
        f"{node} answered {name} with ok after it had applied {_position(other)}, which is not this request. "
        f"{_stored(replaced[0])}; no node applied that entry."
    )


def _stored(appended: LoggedEntry) -> str:
    event, entry = appended
    return f"{visible(event.node, 40)} appended it as {_position(entry)} at {seconds(event.at_ns)}"


def _applied_at(index: object, node: str, events: Sequence[TraceEvent]) -> Entry | None:
    entries = (entry for event in events if (event.node, event.ev) == (node, "apply") for entry in event.entries())
    return next((entry for entry in entries if entry.index == index), None)


def _position(entry: Entry) -> str:
    return entry_text([entry.index, entry.term])
