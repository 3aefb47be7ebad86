"""The adapter for unchanged Maelstrom programs: they read and write JSON messages on stdin and stdout.

They run on this machine, and capsize's router delivers their messages (`network/router.py`). So partitions, loss,
delay, duplicates and reordering need neither root nor Docker. A program runs in its node's data directory; paths in
`bin` are made absolute first.
"""

import os
import shlex
import shutil
from collections.abc import Mapping, Sequence
from dataclasses import asdict
from pathlib import Path
from typing import Any

from capsize.cluster.agent.startable import why_not_startable
from capsize.cluster.backends.local import LocalNode
from capsize.cluster.client import Client, KeepsClients
from capsize.cluster.hook_table import HOOK_TABLE
from capsize.cluster.link_quality import LinkQuality
from capsize.cluster.loading.requested_hooks import HookRequests, requested
from capsize.cluster.network import attach
from capsize.cluster.node import Command, Node
from capsize.cluster.system import NodeStatus, System
from capsize.cluster.systems.maelstrom_client import REQUESTS, LogClient, MaelstromClient
from capsize.errors import UsageError, no_such

TRACE = "messages.jsonl"
ROLES = {"L": "leader", "C": "candidate", "F": "follower"}
HOOKS = tuple(name for name, row in HOOK_TABLE.items() if row.maelstrom)
"""The hooks that a program can answer."""


