"""How long a working majority may take to serve. The limits are fixed before the load, in the `liveness` line."""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

from capsize.history.cluster.timeline import Timeline
from capsize.history.json_object import JsonObject

LINE = "liveness"
ELECTIONS = 3
"""A majority must serve after this many election times: the first elections may end in split votes."""
MIN_LIMIT_S = 5.0
DEFAULT_ELECTION_S, DEFAULT_RECOVERY_S, DEFAULT_START_S = 3.0, 30.0, 30.0
SLOWER_RESTART = 2
"""A restart may take this many times as long as the first start: the node has a log to read."""
LAST_TRY_S = 1.0
"""The last request before a deadline may end this much earlier."""
LARGE_BYTES = 32 << 20
"""The large values of a test have at most this many bytes together."""
BYTES_PER_S = 3 << 20
"""How fast a node must at least receive, store or replay them."""
PARTIAL_PARTITION, STALLED_DISK = "partial-partition", "stalled-disk"
"""Conditions under which Raft promises no progress."""
CLAIMS = {PARTIAL_PARTITION: "survives_partial_partitions", STALLED_DISK: "survives_stalled_disks"}
"""The attributes with which a system promises it anyway."""


def elections_s(election_s: float) -> float:
    """Return the time for several elections that may take `election_s` each."""
    return max(MIN_LIMIT_S, ELECTIONS * election_s)


def ns(seconds: float) -> int:
    """Return seconds as nanoseconds."""
    return round(seconds * 1e9)


@dataclass(frozen=True, slots=True)
class Limits:
    """The limits of one run. The run waits by them, and the checker checks by them."""

    election_s: float = DEFAULT_ELECTION_S
    """0: stalls under faults are not checked."""
    is_declared: bool = False
    """Whether the adapter itself has set `election_s`."""
    recovery_s: float = DEFAULT_RECOVERY_S
    unknown_election_s: float = 0.0
    """How long an election may take if the adapter does not declare it."""
    start_timeout_s: float = DEFAULT_START_S
    first_start_s: float = 0.0
    """How long the cluster took to start."""
    claims: frozenset[str] = frozenset()
    rejoin_s: float = 0.0
    """How long a node may need to find its peers again after any fault, by the adapter's word."""
    without_clients: frozenset[str] = frozenset()
    """The nodes whose role takes no requests."""
    spans_groups: bool = False
    """Whether the requests may go to several Raft groups. One may then need an election while another takes writes."""
    large_bytes: int = 0
    """How many bytes of large values may be under way."""

    @classmethod
    def of(cls, timeline: Timeline, start_timeout_s: float = 0.0) -> Limits:
        """Return the limits that a run recorded. `start_timeout_s` is the adapter's, if the run lacks it."""
        lines = timeline.lines(LINE)
        value = JsonObject.of(lines[0].value if lines else None)
        election_s = value.number("election_s")
        return cls(
            DEFAULT_ELECTION_S if election_s is None else election_s,
            value.get("declared") is True,
            value.number("recovery_s") or DEFAULT_RECOVERY_S,
            value.number("unknown_election_s") or 0.0,
            value.number("start_timeout_s") or start_timeout_s or DEFAULT_START_S,
            value.number("first_start_s") or 0.0,
            frozenset(condition for condition, key in CLAIMS.items() if value.get(key) is True),
            rejoin_s=value.number("rejoin_s") or 0.0,
            without_clients=frozenset(value.texts("without_clients")),
            spans_groups=timeline.group is None and bool(timeline.groups),
            large_bytes=int(value.number("large_bytes") or 0),
        )

    def to_json(self) -> dict[str, Any]:
        """Return the value of the `liveness` line."""
        return {
            "election_s": self.election_s,
            "declared": self.is_declared,
            "recovery_s": self.recovery_s,
            "unknown_election_s": self.unknown_election_s,
            "start_timeout_s": self.start_timeout_s,
            "first_start_s": self.first_start_s,
            **{key: condition in self.claims for condition, key in CLAIMS.items()},
            **({"rejoin_s": self.rejoin_s} if self.rejoin_s else {}),
            **({"without_clients": sorted(self.without_clients)} if self.without_clients else {}),
            **({"large_bytes": self.large_bytes} if self.large_bytes else {}),
        }

    def with_clients(self, nodes: Iterable[str]) -> list[str]:
        """Return those of the nodes that take requests."""
        return [node for node in nodes if node not in self.without_clients]

    @property
    def transfer_s(self) -> float:
        """The time for the large values, which every limit has in addition."""
        return self.large_bytes // BYTES_PER_S

    @property
    def usual_s(self) -> float:
        """The time for several elections of the declared or usual length. No limit is shorter."""
        return elections_s(self.election_s) + self.transfer_s

    @property
    def suspect_s(self) -> float:
        """After this time without service, a run enters liveness mode."""
        return elections_s(self.election_s) / ELECTIONS

    @property
    def node_s(self) -> float:
        """The limit while the cluster takes writes, so that no election is needed: for a node, for reads, for a key."""
        if self.spans_groups:
            return self.cluster_s
        return self.usual_s if self.is_declared else max(self.usual_s, self.recovery_s + self.transfer_s)

    @property
    def cluster_s(self) -> float:
        """The limit for a cluster that takes no write."""
        if self.is_declared:
            return self.usual_s
        return max(self.usual_s, max(self.recovery_s, elections_s(self.unknown_election_s)) + self.transfer_s)

    @property
    def silence_s(self) -> float:
        """How long a watcher may wait for an event: as long as a node may take to serve after the last heal."""
        return self.after_heal_s(of_cluster=False) + self.rejoin_s

    def after_heal_s(self, *, of_cluster: bool) -> float:
        """Return the limit after the last heal."""
        return max(self.recovery_s + self.transfer_s, self.cluster_s if of_cluster else self.node_s)


def merge_spans(spans: Iterable[tuple[int, int]]) -> list[tuple[int, int]]:
    """Return spans of time in order, with those that overlap joined."""
    merged: list[tuple[int, int]] = []
    for begin_ns, end_ns in sorted(spans):
        if merged and begin_ns <= merged[-1][1]:
            merged[-1] = merged[-1][0], max(merged[-1][1], end_ns)
        else:
            merged.append((begin_ns, end_ns))
    return merged
