"""The settings of a server's core."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Settings:
    """The defaults suit five servers on one busy machine."""

    election_timeout_ms: tuple[int, int] = (300, 600)
    """The range of the randomized timeouts (§5.2). Voters protect a leader for the lower value."""
    first_election_ms: int = 0
    """A server that has seen no term yet tries pre-votes after random times up to this, because a new cluster
    has no leader to wait for. 0: it waits for the election timeout."""
    heartbeat_ms: int = 50
    pre_vote: bool = True
    """Use the Pre-Vote extension (thesis §9.6)."""
    protect_leader: bool = True
    """Ignore RequestVote if a leader was heard within the lower election timeout (thesis §4.2.3)."""
    check_quorum: bool = True
    """A leader steps down if it hears no majority for the upper election timeout (thesis §6.2)."""
    disk_stall_ms: int = 1000
    """A leader steps down if a write to its disk takes longer than this; 0: never."""
    parallel_append: bool = False
    """Send entries while the leader is still writing them to its own disk (thesis §10.2.1)."""
    append_entries_max: int = 128
    """The most entries in one AppendEntries."""
    append_bytes_max: int = 1 << 20
    resend_ms: int = 150
    """Without a reply, entries are sent again after this time."""
    unacknowledged_max: int = 8192
    """A follower gets no more entries while this many are in its log but not durable yet."""
    pending_max: int = 4096
    """A leader refuses commands while this many wait for their commit."""
    request_timeout_ms: int = 4000
    """How long a request may wait for its commit or the leader. Then its outcome is info, for reads fail."""
    sessions_max: int = 100_000
    """The most client sessions. The least recently used one, by log order, is dropped first (thesis §6.3)."""
    snapshot_every: int = 10_000
    """Take a snapshot after this many applied entries; 0: never."""
    apply_delay_ms: int = 0
    """For tests of a slow state machine: delay every apply by this."""
    lease_reads: bool = False
    """Serve reads under a leader lease instead of a ReadIndex round (thesis §6.4.1)."""
    clock_drift: float = 0.1
    """The greatest difference in speed between two clocks, as a share. It shortens the lease."""
    votes_from: int = 0
    """This server takes no part in elections until its log reaches this index. A wiped server that rejoins replays old
    configurations in which it was a voter. Until it holds the entry of its removal, it must not vote: together with
    other slow servers it could form a majority of an old configuration."""
