"""What the nodes that answered wrongly had in common, such as "each shortly after it installed a snapshot".

In a run with many faults, every node has restarted at some time. So an event counts only if each wrong answer came soon
after one, and few of all answers did.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import asdict, dataclass, replace
from typing import NamedTuple

import numpy as np

from capsize.checker.liveness.majorities import steady_effect
from capsize.diagnosis.root_cause.consequences import LOSSES
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import OK, History
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Anomaly, Verdict
from capsize.text.joining import joined

INSTALLED = "installed-snapshot"
EVENTS = {
    INSTALLED: "installed a snapshot",
    "rejoined": "was added as a member again",
    "restored": "started from a backup",
    "forced": "was forced to go on alone",
    "lost-power": "restarted from a power loss",
    "restarted": "restarted",
    "took-snapshot": "took a snapshot",
    "resumed": "resumed from a pause",
    "reconnected": "was reconnected",
    "cut-off": "was cut off",
    "elected": "became leader",
}
"""What a node may have gone through, in words; of equally telling events, the first one is named."""
MAX_CHANCE = 0.2
"""An event is named only if this many random answers would follow it that closely with at most this probability."""
POLLED_LATE_NS = 300_000_000
"""A poll finds a new leader up to this long after its election."""


class NodeEvent(NamedTuple):
    """One of `EVENTS`, at a time of the run."""

    node: str
    kind: str
    time_ns: int


@dataclass(frozen=True, slots=True)
class InCommon:
    """All `answers` wrong answers came from `nodes`, each at most `within_s` after an `event` on its node."""

    nodes: list[str]
    answers: int
    event: str | None = None
    within_s: float | None = None
    share: float | None = None
    """The share of all answers that came as soon after such an event."""
    unattributed: int = 0
    """Further anomalies of this kind, whose witness does not show which node gave the wrong answer."""


def with_what_is_common(verdict: Verdict, history: History, events: Iterable[NodeEvent] = ()) -> Verdict:
    """Add to each stale read and each loss what its kind has in common. `events`: what traces and logs show."""
    known = [*events, *events_of(Timeline.of(history))]
    anomalies = list(verdict.anomalies)
    wrong = {index: answer for index, anomaly in enumerate(anomalies) if (answer := _wrong_answer(anomaly))}
    losses = [index for index in wrong if anomalies[index].name in LOSSES]
    stale = [index for index in wrong if index not in losses]
    both = in_common(list(wrong.values()), known, history) if losses and stale else None
    unattributed = [anomaly.name for index, anomaly in enumerate(anomalies) if index not in wrong]
    for indices, names in ((losses, {*LOSSES}), (stale, {"stale-read"})):
        common: InCommon | None
        if both and both.event:
            common, counted = both, {*LOSSES, "stale-read"}
        else:
            common, counted = in_common([wrong[index] for index in indices], known, history), names
        if common is None:
            continue
        common = replace(common, unattributed=sum(name in counted for name in unattributed))
        for index in indices:
            anomaly, text = anomalies[index], as_sentence(common)
            details = {**anomaly.details, "in_common": {**asdict(common), "sentence": text}}
            anomalies[index] = replace(anomaly, because=(*anomaly.because, text), details=details)
    return replace(verdict, anomalies=tuple(anomalies))


def _wrong_answer(anomaly: Anomaly) -> tuple[str, int] | None:
    """Return the node and the time of the answer that was old, or that showed the loss."""
    if anomaly.name == "stale-read":
        wrong = JsonObject.of(anomaly.details.get("wrong"))
        node, return_ns = wrong.text("node"), wrong.whole("return_ns")
        return (node, return_ns) if node and return_ns is not None else None
    answered = [op for op in anomaly.operations if op.outcome == "ok" and op.node and op.return_ns is not None]
    if anomaly.name not in LOSSES or not answered:
        return None
    last = max(answered, key=lambda op: op.call_ns)
    return str(last.meta.get("served_by") or last.node), last.return_ns or 0


def events_of(timeline: Timeline) -> Iterator[NodeEvent]:
    """Yield what the recorded faults and elections did to each node."""
    for fault in timeline.faults.values():
        if not fault.landed:
            continue
        facts, does, effect = fault.facts, fault.facts.does or frozenset(), steady_effect(fault)
        injected_ns = fault.time_ns("inject") or fault.start_ns
        # A heal is recorded when it is complete, but the node may answer before that.
        healed_ns = max(injected_ns, (fault.time_ns("heal") or 0) - POLLED_LATE_NS)
        kinds = {
            "restored": facts.rolls_back_to == "backup",
            "rejoined": "forgets" in does and facts.rolls_back_to != "backup",
            "lost-power": facts.loses_unsynced,
            "restarted": "restarts" in does and "forgets" not in does,
            "resumed": bool(effect and effect.paused),
        }
        others = fault.targets
        if facts.rolls_back_to == "survivor" and others:  # the first target is the survivor
            yield NodeEvent(others[0], "forced", injected_ns)
            others = others[1:]
        for node in others:
            yield from (NodeEvent(node, kind, healed_ns) for kind, happened in kinds.items() if happened)
            if facts.snapshots:
                yield NodeEvent(node, "took-snapshot", fault.start_ns)
        cut = effect.cut if effect else frozenset[tuple[str, str]]()
        ends = {node for link in cut for node in link}
        for node in sorted(ends):
            if 2 * len({other for link in cut if node in link for other in link} - {node}) >= len(ends):
                yield from (NodeEvent(node, "cut-off", fault.start_ns), NodeEvent(node, "reconnected", healed_ns))
    for leader in timeline.leaders[1:]:
        if leader.node is not None:
            yield NodeEvent(leader.node, "elected", leader.time_ns - POLLED_LATE_NS)


def in_common(answers: Sequence[tuple[str, int]], events: Iterable[NodeEvent], history: History) -> InCommon | None:
    """Return the most telling event before all of these answers, or else their nodes; None if nothing stands out."""
    if not answers:
        return None
    times: dict[str, dict[str, list[int]]] = {kind: defaultdict(list) for kind in EVENTS}
    for event in sorted(events, key=lambda event: event.time_ns):
        times[event.kind][event.node].append(event.time_ns)
    nodes = sorted({node for node, _ in answers})
    candidates: list[tuple[float, InCommon]] = []
    for kind, by_node in times.items():
        before = [max((at for at in by_node[node] if at <= time_ns), default=None) for node, time_ns in answers]
        if None in before:
            continue
        within_ns = max(time_ns - (at or 0) for (_, time_ns), at in zip(answers, before, strict=True))
        share = _share_of_answers(history, by_node, within_ns)
        episodes = len({(node, at) for (node, _), at in zip(answers, before, strict=True)})
        if share <= 0.5 and (chance := share**episodes) <= MAX_CHANCE:
            within_s = -(-within_ns // 100_000_000) / 10
            candidates.append((chance, InCommon(nodes, len(answers), kind, within_s, round(share, 3))))
    if candidates:
        least = min(chance for chance, _ in candidates)
        return next(common for chance, common in candidates if chance <= 2 * least)
    answered = set(history.columns.node[history.columns.outcome == OK].tolist())
    stands_out = answered and (len(nodes) / len(answered)) ** (len(answers) - len(nodes)) <= MAX_CHANCE
    return InCommon(nodes, len(answers)) if stands_out else None


def _share_of_answers(history: History, times: dict[str, list[int]], within_ns: int) -> float:
    """Return the share of all answers that came at most `within_ns` after one of their node's `times`."""
    columns = history.columns
    ok, soon = columns.outcome == OK, 0
    for code, node in enumerate(history.nodes):
        if events := times.get(node):
            returns = columns.return_ns[ok & (columns.node == code)]
            last = np.searchsorted(events, returns, side="right") - 1
            soon += int(np.count_nonzero((last >= 0) & (returns - np.array(events)[last] <= within_ns)))
    return soon / max(1, int(np.count_nonzero(ok)))


def as_sentence(common: InCommon) -> str:
    """Return what the wrong answers have in common.

    >>> as_sentence(InCommon(["n2", "n4"], 5, "restarted", 0.4, 0.03))
    'All 5 wrong answers came from n2 and n4, each within 0.4 s after the node restarted; only 3 % of all answers did.'
    """
    several = common.answers > 1
    rest = ""
    if common.unattributed:
        subject = f"{common.answers} of the {common.answers + common.unattributed} wrong answers"
        others = "one" if common.unattributed == 1 else common.unattributed
        rest = f" For the other {others}, the history does not show which node answered wrongly."
    elif several:
        subject = f"All {common.answers} wrong answers"
    else:
        subject = "The wrong answer"
    start = f"{subject} came from {joined(common.nodes)}"
    if common.event is None:
        return f"{start}, although other nodes answered, too.{rest}"
    when = f"{'each ' if several else ''}within {common.within_s:g} s after the node {EVENTS[common.event]}"
    return f"{start}, {when}; only {max(1, round(100 * (common.share or 0)))} % of all answers did.{rest}"
