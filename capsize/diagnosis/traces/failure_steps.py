"""The steps that show a crash or a stall."""

from collections.abc import Iterator
from dataclasses import replace

from capsize.checker.liveness.stall import KEY_STALLED, LEFT_BEHIND, READS_STALLED
from capsize.diagnosis.traces.circumstances import ROUNDED_NS, at_its_start
from capsize.diagnosis.traces.event_text import state_text
from capsize.diagnosis.traces.step import FailureStep, step_of
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Anomaly, facts_of
from capsize.text.formatting import visible
from capsize.trace.events import TraceEvent
from capsize.trace.nearby_events import SAME_INSTANT, SECOND_NS, Trail
from capsize.trace.outages import outage_at
from capsize.trace.replay import LATEST


def crash_steps(anomaly: Anomaly, trail: Trail) -> Iterator[FailureStep]:
    """Yield the end of a server, and its last sync and last event before that."""
    node, at_ns = visible(JsonObject(anomaly.details).text("node")), facts_of(anomaly).time_ns
    if at_ns is None:
        return
    if at_its_start(node, at_ns, trail.traces):
        yield FailureStep(node, at_ns, "violation", "cannot start again: it stops at once")
        if node not in outage_at(trail.traces.outages, at_ns - 1_000_000).down:  # the time may be rounded
            yield FailureStep(node, at_ns, "context", "is ended and started again", order=(LATEST, 0))
    else:
        yield FailureStep(node, at_ns, "violation", "has stopped by itself")
    end_ns = at_ns + ROUNDED_NS
    if sync := trail.until(node, end_ns, lambda event: event.ev == "persist"):
        yield replace(step_of(sync, "context"), facts="its last sync before that")
    if last := trail.until(node, end_ns, bool):
        has_snapshot = last.state.base is not None and last.state.base[0] > 0
        state = state_text(last, "last", "base") if has_snapshot else state_text(last, "last")
        yield replace(step_of(last, "context"), facts="; ".join(filter(None, ["its last event before that", state])))
    if arrival := trail.until(node, end_ns, _acknowledges_too_much, SECOND_NS):
        yield replace(step_of(arrival, "proof"), facts=f"more than it has sent: {state_text(arrival, 'last')}")
        if sent := trail.sending(arrival):
            request = trail.before(sent, lambda event: event.ev == "recv", SAME_INSTANT)
            yield from (step_of(event, "context") for event in (request, sent) if event)


def _acknowledges_too_much(arrival: TraceEvent) -> bool:
    """Return whether a leader receives an acknowledgement of its own term for entries that it does not have."""
    message, state = arrival.message, arrival.state
    if (arrival.ev, message.get("type"), message.get("term"), state.role) != ("recv", "AER", state.term, "L"):
        return False
    return bool(message.get("ok")) and state.last is not None and (message.whole("idx") or 0) > state.last[0]


def stall_steps(stall: JsonObject) -> Iterator[FailureStep]:
    """Yield the last write of each stalled node, and where each node stood when the stall was last seen."""
    end_ns, standing, stalled = stall.whole("end_ns") or 0, stall.child("standing"), stall.texts("nodes")
    for node in dict.fromkeys([*stalled, *standing]):
        if (written_ns := stall.child("last_write_ns").whole(node)) is not None:
            yield FailureStep(node, written_ns, "context", "acknowledges its last write")
        indexes = ((name, standing.child(node).whole(f"{name}_index")) for name in ("commit", "applied"))
        facts = ", ".join(f"{name} {index}" for name, index in indexes if index is not None)
        if node in stalled:
            yield FailureStep(node, end_ns, "violation", _still(stall), facts)
        else:
            yield FailureStep(node, end_ns, "proof", "runs", facts)


def _still(stall: JsonObject) -> str:
    """Return what a stalled node does not do."""
    if stall.whole("goal") is not None:
        return "is still behind"
    if operation := stall.text("operation"):
        return f"still serves no {operation} of this key" if "key" in stall else f"still serves no {operation}"
    texts = {
        LEFT_BEHIND: "still gives no status",
        READS_STALLED: "still answers no read",
        KEY_STALLED: "still takes no write of this key",
        "request-unanswered": "has not answered the request",
        "election-late": "had no leader until now",
        "change-unfinished": "has not finished the change of members",
        "promise-broken": "has broken a promise of the library",
    }
    return texts.get(stall.text("name"), "still takes no write")
