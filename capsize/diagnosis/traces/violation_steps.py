"""The steps that show a violated invariant: the events that prove it, and those that led to it."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from string import ascii_uppercase

from capsize.diagnosis.traces.apply import OF_DATA
from capsize.diagnosis.traces.circumstances import command_of, is_replayed
from capsize.diagnosis.traces.event_text import entries_text, index_of, state_text, went_back
from capsize.diagnosis.traces.step import FailureStep, step_of
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Anomaly, facts_of
from capsize.text.formatting import duration, visible
from capsize.trace.events import ROLES, STARTS, TraceEvent
from capsize.trace.nearby_events import NEAR_NS, SAME_INSTANT, SECOND_NS, Trail

MAX_VOTES = 4
LATE_NS = 20_000_000
OF_DISKS = frozenset({"promised-before-durable", "forgot-a-promise", "ran-backwards"})
SEEN_LATER = frozenset({"ignored-a-newer-term"})
"""The first event violated the invariant; the last one only shows that."""
OF_ROUNDS = frozenset({"unsafe-read", "lease-broken"})


def violation_steps(anomaly: Anomaly, events: Sequence[TraceEvent], trail: Trail) -> Iterator[FailureStep]:
    """Yield the steps for these events of an anomaly, in no order."""
    name = anomaly.name
    letters = dict(zip(facts_of(anomaly).hashes, ascii_uppercase, strict=False))  # as the summary calls them
    violation = events[0 if name in SEEN_LATER else -1]
    context = _leading_to(violation, name, events[0], trail)
    for event in (*events, *context):
        step = step_of(event, "violation" if event is violation else "proof" if event in events else "context")
        if event.ev == "config":
            step = replace(step, facts=state_text(event, "last", "commit"))
        if event.ev == "recv" and (sent := trail.sending(event)):
            yield step_of(sent, "context")
            if violation.ev == "client_reply" and (
                stepped_down := trail.before(sent, lambda other: other.ev == "become_follower", SAME_INSTANT)
            ):
                yield step_of(stepped_down, "context")
            step = _with_delivery(step, event, sent, trail)
        number = (event.message or event.extra).whole("round")
        if name in OF_ROUNDS and number is not None:
            step = replace(step, text=f"{step.text}, round {number}")
        ran_backwards = event is violation and name == "ran-backwards" and event.ev not in STARTS
        if ran_backwards and (change := went_back(events[0], event)):
            step = replace(step, text=change, facts=f"first seen when it {step.text}")
        if name == "state-machines-differ" and event.h in letters:
            step = replace(step, facts="; ".join([f"state hash {letters[event.h]}", *_effect(event, trail)]))
        if event.ev == "apply" and len(event.entries()) == 1:
            step = _with_command(step, event, events[0].at_ns, trail)
        yield step
    yield from _copies(JsonObject(anomaly.details), violation, trail)
    last = trail.before(violation, bool) if violation.ev in STARTS else None
    if last is not None and index_of(last.state.base) > index_of(violation.state.base):
        yield replace(step_of(last, "context"), facts=f"its last event before the restart; {state_text(last, 'base')}")


def _with_delivery(step: FailureStep, arrival: TraceEvent, sent: TraceEvent, trail: Trail) -> FailureStep:
    """Return the step of an arrival, with a remark if the message is a duplicate or late."""
    if trail.came_before(arrival, sent):
        step = replace(step, text=f"{step.text}, the same message again")
    if (delay_ns := arrival.at_ns - sent.at_ns) >= LATE_NS:
        step = replace(step, facts=", ".join(filter(None, (f"sent {duration(delay_ns)} earlier", step.facts))))
    return step


def _with_command(step: FailureStep, applied: TraceEvent, first_ns: int, trail: Trail) -> FailureStep:
    """Return the step of an applied entry with its command, the node's role, and whether a restart replayed it."""
    entry, start = applied.entries()[0], trail.before(applied, lambda event: event.ev in STARTS)
    how: list[str] = []
    if role := ROLES.get(applied.state.role or ""):
        how.append(f"as {role}")
    if start is not None and is_replayed(applied, start, trail.traces):
        how.append("replayed after a restart from its log")
        if index_of(start.state.last) == entry.index:
            how.append("whose last entry it was")
    command = command_of(entry, first_ns, trail.traces)
    text = f"{entries_text(applied)}: {command}" if command else step.text
    return replace(step, text=text, facts="; ".join(filter(None, (", ".join(how), step.facts))))


