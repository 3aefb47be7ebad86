"""Compare the replicas at the end of a run, after all faults are healed and the final reads are answered.

    diverged-replicas     the same applied entries gave different states (Raft paper §5.4.3)
    replica-left-behind   a node still lacked entries when the recovery timeout ended, and was not catching up

Only nodes that have applied equally far can have diverged, and only if the digests differed twice in a row. A note
names the nodes that could not be compared. A node counts as left behind only if the system answered, the roster does
not excuse the node, and the machine was not in trouble. What remains open makes the verdict unknown.
"""

from collections import Counter, defaultdict
from collections.abc import Hashable, Mapping, Sequence
from typing import Any

from capsize.checker.checker import safety_verdict
from capsize.checker.cluster.health import final_reads
from capsize.checker.cluster.trouble import trouble_after_heal
from capsize.checker.models.model import typed
from capsize.history.cluster.roster import Roster
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History
from capsize.history.operation import freeze
from capsize.history.verdict import Anomaly, Axis, Finding, Verdict
from capsize.text.joining import joined

NAME = "replicas"
SHOWN_DIGITS = 12
"""A sentence has only the start of long digests, if that tells them apart."""
STILL_S = 5.0
"""Seconds without progress after which a replica that is behind counts as stuck, not as slow."""
NodeDigest = tuple[str, str]
"""A node and the digest it reported."""


def check_replicas(history: History) -> Verdict:
    """Check the last `replicas` line. Without digests the verdict has no finding."""
    timeline = Timeline.of(history)
    lines = timeline.lines(NAME)
    if not lines:
        return Verdict(NAME, {}, figures={"compared": 0})
    answers = lines[-1].value
    where = _by_digest(answers)
    differing = ((at, list(groups.values())) for at, groups in sorted(where.items()) if len(groups) > 1)
    anomalies = [_diverged(at, groups, answers) for at, groups in differing]
    doubts: list[str] = []
    if anomalies and answers.get("differed_once"):
        doubts.append(f"{anomalies[0].because[0].rstrip('.')}, but they said so only once")
        anomalies = []
    stuck, excused, trouble = _stuck(answers, history), Roster(timeline).excused(), trouble_after_heal(timeline)
    left: dict[str, Mapping[str, Any]] = {}
    for node, position in stuck.items():
        if node in excused:
            if not excused[node].is_certain:
                doubts.append(f"{node} lacked entries in the end, but {excused[node].reason}")
        elif trouble:
            doubts.append(f"{node} lacked entries in the end, but {trouble.reason}")
        else:
            left[node] = position
    if left:
        anomalies.append(_behind(left, answers))
    figures = {
        "compared": sum(len(alike) for groups in where.values() for alike in groups.values()),
        "points": len(where),
        "failed": dict(answers.get("failed", {})),
        "behind": dict(answers.get("behind", {})),
    }
    if doubts and not anomalies:
        return Verdict(NAME, {Axis.SAFETY: Finding("unknown", tuple(doubts))}, figures=figures)
    unchecked = {
        f"the replica of {node}": excused[node].reason if node in excused else why
        for node, why in _uncompared(answers).items()
        if node not in left
    }
    return safety_verdict(NAME, anomalies, {**figures, "unchecked": unchecked} if unchecked else figures)


def _stuck(answers: Mapping[str, Any], history: History) -> dict[str, Mapping[str, Any]]:
    """Return the nodes that lack entries for good, and what the `replicas` line says about each."""
    stuck = {str(name): each for name, each in answers.get("behind", {}).items() if each["still_s"] >= STILL_S}
    if not stuck or "not-recovered" in Timeline.of(history).phases or not final_reads(history, ()).answered:
        return {}  # without a leader no replica can catch up: that is another finding
    return stuck


