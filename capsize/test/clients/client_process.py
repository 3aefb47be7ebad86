"""A client in a process of its own, which shares no state with the clients of the test.

New clients in capsize's process still share the adapter, its class and its modules: a cached token or leader, a pool of
connections, a running client program. The new process loads the adapter again. It gets only the plain data that the
adapter and the nodes had when the cluster started, such as a password or a path, and asks capsize for addresses.
"""

import contextlib
import os
import signal
import subprocess
import sys
import threading
from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial
from multiprocessing.connection import Connection, Pipe
from pathlib import Path, PurePath
from typing import Any

from capsize.cluster.client import Client, GuardedClient
from capsize.cluster.cluster import Cluster
from capsize.cluster.loading.find import make
from capsize.cluster.node import Node
from capsize.cluster.protocols.json_lines import NotKnown
from capsize.cluster.protocols.process_tree import kill_tree
from capsize.cluster.protocols.program import Program, has_unanswered_request
from capsize.cluster.system import System
from capsize.config import RunConfig
from capsize.errors import AdapterError, DefiniteError
from capsize.history.operation import Invocation, Reply, Value, freeze
from capsize.supervisor import SupervisedThread
from capsize.test.clients.worker import error_text, is_client_bug
from capsize.workloads.framework import loading

NODE_METHODS = ("listen", "reach", "run", "process")
"""What a client in the new process can ask of a node."""
NODE_STATE = ("wipes", "skips", "_skipped_s")
"""The attributes of a node that faults change. The new process gets their current values."""
MAX_DEPTH = 6


class SilentProgram(TimeoutError):
    """A client program gave no answer, not even `info`, in twice its timeout. The node may have served it."""


@dataclass(frozen=True, slots=True)
class NodeName:
    """Stands for a node in a message."""

    name: str


@dataclass(frozen=True, slots=True)
class Attributes:
    """The plain data of an adapter or a node."""

    values: dict[str, Any]

    @classmethod
    def of(cls, owner: object, depth: int = 0) -> Attributes:
        """Return a copy of the attributes that hold only numbers, texts, paths, nodes and inner adapters."""
        values: dict[str, Any] = {}
        for name, value in list(vars(owner).items()):
            with contextlib.suppress(TypeError, RuntimeError):  # RuntimeError: another thread is changing it
                is_adapter = isinstance(value, System) and depth < MAX_DEPTH
                values[name] = cls.of(value, depth + 1) if is_adapter else _packed(value)
        return cls(values)

    def give_to(self, owner: object, nodes: dict[str, Node]) -> None:
        """Set the attributes."""
        for name, value in self.values.items():
            if not isinstance(value, Attributes):
                vars(owner)[name] = _unpacked(value, nodes)
            elif name in vars(owner):
                value.give_to(vars(owner)[name], nodes)


def _packed(value: Any, depth: int = 0) -> Any:
    """Return a copy of plain data, with names for nodes. Raises TypeError for anything else."""
    if value is None or type(value) in (bool, int, float, str, bytes) or isinstance(value, PurePath):
        return value
    if isinstance(value, Node):
        return NodeName(value.name)
    if type(value) is dict and depth < MAX_DEPTH:
        return dict(_packed(item, depth + 1) for item in value.items())
    if type(value) in (list, tuple, set, frozenset) and depth < MAX_DEPTH:
        return type(value)(_packed(item, depth + 1) for item in value)
    raise TypeError(f"a {type(value).__name__} is no plain data")


def _unpacked(value: Any, nodes: dict[str, Node]) -> Any:
    if isinstance(value, NodeName):
        return nodes[value.name]
    if type(value) is dict:
        return dict(_unpacked(item, nodes) for item in value.items())
    if type(value) in (list, tuple, set, frozenset):
        return type(value)(_unpacked(item, nodes) for item in value)
    return value


@dataclass(frozen=True, slots=True)
class ClientOrder:
    """All that the new process needs to make a client."""

    config: RunConfig
    threads: int
    adapter: Attributes
    nodes: dict[str, Attributes]
    node: str
    process: int
    timeout_s: float


class ClientProcesses:
    """Makes the clients. Create it when the nodes have started, before clients leave state in the adapter."""

    def __init__(self, config: RunConfig, threads: int, cluster: Cluster) -> None:
        self._config, self._threads, self._cluster = config, threads, cluster
        self._adapter = Attributes.of(cluster.system)
        self._nodes = {node.name: Attributes.of(node) for node in cluster.nodes}

    def client(self, node: str, process: int) -> Client:
        """Return an unopened client of the node."""
        nodes = {each.name: self._attributes_of(each) for each in self._cluster.nodes}
        order = ClientOrder(self._config, self._threads, self._adapter, nodes, node, process, Client.timeout_s)
        return ProcessClient(order, {each.name: each for each in self._cluster.nodes})

    def _attributes_of(self, node: Node) -> Attributes:
        current = {name: value for name, value in Attributes.of(node).values.items() if name in NODE_STATE}
        return Attributes(self._nodes[node.name].values | current)


