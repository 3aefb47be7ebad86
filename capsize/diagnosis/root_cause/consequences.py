"""Which anomalies can follow from which: the steps of Raft's safety proof, read backwards.

A forgotten vote allows two leaders, two leaders allow different logs, different logs lead to different data, and
different data to wrong answers (Raft paper §5.4.3; thesis §3.6.3). So an anomaly can lead to others of its own stage
and of every later one.
"""

from capsize.diagnosis.catalog import Stage, stage_of
from capsize.history.verdict import Anomaly

READS = frozenset({"unsafe-read", "lease-broken"})
"""Invariants of reads. Violating them makes answers old, and harms nothing else."""
DISKS = frozenset({"acknowledged-before-durable"})
"""What the nodes' disks show. These anomalies name a client's write, but are causes, not wrong answers."""
STOPS = frozenset({"refused-an-electable-candidate", "refused-what-fits"})
"""Refusals that can keep a cluster from electing a leader or from replicating; they harm no data."""
STOPPED = STOPS | {
    "did-not-recover",
    "unavailable",
    "majority-stalled",
    "node-stalled",
    "reads-stalled",
    "key-stalled",
    "operation-stalled",
}
ENDS = ("crashed", "node-stopped-itself")
LOSSES = frozenset({"lost-write", "lost-element", "lost-increment", "lost-update", "lost-event"})
"""What clients see if a change is gone for good; an outdated read alone does not show that."""
BACKWARDS = frozenset({("applied-before-committed", "promised-before-durable")})
"""Effects of an earlier stage: a node that applies early also answers its clients early."""


def blames_servers(name: str) -> bool:
    """Return whether the servers' own disks, logs or traces show this anomaly, and it explains wrong answers."""
    return name in READS or (stage_of(name) is not None and name not in (*ENDS, "request-applied-twice"))


def is_symptom(anomaly: Anomaly) -> bool:
    """Return whether an anomaly shows only that data is wrong, as a wrong answer does, and not how that came about."""
    return stage_of(anomaly.name) is Stage.DATA and not anomaly.details.get("invariant")


def can_cause(cause: str, effect: str, *, by_clients: bool) -> bool:
    """Return whether an anomaly named `cause` can lead to one named `effect`, which clients or nodes reported.

    >>> can_cause("voted-twice", "lost-write", by_clients=True), can_cause("unsafe-read", "lost-write", by_clients=True)
    (True, False)
    >>> can_cause("state-machines-differ", "voted-twice", by_clients=False)
    False
    """
    if cause in READS:
        return effect in READS or (by_clients and effect not in LOSSES)
    stage = stage_of(cause)
    if cause in STOPS or effect in STOPPED:
        return effect in STOPPED and (cause in STOPS or cause in ENDS or stage in (Stage.PROMISES, Stage.ELECTIONS))
    if stage is None:
        return False
    if by_clients or (cause, effect) in BACKWARDS:
        return True
    effect_stage = Stage.ELECTIONS if effect in READS else stage_of(effect)
    return effect_stage is not None and effect_stage >= stage
