"""Answers to writes that the logs contradict: a failed write that was applied, an acknowledged one that never was."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from capsize.history.json_object import JsonObject
from capsize.report.page.circumstances import Labelled
from capsize.report.page.diagram.recording import Traces
from capsize.report.page.diagram.requests import Request, request_ids, session_of
from capsize.report.page.event_words import entry_text
from capsize.report.page.sequence import Event
from capsize.report.plain import duration, seconds, visible


def contradicted_answers(requests: Sequence[Request], traces: Traces) -> Iterator[Labelled]:
    """Yield a line for the first of these writes whose answer does not fit its log entry."""
    writes = (request for request in requests if request.op.value is not None and request.op.outcome != "info")
    text = next(filter(None, (_fate(request, traces) for request in writes)), "")
    yield "The answer and the log", text


def _fate(request: Request, traces: Traces) -> str:
    name, op = request.name, request.op
    if op.return_ns is None:
        return ""
    during = traces.between(op.call_ns, op.return_ns, ["client_submit", "client_reply", "apply"])
    ids = request_ids([request], during)
    submits = [event for event in during if event.word == "client_submit" and event.request in ids]
    if not submits or (session := session_of(submits[0].extra)) is None:
        return ""
    its = [
        (event, entry) for event in traces.between(op.call_ns, traces.history.last_ns, [session[0]])
        for entry in event.entries if session_of(entry) == session
    ]  # fmt: skip
    appended, applied = ([pair for pair in its if pair[0].word == word] for word in ("append", "apply"))
    node = visible(str(op.node), 40)
    if not appended:
        return ""
    if op.outcome == "fail" and applied:
        replies = [event for event in during if event.word == "client_reply" and event.request in ids]
        traced = visible(replies[-1].extra.text("outcome"), 20) if replies else ""
        unlike = f", although its own trace has the outcome {traced}" if traced not in ("", "fail") else ""
        return (
            f"{node} answered {name} with fail after {duration(op.return_ns - op.call_ns)}{unlike}. "
            f"{_stored(*appended[0])}, and {applied[0][0].node} applied it at {seconds(applied[0][0].at_ns)}."
        )
    other = _applied_at(op.meta.get("log_index"), node, during) if op.outcome == "ok" else None
    if other is None or session_of(other) == session:
        return ""
    own = [(event, entry) for event, entry in appended if event.node == node and entry.get("i") == other.get("i")]
    if not own or any(entry == own[0][1] for _, entry in applied):
        return ""
    return (
        f"{node} answered {name} with ok after it had applied {_place(other)}, which is not this request. "
        f"{_stored(*own[0])}; no node applied that entry."
    )


def _stored(append: Event, entry: JsonObject) -> str:
    return f"{visible(append.node, 40)} appended it as {_place(entry)} at {seconds(append.at_ns)}"


def _applied_at(index: object, node: str, events: Sequence[Event]) -> JsonObject | None:
    entries = (entry for event in events if (event.node, event.word) == (node, "apply") for entry in event.entries)
    return next((entry for entry in entries if entry.get("i") == index), None)


def _place(entry: JsonObject) -> str:
    return entry_text([entry.get("i"), entry.get("t")])