class Maelstrom(System, KeepsClients):
    """Any program that uses Maelstrom's protocol: --bin ./my-raft, or --bin 'python3 raft.py'."""

    name = "maelstrom"
    options = {  # noqa: RUF012
        "bin": "the program and its arguments, e.g. 'python3 raft.py'; same as --bin",
        "isolation": "the isolation level that its transactions promise, default strict-serializable",
        "hooks": f"further requests that the program answers, separated by commas: {', '.join(HOOKS)}",
    }
    lacks = frozenset({"get", "put", "delete", "append", "incr"})
    has = frozenset({"add", "broadcast", "echo", "generate", "send"})
    first_node = 0  # Maelstrom's names: many programs make n0 the leader
    only_on = "local"
    workloads = ("register",)  # a program supports one workload, and only its author knows which
    default_faults = (("kill",), ("partition",), ("loss",), ("pause-process",), ("partition:long",))
    unfair = {  # noqa: RUF012
        "restarts": "most Maelstrom programs keep their state in memory; if yours uses its disk, name them in --faults",
        "clock": "in Maelstrom all nodes share one correct clock",
        "duplicate": "Maelstrom never duplicates messages",
    }

    left_out = {  # noqa: RUF012
        **dict.fromkeys(HOOKS, "--opt hooks does not offer that"),
        "status": "no message of the program shows a leader (docs/how-to/maelstrom.md)",
    }
    if_ended = "if it ended at a request that it does not know, name its workload with -w (docs/how-to/maelstrom.md)"
    election_s = 8.0  # Maelstrom's own Raft takes up to 4 s

    # The program answers these hooks; `capabilities` has those that --opt hooks names.
    transfer_leadership = requested("transfer_leadership")
    members = requested("members")
    add_member = requested("add_member")
    remove_member = requested("remove_member")
    snapshot = requested("snapshot")
    replica = requested("replica")
    release = requested("release")
    set_up_cluster = requested("set_up_cluster")
    learners = requested("learners")

    def __init__(self, **options: Any) -> None:
        super().__init__(**options)
        self.argv = [_absolute(argument) for argument in _split_command(str(options.get("bin", "")))]
        self.isolation = str(options.get("isolation", "strict-serializable"))
        self.routes: dict[str, tuple[str, tuple[str, int]]] = {}
        """Node -> the socket for its program, and the address for its clients."""
        self._has_led = False
        self.hooks = frozenset(filter(None, map(str.strip, str(options.get("hooks", "")).split(","))))
        for hook in sorted(self.hooks - set(HOOKS)):
            raise no_such("hook", hook, HOOKS, flag="--opt hooks")
        self.hook_requests = HookRequests(self, lambda node: MaelstromClient(self.routes[node.name][1], node.name))

    def close_idle_clients(self) -> None:
        self.hook_requests.close_idle()

    def prepare(self) -> None:
        """Check that `bin` names a program."""
        if not self.argv:
            raise UsageError("--bin is missing: the program to test, e.g. --bin ./my-raft or --bin 'python3 raft.py'")
        problem = why_not_startable(self.argv[0])
        if problem is None and shutil.which(self.argv[0]) is None:
            problem = "there is no such program"
        if problem is not None:
            raise UsageError(f"--bin {shlex.join(self.argv)}: {problem}")

    def refuses(self, backend: str) -> Mapping[str, str]:
        return {"clients": "clients connect through the router, which cannot cut them off"}

    def forgets(self, node: Node) -> str:
        if not node.process().alive or node.run(["ls", "-A", node.data_dir]).out.strip():
            return ""  # a node that is down has been checked before, and now its disk may be gone, too
        return f"{node.name} keeps its state in memory: its working directory is empty"

    def install(self, node: Node) -> None:
        assert isinstance(node, LocalNode)
        self.routes[node.name] = node.route(f"{node.log_dir}/{TRACE}")

    def command(self, node: Node) -> Command:
        path, _ = self.routes[node.name]
        return Command((node.python, "-IS", attach.__file__, path, node.name, *self.argv), cwd=node.data_dir)

    def status(self, node: Node) -> NodeStatus:
        role, term = self._states(node)[node.name]
        return NodeStatus(node.name, ROLES.get(role), term)

    def capabilities(self) -> frozenset[str]:
        """Return the hooks. Once the programs run, `status` is one of them only if their messages show a leader."""
        if self.routes and not self._has_led:
            self._has_led = any(role == "L" for role, _ in self._states(self.nodes[0]).values())
        unnamed = {hook for hook in HOOKS if getattr(type(self), hook) is getattr(Maelstrom, hook)} - self.hooks
        return super().capabilities() - unnamed - (set() if self._has_led or not self.routes else {"status"})

    @staticmethod
    def _states(node: Node) -> Mapping[str, Sequence[Any]]:
        assert isinstance(node, LocalNode)
        return node.proxy.states()

    def shape_messages(self, shapes: Mapping[str, LinkQuality] | None = None) -> Mapping[str, Sequence[int]]:
        node = self.nodes[0]
        assert isinstance(node, LocalNode)
        given = None if shapes is None else {kind: asdict(shape) for kind, shape in shapes.items()}
        return node.proxy.shape_messages(given)

    def traces(self, node: Node) -> tuple[str, ...]:
        return (TRACE,)

    def client(self, node: Node, process: int) -> Client:
        return MaelstromClient(self.routes[node.name][1], node.name)

    def has_own_client(self, workload: str) -> bool:
        return False  # `lacks` says which map operations are missing

    def own_client(self, workload: str, node: Node, process: int) -> Client | None:
        address = self.routes[node.name][1]
        if workload == "kafka":
            return LogClient(address, node.name)
        if workload not in REQUESTS:
            return None
        ring = [other.name for other in self.nodes]
        neighbours = {name: sorted({ring[at - 1], ring[(at + 1) % len(ring)]} - {name}) for at, name in enumerate(ring)}
        topology = {"type": "topology", "msg_id": 2, "topology": neighbours} if workload == "broadcast" else None
        return MaelstromClient(address, node.name, workload, topology)


def _split_command(command: str) -> list[str]:
    """Split `bin` as a shell would, but keep an existing path with spaces whole: the user's shell took its quotes."""
    if os.path.isfile(_absolute(command)):  # noqa: PTH113 (as below)
        return [command]
    try:
        words = shlex.split(command)
    except ValueError as error:
        raise UsageError(f"--bin {command}: {str(error).lower()}; quote its words as in a shell") from None
    argv: list[str] = []
    while words:
        paths = (_absolute(" ".join(words[:count])) for count in range(1, len(words) + 1))
        length = next((count for count, path in enumerate(paths, 1) if os.path.isfile(path)), 1)  # noqa: PTH113
        argv.append(" ".join(words[:length]))
        del words[:length]
    return argv


def _absolute(argument: str) -> str:
    path = Path(argument).expanduser()
    exists = os.path.exists(path)  # noqa: PTH110 (`Path.exists` raises for a long argument)
    return str(path.absolute()) if exists else argument
