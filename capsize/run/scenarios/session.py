"""The session: all that a scenario, or a test with the fixture `capsize`, can do to a cluster."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Generator, Sequence
from contextlib import AbstractContextManager, ExitStack
from dataclasses import replace
from functools import cached_property
from random import Random
from typing import Any

from capsize.checker.spec.timers import WATCH
from capsize.cluster.node import Node
from capsize.errors import Refused
from capsize.nemesis.faults.shaping import Shaping
from capsize.nemesis.targeting import Record
from capsize.run.clients.load import Load
from capsize.run.clients.optional_operations import can_delete
from capsize.run.cluster_run import ClusterRun
from capsize.run.scenarios.compaction import Compaction
from capsize.run.scenarios.control import ClusterControl, Nodes
from capsize.run.scenarios.leadership import Leadership
from capsize.run.scenarios.manual_nemesis import ManualNemesis, NotLanded
from capsize.run.scenarios.objects import Objects
from capsize.run.scenarios.recording import Recording
from capsize.seed import stream
from capsize.waiter import Waiter
from capsize.workloads.framework.objects import ObjectSource
from capsize.workloads.framework.spec_workload import SpecWorkload

OBJECTS = 12
WATCHED = 4
FILLERS, FILLER_COMMANDS = 4, 40
"""`fill_log` uses `FILLERS` objects at a time, and replaces them after `FILLER_COMMANDS` commands each."""
HOLD_S = 0.4
DELAY_MS = 80.0


class Session(ClusterControl):
    """A running cluster with its clients and faults: what a scenario gets."""

    def __init__(self, run: ClusterRun) -> None:
        super().__init__(run)
        self.leadership = Leadership(self)
        self.compaction = Compaction(self, self.fill_log)
        self.rng: Random = stream(run.config.seed, "session")
        self.subject: Node | None = None
        """The node that the scenario is about, if its step names one."""
        self.tries = 1
        """Which try of the scenario this is."""
        self.pointless: dict[str, str] = {}
        """Maps a scenario's name to the reason why it seems not to apply to this system.

        If the run has no time for such a scenario, the command that it suggests under `next` leaves the scenario out.
        """
        self.paused_load: Load | None = None
        """The run's random load, while scenarios are played."""
        self.aimed: ObjectSource | None = None
        """Where `objects` come from while a scenario is played for --aim."""
        self._scenario: Recording | None = None
        self._fillers: Objects | None = None
        self._filler_commands = 0

    @contextlib.contextmanager
    def playing(
        self, scenario: Recording | None, number: int, waiter: Waiter, record: Record | None = None
    ) -> Generator[None, None, None]:
        """Attribute all faults and steps of the block to a scenario, and heal these faults at the end.

        If a call that was started with `beside` has raised an exception, that exception is raised at the end, because
        the scenario may never read the call's result.
        """
        self._errors_beside.clear()
        self._scenario, self._within, self.waiter = scenario, number, waiter
        self.nemesis = ManualNemesis(self.run, number, waiter, record)
        self.sender = replace(self.sender, waiter=waiter)
        try:
            yield
        finally:
            self.nemesis.close()
            self._watch(())
        if self._errors_beside:
            raise self._errors_beside[0]

    # -- nodes -------------------------------------------------------------------------------------------------------
    def follower(self) -> Node:
        """Return a follower that votes and has caught up; this is `subject`, if that is set.

        If the cluster has only one voter, return the leader.
        """
        __tracebackhide__ = True
        if not (followers := self.others(self.leader())):
            return self.leader()
        if self.subject is not None and self.subject not in followers:
            self.lead(followers[0])
        serving = [node for node in followers if node in self.run.cluster.client_nodes]
        node = self.subject or self.rng.choice(serving or followers)
        self.caught_up(node)
        return node

    def subject_leader(self) -> Node:
        """Return the leader, after all voters have caught up. If `subject` is set, make it the leader first."""
        __tracebackhide__ = True
        if self.subject is not None:
            self.lead(self.subject)
        self.caught_up()
        return self.leader()

    # -- steps -------------------------------------------------------------------------------------------------------
    def lead(self, node: Node | str, *, election: bool = False) -> None:
        """Make a voter the leader: by a transfer if that works, and with `election` always by an election."""
        __tracebackhide__ = True
        self.leadership.lead(self.node(node), election=election)

    def snapshot(self, node: Node | str) -> list[str]:
        """Make a node take a snapshot; return the file operations that capsize's own disk saw meanwhile."""
        __tracebackhide__ = True
        return self.compaction.snapshot(self.node(node))

    @contextlib.contextmanager
    def hold(
        self, node: Node | str, at: str | Sequence[str], seconds: float = HOLD_S
    ) -> Generator[Callable[[], object], None, None]:
        """Delay the node's next file operation that matches `at`, such as "before rename *.tmp", for `seconds`.

        Only the server thread that makes the call waits. Yields a function that returns whether the node has reached
        the operation. Raises NotLanded if the node has not reached it by the end of the block.
        """
        __tracebackhide__ = True
        target, patterns = self.node(node), [at] if isinstance(at, str) else list(at)
        if not self.can("slow-disk:fsync"):
            raise Refused(f"hold needs capsize's own disk: {self.why_not('slow-disk:fsync')}")
        with self.step("hold", target, at=patterns, seconds=seconds) as step:
            target.disk.hold(patterns, seconds)
            try:
                yield lambda: target.disk.held(wait_s=0.0)
            finally:
                held = target.disk.held(wait_s=0.0)
                target.disk.release()
            self.require(held, f"{target.name} did not reach {' or '.join(patterns)}")
            step.seen = {"point": held[0].point}

    def delay(self, nodes: Nodes, ms: float = DELAY_MS) -> AbstractContextManager[object]:
        """Delay all messages to these nodes during the block, if the backend can."""
        if not self.can("delay"):
            return contextlib.nullcontext()
        return self.nemesis(Shaping(self.names_of(nodes), "in", delay_ms=ms))

    # -- requests ----------------------------------------------------------------------------------------------------
    @cached_property
    def _source(self) -> ObjectSource:
        workload = self.run.plan.workload
        if not self.run.clients.loads and "delete" in workload.optional and can_delete(self.run.cluster):
            workload.confirmed = frozenset({"delete"})
        if (source := self.run.clients.objects) is None:
            raise Refused(f"the workload {workload.name} has no separate objects; use a class, register or kv")
        return source

    def objects(self, count: int = OBJECTS) -> Objects:
        """Return new, empty objects or keys. A class with one state has only one object."""
        __tracebackhide__ = True
        objects = self._new_objects(count, self.aimed)
        self._watch(objects.keys[:WATCHED])
        return objects

    def _watch(self, keys: Sequence[int]) -> None:
        if isinstance(workload := self.run.plan.workload, SpecWorkload):
            workload.watch_also(keys, are_busy=True)

    def _new_objects(self, count: int, source: ObjectSource | None = None) -> Objects:
        source = source or self._source
        keys = source.new_keys(count)
        if source.has_own_keys:
            self.run.recorder.scripts(keys[0], [source.script_of(key) for key in keys])
        return Objects(self, source, keys)

    def fill_log(self, entries: int) -> int:
        """Send about `entries` commands to objects that are used for nothing else; return how many succeeded."""
        sent = 0
        while sent < entries:
            if self._fillers is None or self._filler_commands >= FILLERS * FILLER_COMMANDS:
                self._fillers, self._filler_commands = self._new_objects(FILLERS), 0
            succeeded = self._fillers.change(times=max(1, min(entries - sent, FILLER_COMMANDS) // FILLERS))
            self.require(succeeded, "no command succeeded while the log was filled")
            sent, self._filler_commands = sent + succeeded, self._filler_commands + succeeded
        return sent

    @contextlib.contextmanager
    def load(self, *, rate: float | None = None) -> Generator[Load, None, None]:
        """Run the random load in the background during the block, with `concurrency` clients for each node."""
        __tracebackhide__ = True
        with ExitStack() as stack:
            if self.paused_load is not None and rate is None:
                load = self.paused_load
                load.resume()
                stack.callback(load.pause, self.passing)
            else:
                load = self.run.clients.new_load(rate)
                load.start()
                stack.callback(load.stop)
            yield load
        if load.failure is not None:
            raise load.failure

    @property
    def passing(self) -> tuple[str, ...]:
        """The kinds of requests that the random load still sends during scenarios: watches, which write nothing."""
        workload = self.run.plan.workload
        return (WATCH,) if isinstance(workload, SpecWorkload) and workload.has_watches else ()

    # -- the end of a scenario ---------------------------------------------------------------------------------------
    def reached(self, node: Node | None, event: str, **evidence: Any) -> None:
        """Record what has happened to a node, such as "installed a snapshot". A failure's first screen repeats it."""
        if (scenario := self._scenario) is not None:
            if node is not None and node.name not in scenario.targets:
                scenario.targets = [*scenario.targets, node.name]
            scenario.seen = {"node": node and node.name, "event": event, **evidence}
            scenario.write("inject", detail=scenario.seen)

    def examine(self, node: Node, objects: Objects) -> None:
        """Make `node` the leader, and let it answer queries and commands about the objects."""
        __tracebackhide__ = True
        for _ in range(2):
            self.lead(node)
            objects.query(node)
            if self.leader() is node:
                self.require(objects.drain(node) + objects.query(node), f"{node.name} did not answer as the leader")
                return
        raise NotLanded(f"{node.name} lost its leadership while it was asked")
