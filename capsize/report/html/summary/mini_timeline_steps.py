"""Choose the few steps that show an anomaly: its operations, the events that broke a rule, and what led to them."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Literal

from capsize.diagnosis.root_cause.parts import hash_names, parts_of
from capsize.diagnosis.traces.apply import OF_DATA
from capsize.diagnosis.traces.crash_context import ROUNDED_NS, at_its_start, command_of, crash_ns, is_replayed
from capsize.diagnosis.traces.event_text import event_facts, event_text, reaction, went_back
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Anomaly
from capsize.report.html.anomaly.witness import Bar, ShownAnomaly
from capsize.text.formatting import duration, visible
from capsize.trace.events import ROLES, STARTS
from capsize.trace.node_timeline import NodeTimeline
from capsize.trace.outages import outage_at
from capsize.trace.recording import Traces
from capsize.trace.trail import Trail, place_of

MAX_OPERATIONS, MAX_EVENTS, MAX_VOTES = 6, 4, 4
LATEST = 1 << 60
"""A boot after all others: to search from a time, not from an event."""
LATE_NS = 20_000_000
OF_DISKS = frozenset({"promised-before-durable", "forgot-a-promise", "ran-backwards"})
SEEN_LATER = frozenset({"ignored-a-newer-term"})
"""The first event broke the rule; the last one only shows that."""
OF_ROUNDS = frozenset({"unsafe-read", "lease-broken"})
STOPPED = frozenset({"unavailable", "did-not-recover"})
LOST = frozenset({"lost-write", "lost-element"})
Kind = Literal["breach", "proof", "context"]


@dataclass(frozen=True, slots=True)
class Step:
    """One thing that happened on a node, at a time of the run. A "breach" broke a rule, or is the wrong answer."""

    node: str
    at_ns: int
    kind: Kind
    text: str
    facts: str = ""
    """What the node knew, or where the answer came from."""
    place: tuple[int, int] = (0, 0)
    """Boot and number of an event in its node's trace; (0, 0) if the step is not one."""
    message: str = ""
    """The id of the message that it sends or receives."""
    bar: Bar | None = None


def steps_of(anomaly: Anomaly, shown: ShownAnomaly, nodes: Sequence[NodeTimeline], traces: Traces) -> list[Step]:
    """Return the steps of an anomaly, in no order. An event may be there twice: as proof and as context."""
    trail = Trail(traces)
    steps = [*_operations(shown), *_named_marks(anomaly, nodes)]
    events = [JsonObject({**event, "at": at}) for event in anomaly.events if (at := traces.time_ns(event)) is not None]
    if events:
        steps += _of_a_rule(anomaly, events[-MAX_EVENTS:], trail)
    elif timed := [event for event in shown.events if event.at_s is not None]:  # what polls have seen
        steps += [Step(e.node, int((e.at_s or 0) * 1e9), "proof", e.what, e.state) for e in timed[-MAX_EVENTS:]]
    elif anomaly.name == "crashed":
        steps += _crash(anomaly, trail)
    if "stall" in anomaly.details:
        steps += _stall(JsonObject.of(anomaly.details["stall"]))
    elif shown.name in STOPPED:
        steps += _at_the_end(nodes, trail)
    return steps


# -- what clients saw --------------------------------------------------------------------------------------------------


def _operations(shown: ShownAnomaly) -> Iterator[Step]:
    bars = shown.bars[:2] if shown.name in STOPPED else shown.bars
    for bar in sorted(bars, key=lambda bar: not bar.wrong)[:MAX_OPERATIONS]:
        node = bar.op.node or bar.op.meta.get("served_by") or ""
        facts = f"p{bar.op.process} · {bar.evidence}"
        text = bar.short + ", later lost" * (bar.wrong and shown.name in LOST and not bar.reads)
        yield Step(visible(str(node)), bar.op.call_ns, "breach" if bar.wrong else "proof", text, facts, bar=bar)


def _named_marks(anomaly: Anomaly, nodes: Sequence[NodeTimeline]) -> Iterator[Step]:
    """Yield the truncations that the sentences name: there a write was lost."""
    times = {part.target for line in anomaly.because[1:] for part in parts_of(line) if part.kind == "time"}
    for node in nodes:
        for at_us, word, text in node.marks:
            if word == "truncate" and f"{at_us / 1e6:.3f}" in times:
                yield Step(node.name, at_us * 1000, "context", text)


