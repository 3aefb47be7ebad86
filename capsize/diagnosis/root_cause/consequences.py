"""Which anomalies can follow from which: the steps of Raft's safety proof, read backwards.

A forgotten vote allows two leaders, two leaders allow different logs, different logs lead to different data, and
different data to wrong answers (Raft paper §5.4.3; thesis §3.6.3). So an anomaly can lead to others of its own stage
and of every later one.
"""

from __future__ import annotations

STAGES = (
    (  # what a node owes to others
        "promised-before-durable",
        "acknowledged-before-durable",
        "forgot-a-promise",
        "term-forgotten",
        "voted-twice",
        "vote-before-durable",
        "vote-for-a-stale-log",
        "ran-backwards",
        "ignored-a-newer-term",
        "unsafe-membership-change",
    ),
    ("elected-without-a-majority", "two-leaders-in-a-term", "leader-of-the-past"),
    (  # logs
        "logs-do-not-match",
        "term-fell-in-log",
        "leader-rewrote-its-log",
        "truncated-without-conflict",
        "committed-without-a-majority",
        "committed-an-old-term-by-counting",
        "leader-lacks-committed-entry",
        "committed-logs-differ",
        "commit-went-back",
    ),
    (  # data
        "applied-before-committed",
        "applied-out-of-order",
        "applied-different-entries",
        "request-applied-twice",
        "refused-request-appended",
        "state-machines-differ",
        "diverged-replicas",
        "replica-left-behind",
        "reported-corruption",
        "crashed",
        "node-stopped-itself",
    ),
)
STAGE_OF = {name: stage for stage, names in enumerate(STAGES) for name in names}
READS = frozenset({"unsafe-read", "lease-broken"})
"""Rules for reads. Breaking them makes answers old, and harms nothing else."""
DISKS = frozenset({"acknowledged-before-durable"})
"""What the nodes' disks show. These anomalies name a client's write, but are causes, not wrong answers."""
STOPS = frozenset({"refused-an-electable-candidate", "refused-what-fits"})
"""Refusals that can keep a cluster from electing a leader or from replicating; they harm no data."""
STOPPED = STOPS | {"did-not-recover", "unavailable", "majority-stalled", "node-stalled"}
ENDS = ("crashed", "node-stopped-itself")
LOSSES = frozenset({"lost-write", "lost-element", "lost-increment", "lost-update", "lost-event"})
"""What clients see if a change is gone for good; an outdated read alone does not show that."""
BACKWARDS = frozenset({("applied-before-committed", "promised-before-durable")})
"""Effects of an earlier stage: a node that applies early also answers its clients early."""


def blames_servers(name: str) -> bool:
    """Return whether the servers' own disks, logs or traces show this anomaly, and it explains wrong answers."""
    return name in READS or (name in STAGE_OF and name not in (*ENDS, "request-applied-twice"))


def can_cause(cause: str, effect: str, *, by_clients: bool) -> bool:
    """Return whether an anomaly named `cause` can lead to one named `effect`, which clients or nodes reported.

    >>> can_cause("voted-twice", "lost-write", by_clients=True), can_cause("unsafe-read", "lost-write", by_clients=True)
    (True, False)
    >>> can_cause("state-machines-differ", "voted-twice", by_clients=False)
    False
    """
    if cause in READS:
        return effect in READS or (by_clients and effect not in LOSSES)
    if cause in STOPS or effect in STOPPED:
        return effect in STOPPED and (cause in STOPS or STAGE_OF.get(cause, 9) < 2 or cause in ENDS)
    if cause not in STAGE_OF:
        return False
    if by_clients:
        return True
    stage = STAGE_OF.get(effect, 1 if effect in READS else -1)
    return stage >= STAGE_OF[cause] or (cause, effect) in BACKWARDS
