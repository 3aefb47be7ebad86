"""Trace one log entry through a cluster, from the nodes' own events: append, fsync, AppendEntries, commit, apply.

If a follower's log did not fit, its refusals and the overwritten entries belong to the trace.

    trace = trace_entry(causal_order(traces), index=101)
    print(as_text(trace))                     # see output.py, also for as_json and as_html
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace

from capsize.trace.events import Entry, TraceEvent
from capsize.trace.marks import mark_of


@dataclass(frozen=True, slots=True)
class TraceStep:
    """One step on one node. `to` is set for a sent message.

    `phase` is a key of `PHASES`; `text` is the sentence, `label` a short form for the diagram.
    """

    at_ns: int
    node: str
    kind: str
    text: str
    message: str = ""
    frm: str = ""
    to: str = ""
    phase: str = ""
    label: str = ""
    outcome: str | None = None
    """Of an answer to a client: ok, fail or info."""


PHASES: dict[str, tuple[str, str]] = {
    "ask": ("client", "A client sends a request, which reaches the leader"),
    "append": ("leader", "Appends (term, index, command) to its log and syncs it"),
    "send": ("leader", "Sends AppendEntries with prevIndex and prevTerm"),
    "check": ("followers", "Compare the entry at prevIndex with prevTerm; append, sync, acknowledge"),
    "back-up": (
        "a follower",
        "Its log does not fit: it refuses, the leader goes back, the follower's tail is overwritten",
    ),
    "catch-up": ("a follower", "It lacks earlier entries: the leader sends them first, in batches"),
    "commit": ("leader", "Commits the entry, because a majority holds it, and applies it"),
    "reply": ("leader", "Answers the client"),
    "learn": ("followers", "Learn the commit index from the next message, and apply the entry"),
    "other": ("", "Servers that start, stop or become leader during the trace"),
}
"""The steps of a write in the order of the Raft paper: the acting server, and what it does."""


@dataclass(frozen=True, slots=True)
class EntryTrace:
    """One entry's way through the cluster; every step comes after its cause."""

    entry: Entry
    leader: str
    nodes: tuple[str, ...]
    steps: tuple[TraceStep, ...]
    committed: bool

    def ms(self, step: TraceStep) -> str:
        """Return the milliseconds from the first step to `step`."""
        return f"{(step.at_ns - self.steps[0].at_ns) / 1e6:.3f}"


@dataclass(slots=True)
class _Draft:
    """The state of `trace_entry` while it reads the events."""

    entry: Entry
    leader: str
    steps: list[TraceStep] = field(default_factory=list[TraceStep])
    holds: set[str] = field(default_factory=set[str])
    durable: set[str] = field(default_factory=set[str])
    committed: set[str] = field(default_factory=set[str])
    applied: set[str] = field(default_factory=set[str])
    acknowledged: set[str] = field(default_factory=set[str])
    notified_of_commit: set[str] = field(default_factory=set[str])
    shown: set[str] = field(default_factory=set[str])
    refused: set[str] = field(default_factory=set[str])
    """Servers that refused AppendEntries because their logs did not fit."""
    behind: set[str] = field(default_factory=set[str])
    """Servers that still receive earlier entries after this one was committed."""
    asked: dict[tuple[str, int], list[tuple[str, int]]] = field(
        default_factory=dict[tuple[str, int], list[tuple[str, int]]]
    )
    """(follower, prev index) -> (id, term) of the AppendEntries sent with them."""
    fitting: set[str] = field(default_factory=set[str])
    """AppendEntries with earlier entries that no server has refused: not part of this trace."""
    origin: tuple[str, str] | None = None
    """The server that received the client's request, and the request's id."""
    command: str = ""

    def add(self, event: TraceEvent, kind: str, text: str, phase: str) -> None:
        message = event.msg
        if phase in ("send", "check") and {event.node, message.get("to"), message.get("from")} & self.refused:
            phase = "back-up"
        self.steps.append(
            TraceStep(
                event.mono or event.wall,
                event.node,
                kind,
                text,
                message.get("id", ""),
                message.get("from", ""),
                message.get("to", ""),
                phase,
                mark_of(event).text,
            )
        )

    def phase_of(self, message: str) -> str:
        """Return the phase in which a message was sent."""
        return next((step.phase for step in self.steps if step.message == message), "other")


