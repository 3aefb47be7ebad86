"""Check what an adapter's monitors observed through each node, whatever the clients did.

The `observations` of `status` lines are the evidence (docs/reference/history-format.md). They state what happened, not
whether it was allowed:

    lease-ended   `lease` was gone `after_s` after the last confirmed renewal was sent; a renewal lasts for `ttl_s`
    watch-jumped  a watch of all keys showed `revision` directly after `previous`, although it is not the next one

    lease-ended-early   the lease ended before its time was over
    duplicate-event     the watch did not jump forwards. Gaps are allowed: the system may have compacted them

Observations of other kinds, or without these fields, are ignored: later releases may add some. So are those
that are first seen during a restore or a forced recovery, which may take back leases and revisions.
"""

from collections.abc import Callable, Mapping

from capsize.checker.checker import safety_verdict
from capsize.history.cluster.node_status import WAS_POLLED, Status
from capsize.history.cluster.rollbacks import is_recovering
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Anomaly, Facts, Verdict
from capsize.text.formatting import seconds

NAME = "observations"


def check_observations(history: History) -> Verdict | None:
    """Return the verdict, with the first anomaly of each name and node; None if nothing was observed."""
    anomalies: dict[tuple[str, str], Anomaly] = {}
    counts: dict[str, int] = {}
    timeline = Timeline.of(history)
    for status in timeline.statuses:
        for observation in JsonObject.of(status.line).children("observations"):
            kind = observation.text("kind")
            if kind not in CHECKS:
                continue
            counts[kind] = counts.get(kind, 0) + 1
            anomaly = CHECKS[kind](observation, status)
            if anomaly is not None and not is_recovering(timeline, status.time_ns):
                anomalies.setdefault((status.node, anomaly.name), anomaly)
    return safety_verdict(NAME, tuple(anomalies.values()), counts) if counts else None


def _check_lease(observation: JsonObject, status: Status) -> Anomaly | None:
    ttl_s, after_s = observation.number("ttl_s"), observation.number("after_s")
    if ttl_s is None or after_s is None or after_s >= ttl_s:
        return None
    reason = (
        f"The system ended the lease {observation.text('lease')} {ttl_s - after_s:.2f} s too early. It lasts for "
        f"{ttl_s:g} s, and {status.node} had confirmed a renewal {after_s:.2f} s before."
    )
    return _build_anomaly("lease-ended-early", reason, observation, status)


def _check_watch(observation: JsonObject, status: Status) -> Anomaly | None:
    previous, revision = observation.whole("previous"), observation.whole("revision")
    if previous is None or revision is None or revision > previous:
        return None
    reason = f"A watch through {status.node} showed revision {revision:,} again after revision {previous:,}."
    return _build_anomaly("duplicate-event", reason, observation, status)


def _build_anomaly(name: str, reason: str, observation: JsonObject, status: Status) -> Anomaly:
    when = seconds(status.time_ns)
    return Anomaly(
        name,
        (f"{reason} That was seen at {when}.",),
        events=({"node": status.node, "ev": WAS_POLLED, "at_s": status.time_ns / 1e9},),
        details={"observation": dict(observation)},
        facts=Facts(nodes=(status.node,), time_ns=status.time_ns, summary=reason),
    )


CHECKS: Mapping[str, Callable[[JsonObject, Status], Anomaly | None]] = {
    "lease-ended": _check_lease,
    "watch-jumped": _check_watch,
}
