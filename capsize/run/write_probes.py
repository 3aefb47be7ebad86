"""capsize's own requests, outside the workload, and the measurements that go with them.

A probe goes to one node through a new client, and is recorded as a `write-probe`, `read-probe` or `key-probe` line. A
`vitals` line has the nodes' statuses and the load of their machines. `checker/liveness/` checks them.
"""

from __future__ import annotations

import contextlib
import itertools
import logging
import threading
import time
from collections.abc import Callable, Collection, Generator
from concurrent.futures import Future
from typing import Any

from capsize.checker.liveness import limits as limits_line
from capsize.checker.liveness import vitals
from capsize.checker.liveness.after_heal import OVERWRITES
from capsize.checker.liveness.limits import CLAIMS, DEFAULT_START_S, ELECTIONS, Limits, ns
from capsize.checker.liveness.requests import KEY_PROBE, READ_PROBE, WRITE_PROBE
from capsize.checker.liveness.tally import Tally
from capsize.cluster.client import BoundedClient, Client, in_background
from capsize.cluster.cluster import READY_KEY, READY_PROCESS, Cluster
from capsize.cluster.system import System
from capsize.errors import CapsizeError, DefiniteError, NotLeader, StoreError
from capsize.history.clock import Clock
from capsize.history.operation import Invocation, Outcome
from capsize.history.recorder import Recorder
from capsize.run.clients.worker import error_text, is_client_bug
from capsize.run.deadlines import Deadlines

log = logging.getLogger(__name__)

PROBE_TIMEOUT_S = 2.0
BURN_S, VITALS_PAUSE_S = 0.3, 1.5
SHOWN = ("role", "term", "leader", "commit_index", "applied_index")
"""The fields of a status in a `vitals` line."""


def declares_election_time(system: System) -> bool:
    """Return whether the adapter itself has set `election_s`."""
    classes = (cls for cls in type(system).__mro__ if cls is not System)
    return any("election_s" in vars(owner) for owner in (system, *classes))


def choose_limits(system: System, recovery_s: float, first_start_s: float) -> Limits:
    """Return the limits of a run. An election that is not declared may take as long as the recovery, or the start."""
    return Limits(
        election_s=system.election_s,
        is_declared=declares_election_time(system) and system.election_s > 0,
        recovery_s=recovery_s,
        unknown_election_s=max(recovery_s, round(first_start_s, 1)),
        start_timeout_s=max(DEFAULT_START_S, system.start_timeout_s or ELECTIONS * recovery_s),
        first_start_s=round(first_start_s, 1),
        claims=frozenset(condition for condition, attribute in CLAIMS.items() if getattr(system, attribute)),
    )


def _log_failure(task: Future[Any]) -> None:
    """Log the error of a background task. No caller reads its result, so only its missing line would show."""
    if error := task.exception():
        log.debug("a probe or a measurement broke", exc_info=error)


