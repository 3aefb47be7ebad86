"""Which checks judged a simulated run, and why others could not. No check is skipped in silence."""

from collections.abc import Mapping

from capsize.analysis.simulation.evidence import SimulatedEvidence
from capsize.analysis.simulation.facts import PROMISES, VOTE, Check, Obstacle
from capsize.history.columns import OK
from capsize.history.verdict import Verdict

NAME = "checks"
SAFETY: Mapping[str, str] = {
    Check.LINEARIZABILITY: "linearizability",
    Check.ONE_LEADER: "one leader a term",
    Check.SAME_ENTRIES: "same entries",
    Check.ONE_VOTE: "one vote a term",
    Check.MAJORITY_OF_VOTES: "majority of votes",
}
LIVENESS: Mapping[str, str] = {
    Check.RECOVERY: "recovery",
    Check.MAJORITY_ALONE: "majority alone",
    Check.LOST_LEADER: "lost leader",
    Check.EACH_MEMBER: "each member serves",
    Check.CATCH_UP: "catch-up",
    Check.STALLED_DISK: "stalled disk",
    Check.PARTIAL_PARTITION: "partial partition",
}
DEADLINES: Mapping[str, str] = {
    Check.REQUESTS_END: "requests end",
    Check.TIMELY_ELECTION: "timely election",
    Check.CHANGES_END: "changes end",
    **{promise: str(promise) for promise in PROMISES},
}
LABELS: Mapping[str, str] = {**SAFETY, **LIVENESS, **DEADLINES}
"""The checks as docs/explanation/simulation.md calls them."""
REASONS: Mapping[str, str] = {
    Obstacle.NO_LEADER: "no node reported that it leads; the driver must report `role` and `term` in `state`",
    Obstacle.NO_ENTRIES: "no node reported an entry; the driver must report the step `applied`",
    Obstacle.NO_INDEX: "the leader reported no index; the driver must report `applied` or `commit` in `state`",
    Obstacle.NO_VOTES: "no node reported a vote; the driver must report the step `vote`",
    Obstacle.NO_CLAIM: "the driver makes no such claim; if the library does, add `survives_…` to `hello`",
    Obstacle.UNCONFIRMED: "the members are unknown; the driver must reply `ok` to `members`, also if nothing changes",
    Obstacle.MEMBERS_CHANGED: "the members changed",
    Obstacle.ELECTION: "no node led at that moment",
    Obstacle.TOO_FEW: "the cluster had fewer than three members",
    Obstacle.NODE_OUT: "a member was down or damaged",
    Obstacle.NO_TIMEOUT: "the driver must state `election_timeout_ms` in `hello`",
    Obstacle.NO_PROMISE: "the driver makes no such promise; if the library does, add it to `promises` in `hello`",
    Obstacle.ALL_DROPPABLE: "`drops` in `hello` excused every request",
    Obstacle.NO_FACTS: "no node did what it checks; the driver must report the steps `members`, `vote` and `logged`",
}
REFERENCE_REASONS: Mapping[str, str] = {
    **REASONS,
    Obstacle.NO_CLAIM: "the reference Raft makes no such claim with these settings",
    Obstacle.NO_TIMEOUT: "the reference Raft promises no deadlines",
    Obstacle.NO_PROMISE: "the reference Raft makes no such promise",
}


def list_checks(evidence: SimulatedEvidence) -> list[Verdict]:
    """Return a verdict with figures only: the checks that `judged` the run, and the obstacle of each one `skipped`.

    A check is in neither if the seed did not choose it, or if an anomaly ended the run before its turn.
    """
    outcomes = _safety_checks(evidence) | dict(evidence.facts.liveness_checks)
    skipped = {str(check): str(obstacle) for check, obstacle in outcomes.items() if obstacle is not None}
    judged = [str(check) for check, obstacle in outcomes.items() if obstacle is None]
    return [Verdict(NAME, {}, figures={"judged": judged, "skipped": skipped})]


def _safety_checks(evidence: SimulatedEvidence) -> dict[str, str | None]:
    facts, checks = evidence.facts, dict[str, str | None]()
    if (evidence.history.columns.outcome == OK).any():
        checks[Check.LINEARIZABILITY] = None
    if facts.full_traces:
        return checks | {check: None for check in SAFETY if check != Check.LINEARIZABILITY}
    reported = {event.ev for event in evidence.events}
    checks[Check.ONE_LEADER] = None if "become_leader" in reported else Obstacle.NO_LEADER
    checks[Check.SAME_ENTRIES] = None if "apply" in reported else Obstacle.NO_ENTRIES
    checks[Check.ONE_VOTE] = None if VOTE in reported else Obstacle.NO_VOTES
    changed = Obstacle.MEMBERS_CHANGED if facts.changes_members else None
    checks[Check.MAJORITY_OF_VOTES] = checks[Check.ONE_VOTE] or checks[Check.ONE_LEADER] or changed
    return checks
