"""What a simulated core's own reports add: the advice and messages of a broken rule, and where a stuck cluster stands.

The simulator knows only the kind of a core's messages, not their contents.
"""

from collections import Counter
from collections.abc import Collection, Iterator, Sequence

from capsize.diagnosis.kinds import line
from capsize.diagnosis.traces.stuck import OFTEN, PERIODS_NS
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Anomaly, Diagnosis
from capsize.text.formatting import seconds, visible
from capsize.text.joining import joined
from capsize.trace.events import TraceEvent
from capsize.trace.reader import MAX_LINES
from capsize.trace.seeking_reader import Traces

MAX_PAIRS, MAX_KINDS = 2, 3


def describe_violation(anomaly: Anomaly) -> Iterator[Diagnosis]:
    """Yield what the headline of a broken rule leaves out."""
    details = JsonObject(anomaly.details)
    if anomaly.facts is not None and anomaly.facts.summary is not None:
        yield line("reported", details.text("sentence"))
    yield line("advice", details.text("advice"))
    messages = [_message_text(message) for message in details.children("messages")]
    if unknown := details.whole("unknown_messages"):
        messages.append(f"{unknown} that the driver named but the run does not have")
    if messages:
        yield line("caused-by", f"{'; '.join(messages)}.")


def _message_text(message: JsonObject) -> str:
    sent_ns, arrived_ns = message.whole("sent_ns"), message.whole("arrived_ns")
    when = f"sent at {seconds(sent_ns)}" if arrived_ns is None else f"received at {seconds(arrived_ns)}"
    return f"{visible(message.text('kind'), 40)} from {message.text('from')} to {message.text('to')}, {when}"


def describe_standstill(anomalies: Sequence[Anomaly], traces: Traces) -> Iterator[Diagnosis]:
    """Yield each node's last state and the messages that repeat, if an anomaly has the `last_states` of cores."""
    details = next((JsonObject(each.details) for each in anomalies if "last_states" in each.details), None)
    if details is not None:
        states = details.child("last_states")
        texts = [_state_text(node, states.child(node)) for node in states]
        yield line("last-states", f"{'; '.join(texts)}.", states)
        yield line("repeats", _repeated_messages(traces, details.child("stall").texts("nodes"), states))


def _state_text(node: str, state: JsonObject) -> str:
    if not state:
        return f"{node} is down"
    parts = [f"{node} {visible(state.text('role'), 20) or 'runs'}"]
    for name, key in (("term", "term"), ("commit", "commit_index"), ("applied", "applied_index")):
        number = state.whole(key)
        if number is not None and (number or key != "term"):  # term 0: the core reports no terms
            parts.append(f"{name} {number}")
    return ", ".join(parts)


def _repeated_messages(traces: Traces, stalled: Collection[str], states: JsonObject) -> str:
    """Return the busiest exchanges between two running nodes at the end; only those of `stalled` nodes, if any."""
    end_ns = traces.history.last_ns
    for period_ns in PERIODS_NS:
        start_ns = max(end_ns - period_ns, 0)
        events = traces.between(start_ns, end_ns)
        if max(Counter(event.node for event in events).values(), default=0) >= MAX_LINES:
            continue
        links = Counter((event.node, event.message.text("to")) for event in events if event.ev == "send")
        repeated = [link for link, number in links.most_common() if number >= OFTEN and states.child(link[1])]
        repeated.sort(key=lambda link: states.child(link[0]).text("role") != "leader")  # it begins an exchange
        pairs: dict[frozenset[str], tuple[str, str]] = {}
        for link in [link for link in repeated if not set(link).isdisjoint(stalled)] or repeated:
            pairs.setdefault(frozenset(link), link)
        exchanges = [_exchange_text(events, *link) for link in pairs.values()][:MAX_PAIRS]
        text = "; ".join(exchanges) or "no messages repeated between running nodes"
        return f"In the last {(end_ns - start_ns) / 1e9:.2g} s, {text}."
    return ""


def _exchange_text(events: Sequence[TraceEvent], node: str, peer: str) -> str:
    def kinds(word: str, end: str) -> str:
        its = (event.message for event in events if (event.node, event.ev) == (node, word))
        counts = Counter(message.text("type") for message in its if message.text(end) == peer)
        frequent = counts.most_common(MAX_KINDS)
        repeated = [(kind, number) for kind, number in frequent if number >= OFTEN] or frequent
        return joined([f"{number:,} × {visible(kind, 40)}" for kind, number in repeated])

    return f"{node} sent {peer} {kinds('send', 'to')}, and got {kinds('recv', 'from') or 'nothing'} back"
