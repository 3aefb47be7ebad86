"""What each anomaly name means: the field's word, one plain sentence, and the rule of Raft that was broken."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from capsize.checker.invariants import INVARIANTS
from capsize.text.formatting import visible

SPLIT = "split brain"
DIVERGED = "diverged replicas"
TWICE = "applied twice"
LOST = "can lose acknowledged writes"

MEANINGS: dict[str, tuple[str, str]] = {
    # what clients saw; their answers alone do not show a cause, so no word names one
    "lost-write": ("lost write", "A write was acknowledged, but a later read did not return it."),
    "lost-update": ("lost update", "Two clients both replaced the same old value, so one of the two updates is lost."),
    "lost-element": ("lost write", "An element was acknowledged, but a later read did not contain it."),
    "lost-increment": ("lost write", "An increment was acknowledged, but the counter does not include it."),
    "double-increment": ("", "The counter is higher than all increments that did not fail can make it."),
    "duplicate-element": ("", "A client added an element once, but it is there twice."),
    "duplicate-id": ("", "Two requests for a unique id got the same id."),
    "reused-offset": ("", "Two different messages were read at the same offset of a log."),
    "wrong-total": ("", "In a read, the sum of all accounts had changed, although transfers only move money."),
    "negative-balance": ("overdraft", "An account has a negative balance."),
    "wrong-echo": ("garbage read", "The answer does not contain what the client sent."),
    "dequeued-twice": ("", "Two clients took the same element from a queue."),
    "duplicate-token": ("broken lock", "A lock service issued the same fencing token twice."),
    "stale-read": (
        "stale read", "A read returned an old value, although the new one had already been acknowledged or read."
    ),
    "stale-token": ("broken lock", "A lock was granted with a fencing token that is not newer than an earlier one."),
    "dirty-read": ("dirty read", "A read returned the value of a write that had failed."),
    "garbage-read": ("garbage read", "A read returned a value that no client ever wrote."),
    "future-read": ("read from the future", "A read returned a value before any client had asked to write it."),
    "fractured-read": ("fractured read", "A read returned only a part of an atomic write."),
    "lost-event": ("lost event", "A watch never delivered a change that happened."),
    "duplicate-event": ("broken watch", "A watch delivered a change twice, or the same change has two revisions."),
    "watch-ended": ("broken watch", "A node ended a watch because old changes are gone that the client already had."),
    "revision-went-back": ("", "A write got a revision that is not newer than one already reported to a client."),
    "out-of-order": ("reordered", "Elements or events came out in another order than they went in."),
    "two-holders": ("broken lock", "Two clients held the same lock at the same time."),
    "lease-ended-early": ("broken lock", "A lease ended although it had been renewed in time, and with it a lock."),
    "lock-without-lease": ("broken lock", "A client got a lock although its lease had ended while it waited."),
    "released-unheld": ("broken lock", "The service accepted a release from a client that did not hold the lock."),
    "diverged-reads": ("", "Two answers to the same question differ, and not because one is older."),
    "not-linearizable": ("not linearizable", "No order of the operations explains all answers."),
    "not-sequential": (
        "not sequentially consistent", "No order explains all answers and keeps each client's own order."
    ),
    # what nodes reported when they were polled, or held on disk
    "diverged-replicas": (DIVERGED, "Nodes that applied the same entries hold different data."),
    "replica-left-behind": (
        LOST, "A node never received changes that the others hold, although all faults had been healed."
    ),
    "term-fell-in-log": (LOST, "In a node's log, an entry has a lower term than the entry before it."),
    "term-forgotten": (LOST, "A node led in a term, and later reported a lower term: it forgot its promises."),
    "leader-of-the-past": (SPLIT, "A node became leader in a lower term than an earlier leader's."),
    "commit-went-back": (LOST, "A node's commit index went back although its process kept running."),
    "vote-before-durable": (SPLIT, "A node gave its vote before it had synced it; a power failure lets it vote again."),
    "acknowledged-before-durable": (LOST, "A write was acknowledged before a majority of the nodes had synced it."),
    "reported-corruption": (DIVERGED, "A server logged that its own data does not fit its log."),
    "crashed": ("crash", "A server exited with an error of its own, while it ran or at its start."),
    "member-refused": (
        "stuck membership", "The system had a leader, but did not take back a member that had been removed."
    ),
    "never-succeeded": ("unavailable", "One kind of request never succeeded, not even after all faults were healed."),
    "unavailable": ("unavailable", "The system did not answer again after all faults had been healed."),
    "did-not-recover": ("unavailable", "The system did not serve again, although the faults left it a majority."),
    "majority-stalled": ("unavailable", "A majority ran and was connected, but took no write for several elections."),
    "node-stalled": ("unavailable", "A node of a working majority no longer took writes, while other nodes did."),
    "node-stopped-itself": ("unavailable", "A node stopped by itself."),
    # broken rules of Raft, seen in the nodes' traces
    "two-leaders-in-a-term": (SPLIT, "A term had two leaders, or one leader twice. Their entries can differ."),
    "voted-twice": (SPLIT, "A node voted for two candidates in one term, so two leaders can be elected."),
    "elected-without-a-majority": (SPLIT, "A node led without votes from a majority; a second leader is possible."),
    "vote-for-a-stale-log": (LOST, "A node voted for a candidate whose log is older than its own."),
    "refused-an-electable-candidate": ("unavailable", "A node refused a vote that Raft tells it to grant."),
    "leader-rewrote-its-log": (LOST, "A leader changed its entries, or a follower appended some that no leader sent."),
    "logs-do-not-match": (DIVERGED, "Two logs hold the same entry, but differ before it."),
    "leader-lacks-committed-entry": ("lost write", "The new leader's log lacks a committed entry, so it is lost."),
    "committed-an-old-term-by-counting": (
        LOST, "A leader committed an entry of an older term by counting its copies; a later leader can still "
              "overwrite it (Figure 8)."
    ),
    "committed-logs-differ": (DIVERGED, "Two nodes committed different entries at the same index."),
    "ran-backwards": (LOST, "A node's term, vote or commit index went back."),
    "applied-different-entries": (DIVERGED, "Two nodes applied different entries at the same index."),
    "applied-out-of-order": (TWICE, "A node skipped entries, applied them out of order, or applied one again."),
    "applied-before-committed": ("dirty read", "A node counts an entry as applied that it has not committed."),
    "forgot-a-promise": (LOST, "After a restart, a node had forgotten its term, its vote or acknowledged entries."),
    "promised-before-durable": (LOST, "A node promised what was not safe on disk; a power failure undoes it."),
    "truncated-without-conflict": (LOST, "A node deleted log entries that did not conflict with the leader's."),
    "committed-without-a-majority": (LOST, "An entry was committed with too few copies to survive every minority."),
    "state-machines-differ": (DIVERGED, "The same entries led to different data, on two nodes or after a restart."),
    "unsafe-membership-change": ("", "A change of members broke a rule that prevents two majorities, or a stall."),
    "older-revision": ("stale read", "An answer came from an older state than one that a client knew before."),
    "unsafe-read": ("stale read", "A node served or confirmed a read without proof that the data was up to date."),
    "request-applied-twice": (TWICE, "A client sent a request once, and it took effect twice."),
    "ignored-a-newer-term": (SPLIT, "A node received a newer term, but continued in its old one."),
    "refused-what-fits": ("unavailable", "A follower refused entries that fit its log, so replication is stuck."),
    "lease-broken": ("stale read", "A lease for reads did not exclude a second leader for as long as it was used."),
    "refused-request-appended": ("dirty read", 'A request took effect although the answer to its client was "fail".'),
}  # fmt: skip


@dataclass(frozen=True, slots=True)
class Meaning:
    """The field's word and a sentence; for a broken rule of Raft also its number, title and source."""

    word: str = ""
    sentence: str = ""
    rule: str = ""
    title: str = ""
    source: str = ""


