"""The cluster that is examined, with the operations that the checks share."""

import functools
import itertools
import signal
import time
from collections.abc import Callable, Generator, Iterable
from contextlib import ExitStack, contextmanager, suppress

from capsize.cluster.agent.polling import attempts
from capsize.cluster.backends.backend import Backend
from capsize.cluster.client import Client
from capsize.cluster.cluster import Cluster
from capsize.cluster.failed_start import FailedTries, examine_start
from capsize.cluster.node import Node
from capsize.cluster.request_ids import IdentifyingClient, with_request_ids
from capsize.cluster.system import System
from capsize.errors import AdapterError, Declined, in_words
from capsize.history.operation import Invocation, Reply, Value
from capsize.history.unknown_replies import unknown_reply
from capsize.run.clients.answer import Answer
from capsize.run.clients.worker import Worker

FIXED_KEY = "capsize-doctor"
"""Written in every examination, so that a later one can find old data under it."""
READY_S = 60.0
LONGER_READ = "if it needs longer, set rejoin_s"
OBJECTS = {"queue": ("enqueue", "dequeue"), "set": ("add", "read")}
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


@contextmanager
def paused(nodes: Iterable[Node]) -> Generator[None]:
    """Pause these nodes with SIGSTOP during the block."""
    with ExitStack() as stack:
        for node in nodes:
            stack.callback(node.signal, signal.SIGCONT)
            node.signal(signal.SIGSTOP)
        yield


def with_identified_commands(system: System) -> System:
    """Return `system` with clients that give request ids to the commands, as `Workload.fit` does in a run."""
    if system.deduplicates_requests:
        make = system.client
        system.client = lambda node, process: IdentifyingClient(make(node, process), READS)  # type: ignore[method-assign]
    return system


