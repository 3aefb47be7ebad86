"""The session of the doctor: that of a scenario, with keys and values that the checks choose themselves.

Its requests are not recorded, and no checker judges its history: the adapter that would record it is in doubt.
"""

import itertools
from collections.abc import Callable, Generator, Iterable
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from capsize.cluster.backends.backend import Backend
from capsize.cluster.failed_start import FailedTries
from capsize.cluster.node import Node
from capsize.cluster.request_ids import IdentifyingClient
from capsize.cluster.system import System
from capsize.config import RunConfig
from capsize.doctor.examined_cluster import LONGER_READ, ExaminedCluster
from capsize.errors import AdapterError, Declined, in_words
from capsize.history.operation import Invocation, Reply, Value
from capsize.test.clients.answer import Answer
from capsize.test.clients.worker import Worker
from capsize.test.output.record import TestRecord
from capsize.test.plan.planner import CreatedCluster, plan_without_faults
from capsize.test.running import RunningTest
from capsize.test.scenarios.session import Session
from capsize.workloads import Workload
from capsize.workloads.framework import loading

FIXED_KEY = "capsize-doctor"
"""Written in every examination, so that a later one can find old data under it."""
RESTART_S, SERVED_S = 60.0, 20.0
STRUCTURES = {"queue": ("enqueue", "dequeue"), "set": ("add", "read")}
"""Workload -> its operations to write and to read, for systems without a register."""
READS = ("read", "get")
TRIES = 3
"""How often a step is tried that an election or a busy machine can spoil. A mistake of the adapter spoils every try."""


def tried[T](step: Callable[[], T]) -> T:
    """Return the result of `step`, which may raise in all but the last of `TRIES`. An AdapterError is final."""
    for _ in range(TRIES - 1):
        try:
            return step()
        except AdapterError, Declined:
            raise
        except Exception:  # a client may raise anything
            continue
    return step()


@dataclass(frozen=True, slots=True)
class Settings:
    """What is examined. The histories go to `store`; the logs of a failed start to `logs`, if it is given."""

    make_system: Callable[[], System]
    nodes: int
    timeout_s: float
    store: Path
    logs: Path | None = None


