"""The state of one simulated node: its disk, its clock, its failpoints, and the events that wait for it."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Mapping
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


class SimulatedNode:
    """One node of a run."""

    __slots__ = (
        "address",
        "answer",
        "answered_us",
        "applied",
        "armed",
        "base_us",
        "busy",
        "candidacy",
        "client_syncs",
        "commit",
        "configuration",
        "configurations",
        "disk",
        "for_client",
        "gone",
        "held_down",
        "id",
        "inbox",
        "incarnation",
        "last_applied",
        "name",
        "number",
        "paused",
        "preempted_until_us",
        "queue",
        "rate",
        "reported",
        "role",
        "since_us",
        "skewed",
        "state",
        "steps_done",
        "tick_for",
        "ticked",
        "ticking",
        "traced",
        "unannounced",
        "up",
        "wake",
    )

    def __init__(self, number: int, handle: int, seed: int) -> None:
        self.number, self.name, self.id = number, f"n{number}", handle + number
        self.disk = Disk(f"{seed} disk {number}")
        self.up = self.paused = False
        self.busy = False
        """Whether the effects of an answer are being executed."""
        self.gone = False
        """Whether it must not boot again."""
        self.held_down = False
        """Whether a fault keeps it from booting."""
        self.incarnation = 0
        """Number of its boots."""
        self.inbox: list[Any] = []
        """Messages that wait until it is free: from, data, from, data …"""
        self.queue: deque[tuple[Any, ...]] = deque()
        """Other events that wait."""
        self.for_client = False
        """Whether what it does now follows from a client's request; only known if the run is recorded."""
        self.client_syncs: set[Any] = set()
        """The tokens of syncs that followed from a client's request."""
        self.answer: Mapping[str, Any] = {}
        """The latest answer of its core."""
        self.answered_us = 0
        """When its core answered."""
        self.steps_done = 0
        """How many effects of the answer were certainly executed."""
        self.armed: list[ArmedFailpoint] = []
        self.state = NodeState()
        """Its term and role, as its core reported them."""
        self.role: str | None = None
        self.preempted_until_us = -1
        """Until then one of its threads is stopped, so the state that its core reports may be stale."""
        self.reported: Mapping[str, Any] = {}
        """The latest `state` of its core."""
        self.configuration: Configuration | None = None
        """The members, if its core has reported them in this incarnation."""
        self.configurations: list[Configuration] = []
        """Those that it has had since its role changed, or since it last committed entries as the leader."""
        self.address = number + MAX_NODES
        """Only used in runs with addresses."""
        self.unannounced = False
        """Whether it leads a new term in which it has sent nothing: a single voter can, before it syncs the term."""
        self.candidacy: Candidacy | None = None
        """What it heard since it became a candidate, if it is one."""
        self.ticked = False
        """Whether it answers a tick now."""
        self.commit: int | None = None
        self.last_applied: int | None = None
        """The last index that it applied in this incarnation, as far as its core reported it."""
        self.applied: list[dict[str, Any]] = []
        """Entries that it applied, and that are not in the trace yet."""
        self.traced = 0
        """The number of trace events of this incarnation."""
        self.wake, self.ticking, self.tick_for = 0, False, 0
        """When it wants its next tick, in its own time; whether one is queued, and for which time."""
        self.rate, self.base_us, self.since_us, self.skewed = 1.0, 0, 0, False
        """If `skewed`, its clock showed `base_us` at `since_us`, and runs at `rate` since then."""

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
