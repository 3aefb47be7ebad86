"""Plain facts around an assumption that fits: the nodes' roles, and the faults. They claim no cause."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence

from capsize.checker.assumptions.fit import Fit
from capsize.diagnosis.cause.logged import AFTER_HEAL_NS, Period, quote_logs
from capsize.diagnosis.kinds import line
from capsize.history.cluster.active_faults import ActiveFault, faults_between
from capsize.history.cluster.node_status import proven_roles
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History
from capsize.history.verdict import Diagnosis
from capsize.text.joining import joined
from capsize.trace.logs.reader import NodeLog

MAX_FAULTS = 2
ROLES = {"L": "a leader", "F": "a follower", "C": "a candidate"}


def facts_about(fit: Fit, history: History, logs: Sequence[NodeLog]) -> Iterator[Diagnosis]:
    """Yield what is recorded about the time and the nodes of a fit."""
    if not history.timed or not fit.operations:
        return
    faults = [fault for fault in Timeline.of(history).landed() if not fault.facts.is_harmless]
    if fit.returns:
        spans = [(one.to_ns, one.before_ns) for one in fit.returns]
        yield line("cause-facts", _active(faults, spans, "times"))
    elif fit.family == "diverged":
        first_ns = history[fit.operations[0]].call_ns
        parted_ns = None if fit.contradicted is None else history[fit.contradicted].return_ns
        since_ns = parted_ns if parted_ns is not None and parted_ns < first_ns else 0
        nodes = fit.nodes[:1] if fit.assumption == "own-states" else fit.nodes  # the others part at other times
        yield from last_faults_on(nodes, faults_between(faults, since_ns, first_ns), first_ns, logs)
    else:
        columns, rows = history.columns, list(fit.operations)
        spans = [
            (call_ns, max(call_ns, return_ns, history.gave_up.get(row, 0)))
            for row, call_ns, return_ns in zip(
                rows, columns.call_ns[rows].tolist(), columns.return_ns[rows].tolist(), strict=True
            )
        ]
        sentences = (_roles(fit, history, spans), _active(faults, spans, "operations"))
        yield line("cause-facts", " ".join(filter(None, sentences)))


def _roles(fit: Fit, history: History, spans: Sequence[tuple[int, int]]) -> str:
    """Return the roles of the nodes that got the operations, as far as polls before and after prove them."""
    roles = proven_roles(Timeline.of(history).statuses)
    proven = Counter(
        (str(node), str(role.role))
        for row, (start_ns, end_ns) in zip(fit.operations, spans, strict=True)
        if (node := history[row].node)
        for role in roles.get(node, ())
        if role.start_ns <= start_ns and end_ns <= role.until_ns
    )
    parts: list[str] = []
    for role, word in ROLES.items():
        nodes = sorted(node for node, its in proven if its == role)
        times = sum(proven[node, role] for node in nodes)
        if nodes:
            which = "it" if len(spans) == 1 else "each" if times == len(spans) else f"{times:,} of {len(spans):,}"
            parts.append(f"{which} went to {word} ({', '.join(nodes)})")
    unknown = len(spans) - proven.total()
    rest = f"; they leave the role open for {unknown:,}" if unknown > 0 else ""
    return f"As far as polls show, {joined(parts)}{rest}." if parts else ""


def _active(faults: Sequence[ActiveFault], spans: Sequence[tuple[int, int]], what: str) -> str:
    """Return the faults that were active in the spans; of many, those that last over most of them."""
    if not faults:
        return ""
    distinct = list(dict.fromkeys(faults))
    during = Counter(fault for span in spans for fault in faults_between(distinct, *span))
    if not during:
        return "No fault was active then."
    ranked = sorted(during, key=lambda fault: (-during[fault], fault.facts.transfers, fault.start_ns))
    named = [
        str(fault) if during[fault] == len(spans) else f"{fault}, for {during[fault]:,} of the {len(spans):,} {what}"
        for fault in ranked[:MAX_FAULTS]
    ]
    more = f"; and {len(ranked) - MAX_FAULTS} more" if len(ranked) > MAX_FAULTS else ""
    calm = sum(not faults_between(faults, *span) for span in spans)
    rest = f" No fault was active for {calm:,} of them." if calm else ""
    return f"Active then: {'; '.join(named)}{more}.{rest}"


def last_faults_on(
    nodes: Sequence[str], faults: Sequence[ActiveFault], until_ns: int, logs: Sequence[NodeLog]
) -> Iterator[Diagnosis]:
    """Yield the last of `faults` that hit the nodes, and what the nodes logged in them before `until_ns`.

    If a node was restarted, only restarts count: it then rebuilds its state from its files.
    """
    theirs = [fault for fault in faults if {*fault.targets} & {*nodes} and not fault.facts.is_harmless]
    restarts = [fault for fault in theirs if "restarts" in (fault.facts.does or ())]
    last = (restarts or theirs)[-MAX_FAULTS:]
    if not last:
        return
    what = "restarted" if restarts else "hit"
    yield line("cause-facts", f"Before that, {joined(nodes, 'or')} was last {what} by {joined(list(map(str, last)))}.")
    periods = [
        Period(node, fault.start_ns, min(until_ns, (fault.end_ns or until_ns) + AFTER_HEAL_NS), bool(restarts))
        for fault in last
        for node in nodes
    ]
    yield from quote_logs(logs, periods)
