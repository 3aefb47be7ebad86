"""Name the Raft group of the first anomaly, in a run with several."""

from collections.abc import Iterator

from capsize.diagnosis.kinds import line
from capsize.history.cluster.by_group import GROUP
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History
from capsize.history.verdict import Anomaly, Diagnosis, Verdict
from capsize.text.joining import joined

MAX_NAMED = 3


def describe_group(lead: Anomaly, verdict: Verdict, history: History) -> Iterator[Diagnosis]:
    """Yield the group with its voters at that time, and the other groups that have anomalies."""
    groups, name = Timeline.of(history).groups, lead.details.get(GROUP)
    if not isinstance(name, str) or name not in groups.configurations:
        return
    time_ns = max((op.call_ns for op in lead.operations), default=None)
    if time_ns is None and lead.facts is not None:
        time_ns = lead.facts.time_ns
    start_ns, end_ns = (0, history.last_ns) if time_ns is None else (time_ns, time_ns)
    voters = sorted(frozenset[str]().union(*groups.voter_sets(name, start_ns, end_ns)))
    text = f"{name}, one of {len(groups.configurations)}, on {joined(voters)}"
    if others := sorted({str(each.details.get(GROUP, name)) for each in verdict.anomalies} - {name}):
        text += f"; anomalies also in {joined(others) if len(others) <= MAX_NAMED else f'{len(others)} others'}"
    yield line("group", f"{text}.", {GROUP: name, "voters": voters})
