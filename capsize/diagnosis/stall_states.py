"""Where the nodes stood at a stall or a failed expectation, and since when the stalled ones had not moved."""

from collections.abc import Collection, Mapping
from typing import Any, NamedTuple

from capsize.checker.liveness.stall import LEFT_BEHIND
from capsize.checker.liveness.vitals import LINE as VITALS
from capsize.history.cluster.roster import FINAL_MEMBERS
from capsize.history.cluster.timeline import Timeline
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Anomaly, facts_of
from capsize.text.joining import joined

INDEXES = {"base_index": "snapshot", "applied_index": "applied", "commit_index": "commit", "last_index": "last"}
"""The fields of a status, and what the screen calls them."""


class _Answer(NamedTuple):
    time_ns: int
    node: str
    status: JsonObject


class LastProgress(NamedTuple):
    """`node` was at the index `position` from `time_ns` on. At `behind_ns`, another node was further."""

    node: str
    position: int
    time_ns: int
    behind_ns: int


def is_stall(anomaly: Anomaly) -> bool:
    """Return whether the anomaly is a stall. The comparison of replicas reports one without the facts of a `Stall`."""
    return "stall" in anomaly.details or anomaly.name == LEFT_BEHIND


def stalled_nodes(anomaly: Anomaly) -> list[str]:
    """Return the nodes of a stall."""
    details = JsonObject(anomaly.details)
    named = details.child("stall").texts("nodes") or facts_of(anomaly).nodes
    return list(named or details.child("told").child("behind"))


def describe_circumstances(anomaly: Anomaly) -> str | None:
    """Return the kinds of faults around a stall, and whether a node led; None for other anomalies.

    Many bugs end in the same stall, and these facts tell them apart: "during kill, without a leader".
    """
    stall = JsonObject(anomaly.details).child("stall")
    parts: list[str] = []
    if kinds := sorted(stall.texts("faults")):
        parts.append(f"during {joined(kinds)}")
    elif after := stall.text("after"):
        parts.append(f"after {after}")
    standing = stall.child("standing")
    if roles := {standing.child(node).text("role") for node in standing} - {""}:
        parts.append("with a leader" if "leader" in roles else "without a leader")
    return ", ".join(parts) or None


def end_of_stall_ns(timeline: Timeline, anomaly: Anomaly) -> int:
    """Return when the stall was last seen."""
    compared_ns = max((line.time_ns for line in timeline.lines("replicas")[:1]), default=0)
    return JsonObject(anomaly.details).child("stall").whole("end_ns") or compared_ns


def last_progress(timeline: Timeline, anomaly: Anomaly) -> list[LastProgress]:
    """Return the stalled nodes that stood still while others went on, the earliest first.

    A stall is proved from the last heal or the first failed probe, which may be long after that.
    """
    if not is_stall(anomaly):
        return []
    answers = _answers(timeline, end_of_stall_ns(timeline, anomaly))
    positions = [(each, index) for each in answers if (index := _position(each.status)) is not None]
    found: list[LastProgress] = []
    for node in stalled_nodes(anomaly):
        if not (own := [(each.time_ns, index) for each, index in positions if each.node == node]):
            continue
        last = own[-1][1]
        moved_ns = max((time_ns for time_ns, index in own if index != last), default=-1)
        since_ns = next(time_ns for time_ns, _ in own if time_ns > moved_ns)
        ahead = (each.time_ns for each, index in positions if each.time_ns >= since_ns and index > last)
        if since_ns < own[-1][0] and (behind_ns := next(ahead, None)) is not None:
            found.append(LastProgress(node, last, since_ns, behind_ns))
    return sorted(found, key=lambda each: each.time_ns)


