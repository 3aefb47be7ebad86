"""Choose the few steps that show an anomaly: its operations, the events that broke a rule, and what led to them."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Any, Literal

from capsize.checker.explain.story.parts import hash_names, parts_of
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Anomaly
from capsize.report.page.applications import OF_DATA
from capsize.report.page.circumstances import at_its_start, command_of, crash_ns, is_replayed
from capsize.report.page.diagram.outages import outage_at
from capsize.report.page.diagram.recording import Traces
from capsize.report.page.event_words import event_facts, event_text, went_back
from capsize.report.page.nodes import ROLES, NodeLane
from capsize.report.page.sequence import sent_entries
from capsize.report.page.traces import MOST_LINES, events_between, message_event
from capsize.report.page.witness import Bar, ShownAnomaly
from capsize.report.plain import duration, visible

MOST_OPERATIONS, MOST_EVENTS, MOST_VOTES = 6, 4, 4
REACH_NS = (0, 100_000_000, 1_000_000_000, 8_000_000_000)
"""How far from an event its neighbours are searched; most are near."""
LATEST = 1 << 60
"""A boot after all others: to search from a time, not from an event."""
LATE_NS = 20_000_000
STARTS = ("recover", "boot")
OF_DISKS = frozenset({"promised-before-durable", "forgot-a-promise", "ran-backwards"})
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


def steps_of(anomaly: Anomaly, shown: ShownAnomaly, nodes: Sequence[NodeLane], traces: Traces) -> list[Step]:
    """Return the steps of an anomaly, in no order. An event may be there twice: as proof and as context."""
    trail = _Trail(traces)
    steps = [*_operations(shown), *_named_marks(anomaly, nodes)]
    events = [JsonObject({**event, "at": at}) for event in anomaly.events if (at := traces.time_ns(event)) is not None]
    if events:
        steps += _of_a_rule(anomaly, events[-MOST_EVENTS:], trail)
    elif timed := [event for event in shown.events if event.at_s is not None]:  # what polls have seen
        steps += [Step(e.node, int((e.at_s or 0) * 1e9), "proof", e.what, e.state) for e in timed[-MOST_EVENTS:]]
    elif anomaly.name == "crashed":
        steps += _crash(anomaly, trail)
    if shown.name in STOPPED:
        steps += _at_the_end(nodes, trail)
    return steps


# -- what clients saw --------------------------------------------------------------------------------------------------


def _operations(shown: ShownAnomaly) -> Iterator[Step]:
    bars = shown.bars[:2] if shown.name in STOPPED else shown.bars
    for bar in sorted(bars, key=lambda bar: not bar.wrong)[:MOST_OPERATIONS]:
        node = bar.op.node or bar.op.meta.get("served_by") or ""
        facts = f"p{bar.op.process} · {bar.evidence}"
        text = bar.short + ", later lost" * (bar.wrong and shown.name in LOST and not bar.reads)
        yield Step(visible(str(node)), bar.op.call_ns, "breach" if bar.wrong else "proof", text, facts, bar=bar)


def _named_marks(anomaly: Anomaly, nodes: Sequence[NodeLane]) -> Iterator[Step]:
    """Yield the truncations that the sentences name: there a write was lost."""
    times = {part.target for line in anomaly.because[1:] for part in parts_of(line) if part.kind == "time"}
    for node in nodes:
        for at_us, word, text in node.marks:
            if word == "truncate" and f"{at_us / 1e6:.3f}" in times:
                yield Step(node.name, at_us * 1000, "context", text)


def _crash(anomaly: Anomaly, trail: _Trail) -> Iterator[Step]:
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
    end = JsonObject({"node": node, "at": at_ns, "inc": LATEST})
    last = {"sync": trail.before(end, lambda event: event["ev"] == "persist"), "event": trail.before(end, bool)}
    yield from (replace(_step(e, "context"), facts=f"its last {word} before that") for word, e in last.items() if e)


def _at_the_end(nodes: Sequence[NodeLane], trail: _Trail) -> Iterator[Step]:
    """Yield the last message of each node that still runs, with its log and commit index."""
    for node in nodes:
        if node.spans and node.spans[-1][2] != "down":
            end = JsonObject({"node": node.name, "at": node.spans[-1][1] * 1000 + 999, "inc": LATEST})
            if sent := trail.before(end, lambda event: event["ev"] == "send"):
                yield replace(_step(sent, "proof"), facts=event_facts(sent, "last", "commit", "applied"))


# -- broken rules ------------------------------------------------------------------------------------------------------


def _of_a_rule(anomaly: Anomaly, events: Sequence[JsonObject], trail: _Trail) -> Iterator[Step]:
    breach, letters = events[-1], hash_names(anomaly)
    context = [*_leading_to(breach, anomaly.name, events[0], trail)]
    for event in (*events, *context):
        step = _step(event, "breach" if event is breach else "proof" if event in events else "context")
        if event["ev"] == "recv" and (sent := trail.sending(event)):
            yield _step(sent, "context")
            late = f"{duration(event['at'] - sent['at'])} under way" * (event["at"] - sent["at"] >= LATE_NS)
            step = replace(step, facts=", ".join(filter(None, (late, step.facts))))
        if event is breach:
            step = replace(step, text=step.text + "".join(_reaction(breach, earlier) for earlier in context))
        if event is breach and anomaly.name == "ran-backwards" and breach["ev"] not in STARTS:
            change = went_back(events[0].child("st"), breach.child("st"))
            step = replace(step, text=change, facts=f"first seen when it {step.text}") if change else step
        if anomaly.name == "state-machines-differ" and event.text("h") in letters:
            facts = filter(None, (f"state hash {letters[event['h']]}", *_effect(event, trail)))
            step = replace(step, facts="; ".join(facts))
        if event["ev"] == "apply" and len(event.children("e")) == 1:
            step = _with_command(step, event, events[0]["at"], trail)
        yield step
    yield from _copies(JsonObject(anomaly.details), breach)


def _with_command(step: Step, applied: JsonObject, first_ns: int, trail: _Trail) -> Step:
    """Return the step of an applied entry with its command, the node's role, and whether a restart replayed it."""
    entry, start = applied.children("e")[0], trail.before(applied, lambda event: event["ev"] in STARTS)
    command = command_of(entry, first_ns, trail.traces)
    role = ROLES.get(applied.child("st").text("role"))
    replayed = start is not None and is_replayed(applied, start, trail.traces)
    how = ", ".join(filter(None, (role and f"as {role}", "replayed from its log after a restart" * replayed)))
    text = f"{step.text.partition(': ')[0]}: {command}" if command else step.text
    return replace(step, text=text, facts="; ".join(filter(None, (how, step.facts))))


