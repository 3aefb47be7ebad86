"""One row for each anomaly that a built-in checker can report: its meaning, severity, invariant and stage."""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from enum import IntEnum
from typing import Any, NamedTuple

from capsize.history.verdict import Anomaly, Verdict
from capsize.text.formatting import visible

SPLIT = "split brain"
DIVERGED = "diverged replicas"
TWICE = "applied twice"
LOST = "can lose acknowledged writes"


class Stage(IntEnum):
    """The steps of Raft's safety proof. An anomaly can cause others of its own stage and of every later one."""

    PROMISES = 0
    ELECTIONS = 1
    LOGS = 2
    DATA = 3


class Row(NamedTuple):
    name: str
    term: str
    """The field's term, if it has one."""
    meaning: str
    severity: int = 0
    """Orders the anomalies that explain a history that is not linearizable, the highest first; 0 for all others."""
    invariant: str | None = None
    stage: Stage | None = None
    """None if it is no step of the safety proof: clients saw it, or it concerns only reads or liveness."""


ROWS = (
    # what clients saw; their answers alone do not show a cause, so no term names one
    Row("lost-write", "lost write", "A write was acknowledged, but a later read did not return it.", severity=18),
    Row("lost-update", "lost update", severity=15,
        meaning="Two clients both replaced the same old value, so one of the two updates is lost."),
    Row("lost-element", "lost write", "An element was acknowledged, but a later read did not contain it.", severity=17),
    Row("lost-increment", "lost write", severity=16,
        meaning="An increment was acknowledged, but the counter does not include it."),
    Row("double-increment", "", "The counter exceeds the sum of all increments that may have happened.", severity=9),
    Row("duplicate-element", "", "A client added an element once, but it is there twice.", severity=10),
    Row("answer-changed", TWICE, "A command was sent again with the same request id, and got another answer."),
    Row("duplicate-id", "", "Two requests for a unique id got the same id."),
    Row("reused-offset", "", "Two different messages were read at the same offset of a log."),
    Row("wrong-total", "", "In a read, the sum of all accounts had changed, although transfers only move money."),
    Row("negative-balance", "overdraft", "An account has a negative balance."),
    Row("wrong-echo", "garbage read", "The answer does not contain what the client sent."),
    Row("dequeued-twice", "", "Two clients took the same element from a queue.", severity=8),
    Row("duplicate-token", "broken lock", "A lock service issued the same fencing token twice.", severity=11),
    Row("stale-read", "stale read", severity=1,
        meaning="A read returned an old value, although the new one had already been acknowledged or read."),
    Row("stale-token", "broken lock", severity=12,
        meaning="A lock was granted with a fencing token that is not newer than an earlier one."),
    Row("dirty-read", "dirty read", "A read returned the value of a write that had failed.", severity=5),
    Row("garbage-read", "garbage read", "A read returned a value that no client ever wrote.", severity=4),
    Row("unreadable-reply", "garbage read", severity=4,
        meaning="A node reported success with a reply that the client cannot parse, unlike its other replies."),
    Row("future-read", "read from the future", severity=3,
        meaning="A read returned a value before any client had asked to write it."),
    Row("fractured-read", "fractured read", "A read returned only a part of an atomic write.", severity=6),
    Row("lost-event", "lost event", "A watch never delivered a change that happened."),
    Row("duplicate-event", "broken watch", "A watch delivered a change twice, or the same change has two revisions."),
    Row("wrong-event", "broken watch",
        meaning="A watch delivered an event that differs from the one that the Spec class emitted."),
    Row("silent-watch", "broken watch", "A watch stayed open, but stopped delivering events."),
    Row("early-timer", "early expiry", "A timer ran before its time, such as a lease that ended too soon."),
    Row("late-timer", "missed deadline", "A timer missed its deadline, and no fault explains the delay."),
    Row("watch-ended", "broken watch",
        meaning="A node cancelled a watch because of compaction, although the client needed no compacted change."),
    Row("revision-went-back", "",
        meaning="A client had already seen a revision, but a later write got the same or a lower one."),
    Row("out-of-order", "reordered", "Elements or events were delivered in the wrong order.", severity=2),
    Row("two-holders", "broken lock", "Two clients held the same lock at the same time.", severity=14),
    Row("lease-ended-early", "broken lock", "A lease expired and its lock was lost, although it was renewed in time."),
    Row("lock-without-lease", "broken lock", "A client got a lock although its lease had ended while it waited."),
    Row("released-unheld", "broken lock", severity=13,
        meaning="The service accepted a release from a client that did not hold the lock."),
    Row("diverged-reads", "", "Two reads contradict each other, even if one of them was stale.", severity=7),
    Row("not-linearizable", "not linearizable", "No order of the operations explains all answers."),
    Row("not-sequential", "not sequentially consistent",
        meaning="No order explains all answers and keeps each client's own order."),
    # what a restore or a forced recovery must not do
    Row("recovery-lost-write", "lost write", "A restore or a forced recovery lost a write that its data had to hold."),
    Row("recovery-kept-late-write", "", "A restored cluster has a write that was sent after the backup had ended."),
    Row("recovery-mixed-moments", "inconsistent backup",
        meaning="After a restore or a forced recovery, keys are in states from different moments."),
    Row("recovery-split-transaction", "inconsistent backup",
        meaning="After a restore or a forced recovery, only a part of a transaction is left."),
    Row("recovery-unknown-state", "garbage read",
        meaning="After a restore or a forced recovery, a key is in a state that it never had."),
    # what nodes reported when they were polled, or held on disk
    Row("diverged-replicas", DIVERGED, "Nodes that applied the same entries hold different data.", stage=Stage.DATA),
    Row("state-diverged", DIVERGED, "Idle nodes keep giving different answers to the same query.", stage=Stage.DATA),
    Row("state-changed", "", stage=Stage.DATA,
        meaning="A change of leader, a restart, a snapshot or an upgrade changed the answer of an idle cluster."),
    Row("replica-left-behind", LOST, stage=Stage.DATA,
        meaning="A node never received changes that the others hold, not even by the end of the test."),
    Row("term-fell-in-log", LOST, stage=Stage.LOGS,
        meaning="In a node's log, an entry has a lower term than the entry before it."),
    Row("term-forgotten", LOST, stage=Stage.PROMISES,
        meaning="A node led or voted in a term, and later reported a lower term."),
    Row("leader-of-the-past", SPLIT, stage=Stage.ELECTIONS,
        meaning="A node became leader in a lower term than an earlier leader's."),
    Row("commit-went-back", LOST, stage=Stage.LOGS,
        meaning="A node's applied index went back although its process kept running."),
    Row("term-went-back", SPLIT, stage=Stage.PROMISES,
        meaning="A node's term went back although its process kept running."),
    Row("applied-below-snapshot", DIVERGED, stage=Stage.LOGS,
        meaning="A node's applied index fell below its own snapshot, and stayed there."),
    Row("apply-stalled", "stuck replica", stage=Stage.DATA,
        meaning="A node did not apply entries that it knew to be committed."),
    Row("committed-entries-dropped", LOST, stage=Stage.LOGS,
        meaning="After a restart, a node took part without committed entries that it had held before."),
    Row("vote-before-durable", SPLIT, stage=Stage.PROMISES,
        meaning="A node sent its vote before syncing it, so it could vote twice after a power loss."),
    Row("acknowledged-before-durable", LOST, stage=Stage.PROMISES,
        meaning="A write was acknowledged before a majority of the nodes had synced it."),
    Row("reported-corruption", DIVERGED, "A server logged that its own data does not fit its log.", stage=Stage.DATA),
    Row("crashed", "crash", stage=Stage.DATA,
        meaning="A server exited with an error of its own, while it ran or at its start."),
    Row("data-race", "data race", "A race detector reported unsynchronised access to shared memory."),
    Row("memory-error", "memory error", "A sanitizer saw a use of freed, uninitialised or out-of-bounds memory."),
    Row("undefined-behavior", "undefined behavior", "A sanitizer reported undefined behavior in a server."),
    Row("violation", "broken rule", "A simulated node reported that it broke one of its own rules."),
    Row("expectation-failed", "", "A condition that a scenario has stated with `expect` was false."),
    Row("vote-forgotten", SPLIT, stage=Stage.PROMISES,
        meaning="After a restart, a node had forgotten its vote, so it could vote twice in that term."),
    Row("own-vote-given-away", SPLIT, stage=Stage.PROMISES,
        meaning="A node led a term in which its own vote was for another node."),
    Row("voters-differ", SPLIT, stage=Stage.PROMISES,
        meaning="A node that had caught up named other voters than its peer."),
    Row("removal-lost", "wrong membership", stage=Stage.PROMISES,
        meaning="A removal was confirmed, but the node still had its vote."),
    Row("addition-lost", "wrong membership", stage=Stage.PROMISES,
        meaning="A node had been made a voter again, and lost its vote without a request."),
    Row("refused-change-applied", "wrong membership", stage=Stage.PROMISES,
        meaning="A change of members was refused, but took effect."),
    Row("member-refused", "stuck membership",
        meaning="The system had a leader, but did not take back a member that had been removed."),
    Row("members-differ", SPLIT, stage=Stage.PROMISES,
        meaning="In the end, nodes named different members, so they may count different majorities."),
    Row("wrong-members", "wrong membership", stage=Stage.PROMISES,
        meaning="At the end of the run, the cluster did not have the requested members."),
    Row("never-succeeded", "unavailable",
        meaning="One kind of request never succeeded, not even at the end of the test."),
    Row("unavailable", "unavailable", "The system did not answer again at the end of the test."),
    Row("did-not-recover", "unavailable", "The system did not serve again, although the faults left it a majority."),
    Row("majority-stalled", "unavailable",
        meaning="A majority ran and was connected, but took no write for several elections."),
    Row("node-stalled", "unavailable", "A node of a working majority no longer took writes, while other nodes did."),
    Row("reads-stalled", "unavailable", "Nodes that answered reads before no longer did, while writes succeeded."),
    Row("operation-stalled", "unavailable", "A kind of operation no longer succeeded, while other writes did."),
    Row("key-stalled", "unavailable", "A key no longer took writes, while other keys did."),
    Row("request-unanswered", "unavailable",
        meaning="A simulated node neither answered nor refused a request that its library may not drop."),
    Row("election-late", "unavailable",
        meaning="In a simulation, a healthy majority began or finished an election too late."),
    Row("change-unfinished", "stuck membership",
        meaning="A healed simulated cluster did not finish a change of members on all nodes."),
    Row("promise-broken", "unavailable",
        meaning="A simulated library broke a promise that its driver states."),
    Row("node-stopped-itself", "unavailable", "A node stopped by itself.", stage=Stage.DATA),
    # violated invariants of Raft, seen in the nodes' traces
    Row("two-leaders-in-a-term", SPLIT, invariant="I1", stage=Stage.ELECTIONS,
        meaning="A term had two leaders, or one node was elected twice in a term."),
    Row("voted-twice", SPLIT, invariant="I2", stage=Stage.PROMISES,
        meaning="A node voted for two candidates in one term, so two leaders can be elected."),
    Row("elected-without-a-majority", SPLIT, invariant="I21", stage=Stage.ELECTIONS,
        meaning="A node led without votes from a majority; a second leader is possible."),
    Row("vote-for-a-stale-log", LOST, invariant="I5", stage=Stage.PROMISES,
        meaning="A node voted for a candidate whose log is older than its own."),
    Row("refused-an-electable-candidate", "unavailable", invariant="I22",
        meaning="A node refused a vote that Raft tells it to grant."),
    Row("leader-rewrote-its-log", LOST, invariant="I3", stage=Stage.LOGS,
        meaning="A leader changed its entries, or a follower appended entries that no leader sent."),
    Row("logs-do-not-match", DIVERGED, invariant="I4", stage=Stage.LOGS,
        meaning="Two logs hold the same entry, but differ before it."),
    Row("leader-lacks-committed-entry", "lost write", invariant="I6", stage=Stage.LOGS,
        meaning="The new leader's log lacks a committed entry, so it is lost."),
    Row("committed-an-old-term-by-counting", LOST, invariant="I7", stage=Stage.LOGS,
        meaning="A leader committed an entry of an older term by counting its copies; a later leader can "
                "still overwrite it (Figure 8)."),
    Row("committed-logs-differ", DIVERGED, invariant="I8", stage=Stage.LOGS,
        meaning="Two nodes committed different entries at the same index."),
    Row("ran-backwards", LOST, "A node's term, vote or commit index went back.", invariant="I9", stage=Stage.PROMISES),
    Row("applied-different-entries", DIVERGED, invariant="I10", stage=Stage.DATA,
        meaning="Two nodes applied different entries at the same index."),
    Row("applied-out-of-order", TWICE, invariant="I11", stage=Stage.DATA,
        meaning="A node skipped entries, applied them out of order, or applied one again."),
    Row("applied-before-committed", "dirty read", invariant="I12", stage=Stage.DATA,
        meaning="A node counts an entry as applied that it has not committed."),
    Row("forgot-a-promise", LOST, invariant="I13", stage=Stage.PROMISES,
        meaning="After a restart, a node had forgotten its term, its vote or acknowledged entries."),
    Row("promised-before-durable", LOST, invariant="I14", stage=Stage.PROMISES,
        meaning="A node answered before it had synced the term, vote or entries that the answer relies on."),
    Row("truncated-without-conflict", LOST, invariant="I15", stage=Stage.LOGS,
        meaning="A node deleted log entries that did not conflict with the leader's."),
    Row("committed-without-a-majority", LOST, invariant="I16", stage=Stage.LOGS,
        meaning="An entry was committed before a majority had stored it."),
    Row("state-machines-differ", DIVERGED, invariant="I17", stage=Stage.DATA,
        meaning="The same entries led to different data, on two nodes or after a restart."),
    Row("unsafe-membership-change", "", invariant="I18", stage=Stage.PROMISES,
        meaning="A membership change broke a rule, which risks a split brain or a stall."),
    Row("older-revision", "stale read",
        meaning="A client had already seen a revision of a key, but a later request got an older one."),
    Row("unsafe-read", "stale read", invariant="I19",
        meaning="A node served or confirmed a read without proof that the data was up to date."),
    Row("request-applied-twice", TWICE, invariant="I20", stage=Stage.DATA,
        meaning="A client sent a request once, and it took effect twice."),
    Row("ignored-a-newer-term", SPLIT, invariant="I23", stage=Stage.PROMISES,
        meaning="A node received a newer term, but continued in its old one."),
    Row("refused-what-fits", "unavailable", invariant="I24",
        meaning="A follower refused entries that fit its log, so replication is stuck."),
    Row("lease-broken", "stale read", invariant="I25",
        meaning="A second leader could be elected while the first still used its read lease."),
    Row("refused-request-appended", "dirty read", invariant="I26", stage=Stage.DATA,
        meaning='A request took effect although the answer to its client was "fail".'),
    # transactions (docs/reference/transactions.md)
    Row("dirty-write", "", "These transactions overwrote each other, so no serial order explains the result."),
    Row("circular-information-flow", "", "These transactions saw each other's writes, so each must have come first."),
    Row("read-skew", "", "A transaction saw one part of another transaction and missed another part."),
    Row("long-fork", "", "Two readers saw two writes in opposite orders."),
    Row("write-skew", "", "Each of these transactions read a version that another one replaced."),
    Row("writes-reordered", "", "A write took effect before another one that had been acknowledged earlier."),
    Row("causal-violation", "", "A transaction knew of a write, but read an older version."),
    Row("no-order", "", "No order of the writes explains every read."),
    Row("aborted-read", "", "A transaction saw a write of a failed transaction."),
    Row("dirty-update", "", "A committed write builds on the write of a failed transaction."),
    Row("intermediate-read", "", "A transaction saw an intermediate state of another one."),
    Row("incompatible-order", "", "Two reads of a list contradict each other: neither is the beginning of the other."),
    Row("fuzzy-read", "", "A transaction read a key twice and saw two versions."),
    Row("internal", "", "A transaction did not see its own earlier read or write."),
)  # fmt: skip
CATALOG = {row.name: row for row in ROWS}