def _crash(anomaly: Anomaly, trail: Trail) -> Iterator[Step]:
    """Yield the end of a server, and its last sync and last event before that."""
    node, at_ns = visible(JsonObject(anomaly.details).text("node")), crash_ns(anomaly)
    if at_ns is None:
        return
    if at_its_start(node, at_ns, trail.traces):
        yield Step(node, at_ns, "breach", "cannot start again: it stops at once")
        if node not in outage_at(trail.traces.outages, at_ns - 1_000_000).down:  # the sentence's time is rounded
            yield Step(node, at_ns, "context", "is ended and started again", place=(LATEST, 0))
    else:
        yield Step(node, at_ns, "breach", "has stopped by itself")
    end = JsonObject({"node": node, "at": at_ns + ROUNDED_NS, "inc": LATEST})
    last = {"sync": trail.before(end, lambda event: event["ev"] == "persist"), "event": trail.before(end, bool)}
    for word, event in last.items():
        if event is not None:
            fields = ("last", "base") if _index(event, "base") else ("last",)
            facts = [f"its last {word} before that", event_facts(event, *fields) * (word == "event")]
            yield replace(_step(event, "context"), facts="; ".join(filter(None, facts)))
    if (arrival := trail.before(end, _acknowledges_too_much, reach=3)) is not None:
        yield replace(_step(arrival, "proof"), facts=f"more than it has sent: {event_facts(arrival, 'last')}")
        if sent := trail.sending(arrival):
            asked = trail.before(sent, lambda event: event["ev"] == "recv", reach=1)
            yield from (_step(event, "context") for event in (asked, sent) if event)


def _acknowledges_too_much(arrival: JsonObject) -> bool:
    """Return whether a leader receives an acknowledgement of its own term for entries that it does not have."""
    message, state = arrival.child("msg"), arrival.child("st")
    current = (arrival["ev"], message.get("type"), message.get("term")) == ("recv", "AER", state.get("term"))
    known = current and state.get("role") == "L" and message.get("ok") and state.array("last")
    return bool(known) and (message.whole("idx") or 0) > _index(arrival, "last")


def _stall(stall: JsonObject) -> Iterator[Step]:
    """Yield the last write of each stalled node, and where each node stood when the stall was last seen."""
    end_ns, standing, stalled = stall.whole("end_ns") or 0, stall.child("standing"), stall.texts("nodes")
    for node in dict.fromkeys([*stalled, *standing]):
        if (written_ns := stall.child("last_write_ns").whole(node)) is not None:
            yield Step(node, written_ns, "context", "acknowledges its last write")
        indexes = ((word, standing.child(node).whole(f"{word}_index")) for word in ("commit", "applied"))
        facts = ", ".join(f"{word} {index}" for word, index in indexes if index is not None)
        if node in stalled:
            text = "still takes no write" if stall.whole("goal") is None else "is still behind"
            yield Step(node, end_ns, "breach", text, facts)
        else:
            yield Step(node, end_ns, "proof", "runs", facts)


def _at_the_end(nodes: Sequence[NodeTimeline], trail: Trail) -> Iterator[Step]:
    """Yield the last message of each node that still runs, with its log and commit index."""
    for node in nodes:
        if node.spans and node.spans[-1][2] != "down":
            end = JsonObject({"node": node.name, "at": node.spans[-1][1] * 1000 + 999, "inc": LATEST})
            if sent := trail.before(end, lambda event: event["ev"] == "send"):
                yield replace(_step(sent, "proof"), facts=event_facts(sent, "last", "commit", "applied"))


# -- broken rules ------------------------------------------------------------------------------------------------------


