"""Say which restore or forced recovery came before an anomaly, and what it was allowed to lose."""

from collections.abc import Iterator
from dataclasses import asdict

from capsize.checker.checker import rollbacks_in
from capsize.diagnosis.kinds import line
from capsize.history.cluster.rollbacks import Rollback, era_at
from capsize.history.columns import History
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Anomaly, Diagnosis
from capsize.text.formatting import seconds


def rollback_before(anomaly: Anomaly, history: History) -> Rollback | None:
    """Return the last rollback before an anomaly was complete; one without a time was seen at the end of the run."""
    rollbacks = rollbacks_in(history)
    details = JsonObject(anomaly.details)
    if (resumed_ns := details.child("rollback").whole("resumed_ns")) is not None:
        return next((rollback for rollback in rollbacks if rollback.resumed_ns == resumed_ns), None)
    times_s = [details.number("at_s"), *(JsonObject.of(event).number("at_s") for event in anomaly.events)]
    times_ns = [int(time_s * 1e9) for time_s in times_s if time_s is not None]
    times_ns += [op.return_ns or op.call_ns for op in anomaly.operations]
    if anomaly.facts is not None and anomaly.facts.time_ns is not None:
        times_ns.append(anomaly.facts.time_ns)
    era = era_at(rollbacks, max(times_ns, default=history.last_ns + 1))
    return rollbacks[era - 1] if era else None


def describe_recovery(anomaly: Anomaly, history: History) -> Iterator[Diagnosis]:
    """Yield one line if a rollback came before the anomaly. Its details are the fields of the rollback."""
    rollback = rollback_before(anomaly, history)
    if rollback is None:
        return
    if rollback.kind == "restore":
        data = "a backup" + (f" taken through {rollback.source}" if rollback.source else "")
    else:
        data = f"the data of {rollback.source or 'one node'}, which was forced to go on alone"
    yield line(
        "recovery",
        f"At {seconds(rollback.resumed_ns)} a new cluster started from {data}. It had to begin with the state of one "
        f"moment between {seconds(rollback.earliest_ns)} and {seconds(rollback.latest_ns)}, "
        "for all keys and on all nodes.",
        asdict(rollback),
    )
