"""Removed members that the system does not take back.

    member-refused   all faults were healed and the system had a leader, but it refused to add a removed node again

A sound system refuses for a while: etcd adds no member until all others are connected, and Raft makes only one change
at a time. So capsize repeats the request until the recovery timeout ends, and records only a refusal that the leader
kept up for `MIN_REFUSED_S`. While a process is down, or the machine is in trouble, the refusal may be right:
then the verdict is unknown.
"""

from collections.abc import Mapping
from typing import Any

from capsize.checker.checker import safety_verdict
from capsize.checker.cluster.trouble import trouble_between
from capsize.history.cluster.roster import Roster
from capsize.history.cluster.timeline import Timeline, names
from capsize.history.columns import History
from capsize.history.verdict import Anomaly, Axis, Finding, Verdict
from capsize.text.joining import joined

NAME = "readmission"
MIN_REFUSED_S = 10.0
"""A shorter refusal proves nothing: etcd refuses until its members have been connected for 5 s."""


def check_readmission(history: History) -> Verdict:
    """Check the `member-refused` lines of a recording; without any, the verdict has no axes."""
    timeline = Timeline.of(history)
    lines = Roster(timeline).refused
    if not lines:
        return Verdict(NAME, {})
    excuses = [_excuse(line, timeline) for line in lines.values()]
    figures = {"refused": {node: str(line.get("error", "")) for node, line in lines.items()}}
    anomalies = tuple(_anomaly(line) for line, excuse in zip(lines.values(), excuses, strict=True) if not excuse)
    if anomalies:
        return safety_verdict(NAME, anomalies, figures)
    return Verdict(
        NAME, {Axis.COVERAGE: Finding("unknown", tuple(dict.fromkeys(filter(None, excuses))))}, figures=figures
    )


def _excuse(line: Mapping[str, Any], timeline: Timeline) -> str | None:
    """Return why a sound system might refuse this node; None if there is no reason."""
    refused = f"the system did not take {line['node']} back"
    if down := names(line.get("down")):
        return f"{refused}, but {joined(down)} {'was' if len(down) == 1 else 'were'} down"
    tried_s = line.get("tried_s")
    if isinstance(tried_s, int | float) and tried_s < MIN_REFUSED_S:
        return f"{refused}, but capsize tried for only {tried_s:g} s"
    removed_ns = Roster(timeline).excused()[str(line["node"])].since_ns
    if trouble := trouble_between(timeline, removed_ns):
        return f"{refused}, but {trouble.reason}"
    return None


def _anomaly(line: Mapping[str, Any]) -> Anomaly:
    node, leader = str(line["node"]), line.get("leader")
    because = (
        f"The system refused to take back {node}, which had been removed from its members, although {leader} was "
        "leader.",
        f"capsize repeated the request for {line.get('tried_s', 0):g} s. The last answer was: {line.get('error')}",
    )
    events = ({"node": node, "ev": "was removed, and not taken back", "at_s": None},)
    return Anomaly("member-refused", because, events=events, details={"node": node, "told": dict(line)})