def _of_a_rule(anomaly: Anomaly, events: Sequence[JsonObject], trail: Trail) -> Iterator[Step]:
    breach, letters = events[0 if anomaly.name in SEEN_LATER else -1], hash_names(anomaly)
    context = [*_leading_to(breach, anomaly.name, events[0], trail)]
    for event in (*events, *context):
        step = _step(event, "breach" if event is breach else "proof" if event in events else "context")
        if event["ev"] == "config":
            step = replace(step, facts=event_facts(event, "last", "commit"))
        if event["ev"] == "recv" and (sent := trail.sending(event)):
            yield _step(sent, "context")
            stepped_down = trail.before(sent, lambda event: event["ev"] == "become_follower", reach=1)
            yield from [_step(stepped_down, "context")] if stepped_down and breach["ev"] == "client_reply" else ()
            step = replace(step, text=step.text + ", the same message again" * trail.came_before(event, sent))
            late = f"sent {duration(event['at'] - sent['at'])} earlier" * (event["at"] - sent["at"] >= LATE_NS)
            step = replace(step, facts=", ".join(filter(None, (late, step.facts))))
        number = (event.child("msg") or event.child("x")).whole("round")
        if anomaly.name in OF_ROUNDS and number is not None:
            step = replace(step, text=f"{step.text}, round {number}")
        if event is breach:
            step = replace(step, text=step.text + "".join(reaction(breach, earlier) for earlier in context))
        if event is breach and anomaly.name == "ran-backwards" and breach["ev"] not in STARTS:
            change = went_back(events[0].child("st"), breach.child("st"))
            step = replace(step, text=change, facts=f"first seen when it {step.text}") if change else step
        if anomaly.name == "state-machines-differ" and event.text("h") in letters:
            facts = filter(None, (f"state hash {letters[event['h']]}", *_effect(event, trail)))
            step = replace(step, facts="; ".join(facts))
        if event["ev"] == "apply" and len(event.children("e")) == 1:
            step = _with_command(step, event, events[0]["at"], trail)
        yield step
    yield from _copies(JsonObject(anomaly.details), breach, trail)
    last = trail.before(breach, bool) if breach["ev"] in STARTS else None
    if last is not None and _index(last, "base") > _index(breach, "base"):
        yield replace(_step(last, "context"), facts=f"its last event before the restart; {event_facts(last, 'base')}")


def _index(event: JsonObject, field: str) -> int:
    index = next(iter(event.child("st").array(field)), 0)
    return index if isinstance(index, int) else 0


def _with_command(step: Step, applied: JsonObject, first_ns: int, trail: Trail) -> Step:
    """Return the step of an applied entry with its command, the node's role, and whether a restart replayed it."""
    entry, start = applied.children("e")[0], trail.before(applied, lambda event: event["ev"] in STARTS)
    command = command_of(entry, first_ns, trail.traces)
    role = ROLES.get(applied.child("st").text("role"))
    replayed = start is not None and is_replayed(applied, start, trail.traces)
    last = ", whose last entry it was" * (start is not None and _index(start, "last") == entry.get("i"))
    how = ", ".join(filter(None, (role and f"as {role}", f"replayed after a restart from its log{last}" * replayed)))
    text = f"{step.text.partition(': ')[0]}: {command}" if command else step.text
    return replace(step, text=text, facts="; ".join(filter(None, (how, step.facts))))


def _leading_to(breach: JsonObject, name: str, first: JsonObject, trail: Trail) -> Iterator[JsonObject]:
    """Yield what the node had received, synced or restarted with."""
    word = breach.text("ev")
    found: list[JsonObject | None] = []
    if word == "become_leader":
        found += _election(breach, trail)
    elif word not in (*STARTS, "recv") and name not in OF_DATA:
        found.append(trail.before(breach, lambda event: event["ev"] in ("recv", "client_submit"), reach=1))
    restarted = breach.whole("inc") != first.whole("inc") and breach["node"] == first["node"]
    if word not in STARTS and (restarted or (name == "applied-out-of-order" and (breach.whole("inc") or 0) > 1)):
        found.append(trail.before(breach, lambda event: event["ev"] in STARTS))
    if name in ("unsafe-read", "committed-without-a-majority") and breach.child("st").get("role") == "L":
        old = trail.before(breach, lambda event: _is_old_answer(event) or event["ev"] == "become_leader", reach=3)
        found.append(old if old and old["ev"] == "recv" else None)
    if name == "leader-rewrote-its-log":
        found.append(trail.before(breach, lambda event: event["ev"] == "become_follower", reach=2))
    if name == "unsafe-membership-change":
        found += (trail.before(breach, lambda event: event["ev"] == "config"), _cut_since_config(breach, trail))
    if name in OF_DISKS and (word in STARTS or name == "promised-before-durable") and word != "client_reply":
        of_log = breach.child("msg").get("type") == "AER" or first.child("msg").get("type") == "AER"

        def syncs(event: JsonObject) -> bool:
            return event["ev"] == "persist" and event.child("x").get("what") == ("log" if of_log else "meta")

        found.append(synced := trail.before(breach, syncs))
        cut = trail.before(breach, lambda event: event["ev"] == "truncate") if of_log and synced else None
        found.append(cut if cut and synced and place_of(cut) > place_of(synced) else None)
        vote = None if of_log else breach.child("st").get("vote")
        if word not in STARTS:
            found.append(trail.after(breach, syncs))
            found.append(trail.after(breach, lambda event: syncs(event) and event.child("x").get("vote") == vote))
    return (event for event in found if event)


