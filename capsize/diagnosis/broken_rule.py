"""The rule of Raft to show beside a failure. A test is written for one rule, but its failure may break another."""

from collections.abc import Iterable

from capsize.diagnosis.catalog import CATALOG, DIVERGED, TWICE, Stage
from capsize.history.verdict import Anomaly
from capsize.nemesis.rules import RULES, Rule, rules_of

SERVES = "A majority that runs and is connected serves clients, and each of its nodes catches up."
FRESH = "A read returns nothing older than the last write that was acknowledged before the read began."
KEEPS = "A write that was acknowledged stays in effect."
ONCE = "A command takes effect once."
SAME_STATE = "Every node gets the same state and the same answers from the same entries."
ONE_LEADER = "A term has at most one leader."

BROKEN_BY = {
    "voted-twice": "one-vote",
    "own-vote-given-away": "one-vote",
    "elected-without-a-majority": "majority",
    "committed-without-a-majority": "majority",
    "vote-for-a-stale-log": "up-to-date",
    "ignored-a-newer-term": "newer-term-wins",
    "logs-do-not-match": "log-matching",
    "truncated-without-conflict": "truncate-conflicts",
    "committed-an-old-term-by-counting": "commit-in-own-term",
    "commit-went-back": "commit-only-grows",
    "applied-before-committed": "apply-committed",
    "term-forgotten": "durable-vote",
    "vote-forgotten": "durable-vote",
    "vote-before-durable": "durable-vote",
    "acknowledged-before-durable": "durable-entries",
    "committed-entries-dropped": "recovery",
    "removal-lost": "success-is-committed",
    "refused-request-appended": "failure-is-certain",
    "answer-changed": "exactly-once",
}
"""The anomalies that show by themselves which rule is broken, with its id."""
AREAS = {
    **dict.fromkeys(("unsafe-membership-change", "members-differ", "wrong-members", "voters-differ"), "members"),
    **dict.fromkeys(("promised-before-durable", "forgot-a-promise"), "persistence"),
    "member-refused": "members",
    "applied-below-snapshot": "snapshots",
}
"""The anomalies that show only the area of that rule."""
GUARANTEES = {
    "unavailable": SERVES,
    "stuck replica": SERVES,
    "stale read": FRESH,
    "lost write": KEEPS,
    "lost update": KEEPS,
    TWICE: ONCE,
    DIVERGED: SAME_STATE,
    "replica-left-behind": SERVES,
    "two-leaders-in-a-term": ONE_LEADER,
}
"""What Raft promises against each kind of harm, by the catalog's term or the anomaly's name."""
LIVENESS_ONLY = frozenset({"stand-again", "useless-leader-resigns", "majority-is-enough", "snapshot-arrives"})
LIVENESS = LIVENESS_ONLY | {"leader-leaves", "learners", "forwarding"}
"""The rules that demand progress."""
WITHOUT_RULE = frozenset({"expectation-failed", "violation", "data-race", "memory-error", "undefined-behavior"})


def broken_rule(anomaly: Anomaly | None, scenarios: Iterable[str]) -> str | None:
    """Return the rule in one sentence; None if no rule fits. Without an anomaly, the cluster has not recovered.

    The rule of a played scenario is named only if breaking it does this kind of harm.

    >>> broken_rule(Anomaly("majority-stalled", ()), ["lagging-follower"]) == SERVES
    True
    >>> broken_rule(Anomaly("stale-read", ()), ["lagging-follower"])[:39]
    'A node answers a read only after it has'
    """
    name = "did-not-recover" if anomaly is None else anomaly.name
    if name in WITHOUT_RULE or name not in CATALOG:
        return None
    if name in BROKEN_BY:
        return next(rule.says for rule in RULES if rule.id == BROKEN_BY[name])
    guarantee = GUARANTEES.get(name) or GUARANTEES.get(CATALOG[name].term)
    fitting = [rule for scenario in scenarios for rule in rules_of(scenario) if _can_cause(rule, name, guarantee)]
    fitting.sort(key=lambda rule: (rule.area == "reads") != (guarantee == FRESH))
    return fitting[0].says if fitting else guarantee


def _can_cause(rule: Rule, name: str, guarantee: str | None) -> bool:
    if name in AREAS:
        return rule.area == AREAS[name]
    if guarantee == SERVES:
        return rule.id in LIVENESS
    if CATALOG[name].term == "crash":
        return rule.area in ("persistence", "snapshots") and rule.id not in LIVENESS_ONLY
    if rule.area == "reads":  # a wrong read changes nothing on the nodes
        return guarantee == FRESH or (CATALOG[name].stage is None and guarantee in (KEEPS, None))
    if CATALOG[name].stage in (Stage.PROMISES, Stage.ELECTIONS):
        return rule.area in ("elections", "persistence", "members") and rule.id not in LIVENESS_ONLY
    return rule.id not in LIVENESS_ONLY