def commands(events: Iterable[TraceEvent]) -> list[tuple[int, int]]:
    """Return (index, term) of each client command that a leader appended, in order."""
    return [
        (entry.index, entry.term)
        for event in events
        if event.ev == "append" and event.state.role == "L"
        for entry in event.entries()
        if entry.kind == "cmd"
    ]


def trace_entry(events: Sequence[TraceEvent], index: int, term: int | None = None) -> EntryTrace | None:
    """Return the trace of the newest entry that a leader appended at `index`, or of the one of `term`.

    Returns None if no leader's append was traced. Cost: linear in the events.
    """
    draft: _Draft | None = None
    begin = 0
    for number, event in enumerate(events):
        if event.ev == "append" and event.state.role == "L":
            for entry in event.entries():
                if entry.index == index and term in (None, entry.term):
                    draft, begin = _Draft(entry, event.node), number
    if draft is None:
        return None
    _find_request(draft, events[:begin])
    for event in events[begin:]:
        _add_event(draft, event)
    nodes = tuple(sorted({event.node for event in events}))
    steps = _join_repeated([step for step in draft.steps if step.message not in draft.fitting])
    return EntryTrace(draft.entry, draft.leader, nodes, tuple(steps), bool(draft.committed))


def _join_repeated(steps: Sequence[TraceStep]) -> list[TraceStep]:
    """Return the steps with one step for a message that a node sent repeatedly without a recorded arrival."""
    got = {step.message for step in steps if step.kind == "recv"}
    groups: dict[tuple[str, str, str, str], list[TraceStep]] = {}
    for step in steps:
        if step.kind == "send" and step.message not in got:
            groups.setdefault((step.node, step.to, step.phase, step.label), []).append(step)
    again = {id(step) for same in groups.values() for step in same[1:]}
    firsts = {id(same[0]): same for same in groups.values() if len(same) > 1}
    shown: list[TraceStep] = []
    for step in steps:
        if id(step) in firsts:
            same = firsts[id(step)]
            for_ms = (same[-1].at_ns - step.at_ns) / 1e6
            more = f"; and {len(same) - 1} more like it within {for_ms:.0f} ms; no arrival was recorded"
            step = replace(step, text=step.text + more, label=f"{step.label} (×{len(same)})")
        if id(step) not in again:
            shown.append(step)
    return shown


def _find_request(draft: _Draft, before: Sequence[TraceEvent]) -> None:
    """Add the client's request for the entry, and its way to the leader."""
    entry = draft.entry
    for position in range(len(before) - 1, -1, -1):
        event = before[position]
        if event.ev == "client_submit" and (event.x.get("cid"), event.x.get("seq")) == (entry.cid, entry.seq):
            draft.origin = (event.node, event.x.get("rid", ""))
            value = f" = {event.x['value']!r}" if "value" in event.x else ""
            draft.command = f"{event.x.get('f')} {event.x.get('key')!r}{value}"
            text = f"receives {draft.command} from a client (client {entry.cid}, request {entry.seq})"
            draft.add(event, "client", text, "ask")
            for later in before[position + 1 :]:
                if later.msg.get("type") == "FW":
                    _forward(draft, later)
            return


def _forward(draft: _Draft, event: TraceEvent) -> None:
    """Add a forwarded request, or the forwarded outcome on its way back."""
    message, asks = event.msg, event.msg["type"] == "FW"
    asked, rid = draft.origin or ("", "")
    if message["rid"] != rid or message["from" if asks else "to"] != asked:
        return
    if asks:
        sent, got = f"forwards the request to {message['to']}, the leader it knows", "receives the request"
    else:
        sent, got = f"sends the outcome back to {asked}", f"receives the outcome from {message['from']}"
    draft.add(event, event.ev, sent if event.ev == "send" else got, "ask" if asks else "reply")


