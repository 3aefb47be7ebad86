"""The clients' operations in a diagram: which events of the traces belong to operation #N."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple

import numpy as np

from capsize.history.columns import History
from capsize.history.json_object import JsonObject
from capsize.history.operation import Operation
from capsize.text.formatting import answer_text, middle_out, name_text, value_text, visible
from capsize.trace.events import TraceEvent
from capsize.trace.marks import Mark, mark_of
from capsize.trace.replay import LATEST

MAX_OPEN = 200
"""Operations that were called last before a request are compared with it."""


class Request(NamedTuple):
    """An operation with its name, such as "#93"; `wrong`: the anomaly calls its response wrong."""

    name: str
    op: Operation
    wrong: bool = False


def request_ids(requests: Sequence[Request], events: Sequence[TraceEvent]) -> dict[str, Request]:
    """Return the operations by the ids that the nodes gave them, also when they were sent again.

    A trace does not have the number of an operation. So an id counts only if no other one fits: the node received the
    request at the very time of the call, or gave the same answer between call and return.
    """
    submits = [event for event in events if event.ev == "client_submit" and event.request]
    replies = {event.request: event for event in events if event.ev == "client_reply"}
    ids: dict[str, Request] = {}
    for request in requests:
        op = request.op
        alike = [event for event in submits if _asks_for(op, event)]
        its = [event for event in alike if event.at_ns == op.call_ns]
        if len(its) != 1:
            its = [event for event in alike if _answers(op, replies.get(event.request))]
        if len(its) == 1:
            session = session_of(its[0].extra)
            tries = [event for event in alike if event is its[0] or (session and session_of(event.extra) == session)]
            ids |= {event.request: request for event in tries}
    return ids


def _asks_for(op: Operation, submit: TraceEvent) -> bool:
    asked = submit.extra
    same_value = "value" not in asked or value_text(asked["value"]) == value_text(op.value)
    return (asked.get("f"), asked.get("key")) == (op.f, op.key) and same_value and submit.at_ns >= op.call_ns


def _answers(op: Operation, reply: TraceEvent | None) -> bool:
    if reply is None or op.outcome != "ok" or op.return_ns is None or reply.extra.get("outcome") != "ok":
        return False
    index = reply.extra.get("index")
    return reply.node == op.node and reply.at_ns <= op.return_ns and op.meta.get("log_index", index) == index


def session_of(named: JsonObject) -> tuple[str, str] | None:
    """Return the client's session and the number of its request; see `Entry.session`."""
    return (named.text("cid"), named.text("seq")) if named.get("cid") else None


def sessions_of(ids: Mapping[str, Request], events: Sequence[TraceEvent]) -> dict[tuple[str, str], Request]:
    """Return the operations by the session and number that their log entries carry."""
    submits = (event for event in events if event.ev == "client_submit" and event.request in ids)
    return {session: ids[event.request] for event in submits if (session := session_of(event.extra))}


def appended(event: TraceEvent, sessions: Mapping[tuple[str, str], Request]) -> dict[int, str]:
    """Return the names of the operations whose entries an event appends, by their indices."""
    entries = ((entry.index, entry.session) for entry in event.entries() if event.ev == "append")
    return {index: sessions[session].name for index, session in entries if index and session and session in sessions}


def open_requests(history: History, events: Sequence[TraceEvent], ids: Collection[str]) -> list[Request]:
    """Return the operations that may be the requests with these ids."""
    requests: dict[int, Request] = {}
    for submit in (event for event in events if event.ev == "client_submit" and event.request in ids):
        for row in np.flatnonzero(history.columns.call_ns <= submit.at_ns)[-MAX_OPEN:].tolist():
            op = history[row]
            if _asks_for(op, submit) and op.call_ns >= events[0].at_ns:
                requests[row] = Request(f"#{row}", op)
    return list(requests.values())


def named_mark(event: TraceEvent, rank: int, ids: Mapping[str, Request]) -> Mark:
    """Return the mark of an event with the name of the operation that it belongs to."""
    request = ids.get(event.request)
    if request is None:
        return mark_of(event, rank)
    name, kind = request.name, event.message.text("type")
    mark = mark_of(event, rank, name)
    if event.ev == "client_submit":
        return replace(mark, kind="client", text=f"receives {name}: {_asked(request)}")
    if event.ev == "client_reply":
        return replace(mark, kind="client")
    if event.ev == "read_served" or kind == "FWR":
        return mark
    if kind == "FW":
        return replace(mark, text=f"forwarded {name}")
    return replace(mark, text=f"{mark.text} for {name}")


def client_marks(
    requests: Sequence[Request], events: Sequence[TraceEvent], ids: Mapping[str, Request]
) -> Iterator[Mark]:
    """Yield where each operation reached a node, or else its call, and its answer."""
    answered = {(op.node, op.return_ns): op.ret or 0 for _, op, _ in requests}
    for request in requests:
        name, op, node = request.name, request.op, str(request.op.node or "")
        its = [event for event in events if ids.get(event.request) is request]
        submits = [event for event in its if event.ev == "client_submit"]
        for event in submits:
            text = f"receives {name} again" if event is not submits[0] else f"receives {name}: {_asked(request)}"
            yield Mark(event.at_ns, event.node, "client", text, order=event.order)
        if not submits:
            order = (LATEST, op.call) if answered.get((op.node, op.call_ns), LATEST) < op.call else (0, 0)
            yield Mark(op.call_ns, node, "client", f"{name} is called: {_asked(request)}", order=order)
        if op.return_ns is not None:
            replies = (e.order for e in its if (e.ev, e.node, e.at_ns) == ("client_reply", node, op.return_ns))
            order = next(replies, (LATEST, op.ret or 0))
            yield Mark(op.return_ns, node, "client", _answer(request), offending=request.wrong, order=order)


def _asked(request: Request) -> str:
    op = request.op
    words = visible(op.f, 20), name_text(op.key, 16), "" if op.value is None else answer_text(op.value, 200)
    return middle_out(" ".join(filter(None, words)), 32)


def _answer(request: Request) -> str:
    name, op = request.name, request.op
    if op.outcome != "ok":
        return f"{name} fails" if op.outcome == "fail" else f"{name} ends without a result"
    if op.result is None and (op.value is not None or op.f in ("acquire", "release", "delete")):
        return f"{name} returns ok"
    return f"{name} returns {middle_out(answer_text(op.result, 200), 28)}"
