"""Find out whether the cluster takes writes, and record the evidence that `checker/liveness/progress.py` checks.

While the workload's writes succeed, this costs nothing. If a working majority, or one of its nodes, has acknowledged
none for an election time, capsize sends writes of its own (`write-probe` lines) and measures the machine (`vitals`
lines). After the last heal it sends one write to every node, and waits until all members have caught up (`catch-up`).
"""

from __future__ import annotations

import contextlib
import itertools
import logging
import threading
import time
from collections.abc import Callable, Collection, Sequence
from concurrent.futures import Future, wait
from functools import partial
from typing import Any

from capsize.checker.liveness import progress
from capsize.checker.liveness.tally import ServiceTally
from capsize.cluster.client import BoundedClient, in_background
from capsize.cluster.cluster import READY_KEY, READY_PROCESS, Cluster, leading
from capsize.cluster.node import Node
from capsize.cluster.system import System
from capsize.errors import CapsizeError, DefiniteError, StoreError, in_words
from capsize.history.clock import Clock
from capsize.history.operation import Invocation, Outcome
from capsize.history.recorder import Recorder
from capsize.nemesis.active import ActiveFaults
from capsize.run.teardown import Behind

log = logging.getLogger(__name__)

POLL_S = 0.2
RETRY_S = 0.2
CATCH_UP_POLL_S = 0.03
PROBE_TIMEOUT_S = 2.0
RECENT_S = 1.0
"""A node serves if it has acknowledged a write within this time."""
BURN_S, VITALS_PAUSE_S = 0.3, 1.5
SHOWN = ("role", "term", "leader", "commit_index", "applied_index")
"""The fields of a status in a `vitals` line."""


def declares_election_time(system: System) -> bool:
    """Return whether the adapter itself has set `election_s`."""
    classes = (cls for cls in type(system).__mro__ if cls is not System)
    return any("election_s" in vars(owner) for owner in (system, *classes))