def _add_event(draft: _Draft, event: TraceEvent) -> None:
    """Add the step of one event if it concerns the entry."""
    if event.ev in ("send", "recv"):
        _message(draft, event)
    elif event.ev == "append":
        _append(draft, event)
    elif event.ev == "truncate":
        to = event.x.get("to", 0)
        if to < draft.entry.index and event.state.term >= draft.entry.term:
            text = f"truncates its log after index {to}: later entries conflict with the leader's"
            draft.add(event, "truncate", text, "back-up")
            draft.holds.discard(event.node)
            draft.durable.discard(event.node)
    elif event.ev == "persist":
        _persist(draft, event)
    elif event.ev == "commit":
        _commit(draft, event)
    elif event.ev == "apply":
        if event.node not in draft.applied and any(entry.index == draft.entry.index for entry in event.entries()):
            draft.applied.add(event.node)
            state = f", state {event.h}" if event.h else ""
            phase = "commit" if event.node == draft.leader else "learn"
            draft.add(event, "apply", f"applies index {draft.entry.index} to its state machine{state}", phase)
    elif event.ev == "client_reply" and (event.node, event.x.get("rid")) == draft.origin:
        outcome = str(event.x.get("outcome"))
        draft.add(event, "client", f"answers the client: {outcome}", "reply")
        draft.steps[-1] = replace(draft.steps[-1], outcome=outcome)
        draft.origin = None
    elif event.ev in ("recover", "stop", "become_leader") and event.state.term >= draft.entry.term:
        words = {"recover": "starts", "stop": "stops", "become_leader": f"becomes leader of term {event.state.term}"}
        if len(draft.applied) < len(event.state.cfg or ()):
            draft.add(event, event.ev, words[event.ev], "other")


def _append(draft: _Draft, event: TraceEvent) -> None:
    entry = draft.entry
    same = [other for other in event.entries() if other.index == entry.index and other.term == entry.term]
    if not same:
        if event.node in draft.behind - draft.holds and event.e:
            reached = max(other.index for other in event.entries())
            draft.add(
                event, "append", f"its log fits: appends {len(event.e)} entries up to index {reached}", "catch-up"
            )
        return
    draft.holds.add(event.node)
    others = len(event.e) - 1
    more = f" and {others} more" if others else ""
    if event.node == draft.leader and event.state.role == "L":
        command = f", {draft.command}" if draft.command else ""
        text = f"appends (term {entry.term}, index {entry.index}{command}, payload {entry.digest}){more}"
        draft.add(event, "append", text, "append")
    else:
        text = f"its log fits: appends index {entry.index} of term {entry.term}{more}"
        draft.add(event, "append", text, "check")


def _persist(draft: _Draft, event: TraceEvent) -> None:
    durable = event.state.dur
    node = event.node
    if durable is None or durable[0] < draft.entry.index or node in draft.durable or node not in draft.holds:
        return
    draft.durable.add(node)
    phase = "append" if node == draft.leader and event.state.role == "L" else "check"
    draft.add(event, "persist", f"has synced its log up to index {durable[0]}", phase)


def _commit(draft: _Draft, event: TraceEvent) -> None:
    index, node = draft.entry.index, event.node
    if (event.state.commit or 0) < index or node in draft.committed or node not in draft.holds:
        return
    draft.committed.add(node)
    if node == draft.leader and event.state.role == "L":
        voters = event.state.cfg or ()
        copies = 1 + len(draft.acknowledged & set(voters))
        draft.add(
            event,
            "commit",
            f"commits index {event.state.commit}: {copies} of {len(voters)} servers hold it",
            "commit",
        )
    else:
        draft.add(event, "commit", f"learns that index {event.state.commit} is committed", "learn")