@dataclass(frozen=True, slots=True)
class Meaning:
    """The field's word and a sentence; for a violated invariant also its number, title and source."""

    word: str = ""
    sentence: str = ""
    rule: str = ""
    title: str = ""
    source: str = ""


def anomaly_name(alarm: str) -> str:
    """Return the name of an anomaly that a hunt or the simulator may call by the number of its invariant.

    >>> anomaly_name("I19"), anomaly_name("stale-read")
    ('unsafe-read', 'stale-read')
    """
    return next((row.name for row in ROWS if row.invariant == alarm), alarm)


def meaning_of_finding(name: str) -> str:
    """Return what a finding of a hunt means, in one sentence; "" for the anomaly of a user's checker.

    >>> meaning_of_finding("crashed-panic-index-out-of-range")
    'A server exited with an error of its own, while it ran or at its start.'
    """
    if name.startswith("violation-"):
        return f'A node broke the rule "{name.removeprefix("violation-")}", which its driver checks.'
    kinds = ("crashed", "never-succeeded", "data-race", "memory-error", "undefined-behavior")
    kind = next((kind for kind in kinds if name.startswith(f"{kind}-")), anomaly_name(name))
    return meaning_of(kind, {}).sentence


def meaning_of(name: str, details: Mapping[str, Any]) -> Meaning:
    """Return the meaning of an anomaly name; for an unknown name, the `means` of its details.

    >>> meaning_of("stale-read", {}).word, meaning_of("unsafe-read", {"invariant": "I19"}).title
    ('stale read', 'ReadIndex reads')
    """
    from capsize.checker.invariants import INVARIANTS  # ordering anomalies does without them

    row = CATALOG.get(name) or Row(name, "", visible(str(details.get("means", "")), 300))
    invariant = INVARIANTS.get(str(details.get("invariant")))
    if invariant is None:
        return Meaning(row.term, row.meaning)
    return Meaning(row.term, row.meaning, invariant.id, invariant.title, invariant.source)


def stage_of(name: str) -> Stage | None:
    return CATALOG[name].stage if name in CATALOG else None


def most_severe_first(verdict: Verdict) -> Verdict:
    """Return a verdict on a history that is not linearizable with its anomalies by severity; others unchanged.

    The first anomaly gives a finding its name.
    """
    if not any(each.name == "not-linearizable" or "proven_by" in each.details for each in verdict.anomalies):
        return verdict
    return replace(verdict, anomalies=tuple(sorted(verdict.anomalies, key=_severity, reverse=True)))


def _severity(anomaly: Anomaly) -> int:
    return CATALOG[anomaly.name].severity if anomaly.name in CATALOG else 0