class ServiceWatch:
    """Watches the writes of one run. `reads` are the workload's operations that change nothing."""

    def __init__(
        self,
        cluster: Cluster,
        active: ActiveFaults,
        recorder: Recorder,
        clock: Clock,
        *,
        reads: Collection[str],
        timeout_s: float,
        recovery_s: float,
    ) -> None:
        self.writes, self.reads = ServiceTally(), ServiceTally()
        self._cluster, self._active, self._recorder, self._clock = cluster, active, recorder, clock
        self._reads = reads
        self._timeout_s = max(timeout_s, PROBE_TIMEOUT_S)
        self._recovery_s = recovery_s
        self._limit_s = progress.limit_s(cluster.system.election_s)
        self._can_write = "write" not in cluster.system.lacks
        self._numbers = itertools.count(1)
        self._majority: tuple[tuple[str, ...], int] = ((), 0)
        """The connected majority, and since when it is that."""
        self._tasks: dict[str, Future[Any]] = {}
        """The probes that are under way, by node, and the measurement of the machine."""
        self._ending = threading.Event()
        self._recording = threading.Lock()
        self._is_closed = False
        recorder.listeners.append(self._completed)
        system = cluster.system
        terms = {
            "election_s": system.election_s,
            "declared": declares_election_time(system),
            "recovery_s": recovery_s,
            "survives_partial_partitions": system.survives_partial_partitions,
            "survives_stalled_disks": system.survives_stalled_disks,
        }
        if self._can_write:
            recorder.nemesis("liveness", terms)

    def _completed(self, op: Invocation, node: str, outcome: Outcome, error: str | None) -> None:
        tally = self.reads if op.f in self._reads else self.writes
        tally.add(node, outcome, error or "", self._clock.now_ns())

    # -- during the load ---------------------------------------------------------------------------------------------
    def start(self) -> None:
        """Probe stalls from now on."""
        if self._can_write and self._cluster.system.election_s:
            threading.Thread(target=self._watch, name="service-watch", daemon=True).start()

    def stop(self) -> None:
        """Start no more probes; returns at once."""
        self._ending.set()

    def close(self) -> None:
        """Record nothing more: probes that are under way may end after the history is closed."""
        self.stop()
        with self._recording:
            self._is_closed = True

    def owed(self) -> bool:
        """Return whether a connected majority exists that does not serve yet, or has a node that does not."""
        majority, since_ns = self._connected()
        return self._can_write and bool(self._silent(majority, max(since_ns, self._ago_ns(RECENT_S))))

    def _ago_ns(self, seconds: float) -> int:
        return self._clock.now_ns() - int(seconds * 1e9)

    def _connected(self) -> tuple[tuple[str, ...], int]:
        connectivity = self._active.quorum.remaining()
        majority = connectivity.groups[0] if connectivity.quorum else ()
        if majority != self._majority[0]:
            self._majority = majority, self._clock.now_ns()
        return self._majority

    def _silent(self, majority: Sequence[str], since_ns: int) -> list[str]:
        """Return the nodes that should have acknowledged a write since that time; all if none did."""
        silent = [node for node in majority if self.writes.acknowledged_ns.get(node, -1) < since_ns]
        return silent if len(silent) == len(majority) else [node for node in silent if self.writes.owes(node)]

    def _watch(self) -> None:
        while not self._ending.wait(POLL_S):
            majority, since_ns = self._connected()
            overdue_ns = self._ago_ns(self._limit_s / progress.ELECTIONS)
            if since_ns <= overdue_ns and (silent := self._silent(majority, overdue_ns)):
                self._begin("vitals", partial(self._measure, majority))
                for node in silent:
                    self._begin(node, partial(self._probe, node))

    def _begin(self, name: str, task: Callable[[], object]) -> None:
        """Run the task in the background, unless the last one of this name is still running."""
        if name not in self._tasks or self._tasks[name].done():
            self._tasks[name] = in_background(f"service-{name}", task)

    # -- evidence ----------------------------------------------------------------------------------------------------
    def _record(self, word: str, value: dict[str, Any]) -> None:
        with self._recording, contextlib.suppress(StoreError):  # kept in the recorder
            if not self._is_closed:
                self._recorder.nemesis(word, value)

    def _probe(self, node: str, *, final: bool = False) -> bool:
        """Write through a new client of the node, record the outcome, and return whether it succeeded."""
        number, call_ns = next(self._numbers), self._clock.now_ns()
        outcome: Outcome = "ok"
        error = ""
        try:
            client = self._cluster.system.client(self._cluster.node(node), READY_PROCESS + number)
            with contextlib.closing(BoundedClient(client, self._timeout_s)) as bounded:
                bounded.open()
                bounded.invoke(Invocation("write", READY_KEY, 1 + number))
        except DefiniteError as definite:
            outcome, error = "fail", str(definite)
        except Exception as unknown:  # a client may raise anything: the outcome is unknown
            outcome, error = "info", in_words(unknown)
        value: dict[str, Any] = {"node": node, "call_ns": call_ns, "outcome": outcome, "final": final}
        if outcome != "ok":
            took_writes = node in self.writes.acknowledged_ns
            value |= {"error": error, "took_writes": took_writes, "followers": self.writes.followers}
        if final or not self._ending.is_set():
            self.writes.add(node, outcome, error, self._clock.now_ns())
            self._record("write-probe", value)
        return outcome == "ok"

    def _measure(self, names: Sequence[str]) -> None:
        """Record the nodes' statuses, which of them are down, and what the slowest machine has left for them."""
        statuses = {
            name: {word: field for word in SHOWN if (field := getattr(status, word)) is not None}
            for name, status in self._cluster.statuses().items()
            if status is not None
        }
        states = self._cluster.at_once(Node.process)
        down = [name for name, state in states.items() if isinstance(state, Exception) or not state.alive]
        value: dict[str, Any] = {"statuses": statuses, "down": down}
        try:
            machines = {node.boot: node for node in map(self._cluster.node, names) if node.name not in down}
            shares = [node.agent.limits.burn(BURN_S) for node in machines.values()]
            fsyncs = [node.agent.disk.probe(wait_s=2 * progress.SLOW_FSYNC_S).elapsed_ms for node in machines.values()]
            if machines:
                value |= {"cpus": round(min(shares), 3), "fsync_s": round(max(fsyncs) / 1000, 3)}
        except CapsizeError as error:  # without these figures, a stall proves nothing
            log.debug("the machine was not measured: %s", error)
        self._record("vitals", value)
        time.sleep(VITALS_PAUSE_S)

    # -- after the last heal -----------------------------------------------------------------------------------------
    def serve_finally(self, *, healed_ns: int, interrupted: threading.Event) -> bool:
        """Write through every node, then wait until all have caught up; return False if one is still behind."""
        within_s = self._recovery_s - (self._clock.now_ns() - healed_ns) / 1e9
        if self._can_write and self._write_finally(within_s=within_s, interrupted=interrupted):
            return self._wait_for_members(interrupted=interrupted)
        return True

    def _write_finally(self, *, within_s: float, interrupted: threading.Event) -> bool:
        """Write through every node until one succeeds, and each that owes it; return whether any write succeeded.

        Gives up after `within_s`, but not before several elections could have passed.
        """
        deadline = time.monotonic() + max(within_s, self._limit_s)
        served = threading.Event()

        def write(node: str) -> None:
            while not self._probe(node, final=True):
                if self.writes.owes(node):
                    interrupted.wait(RETRY_S)
                elif served.wait(RETRY_S):
                    return
                if interrupted.is_set() or time.monotonic() >= deadline:
                    return
            served.set()

        names = [node.name for node in self._cluster.nodes]
        writers = {name: in_background(f"write-{name}", partial(write, name)) for name in names}
        measure_at = time.monotonic() + RECENT_S
        while not interrupted.is_set():
            needed = [name for name in names if not served.is_set() or self.writes.owes(name)]
            if not (pending := [writers[name] for name in needed if not writers[name].done()]):
                break
            wait(pending, CATCH_UP_POLL_S)
            if time.monotonic() >= measure_at:
                self._begin("vitals", partial(self._measure, names))
        return served.is_set()

    def _wait_for_members(self, *, interrupted: threading.Event) -> bool:
        """Wait until every node has the index that the leader has now; return False if one has not in time.

        Nodes that do not answer are left out: the final reads miss them. Followers may learn of a commit only with the
        next entry, so the leader gets further writes if they are still behind after a second.
        """
        statuses = self._cluster.statuses()
        leader, _ = leading(statuses)
        status = None if leader is None else statuses[leader]
        if leader is None or status is None:
            return True
        word = "commit_index" if status.applied_index is None else "applied_index"
        goal: int | None = getattr(status, word)
        since_ns, behind = self._clock.now_ns(), dict[str, Behind]()
        while goal is not None:
            for name, status in statuses.items():
                index: int | None = None if status is None else getattr(status, word)
                if index is None or index >= goal:
                    behind.pop(name, None)
                elif name not in behind or behind[name].at != index:
                    behind[name] = Behind(index, time.monotonic())
            waited_s = (self._clock.now_ns() - since_ns) / 1e9
            if not behind or waited_s >= max(self._recovery_s, self._limit_s):
                break
            if waited_s >= RECENT_S:
                self._begin("vitals", partial(self._measure, list(statuses)))
                self._begin(leader, partial(self._probe, leader))
            if interrupted.wait(CATCH_UP_POLL_S if waited_s < RECENT_S else POLL_S):
                return True
            statuses = self._cluster.statuses()
        lagging = {name: {"at": node.at, "still_s": round(node.still_s(), 1)} for name, node in behind.items()}
        self._record("catch-up", {"leader": leader, "goal": goal, "since_ns": since_ns, "behind": lagging})
        return not behind
