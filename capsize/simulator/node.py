"""The state of one simulated node: its disk, its clock, its failpoints, and the events that wait for it."""

from collections import deque
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

from capsize.diagnosis.elections import Candidacy
from capsize.simulator.disk import Disk
from capsize.simulator.drivers.core import MAX_NODES
from capsize.simulator.members import Configuration
from capsize.trace.events import NodeState

RARE_WRITE = "rare_write"
"""Only the first write of each kind reaches this failpoint: `nth` 3 waits for the third kind. So it finds votes,
truncations and snapshots between many appends, without knowledge of the core."""
FAILPOINTS = ("before_append", "after_append", "after_fsync", "before_send", "before_reply", RARE_WRITE)
"""The failpoints of every core: they lie between its effects. At `after_append`, the write is not synced yet."""
_WITHOUT_DIGITS = str.maketrans("", "", "0123456789")


def write_kind(batch: Mapping[str, Any]) -> str:
    """Return the kind of a write: its keys without numbers, with "-" before those that it deletes.

    >>> write_kind({"entry 17": None, "entry 18": None})
    '-entry '
    """
    keys = (("-" if data is None else "") + key.translate(_WITHOUT_DIGITS) for key, data in batch.items())
    return " ".join(dict.fromkeys(keys))


class ArmedFailpoint:
    """A fault that waits until its node reaches a failpoint for the nth time."""

    __slots__ = ("inject", "kinds", "left", "name")

    def __init__(self, name: str, nth: int, inject: Callable[[], None]) -> None:
        self.name, self.left, self.inject = name, nth, inject
        self.kinds: set[str] = set()
        """The kinds of writes that were counted."""


@dataclass(eq=False, repr=False, slots=True)
class SimulatedNode:
    """One node of a run."""

    number: int
    name: str
    id: int
    disk: Disk
    address: int
    """Only used in runs with addresses."""
    up: bool = False
    paused: bool = False
    busy: bool = False
    """Whether the effects of an answer are being executed."""
    gone: bool = False
    """Whether it must not boot again."""
    held_down: bool = False
    """Whether a fault keeps it from booting."""
    incarnation: int = 0
    """Number of its boots."""
    inbox: list[Any] = field(default_factory=list[Any])
    """Messages that wait until it is free: from, data, from, data …"""
    queue: deque[tuple[Any, ...]] = field(default_factory=deque[tuple[Any, ...]])
    """Other events that wait."""
    for_client: bool = False
    """Whether what it does now follows from a client's request; only known if the run is recorded."""
    client_syncs: set[Any] = field(default_factory=set[Any])
    """The tokens of syncs that followed from a client's request."""
    answer: Mapping[str, Any] = field(default_factory=dict[str, Any])
    """The latest answer of its core."""
    answered_us: int = 0
    """When its core answered."""
    steps_done: int = 0
    """How many effects of the answer were certainly executed."""
    armed: list[ArmedFailpoint] = field(default_factory=list[ArmedFailpoint])
    state: NodeState = field(default_factory=NodeState)
    """Its term and role, as its core reported them."""
    role: str | None = None
    preempted_until_us: int = -1
    """Until then one of its threads is stopped, so the state that its core reports may be stale."""
    reported: Mapping[str, Any] = field(default_factory=dict[str, Any])
    """The latest `state` of its core."""
    configuration: Configuration | None = None
    """The members, if its core has reported them in this incarnation."""
    configurations: list[Configuration] = field(default_factory=list[Configuration])
    """Those that it has had since its role changed, or since it last committed entries as the leader."""
    unannounced: bool = False
    """Whether it leads a new term in which it has sent nothing: a single voter can, before it syncs the term."""
    candidacy: Candidacy | None = None
    """What it heard since it became a candidate, if it is one."""
    ticked: bool = False
    """Whether it answers a tick now."""
    commit: int | None = None
    last_applied: int | None = None
    """The last index that it applied in this incarnation, as far as its core reported it."""
    applied: list[dict[str, Any]] = field(default_factory=list[dict[str, Any]])
    """Entries that it applied, and that are not in the trace yet."""
    traced: int = 0
    """The number of trace events of this incarnation."""
    wake: int = 0
    ticking: bool = False
    tick_for: int = 0
    """When it wants its next tick, in its own time; whether one is queued, and for which time."""
    rate: float = 1.0
    base_us: int = 0
    since_us: int = 0
    skewed: bool = False
    """If `skewed`, its clock showed `base_us` at `since_us`, and runs at `rate` since then."""

    @classmethod
    def new(cls, number: int, handle: int, seed: int) -> SimulatedNode:
        """Return a node that has never booted."""
        return cls(number, f"n{number}", handle + number, Disk(f"{seed} disk {number}"), number + MAX_NODES)

    def start(self) -> None:
        """Begin a new incarnation."""
        self.up, self.busy, self.paused, self.unannounced = True, False, False, False
        self.incarnation += 1
        self.traced = 0
        self.last_applied = self.configuration = None
        self.configurations = []
        self.wake, self.ticking = 0, False

    def end(self) -> None:
        """End the process: all that is only in memory is lost."""
        self.up = self.busy = self.paused = False
        self.inbox, self.applied = [], []
        self.queue.clear()
        self.disk.waiting.clear()
        self.disk.broken = False
        self.state, self.role, self.candidacy = NodeState(self.state.term), None, None

    def clock(self, now: int) -> int:
        """Return its own time."""
        return self.base_us + int((now - self.since_us) * self.rate) if self.skewed else now

    def when(self, own_us: int, now: int) -> int:
        """Return when its clock will show this time."""
        return now + int((own_us - self.clock(now)) / self.rate)

    def run_at(self, rate: float, now: int) -> None:
        """Let its clock run at another speed, without a jump."""
        self.base_us, self.since_us, self.rate, self.skewed = self.clock(now), now, rate, True