def _reaction(breach: JsonObject, arrival: JsonObject) -> str:
    """Return what the breach made of the AppendEntries that had just arrived, if a reader could miss that."""
    answer, asked = breach.child("msg"), arrival.child("msg")
    if asked.get("type") != "AE":
        return ""
    accepted = answer.get("type") == "AER" and answer.get("ok") and asked.get("from") == answer.get("to")
    if accepted and 0 < (asked.whole("term") or 0) < (answer.whole("term") or 0):
        return ": it accepts the message of an older term"
    sent, appended = sent_entries(asked), [entry.whole("i") for entry in breach.children("e")]
    previous, last = asked.array("prev")[:1], arrival.child("st").array("last")[:1]
    lacks = previous and last and isinstance(previous[0], int) and isinstance(last[0], int) and previous[0] > last[0]
    if lacks and (accepted or breach["ev"] == "append"):
        return f": it accepts the message, although it has no entry {previous[0]}"
    if breach["ev"] == "append" and sent and appended and appended[0] in sent[1:]:
        return f": it keeps its own entries {sent[0]} to {(appended[0] or 0) - 1} in place of the message's"
    return ""


def _leading_to(breach: JsonObject, name: str, first: JsonObject, trail: _Trail) -> Iterator[JsonObject]:
    """Yield what the node had received, synced or restarted with."""
    word = breach.text("ev")
    found: list[JsonObject | None] = []
    if word == "become_leader":
        found += _election(breach, trail)
    elif word not in (*STARTS, "recv") and name not in OF_DATA:
        found.append(trail.before(breach, lambda event: event["ev"] in ("recv", "client_submit"), reach=1))
    if breach.whole("inc") != first.whole("inc") and breach["node"] == first["node"] and word not in STARTS:
        found.append(trail.before(breach, lambda event: event["ev"] in STARTS))
    if name in OF_DISKS and (word in STARTS or name == "promised-before-durable") and word != "client_reply":
        of_log = breach.child("msg").get("type") == "AER" or first.child("msg").get("type") == "AER"

        def syncs(event: JsonObject) -> bool:
            return event["ev"] == "persist" and event.child("x").get("what") == ("log" if of_log else "meta")

        found.append(trail.before(breach, syncs))
        found.append(None if word in STARTS else trail.after(breach, syncs))
    return (event for event in found if event)