def _is_old_answer(event: JsonObject) -> bool:
    message, term = event.child("msg"), event.child("st").whole("term") or 0
    return (event["ev"], message.get("type")) == ("recv", "AER") and (message.whole("term") or term) < term


def _cut_since_config(breach: JsonObject, trail: Trail) -> JsonObject | None:
    last = trail.before(breach, lambda event: event["ev"] in ("config", "truncate"))
    return last if last is not None and last["ev"] == "truncate" else None


def _election(won: JsonObject, trail: Trail) -> list[JsonObject | None]:
    """Return a new leader's candidacy, and the votes and pre-votes that it has received since."""
    began = trail.before(won, lambda event: event["ev"] in ("become_candidate", *STARTS))
    since = trail.of(won.text("node"), began["at"], won["at"]) if began else []
    votes = [
        event
        for event in since
        if event["ev"] == "recv"
        and event.child("msg").get("type") in ("RVR", "PVR")
        and place_of(began or won) < place_of(event) < place_of(won)
    ]
    return [began, *votes[-MAX_VOTES:]]


def _effect(applied: JsonObject, trail: Trail) -> Iterator[str]:
    """Yield whether an entry changed its node's data, and how many of those that were applied with it did."""
    if applied["ev"] != "apply" or not applied.children("e"):
        return
    node, index = applied.text("node"), applied.children("e")[-1].get("i")
    whole = next((e for e in trail.of(node, applied["at"], applied["at"]) if place_of(e) == place_of(applied)), None)
    before = trail.before(applied, lambda event: event["ev"] in ("apply", "snapshot_installed", *STARTS))
    if whole is None or before is None or not all(hashes := [_hashes(before)[-1], *_hashes(whole)]):
        return
    changed = {entry.get("i"): old != new for entry, old, new in zip(whole.children("e"), hashes, hashes[1:])}  # noqa: B905
    if index in changed:
        yield "this entry changed its data" if changed[index] else "this entry did not change its data"
    if len(changed) > 5:
        yield f"it applied {len(changed):,} entries in this turn, and {sum(changed.values()):,} changed its data"


def _hashes(event: JsonObject) -> list[str]:
    return event.child("x").texts("hashes") or [event.text("h")]


def _copies(details: JsonObject, commit: JsonObject, trail: Trail) -> Iterator[Step]:
    """Yield what the leader knew about each node's copy of the entry that it committed."""
    entry = f"entry {details.whole('index')}"
    for node in details.texts("holders"):
        yield Step(visible(node), commit["at"], "context", f"has {entry}")
    for node, why in details.child("missing").items():
        yield Step(visible(node), commit["at"], "context", f"must not count for {entry}", visible(str(why), 120))
        if (claim := _acknowledgement(node, details.whole("index") or 0, commit, trail)) is not None:
            asked = trail.before(claim, lambda event: event["ev"] == "recv", reach=1)
            yield from (_step(event, "context") for event in (asked, claim) if event)


def _acknowledgement(node: str, index: int, commit: JsonObject, trail: Trail) -> JsonObject | None:
    """Return the event in which a node sent its last acknowledgement to the leader, if that covers the index."""

    def acknowledges(event: JsonObject) -> bool:
        message = event.child("msg")
        return event["ev"] == "recv" and (message.get("type"), message.get("from")) == ("AER", node)

    arrival = trail.before(commit, acknowledges)
    if arrival is None or not arrival.child("msg").get("ok") or (arrival.child("msg").whole("idx") or 0) < index:
        return None
    return trail.sending(arrival)


def _step(event: JsonObject, kind: Kind) -> Step:
    message = event.child("msg").text("id")
    node = visible(event.text("node"))
    return Step(node, event["at"], kind, event_text(event), event_facts(event), place_of(event), message)
