"""What the simulator knows about one node: its disk, its clock, and what waits for it."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Mapping
from typing import Any

from capsize.diagnosis.elections import Candidacy
from capsize.simulator.disk import Disk
from capsize.trace.events import NodeState


class Failpoint:
    """A place in what a node does, where a fault strikes."""

    __slots__ = ("kinds", "left", "place", "strike")

    def __init__(self, place: str, nth: int, strike: Callable[[], None]) -> None:
        self.place, self.left, self.strike = place, nth, strike
        self.kinds: set[str] = set()
        """The kinds of writes that were counted."""


class SimulatedNode:
    """One node of a run."""

    __slots__ = (
        "answer",
        "answered_us",
        "applied",
        "armed",
        "base_us",
        "busy",
        "candidacy",
        "caused",
        "commit",
        "disk",
        "facts",
        "for_client",
        "gone",
        "id",
        "inbox",
        "last_applied",
        "life",
        "name",
        "number",
        "paused",
        "queue",
        "rate",
        "reached",
        "role",
        "since_us",
        "skewed",
        "state",
        "tick_for",
        "ticked",
        "ticking",
        "unheard",
        "up",
        "wake",
    )

    def __init__(self, number: int, handle: int, seed: int) -> None:
        self.number, self.name, self.id = number, f"n{number}", handle + number
        self.disk = Disk(f"{seed} disk {number}")
        self.up = self.busy = self.paused = self.gone = False
        """Whether its process runs; whether it carries out an answer; is stopped for a while; never comes back."""
        self.life = 0
        """Number of its boots."""
        self.inbox: list[Any] = []
        """Messages that wait until it is free: from, data, from, data …"""
        self.queue: deque[tuple[Any, ...]] = deque()
        """Other events that wait."""
        self.for_client = False
        """Whether what it does now follows from a client's request; only known if the run is recorded."""
        self.caused: set[Any] = set()
        """The tokens of syncs that followed from a client's request."""
        self.answer: Mapping[str, Any] = {}
        """What it does now, as its core answered."""
        self.answered_us = 0
        """When its core answered."""
        self.reached = 0
        """How many steps of it were certainly carried out."""
        self.armed: list[Failpoint] = []
        self.state = NodeState()
        """Its term and role, as its core reported them."""
        self.role: str | None = None
        self.unheard = False
        """Whether it leads a new term in which it has sent nothing: a single voter can, before it syncs the term."""
        self.candidacy: Candidacy | None = None
        """What it heard since it became a candidate, if it is one."""
        self.ticked = False
        """Whether it answers a tick now."""
        self.commit: int | None = None
        self.last_applied: int | None = None
        """The last index that it applied in this life, as far as its core reported it."""
        self.applied: list[dict[str, Any]] = []
        """Entries that it applied, and that are not noted yet."""
        self.facts = 0
        """Facts of this life that were noted."""
        self.wake, self.ticking, self.tick_for = 0, False, 0
        """When it wants its next tick, in its own time; whether one is queued, and for which time."""
        self.rate, self.base_us, self.since_us, self.skewed = 1.0, 0, 0, False

    def start(self) -> None:
        """Begin a new life."""
        self.up, self.busy, self.paused, self.unheard = True, False, False, False
        self.life += 1
        self.facts = 0
        self.last_applied = None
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

    def when(self, its_us: int, now: int) -> int:
        """Return when its clock will show this time."""
        return now + int((its_us - self.clock(now)) / self.rate)

    def run_at(self, rate: float, now: int) -> None:
        """Let its clock run at another speed, without a jump."""
        self.base_us, self.since_us, self.rate, self.skewed = self.clock(now), now, rate, True