class DoctorSession(Session):
    """Call `open`, and in the end `close`. The hosts stay until the backend removes them.

    Keys and values are never reused, not even after `wipe_all`.
    """

    cluster: ExaminedCluster
    """It can still be asked after a failed `open`."""

    def __init__(self, settings: Settings, backend: Backend) -> None:
        self.settings = settings
        self.is_gone = False
        """Whether the cluster did not come up after its last start."""
        self.why_forgets = ""
        """Why a restart would lose the state of a node, as `checking` last heard."""
        self.is_pinned = True
        """False once a client has been seen to use another node than its own."""
        self.cuts_hold = True
        """False once a cut has failed to isolate a node."""
        self.structure = ""
        """The key of `STRUCTURES` that the checks use in place of a map."""
        self._numbers, self._process_ids = itertools.count(1_000_001), itertools.count(1_000_000)
        system = settings.make_system()
        self._prepare(system, backend, backend.create(settings.nodes, system.first_node))

    # -- life cycle --------------------------------------------------------------------------------------------------
    def _prepare(self, system: System, backend: Backend, nodes: Iterable[Node]) -> None:
        settings, workload = self.settings, self._fit(system)
        config = RunConfig(seed=0, system=system.name, nodes=settings.nodes, timeout_s=settings.timeout_s)
        plan = plan_without_faults(config, system, workload)
        record = TestRecord(plan, settings.store)
        record.nodes_folder = settings.logs or record.nodes_folder
        self.cluster = ExaminedCluster(system, backend, tuple(nodes))
        super().__init__(RunningTest(plan, record))

    def _fit(self, system: System) -> Workload:
        """Give the system the clients that are examined, and return their workload."""
        if "write" in system.lacks:
            self.structure = next(filter(system.has_own_client, STRUCTURES), "")
        workload = loading.make(self.structure or "register", 0, 1)
        workload.lacks = frozenset(system.lacks)
        if self.structure:
            workload.fit(system)
        elif system.deduplicates_requests:  # `fit` would refuse a system that lacks an operation
            make = system.client
            system.client = lambda node, process: IdentifyingClient(make(node, process), READS)  # type: ignore[method-assign]
        return workload

    def open(self) -> None:
        """Install and start all nodes, and wait until one accepts a write. Raises CapsizeError."""
        self.is_gone = True
        self.test.open(lambda plan, label: CreatedCluster(self.cluster, self.cluster.backend.name))
        self.test.poller.stop()  # no checker reads what they record, and their requests would disturb the checks
        self.test.voters.stop()
        self.connect()
        self.is_gone = False

    def close(self) -> None:
        """Heal all faults, and disconnect. Safe at any time."""
        self.test.close()

    @contextmanager
    def checking(self) -> Generator[None]:
        """Prepare for a check, and heal its faults at the end of the block. The nodes must run."""
        answers = self.cluster.at_once(self.adapter.forgets).values()
        self.why_forgets = next((why for why in answers if isinstance(why, str) and why), "")
        self.group = None
        with self.playing(None, self.test.nemesis.next_number(), self.test.waiter):
            yield

    def restart_all(self) -> None:
        """Restart all nodes, and wait until one accepts a write. A system that `forgets` gets a new cluster."""
        if self.why_forgets:
            self.wipe_all()
            return
        self.cluster.at_once(self.cluster.restart)
        self.is_gone = True
        self.cluster.wait_ready(RESTART_S, waiter=self.waiter)
        self.is_gone = False

    def wipe_all(self) -> None:
        """Kill all nodes, empty their data directories, and start a new system on the same hosts."""
        self.close()
        self.cluster.kill_all()
        for node in self.cluster.nodes:
            node.wipe()
        self._prepare(self.settings.make_system(), self.cluster.backend, self.cluster.nodes)
        self.open()

    # -- nodes -------------------------------------------------------------------------------------------------------
    @property
    def adapter(self) -> System:
        """The adapter itself. Unlike with `system`, a call of a hook is no fault that must be healed."""
        return self.cluster.system

    def expected_voters(self) -> list[Node]:
        """Return the nodes that should vote: those of the main group; with roles, the members or the leader's role."""
        if self.cluster.groups.are_named:
            return self.nodes_of(self.cluster.groups.voters(self.cluster.main_group))
        if self.nodes[0].role is None:
            return list(self.nodes)
        leader = self.cluster.leader()[0] or self.nodes[0]
        members = self.adapter.members(leader) if self.has("members") else ()
        return [node for node in self.nodes if node.name in members or node.role == leader.role]

    # -- keys and values ---------------------------------------------------------------------------------------------
    @property
    def is_map(self) -> bool:
        """Whether the checks use `read` and `write`."""
        return not self.structure

    def cannot(self, operation: str) -> bool:
        """Return whether the clients cannot "read" or "write", not even in a queue or set."""
        return operation in self.adapter.lacks and not self.structure

    def number(self) -> int:
        """Return a new value."""
        return next(self._numbers)

    def key(self) -> str:
        """Return a new key."""
        return f"doctor-{next(self._numbers)}"

    def object_key(self, key: str) -> Value:
        """Return the key that requests have for a key of the doctor."""
        return key

    def writing(self, key: str | None = None, value: Value = None) -> Invocation:
        """Return the operation that writes `value` to `key`; by default a new value, and a new key."""
        f = STRUCTURES.get(self.structure, ("write",))[0]
        return Invocation(f, key or self.key(), self.number() if value is None else value)

    def reading(self, key: str) -> Invocation:
        """Return the operation that reads `key`; on a queue, it removes the value."""
        return Invocation(STRUCTURES.get(self.structure, ("", "read"))[1], key)

    def store(self, key: str, value: Value, *, among: Iterable[Node] | None = None) -> None:
        """Write so that `holds` can look for it later."""
        self.write(key, value, among=among)

    def holds(self, key: str, value: Value) -> dict[str, bool]:
        """Return for each node whether it has `value` under `key`. For a queue, only the first node is asked."""
        asked = self.serving_nodes[:1] if self.structure == "queue" else self.serving_nodes
        wanted = (value,) if self.structure == "set" else value
        return {node.name: self.read(node, key) == wanted for node in asked}

    def has_itself(self, node: Node, key: str, value: Value) -> bool:
        """Like `holds`, but ask this node once, and no other one. Raises whatever its client raises."""
        return self.ask(node, self.reading(key)).result == value

    # -- requests ----------------------------------------------------------------------------------------------------
    def worker(self, node: Node, *, timeout_s: float | None = None) -> Worker:
        """Return a new client for a check of the connection itself; `node` may be intercepted. Use it with `with`."""
        timeout_s = timeout_s or self.settings.timeout_s
        return Worker.bounded(
            node.name, lambda _, process: self.adapter.client(node, process), timeout_s, self._process_ids
        )

    def send_once(self, node: Node, op: Invocation) -> Answer:
        """Send a request to this node, once."""
        return self.sender.send_to(op, node.name, record=False)

    def ask(self, node: Node, op: Invocation) -> Reply:
        """Like `send_once`, but return the client's own reply, or raise its exception."""
        return self.send_once(node, op).reply_or_raise()

    def write(
        self,
        key: str | None = None,
        value: Value = None,
        *,
        within_s: float = SERVED_S,
        among: Iterable[Node] | None = None,
    ) -> Node:
        """Send `writing` until a node accepts it, and return that node. Raises AdapterError if none does."""
        key = key or self.key()
        return self.send_anywhere(lambda: self.writing(key, value), within_s, among)

    def send_anywhere(
        self, next_request: Callable[[], Invocation], within_s: float = SERVED_S, among: Iterable[Node] | None = None
    ) -> Node:
        """Try the nodes in turn until one accepts a request, and return it. Raises AdapterError if none does."""
        nodes, tries = [node for node in among or self.nodes if node in self.serving_nodes], FailedTries()
        within_s = max(within_s + self.adapter.rejoin_s, self.adapter.start_timeout_s)
        turns = itertools.cycle(nodes)

        def try_next() -> Node | None:
            answer = self.send_once(node := next(turns), next_request())
            if answer.reply is None and isinstance(answer.raised, Exception):
                tries.add(node.name, answer.raised, connected=answer.asked_ns is not None)
            return None if answer.reply is None else node

        if nodes and (node := self.until(try_next, within_s, "a node that serves")):
            return node
        problem = f"no node accepted a write within {within_s:g} s ({tries.describe()})"
        raise AdapterError(f"{problem}; {self.cluster.describe_all(tries.advice)}")

    def read(self, node: Node, key: str, *, within_s: float = SERVED_S) -> Value:
        """Return what `query` answers for `key`."""
        return self.query(node, self.reading(key), within_s=within_s)

    def query(self, node: Node, op: Invocation, *, within_s: float = SERVED_S) -> Value:
        """Ask this node until it answers. If it refuses, try another one in between: it may not be the leader."""
        within_s += self.adapter.rejoin_s
        others = itertools.cycle([each for each in self.serving_nodes if each is not node] or [node])
        own: list[Answer] = []

        def try_both() -> Reply | None:
            own.append(answer := self.send_once(node, op))
            is_refused = answer.is_definite or answer.unknown_reply is not None
            return self.send_once(next(others), op).reply if is_refused else answer.reply

        if (reply := self.until(try_both, within_s, "a node that serves")) is not None:
            return reply.result
        assert own[-1].raised is not None
        problem = f"{op.f} on {node.name} was not answered within {within_s:g} s: {in_words(own[-1].raised)}"
        raise AdapterError(f"{problem}; {self.cluster.describe_silent(node)}") from own[-1].raised

    def read_with(self, worker: Worker, op: Invocation) -> Value:
        """Read with this client until it gets an answer. Raises AdapterError if there is none in time."""
        within_s = SERVED_S + self.adapter.rejoin_s
        if (reply := self.until(lambda: worker.send(op).reply, within_s, "a node that serves")) is not None:
            return reply.result
        assert worker.last is not None
        problem = f"a read was not answered within {within_s:g} s: {worker.last.error}"
        raise AdapterError(f"{problem}; {LONGER_READ}") from worker.last.raised
