"""Clients and hooks of a known system for a server that the user describes: `[client] system = "etcd"` in a TOML file.

So a user's own build of etcd, or containers that run it, need no client. With `command`, too, the user's program sends
the operations, and the known system still finds the leader, changes members and compares replicas. A bug that
disappears without `command` was one of the user's own client.
"""

import contextlib
import functools
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any, Protocol, runtime_checkable

from capsize.cluster.client import Client
from capsize.cluster.loading.declarations import REQUESTS, Hook
from capsize.cluster.loading.declarative import LEFT_OUT, DescribedSystem
from capsize.cluster.loading.installed import load_checked
from capsize.cluster.loading.node_tables import own_port
from capsize.cluster.node import Command, Node
from capsize.cluster.node_view import view_of
from capsize.cluster.system import NodeStatus, System
from capsize.errors import CapsizeError

PORTS: Mapping[str, Mapping[str, int]] = {
    "etcd": {"client": 2379, "peer": 2380},
    "nats": {"client": 4222, "monitor": 8222},
    "zookeeper": {"client": 2181},
}
"""System -> its ports as its clients call them, and their usual numbers."""
OF_OWN_CLIENTS: Mapping[str, frozenset[str]] = {
    "nats": frozenset({"snapshot", "replica"}),
    "zookeeper": frozenset({"replica"}),
}
"""System -> its hooks that only understand the data of capsize's own clients."""
OF_OWN_SERVERS = frozenset({"forgets", "set_up_cluster"})
"""Hooks that depend on how the known system's adapter configures its servers. All others are reused."""


@runtime_checkable
class Configured(Protocol):
    """A known system whose hooks also work with servers that their user configured."""

    def joined(self, node: Node, command: Command) -> Command:
        """Return the user's command for `node`, changed so that it joins the cluster if `add_member` added it again."""
        ...

    def data_folder(self, command: Command) -> str:
        """Return where a server of this command has its data; "" if unknown."""
        ...

    def impossible(self, command: Command) -> Mapping[str, str]:
        """Return the optional hooks that do not work with a server of this command: hook -> why."""
        ...


def facts_of(client: Mapping[str, Any], own: Mapping[str, Any]) -> dict[str, Any]:
    """Return the attributes of a described system whose `client` names a known one; `own` are those of its description.

    What only the known system's clients can do is left out if the user's program sends the operations.
    """
    known = load_checked(client["system"])
    facts: dict[str, Any] = {"durable": known.durable, "election_log": known.election_log}
    facts["known_bugs"] = known.known_bugs if own["node_names"] else ()  # another server may speak its protocol
    facts["left_out"] = {**LEFT_OUT, **known.left_out}
    if has_program(client):
        return facts
    facts |= {name: getattr(known, name) for name in ("has", "isolation", "workloads")}
    return facts | {"lacks": known.lacks | own["lacks"], "options": {**known.options, **own["options"]}}


def has_program(client: Mapping[str, Any]) -> bool:
    """Return whether the table `client` of a description names the user's own client."""
    return "command" in client or "port" in client


class WithKnownClients(DescribedSystem):
    """Base class of described systems with `client.system`."""

    @functools.cached_property
    def known(self) -> System:
        """The adapter whose clients are used, with the options that are not in the description."""
        cls = load_checked(self.description["client"]["system"])
        own = self.description.get("options", {})
        return cls(**{name: value for name, value in self.chosen.items() if name in cls.options and name not in own})

    def prepare(self) -> None:
        super().prepare()
        self.known.nodes = ()  # makes it now, so that the two adapters of an upgrade share it

    @property
    def _has_program(self) -> bool:
        return has_program(self.description["client"])

    def seen(self, node: Node) -> Node:
        """Return `node` as the clients see it: they ask for its ports by other names."""
        self.known.nodes = tuple(map(self._renamed, self.nodes))
        return self._renamed(node)

    def _renamed(self, node: Node) -> Node:
        def reach(port: str, *, frm: Node | None = None) -> tuple[str, int]:
            return node.reach(own_port(self.description, node.name, self._port(port)), frm=frm)

        return view_of(node, reach=reach)

    def _port(self, name: str) -> str:
        """Return how the description calls a port: by this name, or by its number. The first one is for clients."""
        usual = PORTS[self.known.name]
        numbers = [port for port in self._ports() if port.isdigit()]
        return name if name in self._ports() else dict(zip(usual, numbers, strict=False)).get(name, str(usual[name]))

    def client(self, node: Node, process: int) -> Client:
        if self._has_program:
            return super().client(node, process)
        return self.known.client(self.seen(node), process)

    def own_client(self, workload: str, node: Node, process: int) -> Client | None:
        if self._has_program:
            return None
        return self.known.own_client(workload, self.seen(node), process)

    def started(self, node: Node, command: Command) -> Command:
        return self.known.joined(node, command) if isinstance(self.known, Configured) else command

    def data_folder(self, command: Command) -> str:
        return self.known.data_folder(command) if isinstance(self.known, Configured) else ""

    def status(self, node: Node) -> NodeStatus:
        status = self.known.status(self.seen(node))
        names = {peer.name for peer in self.nodes}  # the servers may have other names
        return status if status.leader in names else replace(status, leader=None)

    def capabilities(self) -> frozenset[str]:
        """Return the hooks that both this class and the known system have, and that work with the user's servers."""
        hooks = super().capabilities() & self.known.capabilities() - self._impossible.keys()
        if self._has_program:
            hooks -= OF_OWN_CLIENTS.get(self.known.name, frozenset())
        return hooks | (self.own_hooks & super().capabilities())

    @functools.cached_property
    def _impossible(self) -> Mapping[str, str]:
        """The hooks that do not work with the user's servers, with the reasons; they also become part of `left_out`."""
        found: dict[str, str] = {}
        if isinstance(self.known, Configured):
            with contextlib.suppress(CapsizeError):  # without the containers, the run itself fails
                for command in self.commands():
                    found |= self.known.impossible(command)
            if not self.description.get("containers") and "peer" not in self._ports():
                found["replica"] = 'the port for other members must have the name "peer" in `ports`'
        self.left_out = {**self.left_out, **found}
        return found


def _of_known_system(hook: Hook) -> Callable[..., Any]:
    """Return a method that calls the same hook of the known system."""

    @functools.wraps(getattr(System, hook.name))
    def method(system: WithKnownClients, *arguments: Any) -> Any:
        kinds = [hook.types[name] for name in list(hook.signature.parameters)[1:]]
        seen = [system.seen(value) if kind is Node else value for value, kind in zip(arguments, kinds, strict=False)]
        return getattr(system.known, hook.name)(*seen)

    return method


for _name in REQUESTS.keys() - vars(WithKnownClients).keys() - OF_OWN_SERVERS:
    setattr(WithKnownClients, _name, _of_known_system(REQUESTS[_name]))
