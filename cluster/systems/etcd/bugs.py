"""Published bugs of etcd that capsize finds. The fixed releases are those of etcd's changelogs."""

from __future__ import annotations

from capsize.cluster.known_bugs import KnownBug

ISSUES = "https://github.com/etcd-io/etcd/issues"
STALLS = ("pause-disk", "slow-disk", "pause-process")

KNOWN_BUGS = (
    KnownBug(
        "etcd-watch-repeats-events",
        "after a member has installed a snapshot, its watches report old events again",
        f"{ISSUES}/15271",
        ("duplicate-event",),
        fixed_in=("3.4.24", "3.5.8"),
        logged="applied snapshot|finished applying incoming snapshot",
    ),
    KnownBug(
        "etcd-update-promotes-learner",
        "an update of a learner's address makes it a voter, but only in the list of members",
        f"{ISSUES}/21736",
        ("member-refused",),
        since="3.4.0",
        fixed_in=("3.5.31", "3.6.12"),
        output="can only promote a learner member(?! which is in sync)",
    ),
    KnownBug(
        "etcd-watch-ahead-of-itself",
        "a new watch reports progress up to a revision before it has sent the earlier events",
        f"{ISSUES}/15220",
        ("lost-event", "out-of-order", "silent-watch"),
        fixed_in=("3.4.25", "3.5.8"),
    ),
    KnownBug(
        "etcd-watch-loses-a-deletion",
        "a watch that begins at the compacted revision misses a deletion in it",
        f"{ISSUES}/18089",
        ("lost-event",),
        fixed_in=("3.4.36", "3.5.18"),
        faults=("snapshot",),
    ),
    KnownBug(
        "etcd-dies-of-a-lost-client",
        "a member panics when a client gives up during a transaction that reads",
        f"{ISSUES}/14110",
        ("crashed",),
        since="3.5.0",
        fixed_in=("3.5.5",),
        output="unexpected error during txn",
    ),
    KnownBug(
        "etcd-dies-of-a-slow-read",
        "a member panics when it logs a slow transaction whose client gave up",
        f"{ISSUES}/14891",
        ("crashed",),
        fixed_in=("3.4.23", "3.5.7"),
        output="(?i)warnOfExpensiveReadOnlyTxnRequest",
    ),
    KnownBug(
        "etcd-old-leader-ends-leases",
        "a leader that hung and was replaced ends leases that clients have renewed in time",
        f"{ISSUES}/15247",
        ("lease-ended-early", "early-timer"),
        faults=STALLS,
    ),
    KnownBug(
        "etcd-refused-writes",
        "other members apply a transaction that was refused because it reads a compacted revision",
        f"{ISSUES}/18667",
        ("dirty-read", "diverged-replicas", "replica-left-behind"),
        fixed_in=("3.7.0",),
        options={"refusals": "on"},
    ),
    KnownBug(
        "etcd-loses-rewritten-keys",
        "keys that one transaction deletes and puts back are lost by a compaction at that revision",
        f"{ISSUES}/22376",
        ("lost-write", "crashed", "diverged-replicas"),
        since="3.5.16",
        options={"rewrites": "on"},
        logged="range failed to find revision pair",
    ),
    KnownBug(
        "etcd-stale-comparison",
        "a transaction that only compares can confirm old values on a member that is cut off",
        "https://github.com/mit-pdos/etcd-grove/blob/4f31b3f826de05544a451515612fed3da75f0926/issues/"
        "etcd-txn-empty-serializable.md",
        ("stale-read",),
        options={"reads": "compared"},
    ),
    KnownBug(
        "etcd-paused-leader-reads",
        "a leader that was paused and replaced answers reads with old values",
        f"{ISSUES}/20418",
        ("stale-read",),
        since="3.4.20",
        fixed_in=("3.4.42", "3.5.28", "3.6.9"),
        faults=("pause-process",),
        within_s=5.0,
        options={"reads": "|linearizable"},
    ),
    KnownBug(
        "etcd-crash-in-defragmentation",
        "a member that is killed during a defragmentation applies entries twice",
        f"{ISSUES}/14685",
        ("diverged-reads", "revision-went-back", "diverged-replicas"),
        since="3.5.0",
        fixed_in=("3.5.6",),
        faults=("restarts",),
        logged="defragmenting",
    ),
    KnownBug(
        "etcd-voters-become-learners",
        "members that were promoted under 3.5 are learners again after the upgrade",
        f"{ISSUES}/19557",
        ("crashed",),
        since="3.5.1",
        fixed_in=("3.5.20",),
        faults=("upgrade",),
        output="too many learner member",
    ),
    KnownBug(
        "etcd-lists-lost-members",
        "a forced recovery can leave lost members in the store that later releases read",
        f"{ISSUES}/20055",
        ("members-differ", "wrong-members"),
        since="3.5.0",
        fixed_in=("3.5.22", "3.6.1"),
        faults=("upgrade",),
        logged="forcing restart member",
    ),
)