def anomaly_name(alarm: str) -> str:
    """Return the name of an anomaly that a hunt or the simulator may call by the number of Raft's rule.

    >>> anomaly_name("I19"), anomaly_name("stale-read")
    ('unsafe-read', 'stale-read')
    """
    return INVARIANTS[alarm].name if alarm in INVARIANTS else alarm


def meaning_of_finding(name: str) -> str:
    """Return what a finding of a hunt means, in one sentence; "" for the anomaly of a user's checker.

    >>> meaning_of_finding("crashed-panic-index-out-of-range")
    'A server exited with an error of its own, while it ran or at its start.'
    """
    kind = next((kind for kind in ("crashed", "never-succeeded") if name.startswith(f"{kind}-")), anomaly_name(name))
    return meaning_of(kind, {}).sentence


def meaning_of(name: str, details: Mapping[str, Any]) -> Meaning:
    """Return the meaning of an anomaly name; for an unknown name, the `means` of its details.

    >>> meaning_of("stale-read", {}).word, meaning_of("unsafe-read", {"invariant": "I19"}).title
    ('stale read', 'ReadIndex reads')
    """
    word, sentence = MEANINGS.get(name, ("", visible(str(details.get("means", "")), 300)))
    rule = INVARIANTS.get(str(details.get("invariant")))
    if rule is None:
        return Meaning(word, sentence)
    return Meaning(word, sentence, rule.id, rule.title, rule.source)