def _uncompared(answers: Mapping[str, Any]) -> dict[str, str]:
    """Return the nodes whose digest was compared with no other one, each with the reason."""
    positions = {str(node): int(at) for node, (at, _) in answers.get("states", {}).items()}
    reasons = {str(node): f"it gave no digest ({error})" for node, error in answers.get("failed", {}).items()}
    nodes_at = Counter(positions.values())
    if len(positions) + len(reasons) > 1:
        reasons |= {node: f"no other node stood at {at}" for node, at in positions.items() if nodes_at[at] == 1}
    return dict(sorted(reasons.items()))


def _behind(left: Mapping[str, Mapping[str, Any]], answers: Mapping[str, Any]) -> Anomaly:
    farthest = answers["farthest"]
    ahead = sorted(str(node) for node, (at, _) in answers["states"].items() if at >= farthest)
    ends = joined([f"{node} at {each['at']}" for node, each in left.items()])
    still_s = min(each["still_s"] for each in left.values())
    because = (
        f"{joined(list(left))} {'lack' if len(left) > 1 else 'lacks'} changes that {joined(ahead) or 'other nodes'} "
        f"{'holds' if len(ahead) == 1 else 'hold'}, and had not caught up by the end of the test.",
        f"After {answers['waited_s']:g} s, the data still ended on {ends}, and elsewhere at {farthest}. It had not "
        f"grown for {still_s:g} s: this is stuck, not slow.",
    )
    events = [{"node": node, "ev": f"ends at {each['at']} of {farthest}", "at_s": None} for node, each in left.items()]
    return Anomaly("replica-left-behind", because, events=tuple(events), details={"told": dict(answers)})


def outvoted(timeline: Timeline) -> frozenset[str]:
    """Return the nodes whose data differed in the end from that of most replicas."""
    lines = timeline.lines(NAME)
    groups = _by_digest(lines[-1].value) if lines else {}
    return frozenset(node for alike in groups.values() for node in _minority(list(alike.values())))


def _by_digest(answers: Mapping[str, Any]) -> dict[int, dict[Hashable, list[NodeDigest]]]:
    """Return for each position the nodes that stood there, by their digests."""
    where: dict[int, dict[Hashable, list[NodeDigest]]] = defaultdict(lambda: defaultdict(list))
    for node, (at, digest) in sorted(dict(answers.get("states", {})).items()):
        where[int(at)][typed(freeze(digest))].append((str(node), str(digest)))
    return where


def _minority(groups: Sequence[Sequence[NodeDigest]]) -> list[str]:
    """Return the nodes that differ from most of the compared ones; none if no state has a majority."""
    most = max(groups, key=len)
    if 2 * len(most) <= sum(map(len, groups)):
        return []
    return sorted(node for alike in groups if alike is not most for node, _ in alike)


def _diverged(at: int, groups: Sequence[Sequence[NodeDigest]], answers: Mapping[str, Any]) -> Anomaly:
    first = f"replicas that had applied the same entries (position {at}) hold different states"
    if wrong := _minority(groups):
        rest = [node for alike in groups for node, _ in alike if node not in wrong]
        do = "holds" if len(wrong) == 1 else "hold"
        first = f"{joined(wrong)} {do} other data than {joined(rest)}, although all had applied the same entries"
    digests = [str(alike[0][1]) for alike in groups]
    if len({digest[:SHOWN_DIGITS] for digest in digests}) == len(digests):
        digests = [f"{digest[:SHOWN_DIGITS]}…" if len(digest) > 2 * SHOWN_DIGITS else digest for digest in digests]
    names = (", ".join(node for node, _ in alike) for alike in groups)
    states = "; ".join(f"{nodes}: {digest}" for nodes, digest in zip(names, digests, strict=True))
    because = (
        f"{first}: {states}.",
        "Their digests were taken at the end of the test, after the final reads were answered.",
    )
    events = [
        {"node": node, "ev": f"holds {digest} at {at}", "at_s": None} for alike in groups for node, digest in alike
    ]
    return Anomaly("diverged-replicas", because, events=tuple(events), details={"told": dict(answers)})
