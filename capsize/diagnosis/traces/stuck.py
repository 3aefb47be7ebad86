"""Say what is stuck in a cluster that does not serve: the election, the replication, the commit or the application.

Every sentence counts events of the last seconds of the traces, or quotes a node's last state.
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence

from capsize.diagnosis.traces.event_text import entry_text, index_of
from capsize.text.formatting import count, visible
from capsize.text.joining import joined
from capsize.trace.events import TraceEvent
from capsize.trace.marks import sent_entries
from capsize.trace.node_timeline import NodeTimeline
from capsize.trace.reader import MAX_LINES
from capsize.trace.replica import Replica, majority_value
from capsize.trace.seeking_reader import Traces

PERIODS_NS = (5_000_000_000, 200_000_000)
"""The end of the run that is looked at; the shorter one if the longer one has too many events."""
OFTEN = 3
MAX_SENTENCES = 3
Events = Mapping[str, Sequence[TraceEvent]]
"""The events of each node that still runs."""


def what_is_stuck(nodes: Sequence[NodeTimeline], traces: Traces) -> str:
    """Return what made no progress at the end of the run; "" if the traces do not show it."""
    end_ns = traces.history.last_ns
    running = [node for node in nodes if node.spans and node.spans[-1].role != "down"]
    for period_ns in PERIODS_NS:
        start_ns = max(end_ns - period_ns, 0)
        recent = traces.between(start_ns, end_ns)
        if max(Counter(event.node for event in recent).values(), default=0) >= MAX_LINES:
            continue
        events = {node.name: its for node in running if (its := [e for e in recent if e.node == node.name])}
        roles = {span.role for node in nodes for span in node.spans if span.end_us * 1000 > start_ns}
        if running and roles - {"down"} == {"follower"}:
            found = ["no node led, and none became candidate."]
        else:
            found = [*_not_applied(events)]
            found += _of_leaders(events) if "leader" in roles else _of_elections(events)
        text = " ".join([*filter(None, found)][:MAX_SENTENCES])
        return text and visible(f"In the last {(end_ns - start_ns) / 1e9:.2g} s, {text}", 600)
    return ""


def _messages(events: Sequence[TraceEvent], word: str, *kinds: str) -> list[TraceEvent]:
    return [event for event in events if event.ev == word and event.message.get("type") in kinds]


def _constant(events: Sequence[TraceEvent], field: str) -> int | None:
    """Return a number of the node's state if it never changed."""
    values = {getattr(event.state, field) if event.shows(field) else None for event in events}
    return values.pop() if len(values) == 1 else None


def _log(events: Sequence[TraceEvent]) -> str:
    return entry_text(events[-1].state.last) if events else ""


def _not_applied(events: Events) -> Iterator[str]:
    for node, its in events.items():
        applied, commit = _constant(its, "applied"), its[0].state.commit
        if applied is not None and commit is not None and commit > applied and its[-1].at_ns > its[0].at_ns:
            yield f"{node} applied nothing after entry {applied}, although it had committed up to {commit}."
            return


def _of_elections(events: Events) -> Iterator[str]:
    """Yield the answers that the two most active candidates got."""
    asked = {node: _messages(its, "send", "RV") or _messages(its, "send", "PV") for node, its in events.items()}
    candidates = sorted((node for node in asked if asked[node]), key=lambda node: -len(asked[node]))[:2]
    if candidates:
        yield "no candidate won an election."
    for node in candidates:
        kind = asked[node][0].message.text("type")
        answers = _messages(events[node], "recv", f"{kind}R")
        replies: list[str] = []
        for voter in sorted({event.message.text("to") for event in asked[node]}):
            its = [event.message for event in answers if event.message.get("from") == voter]
            granted = sum(bool(answer.get("granted", answer.get("ok"))) for answer in its)
            log = f" (its log ends at {last})" if (last := _log(events.get(voter, ()))) else ""
            refused = f"{voter} refused {len(its) - granted} of {len(its)}{log}"
            replies.append(refused if granted < len(its) else f"{voter} granted {granted}" if its else "")
            replies[-1] = replies[-1] or f"no answer came from {voter}"
        own = f", whose log ends at {last}," if (last := _log(events[node])) else ""
        yield f"{node}{own} asked for {'pre-votes' if kind == 'PV' else 'votes'}: {'; '.join(replies)}."


