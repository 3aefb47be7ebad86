"""Explain a broken liveness axis: the last answer, the requests after it, the last fault, each node's last role."""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Any

import numpy as np

from capsize.diagnosis.kinds import line
from capsize.history.cluster.timeline import Timeline, names
from capsize.history.cluster.unhealed import has_stayed, unhealed_faults
from capsize.history.columns import OK, History
from capsize.history.operation import Operation
from capsize.history.verdict import Diagnosis
from capsize.text.formatting import count, seconds, visible
from capsize.text.joining import joined
from capsize.trace.node_timeline import NodeTimeline

MAX_UNANSWERED = 4
"""Unanswered operations that are named beside the last response."""
LONG_PAUSE_NS = 2 * 10**9
"""If clients sent nothing for this long, the time of the last answer does not say when the cluster stopped."""


def describe_unavailability(history: History, nodes: Sequence[NodeTimeline]) -> Iterator[Diagnosis]:
    """Yield the lines. The first one has the last successful operation and the next few as details["operations"]."""
    columns = history.columns
    ok = columns.outcome == OK
    last = int(np.where(ok, columns.return_ns, -1).argmax()) if ok.any() else None
    since_ns = 0 if last is None else int(columns.return_ns[last])
    after = np.flatnonzero((columns.call_ns > since_ns) & ~ok).tolist()
    rows = ([] if last is None else [last]) + after[:MAX_UNANSWERED]
    yield line("last-response", _last_answer(last, history), {"operations": rows})
    yield line("requests-since", _requests_since(last, [history[row] for row in after]))
    yield line("last-fault", _last_fault(history))
    yield from _nodes_at_the_end(nodes, history, since_ns // 1000)
    yield from (line("members", text) for text in _members(Timeline.of(history)))


def _last_answer(last: int | None, history: History) -> str:
    if last is None:
        return "No operation ever succeeded."
    op = history[last]
    by, term = op.meta.get("served_by") or op.node, op.meta.get("term")
    where = f", by {visible(str(by))}{'' if term is None else f' in term {term}'}" if by else ""
    answer = f"The last answer was given at {seconds(op.return_ns)} to p{op.process} (#{last}{where})"
    calls_ns, answered_ns = history.columns.call_ns, op.return_ns or 0
    next_ns = int(calls_ns[calls_ns > answered_ns].min(initial=history.last_ns))
    if next_ns - answered_ns < LONG_PAUSE_NS:
        return f"{answer}."
    return f"{answer}; clients then sent no operation until {seconds(next_ns)}."


def _requests_since(last: int | None, unanswered: Sequence[Operation]) -> str:
    if not unanswered:
        return "No client sent a request after that."
    clients = "Clients" if last is None else "After that, clients"
    why = Counter(str(op.error or op.outcome) for op in unanswered)
    reasons = "; ".join(f"{number:,} × {visible(word, 80)}" for word, number in why.most_common(3))
    return f"{clients} sent {count(len(unanswered), 'operation')} and none succeeded: {reasons}."


def _last_fault(history: History) -> str:
    timeline = Timeline.of(history)
    landed = [fault for fault in timeline.faults.values() if fault.step is None and (fault.landed or fault.recorded)]
    if not landed:
        return "No fault had landed."
    last = max(landed, key=lambda fault: fault.start_ns)
    on = ", ".join(last.targets) or "the cluster"
    recover_ns, heal_ns = timeline.began_ns("recover"), last.time_ns("heal")
    is_final = recover_ns is not None and last.start_ns > recover_ns
    healed = "until the end of the run" if is_final else "never confirmed as healed"
    healed = healed if heal_ns is None or has_stayed(last) else f"healed at {seconds(heal_ns)}"
    which = "all earlier" if is_final else "all"
    all_healed = "" if recover_ns is None else f"; {which} faults were healed by {seconds(recover_ns)}"
    if stayed := unhealed_faults(timeline, recover_ns or 0):
        all_healed = f"; not confirmed as healed: {joined(stayed)}"
    return f"The last fault was {last.name} of {on}, from {seconds(last.start_ns)}, {healed}{all_healed}."


def _nodes_at_the_end(nodes: Sequence[NodeTimeline], history: History, since_us: int) -> Iterator[Diagnosis]:
    """Yield each node's last role and applied entry, and the last leader.

    A node's role comes with the number of times that it became candidate after the last answer.
    """
    last_us, timeline = history.last_ns // 1000, Timeline.of(history)
    applied = {visible(status.node): status.line.get("applied_index") for status in timeline.statuses}
    roles: list[str] = []
    for node in nodes:
        if node.spans and node.spans[-1].end_us >= last_us:  # without a status, only past downtimes are known
            _, _, role, term = node.spans[-1]
            in_term = f" in term {term}" if term >= 0 and role != "down" else ""
            candidacies = sum(1 for at, event, _ in node.marks if event == "become_candidate" and at > since_us)
            since = f" and had become candidate {candidacies} times since the last answer" if candidacies > 1 else ""
            index = applied.get(node.name)
            entry = f" and had applied index {index}" if isinstance(index, int) and role != "down" else ""
            roles.append(f"{node.name} was {role}{in_term}{entry}{since}")
    if roles:
        yield line("final-roles", f"At the end, {'; '.join(roles)}.")
    leaders = [(span.end_us, node.name, span.term) for node in nodes for span in node.spans if span.role == "leader"]
    if leaders and max(leaders)[0] < last_us - 1000:
        until, name, term = max(leaders)
        of_term = f" of term {term}" if term >= 0 else ""
        yield line("last-leader", f"{name}, the last leader{of_term}, led until {seconds(until * 1000)}.")


def _members(timeline: Timeline) -> list[str]:
    """Return the last known members, and a change that was requested after them."""
    changes = timeline.lines("members")
    known = [(change.time_ns, members) for change in changes if (members := _listed(change.value.get("members")))]
    lines = [f"The members since {seconds(at_ns)} were {members}." for at_ns, members in known[-1:]]
    lines = lines if len(changes) > 1 else []  # they never changed
    if changes and (wanted := _listed(changes[-1].value.get("wanted"))):
        lines.append(f"A change to {wanted} was requested later, but it was not completed.")
    return lines


def _listed(members: Any) -> str:
    return joined([visible(name) for name in names(members)])