def _message(draft: _Draft, event: TraceEvent) -> None:
    message, entry = event.msg, draft.entry
    kind, name, sends = message.get("type"), message.get("id", ""), event.ev == "send"
    if kind == "AE" and sends and message["term"] >= entry.term:
        prev, count, commit = message.get("prev", (0, 0)), message.get("n", 0), message.get("commit", 0)
        follower = message["to"]
        carries = prev[0] < entry.index <= prev[0] + count
        news = commit >= entry.index and follower not in draft.notified_of_commit
        probes = follower not in draft.holds and follower not in draft.acknowledged
        draft.asked.setdefault((follower, prev[0]), []).append((name, message["term"]))
        if not (carries or news or probes):
            return
        late = probes and not carries and count > 0 and commit >= entry.index
        if late:
            draft.behind.add(follower)
        elif not (carries or news or follower in draft.refused):
            draft.fitting.add(name)
        if commit >= entry.index:
            draft.notified_of_commit.add(follower)
        draft.shown.add(name)
        what = f"{count} {'entry' if count == 1 else 'entries'}" if count else "no entries"
        draft.add(
            event,
            "send",
            f"sends AppendEntries to {follower}: prev (index {prev[0]}, term {prev[1]}), {what}, commit {commit}",
            "send" if carries else "catch-up" if late else "learn" if news else "back-up",
        )
    elif kind == "AE" and not sends and name in draft.shown:
        text = f"receives it and looks for index {message['prev'][0]} of term {message['prev'][1]} in its log"
        phase = draft.phase_of(name)
        draft.add(event, "recv", text, "check" if phase == "send" else phase)
    elif kind == "FWR":
        _forward(draft, event)
    elif kind == "AER" and message["term"] >= entry.term:
        _reply(draft, event)
    elif kind == "IS" and message.get("last", (0, 0))[0] >= entry.index:
        draft.shown.add(name)
        action = f"sends {message['to']} a snapshot" if sends else "receives a snapshot"
        draft.add(event, event.ev, f"{action} up to index {message['last'][0]}", "back-up")


def _reply(draft: _Draft, event: TraceEvent) -> None:
    message, index = event.msg, draft.entry.index
    sends, name = event.ev == "send", message.get("id", "")
    if message.get("ok"):
        reached = message.get("idx", 0) >= index
        follower = message["from"]
        if sends and reached and follower not in draft.acknowledged:
            draft.shown.add(name)
            text = f"acknowledges its log up to index {message['idx']}"
            draft.add(event, "send", text, "check")
        elif not sends and name in draft.shown and follower not in draft.acknowledged:
            draft.acknowledged.add(follower)
            draft.add(event, "recv", f"counts {follower}'s copy", "check")
    elif sends:
        _refusal(draft, event)
    elif name in draft.shown:
        draft.add(event, "recv", f"receives the refusal of {message['from']}, and goes back", "back-up")


def _refusal(draft: _Draft, event: TraceEvent) -> None:
    """Add a refusal, because the log does not fit or the leader's term is over. After the entry is durable: nothing."""
    message, node = event.msg, event.node
    if node in draft.durable and node in draft.holds:
        return
    prev = message.get("idx", 0)
    asked = draft.asked.pop((node, prev), [])
    draft.shown.add(message.get("id", ""))
    draft.fitting.difference_update(name for name, _ in asked)
    term_asked = max((term for _, term in asked), default=message["term"])
    if message["term"] > term_asked:
        text = f"refuses: term {term_asked} is over, it is in term {message['term']}"
        draft.add(event, "send", text, "other")
        return
    term, first = message.get("conflict") or (None, None)
    why = (
        f"holds term {term} there, which begins at index {first}" if term is not None else f"ends before index {first}"
    )
    draft.refused.add(node)
    draft.add(event, "send", f"refuses at index {prev}: its log {why}", "back-up")