def _election(won: JsonObject, trail: _Trail) -> list[JsonObject | None]:
    """Return a new leader's candidacy, and the votes and pre-votes that it has received since."""
    began = trail.before(won, lambda event: event["ev"] in ("become_candidate", *STARTS))
    since = trail.of(won.text("node"), began["at"], won["at"]) if began else []
    votes = [
        event for event in since
        if event["ev"] == "recv" and event.child("msg").get("type") in ("RVR", "PVR")
        and _place(began or won) < _place(event) < _place(won)
    ]  # fmt: skip
    return [began, *votes[-MOST_VOTES:]]


def _effect(applied: JsonObject, trail: _Trail) -> Iterator[str]:
    """Yield whether an entry changed its node's data, and how many of those that were applied with it did."""
    if applied["ev"] != "apply" or not applied.children("e"):
        return
    node, index = applied.text("node"), applied.children("e")[-1].get("i")
    whole = next((e for e in trail.of(node, applied["at"], applied["at"]) if _place(e) == _place(applied)), None)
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


def _copies(details: JsonObject, commit: JsonObject) -> Iterator[Step]:
    """Yield what the leader knew about each node's copy of the entry that it committed."""
    entry = f"entry {details.whole('index')}"
    for node in details.texts("holders"):
        yield Step(visible(node), commit["at"], "context", f"has {entry}")
    for node, why in details.child("missing").items():
        yield Step(visible(node), commit["at"], "context", f"must not count for {entry}", visible(str(why), 120))


def _step(event: JsonObject, kind: Kind) -> Step:
    message = event.child("msg").text("id")
    node = visible(event.text("node"))
    return Step(node, event["at"], kind, event_text(event), event_facts(event), _place(event), message)


def _place(event: JsonObject) -> tuple[int, int]:
    return event.whole("inc") or 0, event.whole("lc") or 0


class _Trail:
    """Finds events near another one in the traces. Each has its time of the run under "at"."""

    def __init__(self, traces: Traces) -> None:
        self.traces = traces

    def of(self, node: str, start_ns: int, end_ns: int) -> list[JsonObject]:
        files, origin = self.traces.files.get(node), self.traces.origin
        if not files or origin is None:
            return []
        events = events_between({node: files}, origin + start_ns, origin + end_ns, self.traces.shifts)
        return [JsonObject({**event, "at": event["mono"] - origin}) for event in events]

    def before(self, event: JsonObject, wanted: Callable[[JsonObject], Any], reach: int = 4) -> JsonObject | None:
        """Return the node's last wanted event before this one; with a `reach` of 1, only of the same instant."""
        for reach_ns in REACH_NS[:reach]:
            near = self.of(event.text("node"), event["at"] - reach_ns, event["at"])
            if len(near) >= MOST_LINES:  # the end of the period was not read
                break
            if found := [other for other in near if _place(other) < _place(event) and wanted(other)]:
                return found[-1]
        return None

    def after(self, event: JsonObject, wanted: Callable[[JsonObject], Any]) -> JsonObject | None:
        """Return the node's next wanted event, within a second."""
        near = self.of(event.text("node"), event["at"], event["at"] + REACH_NS[2])
        return next((other for other in near if _place(other) > _place(event) and wanted(other)), None)

    def sending(self, arrival: JsonObject) -> JsonObject | None:
        """Return the event in which the message of an arrival was sent."""
        sender, name = map(arrival.child("msg").text, ("from", "id"))
        if not name or sender not in self.traces.files:
            return None
        offset_ns = self.traces.shifts.get(sender, 0) - (self.traces.origin or 0)
        event = message_event(self.traces.files[sender], "send", name, arrival["at"] - offset_ns)
        return None if event is None else JsonObject({**event, "node": sender, "at": event["mono"] + offset_ns})