def describe_states(timeline: Timeline, anomaly: Anomaly, members: Mapping[str, Any]) -> list[str]:
    """Return each node's role, term, leader, indexes and members at the end of a stall; the stalled nodes first.

    Nodes that differ only in their role share a line. `members` has their answers, if the run asked during the stall.
    """
    start_ns = JsonObject(anomaly.details).child("stall").whole("start_ns") or 0
    statuses: dict[str, JsonObject] = {}
    has_answered: set[str] = set()
    for answer in _answers(timeline, end_of_stall_ns(timeline, anomaly)):
        statuses[answer.node] = _updated(statuses.get(answer.node, JsonObject()), answer.status)
        if answer.time_ns >= start_ns:
            has_answered.add(answer.node)
    final = (JsonObject.of(line.value).child("answers") for line in timeline.lines(FINAL_MEMBERS))
    return _lines(statuses, has_answered, JsonObject.of(members) or next(final, JsonObject()), stalled_nodes(anomaly))


def describe_recorded_states(anomaly: Anomaly) -> list[str]:
    """Return the same lines for the answers that a failed expectation has recorded; the wrong nodes first."""
    details = JsonObject(anomaly.details)
    statuses = {node: details.child("statuses").child(node) for node in details.child("statuses")}
    has_answered = {node for node, status in statuses.items() if status}
    return _lines(statuses, has_answered, details.child("members"), facts_of(anomaly).nodes) if has_answered else []


def _lines(
    statuses: Mapping[str, JsonObject], has_answered: Collection[str], named: JsonObject, first: Collection[str]
) -> list[str]:
    lists = {node: _members(named.child(node)) for node in statuses if node in has_answered}
    common = next(iter(lists.values())) if len(set(lists.values())) == 1 else None
    alike: dict[str, dict[str, list[str]]] = {}
    for node in sorted(statuses, key=lambda node: (node not in first, node)):
        state, role = "no status", ""
        if node in has_answered:
            state = ", ".join(filter(None, [_state(node, statuses[node]), None if common else lists[node]]))
            role = statuses[node].text("role")
        alike.setdefault(state, {}).setdefault(role, []).append(node)
    lines: list[str] = []
    for state, by_role in alike.items():
        nodes = joined([" ".join([*names, role]).strip() for role, names in by_role.items()])
        lines.append(f"{nodes}: {state}" if state else nodes)
    return [*lines, f"each names the {common}"] if common else lines


def _answers(timeline: Timeline, until_ns: int) -> list[_Answer]:
    """Return the polled statuses, and those of the measurements during stalls, in the order of time."""
    answers = [_Answer(each.time_ns, each.node, JsonObject.of(each.line)) for each in timeline.statuses]
    for line in timeline.lines(VITALS):
        statuses = JsonObject.of(line.value).child("statuses")
        answers += [_Answer(line.time_ns, node, statuses.child(node)) for node in statuses]
    return sorted((each for each in answers if each.time_ns <= until_ns), key=lambda each: each.time_ns)


def _position(status: JsonObject) -> int | None:
    applied = status.whole("applied_index")
    return status.whole("commit_index") if applied is None else applied


def _updated(earlier: JsonObject, status: JsonObject) -> JsonObject:
    """Return the status, with the indexes of the log from an earlier one if the node has not moved since."""
    is_same = all(earlier.get(name) == status.get(name) for name in ("term", "commit_index", "applied_index"))
    kept = {name: earlier[name] for name in INDEXES if is_same and name in earlier}
    return JsonObject({**kept, **status})


def _state(node: str, status: JsonObject) -> str:
    parts = [] if (term := status.whole("term")) is None else [f"term {term}"]
    if vote := status.text("vote"):
        parts.append(f"vote {vote}")
    if leader := status.text("leader") or (node if status.text("role") == "leader" else None):
        parts.append(f"leader {leader}")
    parts += [f"{word} {index}" for name, word in INDEXES.items() if (index := status.whole(name)) is not None]
    return ", ".join(parts)


def _members(members: JsonObject) -> str:
    parts = [f"voters {_names(members.texts('voters'))}"] if "voters" in members else []
    if learners := members.texts("learners"):
        parts.append(f"learners {_names(learners)}")
    return ", ".join(parts)


def _names(nodes: Collection[str]) -> str:
    return " ".join(nodes) or "none"
