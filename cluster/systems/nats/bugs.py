"""Known bugs of NATS JetStream that capsize finds."""

from capsize.cluster.known_bugs import KnownBug

HIDES_THE_LEADER = ("network", "pause-process")
"""Faults after which a leader may not know that it was replaced."""
UNTIL_IT_KNOWS_S = 5.0
"""How long after the heal it may take until the old leader hears of the new one: TCP resends late."""
OLD_ANSWERS = ("stale-read", "older-revision")

KNOWN_BUGS = (
    KnownBug(
        "jetstream-direct-reads",
        "any replica answers direct reads, also with old values",
        "https://github.com/nats-io/nats.docs/issues/815",
        OLD_ANSWERS,
        options={"reads": "direct"},
    ),
    KnownBug(
        "jetstream-leader-reads",
        "a stream leader that was replaced answers reads with old values",
        "https://github.com/nats-io/nats-server/pull/7748",
        OLD_ANSWERS,
        faults=HIDES_THE_LEADER,
        within_s=UNTIL_IT_KNOWS_S,
    ),
    KnownBug(
        "jetstream-refused-writes",
        "a stream leader that was replaced refuses a conditional write, and the new leader stores it",
        "docs/findings/jetstream.md#a-refused-write-takes-effect",
        ("dirty-read",),
        faults=HIDES_THE_LEADER,
        within_s=UNTIL_IT_KNOWS_S,
        operations=("cas", "append", "incr"),
    ),
    KnownBug(
        "jetstream-default-sync",
        "by default a power loss can take acknowledged writes",
        "https://github.com/nats-io/nats-server/issues/7564",
        ("lost-write", "lost-element"),
        faults=("power",),
        options={"sync_interval": "(?!always).*"},
    ),
)
