"""Learns the crash points of a run: which operations the disks see, in which state of a node, and after which fault."""

import contextlib
import logging
import threading
from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass

from capsize.cluster.cluster import leading
from capsize.cluster.system import NodeStatus
from capsize.errors import CapsizeError, StoreError
from capsize.history.cluster.crash_points import DEPOSED, FILE_OPERATIONS, FOLLOWER, LEADER, RECOVERING, KnownPoints
from capsize.nemesis.catching_up import Goal
from capsize.nemesis.faults.crash_point import AtCrashPoint
from capsize.nemesis.targeting import Intent, Shared
from capsize.supervisor import SupervisedThread
from capsize.waiter import IDLE

log = logging.getLogger(__name__)

POLL_S = 0.25
SETTLED_S = 0.5
"""A node has recovered when it has looked well for this time."""
WITHOUT_STATUS_S = 1.0
"""The same for a system that reports no status."""
FOLLOWS_S = 1.5
"""What a node does within this time after the start of a fault on other nodes counts as caused by it."""
STOP_TIMEOUT_S = 2.0


@dataclass(slots=True)
class Recovery:
    """A node that a fault has hit, and that has not caught up since."""

    cause: Intent
    unwell_at_s: float


class CrashPointWatch:
    """Polls the disks from the first `start` on. `earlier` is what other runs have learned. Safe from any thread."""

    def __init__(self, shared: Shared, earlier: KnownPoints) -> None:
        self.crashed: list[str] = []
        """The node of each crash so far."""
        self.inspected: set[str] = set()
        """The crashed nodes whose state clients have yet to see."""
        self._shared, self._active, self._earlier = shared, shared.active, earlier
        self._this_run = KnownPoints()
        self._counts = Counter[str]()
        self._recoveries: dict[str, Recovery] = {}
        self._read_intents = 0
        self._goals = [Goal(), Goal()]
        """The goals of the last polls, the oldest first."""
        self._lock = threading.RLock()
        self._thread = SupervisedThread("crash-points", self._watch)
        self._is_stopped = False

    def start(self) -> None:
        """Begin to poll, unless it does."""
        with self._lock:
            if self._thread.ident is None:  # no fault can reach what the first start did
                self._active.on_each(self._active.names, lambda name: self._active.node(name).disk.take_counts())
                self._thread.start()

    def stop(self) -> None:
        """Record the operations, once. The load must have ended."""
        if self._thread.ident is None or self._is_stopped:
            return
        self._is_stopped = True
        self._active.waiter.join([self._thread], STOP_TIMEOUT_S, IDLE)
        with self._lock, contextlib.suppress(StoreError):  # the recorder keeps the error
            self._shared.record(FILE_OPERATIONS, KnownPoints(self._this_run.seen, self._this_run.causes).to_json())

    def known(self) -> tuple[KnownPoints, KnownPoints]:
        """Return copies of what all runs know, and of this run's part."""
        with self._lock:
            return self._earlier + self._this_run, KnownPoints() + self._this_run

    def add_crash(self, name: str, point: str, state: str, *, power: bool) -> None:
        """Note that a node crashes now."""
        with self._lock:
            self.crashed.append(name)
            self._this_run.add_crash(point, state, power=power)

    def log_file(self) -> str | None:
        """Return the kind of file that is probably the log: of those that are written, the one with the most syncs."""
        with self._lock:
            counts, frequent = self._counts, self._this_run.frequent
            written = sorted(each.removeprefix("write ") for each in frequent if each.startswith("write "))
            return max(written, key=lambda file: (counts[f"sync {file}"], counts[f"write {file}"]), default=None)

    # -- the states of nodes -----------------------------------------------------------------------------------------
    def leader(self) -> tuple[str | None, int | None]:
        """Return the leader and its term by the last polls: a node that waits at a point may not answer."""
        return leading({name: each for name, each in self._statuses().items() if not self._active.excused(name)})

    def state(self, name: str) -> str:
        """Return whether the node is the leader, a follower, recovering or deposed."""
        if recovery := self._recovery(name):
            return DEPOSED if recovery.cause.leader == name else RECOVERING
        return LEADER if self.leader()[0] == name else FOLLOWER

    def cause(self, name: str) -> Intent | None:
        """Return the fault that has probably led to what the node does now."""
        if recovery := self._recovery(name):
            return recovery.cause
        since_ns = self._shared.clock.now_ns() - FOLLOWS_S * 1e9
        recent = [intent for intent in reversed(self._shared.intents[-8:]) if intent.time_ns >= since_ns]
        return min(recent, key=lambda intent: name not in intent.targets, default=None)

    def is_cut_off(self, name: str) -> bool:
        """Return whether cut links keep the node from half of the cluster or more."""
        links, names = self._active.links, self._active.names
        return 2 * sum(other in links.drops(name) or name in links.drops(other) for other in names) >= len(names)

    def _statuses(self) -> Mapping[str, NodeStatus]:
        return self._active.admin.recent_statuses() if self._active.asks else {}

    def _recovery(self, name: str) -> Recovery | None:
        with self._lock:
            for intent in self._shared.intents[self._read_intents :]:
                self._read_intents += 1
                for target in intent.targets if intent.step.fault.impairs else ():
                    recovery = self._recoveries.setdefault(target, Recovery(intent, 0.0))
                    recovery.unwell_at_s = self._active.waiter.now_s()
                    if not isinstance(intent.step.fault, AtCrashPoint):  # it only interrupts a recovery
                        recovery.cause = intent
            return self._recoveries.get(name)

    def _watch(self) -> None:
        for _ in self._shared.waiter.ticks(POLL_S):
            self.poll()

    def poll(self) -> None:
        """Take the new operations of each disk, and end the recoveries that are over."""
        for name in self._active.names:
            try:
                counts = self._active.node(name).disk.take_counts()
            except CapsizeError as error:
                log.debug("the disk of %s gives no operations: %s", name, error)
                continue
            with self._lock:
                cause = self.cause(name)
                self._counts.update(counts)
                for operation in counts:
                    self._this_run.add_operation(operation, None if cause is None else cause.step.kind)
        self._end_recoveries()

    def _end_recoveries(self) -> None:
        active, statuses, now_s = self._active, self._statuses(), self._active.waiter.now_s()
        has_status = active.asks and active.admin.has("status")
        self._goals.append(Goal.of(statuses.values()))
        goal = self._goals.pop(0)
        with self._lock:
            for name, recovery in list(self._recoveries.items()):
                is_behind = has_status and not goal.has_caught_up(statuses.get(name))
                if is_behind or active.impaired(name) or self.is_cut_off(name):
                    recovery.unwell_at_s = now_s
                elif now_s - recovery.unwell_at_s >= (SETTLED_S if has_status else WITHOUT_STATUS_S):
                    del self._recoveries[name]