class ProcessClient(Client):
    """capsize's side. It raises AdapterError if the adapter does not work in a new process.

    Its calls may hang, so wrap it in a BoundedClient; `close` ends them.
    """

    start_s = 60.0

    def __init__(self, order: ClientOrder, nodes: dict[str, Node]) -> None:
        self._order, self._nodes = order, nodes
        self._process: subprocess.Popen[bytes] | None = None

    def open(self) -> None:
        self._requests, its_requests = Pipe()
        questions, its_questions = Pipe()
        descriptors = its_requests.fileno(), its_questions.fileno()
        with its_requests, its_questions:
            self._process = subprocess.Popen(
                [sys.executable, "-c", f"from {__name__} import main; main()", *map(str, descriptors)],
                env={**os.environ, "PYTHONPATH": os.pathsep.join(path or str(Path.cwd()) for path in sys.path)},
                stdin=subprocess.PIPE,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
                pass_fds=descriptors,
                start_new_session=True,
            )
        SupervisedThread("client-process", self._answer_for_nodes, questions).start()
        self._ask(replace(self._order, timeout_s=self.timeout_s))

    def invoke(self, op: Invocation) -> Reply:
        return Reply(self._ask(op))

    def close(self) -> None:
        process, self._process = self._process, None
        if process is not None:
            with process, self._requests:
                kill_tree(process)

    def _ask(self, request: ClientOrder | Invocation) -> Any:
        try:
            self._requests.send(request)
            error, result = self._requests.recv()
        except Exception as lost:  # the process has ended, or the order cannot be pickled
            raise AdapterError(f"the new process gave no answer: {error_text(lost)}") from lost
        if error is not None:
            raise error(result)
        return result

    def _answer_for_nodes(self, questions: Connection) -> None:
        with questions, contextlib.suppress(EOFError, OSError):  # until the process ends
            while True:
                node, method, arguments, keywords = _unpacked(questions.recv(), self._nodes)
                try:
                    questions.send((None, getattr(node, method)(*arguments, **keywords)))
                except Exception as error:  # the client in the new process gets it
                    questions.send((error_text(error), None))


# -- the new process -------------------------------------------------------------------------------------------------
def main() -> None:
    """Make one client, and send its requests. The arguments are the descriptors of the two connections to capsize."""
    requests, questions = (Connection(int(descriptor)) for descriptor in sys.argv[1:])
    SupervisedThread("parent", _end_with_capsize).start()
    order: ClientOrder = requests.recv()
    Program.late_s = order.timeout_s  # a program that waits for a silent node says so only after its timeout
    try:
        client = _make_client(order, questions)
    except BaseException as error:  # the adapter's code may raise anything
        requests.send((AdapterError, error_text(error)))
        return
    _answer(requests, client.open)
    while True:
        op: Invocation = requests.recv()
        _answer(requests, partial(_invoke, client, op))


def _invoke(client: Client, op: Invocation) -> Value:
    return freeze(client.invoke(op).result)


def _answer(requests: Connection, call: Callable[[], Value]) -> None:
    """Send the result of `call`, or the class and the text of an error that means the same as its own."""
    try:
        requests.send((None, call()))
    except Exception as error:  # a client may raise anything
        if has_unanswered_request():
            requests.send((SilentProgram, str(error)))
        elif isinstance(error, DefiniteError):
            requests.send((DefiniteError, str(error)))
        else:
            requests.send((AdapterError if is_client_bug(error) else NotKnown, error_text(error)))


def _end_with_capsize() -> None:
    os.read(0, 1)  # capsize holds the other end, and writes nothing
    os.killpg(0, signal.SIGKILL)


def _make_client(order: ClientOrder, questions: Connection) -> Client:
    lock = threading.Lock()

    def forwarded(method: str) -> Any:
        def ask(node: Node, *arguments: Any, **keywords: Any) -> Any:
            with lock:
                questions.send(_packed((node, method, arguments, keywords)))
                error, result = questions.recv()
            if error is not None:
                raise AdapterError(error)
            return result

        return ask

    remote: type[Node] = type("RemoteNode", (Node,), {method: forwarded(method) for method in NODE_METHODS})
    nodes: dict[str, Node] = {name: object.__new__(remote) for name in order.nodes}
    for name, attributes in order.nodes.items():
        attributes.give_to(nodes[name], nodes)
    config = order.config
    system = make(config.system, config.options)
    order.adapter.give_to(system, nodes)
    workload = loading.make(config.workload, config.seed, order.threads)
    client = GuardedClient(workload.fit(system).client(nodes[order.node], order.process))
    client.timeout_s = order.timeout_s
    return client