def _of_leaders(events: Events) -> Iterator[str]:
    elected = [event for its in events.values() for event in its if event.ev == "become_leader"]
    if len(elected) >= OFTEN:
        names = joined(sorted({event.node for event in elected}))
        yield f"no leader lasted: there were {len(elected)} elections, won by {names}."
    for node, its in events.items():
        term = _constant(its, "term")
        if term is not None and all(event.state.role == "L" for event in its):
            yield from _not_committed(node, term, its)
            yield from _not_replicated(node, events)


def _not_committed(leader: str, term: int, its: Sequence[TraceEvent]) -> Iterator[str]:
    commit, voters = _constant(its, "commit"), its[-1].state.cfg
    if commit is None or not voters or any(event.state.cfg != voters for event in its):
        return
    held = {leader: index_of(its[-1].state.dur)}
    replica = Replica(leader, acknowledged=held)
    for event in _messages([event for event in its if event.at_ns < its[-1].at_ns], "recv", "AER"):
        replica.update(event)
    index = majority_value([held.get(voter, 0) for voter in voters])
    own = [index_of(event.state.last) for event in its if event.state.last and event.state.last[1] == term]
    if index > commit:
        holders = joined([voter for voter in voters if held.get(voter, 0) >= index])
        of_term = f" of its own term {term}" if own and own[0] <= index else ""
        yield (
            f"leader {leader} knew that {holders}, a majority of {joined(voters)}, had entry {index}{of_term}, "
            f"but its commit index stayed at {commit}."
        )
    elif its[0].state.last and not any(event.ev == "append" for event in its):
        requests = [event for event in its if event.ev == "client_submit" and event.extra.get("f") != "read"]
        if len(requests) >= OFTEN:
            yield f"leader {leader} received {count(len(requests), 'request')} and appended no entry."
    elif index_of(its[0].state.last) > (durable := index_of(its[-1].state.dur)) and its[-1].state.dur:
        yield f"leader {leader} had its log on its disk only up to entry {durable}; it ends at {_log(its)}."


def _not_replicated(leader: str, events: Events) -> Iterator[str]:
    """Yield the followers that lacked entries all the time, and got none."""
    its = events[leader]
    for node in its[-1].state.cfg or ():
        theirs = events.get(node, ())
        sent = [event for event in _messages(its, "send", "AE", "IS") if event.message.get("to") == node]
        answers = [event for event in _messages(its, "recv", "AER", "ISR") if event.message.get("from") == node]
        refused = [event for event in answers if event.message["type"] == "AER" and not event.message.get("ok")]
        if not theirs or not _log(theirs) or theirs[0].state.last != theirs[-1].state.last:
            continue
        logs = f"{node}'s log stayed at {_log(theirs)}, the leader's ends at {_log(its)}"
        previous = Counter(entry_text(event.message.array("prev")) for event in sent if "prev" in event.message)
        if len(refused) >= OFTEN and previous:
            after, often = previous.most_common(1)[0]
            yield (
                f"{node} refused {len(refused):,} AppendEntries of leader {leader}, which tried "
                f"{count(often, 'time')} to append after {after}; {logs}."
            )
        elif sent and index_of(theirs[-1].state.last) < index_of(its[0].state.last):
            snapshots = sum(event.message["type"] == "IS" for event in sent)
            full = sum(bool(sent_entries(event.message)) for event in sent)
            yield (
                f"leader {leader} sent {node} {count(len(sent), 'message')} ({full:,} with entries, {snapshots:,} with "
                f"a snapshot) and got {count(len(answers), 'answer')}; {logs}."
            )
