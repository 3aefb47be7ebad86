"""The anomaly of a simulated core that missed a bound, or broke a promise of its `hello`."""

from collections.abc import Mapping, Sequence

from capsize.analysis.simulation.facts import Expected, Missed
from capsize.checker.liveness.stall import Stall
from capsize.history.verdict import Anomaly, Facts
from capsize.text.joining import joined

UNANSWERED, LATE, UNFINISHED, BROKEN = "request-unanswered", "election-late", "change-unfinished", "promise-broken"
_ANOMALIES: Mapping[str, tuple[str, str]] = {
    Expected.REPLY: (UNANSWERED, "{nodes} neither answered nor refused a {f} request for {length}"),
    Expected.CAMPAIGN: (LATE, "No voter began an election for {length} after the leader was lost"),
    Expected.LEADER: (LATE, "No leader was elected for {length}, although {nodes} ran without faults"),
    Expected.CONFIRMATION: (
        UNFINISHED,
        "No leader confirmed {wanted} for {length}, although a majority ran without faults",
    ),
    Expected.AGREEMENT: (UNFINISHED, "{nodes} kept other members for {length} after a leader had confirmed {wanted}"),
    Expected.STEP_DOWN: (BROKEN, "{nodes} still led {length} after it was cut off from all other nodes"),
    Expected.TRANSFER: (BROKEN, "{nodes} did not lead {length} after a transfer to it, which was not refused"),
    Expected.TRANSFER_ANYWHERE: (BROKEN, "No other voter led the next term {length} after {nodes} accepted a transfer"),
    Expected.STABLE_LEADER: (BROKEN, "{first} lost its leadership, although only {last} had been out of service"),
    Expected.IDLE_CATCH_UP: (BROKEN, "{nodes} did not catch up for {length} in a healed cluster without requests"),
}


def missed_anomaly(missed: Missed) -> Anomaly:
    """Return the anomaly. Its finding is named after the type of the request, or after the promise."""
    name, template = _ANOMALIES[missed.expected]
    stall = Stall(name, tuple(missed.nodes), missed.start_us * 1000, missed.end_us * 1000, final=True)
    headline = template.format(
        nodes=joined(list(missed.nodes)),
        first=missed.nodes[0],
        last=missed.nodes[-1],
        f=missed.f,
        length=f"{stall.seconds:.1f} s",
        wanted=_describe_members(missed.wanted),
    )
    if missed.circumstances:
        headline += f" (circumstances: {', '.join(missed.circumstances)})"
    when = f"Request {missed.id} was sent" if missed.id else "That began"
    when += f" at {missed.start_us / 1e6:.3f} s"
    if missed.drill is not None:
        when += f"; the last drill was {missed.drill}"
    if missed.timeouts is not None:
        when += f"; the bound is {missed.timeouts:g} election timeouts"
    lines = [headline, when, *(f"{node} has {_describe_members(own)}" for node, own in missed.configurations.items())]
    if name == UNANSWERED:
        lines.append("If the library's documentation allows that, list the request under `drops` in `hello`")
    details: dict[str, object] = {
        "at_s": round(missed.start_us / 1e6, 3),
        "nodes": list(missed.nodes),
        "stall": stall.to_json(),
    }
    if name in (UNANSWERED, BROKEN):
        details["signature"] = missed.f or str(missed.expected)
    facts = Facts(kind=str(missed.expected), nodes=stall.nodes, time_ns=stall.start_ns)
    return Anomaly(name, tuple(f"{line}." for line in lines), details=details, facts=facts)


def _describe_members(parts: Mapping[str, Sequence[str]]) -> str:
    labels = {"voters": "voters", "learners": "learners", "outgoing": "outgoing voters"}
    return (
        " with ".join(f"{label} {', '.join(parts[key])}" for key, label in labels.items() if key in parts)
        or "no members"
    )