class Probes:
    """Counts the service of one run, and sends its probes. `reads` are the operations that change nothing."""

    def __init__(
        self,
        cluster: Cluster,
        recorder: Recorder,
        clock: Clock,
        limits: Limits,
        *,
        reads: Collection[str],
        timeout_s: float,
    ) -> None:
        self.cluster, self.clock, self.limits = cluster, clock, limits
        self.nodes = tuple(node.name for node in cluster.nodes)
        self.can_write = "write" not in cluster.system.lacks
        self.writes, self.reads = Tally(ns(limits.suspect_s)), Tally(ns(limits.suspect_s))
        self.deadlines = Deadlines(recorder, clock, self.nodes, limits, self.writes)
        self.overwrites: dict[str, tuple[Invocation, int]] = {}
        """For each key, by its text: a write that can be repeated, and how many of its kind succeeded."""
        self._recorder, self._reads = recorder, reads
        self._timeout_s = max(timeout_s, PROBE_TIMEOUT_S)
        self._numbers = itertools.count(1)
        self._tasks: dict[str, Future[Any]] = {}
        self._recording = threading.Lock()
        self._is_closed = False
        recorder.listeners.append(self._completed)
        recorder.nemesis(limits_line.LINE, limits.to_json())

    def _completed(self, op: Invocation, node: str, outcome: Outcome, not_leader: bool) -> None:
        tally = self.reads if op.f in self._reads else self.writes
        tally.add(node, outcome, self.clock.now_ns(), op, not_leader=not_leader)
        if op.f in OVERWRITES and op.key is not None:
            _, successes = self.overwrites.setdefault(repr(op.key), (op, 0))
            if outcome == "ok":
                self.overwrites[repr(op.key)] = op, successes + 1

    def close(self) -> None:
        """Record nothing more: probes that are under way may end after the history is closed."""
        with self._recording:
            self._is_closed = True

    def record(self, word: str, value: dict[str, Any]) -> None:
        """Write a line into the history, unless it is closed."""
        with self._recording, contextlib.suppress(StoreError):  # kept in the recorder
            if not self._is_closed:
                self._recorder.nemesis(word, value)

    def begin(self, name: str, task: Callable[[], object]) -> None:
        """Run the task in the background, unless the last one of this name is still running."""
        if name not in self._tasks or self._tasks[name].done():
            self._tasks[name] = in_background(f"probe-{name}", task)
            self._tasks[name].add_done_callback(_log_failure)

    # -- requests ----------------------------------------------------------------------------------------------------
    @contextlib.contextmanager
    def client(self, node: str) -> Generator[Client, None, None]:
        """Yield a new, open client of the node."""
        client = self.cluster.system.client(self.cluster.node(node), READY_PROCESS + next(self._numbers))
        with contextlib.closing(BoundedClient(client, self._timeout_s)) as bounded:
            bounded.open()
            yield bounded

    def probe(self, tally: Tally, node: str, *, final: bool = False) -> bool:
        """Probe the node's writes or its reads; return whether it served. A read repeats one that has succeeded."""
        if tally is self.reads and tally.last_request is not None:
            return self._send(READ_PROBE, node, tally.last_request, tally, final=final)
        write = Invocation("write", READY_KEY, 1 + next(self._numbers))
        return self._send(WRITE_PROBE, node, write, self.writes, final=final)

    def probe_key(self, node: str, op: Invocation) -> bool:
        """Repeat a write of the workload; return whether it succeeded. Call it only after the final reads."""
        return self._send(KEY_PROBE, node, op, None, final=True)

    def _send(self, word: str, node: str, op: Invocation, tally: Tally | None, *, final: bool) -> bool:
        value: dict[str, Any] = {"node": node, "call_ns": self.clock.now_ns(), "final": final}
        outcome: Outcome = "ok"
        try:
            with self.client(node) as client:
                client.invoke(op)
        except DefiniteError as definite:
            outcome = "fail"
            value |= {"error": str(definite), "not_leader": isinstance(definite, NotLeader)}
        except Exception as unknown:  # a client may raise anything: the outcome is unknown
            outcome = "info"
            value["error"] = error_text(unknown)
            if is_client_bug(unknown):
                value["broke"] = True
        if word != WRITE_PROBE:
            value["key"] = op.key
        if tally is not None and outcome != "ok":
            value["served_as_follower"] = tally.has_served_as_follower(node)
        self.record(word, {**value, "outcome": outcome})
        if tally is not None:
            tally.add(node, outcome, self.clock.now_ns(), None, not_leader=value.get("not_leader") is True)
        return outcome == "ok"

    # -- measurements ------------------------------------------------------------------------------------------------
    def measure(self, names: Collection[str]) -> None:
        """Begin to measure in the background, unless that was done a moment ago. `names` are the nodes that matter."""
        self.begin(vitals.LINE, lambda: self._measure(names))

    def _measure(self, names: Collection[str]) -> None:
        """Record the nodes' statuses, which of them are down, and what the slowest machine has left for them."""
        statuses = {
            name: {word: field for word in SHOWN if (field := getattr(status, word)) is not None}
            for name, status in self.cluster.statuses().items()
            if status is not None
        }
        states = self.cluster.at_once(lambda node: node.process())
        down = [name for name, state in states.items() if isinstance(state, Exception) or not state.alive]
        value: dict[str, Any] = {"statuses": statuses, "down": down}
        try:
            machines = {node.boot: node for node in map(self.cluster.node, names) if node.name not in down}
            shares = [node.agent.limits.burn(BURN_S) for node in machines.values()]
            fsyncs = [node.agent.disk.probe(wait_s=2 * vitals.SLOW_FSYNC_S).elapsed_ms for node in machines.values()]
            if held := sum(self.cluster.node(name).held_connections() for name in names):
                value["held_connections"] = held
            if machines:
                value |= {"cpus": round(min(shares), 3), "fsync_s": round(max(fsyncs) / 1000, 3)}
        except CapsizeError as error:  # without these figures, a stall proves nothing
            log.debug("the machine was not measured: %s", error)
        self.record(vitals.LINE, value)
        time.sleep(VITALS_PAUSE_S)