def _leading_to(violation: TraceEvent, name: str, first: TraceEvent, trail: Trail) -> list[TraceEvent]:
    """Return what the node had received, synced or restarted with."""
    kind = violation.ev
    events: list[TraceEvent | None] = []
    if kind == "become_leader":
        events += _election(violation, trail)
    elif kind not in (*STARTS, "recv") and name not in OF_DATA:
        events.append(trail.before(violation, lambda event: event.ev in ("recv", "client_submit"), SAME_INSTANT))
    restarted = violation.inc != first.inc and violation.node == first.node
    if kind not in STARTS and (restarted or (name == "applied-out-of-order" and violation.inc > 1)):
        events.append(trail.before(violation, lambda event: event.ev in STARTS))
    if name in ("unsafe-read", "committed-without-a-majority") and violation.state.role == "L":
        old = trail.before(violation, lambda event: _is_old_response(event) or event.ev == "become_leader", SECOND_NS)
        if old and old.ev == "recv":
            events.append(old)
    if name == "leader-rewrote-its-log":
        events.append(trail.before(violation, lambda event: event.ev == "become_follower", NEAR_NS))
    if name == "unsafe-membership-change":
        events.append(trail.before(violation, lambda event: event.ev == "config"))
        last = trail.before(violation, lambda event: event.ev in ("config", "truncate"))
        if last and last.ev == "truncate":
            events.append(last)
    if name in OF_DISKS and (kind in STARTS or name == "promised-before-durable") and kind != "client_reply":
        events += _syncs_around(violation, first, trail)
    return [event for event in events if event]


def _syncs_around(violation: TraceEvent, first: TraceEvent, trail: Trail) -> Iterator[TraceEvent | None]:
    """Yield the last sync before a promise or a restart, a truncation since then, and the syncs after a promise."""
    of_log = "AER" in (violation.msg.get("type"), first.msg.get("type"))

    def syncs(event: TraceEvent) -> bool:
        return event.ev == "persist" and event.x.get("what") == ("log" if of_log else "meta")

    synced = trail.before(violation, syncs)
    yield synced
    if of_log and synced:
        truncation = trail.before(violation, lambda event: event.ev == "truncate")
        if truncation and truncation.order > synced.order:
            yield truncation
    if violation.ev not in STARTS:
        vote = None if of_log else violation.state.vote
        yield trail.after(violation, syncs)
        yield trail.after(violation, lambda event: syncs(event) and event.x.get("vote") == vote)


def _is_old_response(event: TraceEvent) -> bool:
    message, term = event.message, event.state.term
    return (event.ev, message.get("type")) == ("recv", "AER") and (message.whole("term") or term) < term


def _election(won: TraceEvent, trail: Trail) -> list[TraceEvent]:
    """Return a new leader's candidacy, and the votes and pre-votes that it has received since."""
    began = trail.before(won, lambda event: event.ev in ("become_candidate", *STARTS))
    if began is None:
        return []
    votes = [
        event
        for event in trail.traces.between(began.at_ns, won.at_ns, node=won.node)
        if event.ev == "recv" and event.msg.get("type") in ("RVR", "PVR") and began.order < event.order < won.order
    ]
    return [began, *votes[-MAX_VOTES:]]


def _effect(applied: TraceEvent, trail: Trail) -> Iterator[str]:
    """Yield whether an entry changed its node's data, and how many of those that were applied with it did."""
    if applied.ev != "apply" or not applied.indices:
        return
    same_instant = trail.traces.between(applied.at_ns, applied.at_ns, node=applied.node)
    batch = next((event for event in same_instant if event.order == applied.order), None)
    before = trail.before(applied, lambda event: event.ev in ("apply", "snapshot_installed", *STARTS))
    if batch is None or before is None or not all(hashes := [before.hashes[-1], *batch.hashes]):
        return
    changed = {index: old != new for index, old, new in zip(batch.indices, hashes, hashes[1:], strict=False)}
    if applied.indices[-1] in changed:
        yield "this entry changed its data" if changed[applied.indices[-1]] else "this entry did not change its data"
    if len(changed) > 5:
        yield f"it applied {len(changed):,} entries in this turn, and {sum(changed.values()):,} changed its data"


def _copies(details: JsonObject, commit: TraceEvent, trail: Trail) -> Iterator[FailureStep]:
    """Yield what the leader knew about each node's copy of the entry that it committed."""
    entry = f"entry {details.whole('index')}"
    for node in details.texts("holders"):
        yield FailureStep(visible(node), commit.at_ns, "context", f"has {entry}")
    for node, why in details.child("missing").items():
        yield FailureStep(visible(node), commit.at_ns, "context", f"must not count for {entry}", visible(str(why), 120))
        if claim := _acknowledgement(node, details.whole("index") or 0, commit, trail):
            request = trail.before(claim, lambda event: event.ev == "recv", SAME_INSTANT)
            yield from (step_of(event, "context") for event in (request, claim) if event)


def _acknowledgement(node: str, index: int, commit: TraceEvent, trail: Trail) -> TraceEvent | None:
    """Return the event in which a node sent its last acknowledgement to the leader, if that covers the index."""

    def acknowledges(event: TraceEvent) -> bool:
        return event.ev == "recv" and (event.msg.get("type"), event.msg.get("from")) == ("AER", node)

    arrival = trail.before(commit, acknowledges)
    if arrival is None or not arrival.msg.get("ok") or (arrival.message.whole("idx") or 0) < index:
        return None
    return trail.sending(arrival)