class ExaminedCluster(Cluster):
    """A running system. Its hosts can be reused for a new system; keys and values are never reused."""

    def __init__(self, make_system: Callable[[], System], backend: Backend, count: int, *, timeout_s: float) -> None:
        system = make_system()
        super().__init__(system, backend, backend.create(count, system.first_node))
        self.timeout_s = timeout_s
        self.is_gone = False
        """Whether the cluster did not come up after its last start."""
        self.why_forgets = ""
        """Why a restart would lose the state of a node, as `ask_forgets` last heard."""
        self.is_pinned = True
        """False once a client has been seen to use another node than its own."""
        self._examined_group: str | None = None
        self._make_system = make_system
        self._numbers = itertools.count(1_000_001)
        self._process_ids = itertools.count(1)

    @functools.cached_property
    def workload(self) -> str:
        """The workload whose clients are examined; "" for the clients of a key-value map."""
        if "write" not in self.system.lacks:
            return ""
        node = self.client_nodes[0]
        return next((word for word in OBJECTS if self.system.own_client(word, node, next(self._process_ids))), "")

    @property
    def is_map(self) -> bool:
        """Whether the checks use `read` and `write`."""
        return not self.workload

    def object_key(self, key: str) -> Value:
        """Return the key that requests have for a key of the doctor."""
        return key

    def writing(self, key: str, value: Value) -> Invocation:
        """Return the operation that writes `value` to `key`."""
        return Invocation(OBJECTS.get(self.workload, ("write",))[0], key, value)

    def reading(self, key: str) -> Invocation:
        """Return the operation that reads `key`; on a queue, it removes the value."""
        return Invocation(OBJECTS.get(self.workload, ("", "read"))[1], key)

    def store(self, key: str, value: Value, *, among: tuple[Node, ...] | None = None) -> None:
        """Write so that `holds` can look for it later."""
        self.write(key, value, among=among)

    def holds(self, key: str, value: Value) -> dict[str, bool]:
        """Return for each node whether it has `value` under `key`. For a queue, only the first node is asked."""
        asked = self.client_nodes[:1] if self.workload == "queue" else self.client_nodes
        wanted = (value,) if self.workload == "set" else value
        return {node.name: self.read(node, key) == wanted for node in asked}

    def has_itself(self, node: Node, key: str, value: Value) -> bool:
        """Like `holds`, but ask this node once, and no other one. Raises whatever its client raises."""
        return self.ask(node, self.reading(key)).result == value

    @property
    def reports_leader(self) -> bool:
        """Whether the adapter has status()."""
        return "status" in self.system.capabilities()

    def lacks(self, operation: str) -> bool:
        """Return whether the clients cannot "read" or "write", not even in a queue or set."""
        return operation in self.system.lacks and not self.workload

    def ask_forgets(self) -> None:
        """Update `why_forgets`; the nodes must run."""
        answers = self.at_once(self.system.forgets).values()
        self.why_forgets = next((why for why in answers if isinstance(why, str) and why), "")

    @property
    def main_group(self) -> str | None:
        return self._examined_group or super().main_group

    @contextmanager
    def examining(self, group: str | None) -> Generator[None]:
        """Let statuses and leaders be those of `group` during the block."""
        self._examined_group = group
        try:
            yield
        finally:
            self._examined_group = None

    def voters(self) -> tuple[Node, ...]:
        """Return the nodes that should vote: those of the main group; with roles, the members or the leader's role."""
        if self.groups.are_named:
            return tuple(map(self.node, self.groups.voters(self.main_group)))
        if self.nodes[0].role is None:
            return self.nodes
        leader = self.leader()[0] or self.nodes[0]
        members = self.system.members(leader) if "members" in self.system.capabilities() else ()
        return tuple(node for node in self.nodes if node.name in members or node.role == leader.role)

    def bring_up(self) -> None:
        """Install and start all nodes, and wait until one accepts a write."""
        self.start()
        self._come_up()

    def _come_up(self) -> None:
        self.is_gone = True
        self.wait_ready(READY_S, write=self._check_ready)
        self.is_gone = False

    def _check_ready(self, client: Client) -> None:
        """If the client does not know the reply to a write, a read shows whether it took effect."""
        try:
            self.probe_requests.check_ready(client)
        except Exception as error:  # a client may raise anything
            if not self.is_map or unknown_reply(error) is None:
                raise
            key, value = self.key(), self.number()
            with suppress(Exception):
                client.invoke(self.writing(key, value))
            with suppress(Exception):
                if client.invoke(self.reading(key)).result == value:
                    return
            raise

    def has_unknown_answers(self) -> bool:
        """Return whether the client knows no node's reply to a write, or to the read of an absent key."""

        def is_unknown(op: Invocation) -> bool:
            unanswered: list[Answer] = []
            for node in self.client_nodes:
                if (sent := self.send(node, op)).reply is not None:
                    return False
                unanswered.append(sent)
            return any(sent.unknown_reply for sent in unanswered)

        if not self.is_map or self.lacks("write") or self.lacks("read"):
            return False
        return is_unknown(self.writing(self.key(), self.number())) or is_unknown(self.reading(self.key()))

    def wipe_all(self) -> None:
        """Kill all nodes, empty their data directories, and start a new system on the same hosts."""
        self.kill_all()
        for node in self.nodes:
            node.wipe()
        super().__init__(self._make_system(), self.backend, self.nodes)
        self.bring_up()

    def number(self) -> int:
        """Return a new value."""
        return next(self._numbers)

    def key(self) -> str:
        """Return a new key."""
        return f"doctor-{next(self._numbers)}"

    def worker(self, node: Node, *, timeout_s: float | None = None) -> Worker:
        """Return a client of `node` that connects with its first request. Use it in a `with` block."""

        def make(_: str, process: int) -> Client:
            own = self.system.own_client(self.workload, node, process) if self.workload else None
            return with_request_ids(self.system, own, READS) if own else self.system.client(node, process)

        return Worker.bounded(node.name, make, timeout_s or self.timeout_s, self._process_ids)

    def send(self, node: Node, op: Invocation) -> Answer:
        """Run one operation with a new client."""
        with self.worker(node) as worker:
            return worker.send(op)

    def ask(self, node: Node, op: Invocation) -> Reply:
        """Like `send`, but return the client's own reply, or raise its exception."""
        return self.send(node, op).reply_or_raise()

    def write(self, key: str, value: Value, *, within_s: float = 20.0, among: tuple[Node, ...] | None = None) -> Node:
        """Write on the first node that accepts it, and return that node. Raises AdapterError if none does in time."""
        return self.send_anywhere(lambda: self.writing(key, value), within_s, among)

    def read(self, node: Node, key: str, *, within_s: float = 20.0) -> Value:
        """Return what `query` answers for `key`."""
        return self.query(node, self.reading(key), within_s=within_s)

    def query(self, node: Node, op: Invocation, *, within_s: float = 20.0) -> Value:
        """Ask this node until it answers. If it refuses, try another one in between: it may not be the leader."""
        within_s += self.system.rejoin_s
        deadline = time.monotonic() + within_s
        others = itertools.cycle([each for each in self.client_nodes if each is not node] or [node])
        asked, own_error = node, ""
        while (sent := self.send(asked, op)).reply is None:
            assert sent.raised is not None
            own_error = in_words(sent.raised) if asked is node else own_error
            if time.monotonic() > deadline:
                problem = f"{op.f} on {node.name} was not answered within {within_s:g} s: {own_error}"
                raise AdapterError(f"{problem}; {self._state_and_advice(node)}") from sent.raised
            asked = next(others) if asked is node and (sent.is_definite or sent.unknown_reply) else node
            time.sleep(0.1)
        return sent.reply.result

    def recent_output(self, node: Node) -> str:
        """Return the end of what the node's process has printed."""
        return self._end_of_log(node)

    def _state_and_advice(self, node: Node) -> str:
        """Quote the log of a node that does not answer. A longer wait is advised only if it can help."""
        state = examine_start(node, self._end_of_log(node), owns_host=False, quotes_any_line=True)
        advice = state.advice or (LONGER_READ if node.process().alive else None)
        return f"{state.text}; {advice}" if advice else state.text

    def read_with(self, worker: Worker, op: Invocation) -> Value:
        """Read with this client until it gets an answer: right after another check, a cluster may not be ready.

        Raises AdapterError if there is no answer in time.
        """
        within_s = 20.0 + self.system.rejoin_s
        deadline = time.monotonic() + within_s
        while (sent := worker.send(op)).reply is None:
            if time.monotonic() > deadline:
                problem = f"a read was not answered within {within_s:g} s: {sent.error}"
                raise AdapterError(f"{problem}; {LONGER_READ}") from sent.raised
            time.sleep(0.1)
        return sent.reply.result

    def kill_all(self) -> list[str]:
        """Kill all nodes with SIGKILL; return the names of those whose process is still there."""
        gone = self.at_once(lambda node: node.kill())
        return [name for name, ended in gone.items() if ended is not True]

    def restart_all(self) -> None:
        """Restart all nodes, and wait until one accepts a write. A system that `forgets` gets a new cluster."""
        if self.why_forgets:
            self.wipe_all()
            return
        self.at_once(self.restart)
        self._come_up()

    def send_anywhere(
        self, next_request: Callable[[], Invocation], within_s: float = 20.0, among: tuple[Node, ...] | None = None
    ) -> Node:
        """Try the nodes in turn until one accepts a request, and return it. Raises AdapterError if none does."""
        serving = [node for node in among or self.nodes if node in self.client_nodes]
        within_s = max(within_s + self.system.rejoin_s, self.system.start_timeout_s)
        tries = FailedTries()
        for _, node in zip(attempts(within_s, 0.02), itertools.cycle(serving)):
            sent = self.send(node, next_request())
            if sent.reply is not None:
                return node
            assert isinstance(sent.raised, Exception)
            tries.add(node.name, sent.raised, connected=sent.asked_ns is not None)
        problem = f"no node accepted a write within {within_s:g} s ({tries.describe()})"
        raise AdapterError(f"{problem}; {self._processes(tries.advice)}")
