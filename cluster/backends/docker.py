"""The backend for Docker: each node is a plain Debian container with an agent, on a separate network.

No container is privileged. What a container gets depends on its disk, and `System.container` can add more:

    plain   NET_ADMIN (for iptables)
    fuse    also SYS_ADMIN (for mounts) and the device /dev/fuse
    ext4    also SYS_ADMIN, MKNOD (to create missing loop devices), the device /dev/loop-control, and the device rule
            `b 7:* rmw` (loop devices only)

With SYS_ADMIN it runs without an AppArmor profile, which would forbid mounts.

Clients connect to the containers' own addresses if this machine has a route to them, else through `docker_relay`.

Within `reuse.keeping_hosts`, a cluster may take the containers and the network of an earlier one. It gets new agents,
disks, port numbers and a new relay, and only if the containers are exactly as they were at their start. It adds the
containers that it lacks; those that it does not need stay idle.
"""

import contextlib
import copy
import ipaddress
import json
import logging
import os
import threading
import zlib
from collections import Counter
from collections.abc import Hashable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import cached_property, partial
from typing import Any

import docker.errors
import docker.types
import psutil

from capsize.cluster.agent.connection import AgentConnection
from capsize.cluster.agent.launch import command
from capsize.cluster.agent.links.probes import send_token
from capsize.cluster.agent.protocol import begin
from capsize.cluster.backends.backend import AUTO_DISKS, Backend
from capsize.cluster.backends.cleanup import remove_container, thaw_inside
from capsize.cluster.backends.docker_engine import (
    BASE,
    BASE_GLIBC,
    OWNER_LABEL,
    RUN_LABEL,
    Attached,
    connect,
    docker_errors,
    engine_address,
    explanation,
    node_image,
)
from capsize.cluster.backends.docker_node import DockerNode
from capsize.cluster.backends.docker_relay import Relay
from capsize.cluster.backends.reuse import kept_hosts
from capsize.cluster.backends.run_manifest import ProcessIdentity, RunManifest, marks_of
from capsize.cluster.fetch.platforms import Platform, this_machine
from capsize.cluster.network.callers import CONTROLLER
from capsize.cluster.node import FIRST_PORT, Node, names_of
from capsize.cluster.protocols.routes import add_route, remove_route
from capsize.cluster.runs_images import RunsImages
from capsize.cluster.system import System
from capsize.errors import BackendError, Refused, UsageError
from capsize.supervisor import Part

log = logging.getLogger(__name__)

SUBNETS = ipaddress.IPv4Network("198.18.0.0/15")
"""Reserved for benchmarks (RFC 2544), so that it hides no real network."""
GATEWAY_HOST, RELAY_HOST, FIRST_HOST = 1, 2, 11
ROOT = "/capsize"
LOOP_CONTROL = "/dev/loop-control"
FUSE = "/dev/fuse"
DISK_TRIES = 3
"""A busy engine fails now and then, with the same kind of error as one that cannot give a container this disk."""
NO_LOG = {"type": "none"}
"""Else the engine would write everything that an agent or the relay sends to a file."""
MAIN = f'"$@" || fsfreeze --unfreeze {ROOT}/disk 2>/dev/null'
"""Runs the parent of a container's agents. A killed agent cannot thaw its disk, and a frozen one would stay."""
WRITABLE = ["/", "/dev/shm"]
PORTS_PER_CLUSTER, PORT_TURNS = 50, 18
"""Clusters on the same hosts take turns with the numbers of `CLIENT_PORTS`, so that no old client reaches a new one."""
KNOWN_NAMES = 9
"""Containers that may be kept know the names of at least so many nodes: Docker writes /etc/hosts only once."""


@dataclass(slots=True)
class _Container:
    id: str
    channel: Attached
    digest: str = ""
    """Of its content before the first cluster, if it may be kept."""
    is_idle: bool = False
    """Whether no cluster has used it since its content was checked."""


class DockerBackend(Backend):
    """Containers of the Docker engine that this machine uses."""

    name = "docker"

    def __init__(self, label: str, *, disk: str = "auto", base: str = BASE) -> None:
        super().__init__(label, disk)
        self.base = base
        self.container: Mapping[str, Any] = {}
        self.image = ""
        self.image_id = ""
        """The id of the node image, if an adapter class has its own."""
        self.node_names: Sequence[str] = ()
        self._aliases: Sequence[Sequence[str]] = ()
        self._volume: str | None = None
        self._asked = disk
        self.settle_disk({})
        self._client = connect()
        self._containers: dict[str, _Container] = {}
        self._system = ""
        self._kind: Hashable | None = None
        """What the next cluster must have in common with this one to take its hosts; None if none may."""
        self._known_names: Sequence[str] = ()
        """The names in each container's /etc/hosts, in the order of their addresses."""
        self._earlier_clusters = 0
        self._is_handed_over = False
        self._network = f"capsize-{label}"
        self._subnet = ""
        self._relay: Relay | None = None
        self._relay_channel: Attached | None = None
        self._needs_relay = _always_relay()
        """Whether the user asks for the relay, or the containers were found to be out of reach."""

    @cached_property
    def platform(self) -> Platform:
        with docker_errors("docker: cannot ask for the engine's processor"):
            return Platform("linux", self._client.version().get("Arch") or this_machine().arch, BASE_GLIBC)

    @property
    def relayed(self) -> bool:
        return self._relay is not None

    @property
    def failure(self) -> BackendError | None:
        return self._relay.failure if self._relay else None

    def address_problem(self) -> str:
        if self._relay is None or not self._relay.leaked:
            return ""
        host, number = min(self._relay.leaked)
        node = next(node.name for node in self.nodes if node.address == host)
        port = next((name for name, known in self._ports.items() if known == number), str(number))
        return (
            f"the adapter gave {node}.reach({port!r}) to a node, but with this engine that is a loopback port of the "
            f"controller; use reach({port!r}, frm=node) for addresses that nodes get"
        )

    def describe(self) -> dict[str, object]:
        engine = self._client.version()["Version"]
        return {**super().describe(), "engine": engine, "subnet": self._subnet, "relayed": self.relayed}

    # -- bringing up -----------------------------------------------------------------------------------------
    def prepare_images(self, system: System) -> None:
        if isinstance(system, RunsImages):
            with docker_errors(f"docker: cannot get the images of {system.name}"):
                system.prepare_images()

    def fit(self, system: System, then: System | None = None) -> None:
        self.image, self.node_names = system.image, system.node_names
        if isinstance(system, RunsImages):
            with docker_errors(f"docker: cannot copy the images of {system.name}"):
                self.image, self._aliases = system.node_image(then), system.host_names()
            self._volume = self._network if system.shares_files() else None
        elif then is not None and then.image != system.image:
            raise Refused("--then: a node cannot change its Docker image; let `install` upload what changes")
        elif self.image:
            with contextlib.suppress(docker.errors.ImageNotFound):  # `create` reports it
                self.image_id = str(self._client.images.get(self.image).id)
        self.container, self._system = system.container, system.name

    def create(self, count: int, first: int = 1) -> Sequence[Node]:
        kept = kept_hosts()
        names = self._known_names = self.node_names or names_of(count, first)
        known = tuple(names_of(max(count, KNOWN_NAMES), first))
        kind = engine_address(), self._system, self.base, repr(self.container), known
        if kept is not None and kept.wants(kind) and not (self.image or self.node_names):
            self._kind, self._known_names = kind, known
            holder = kept.take((kind, self.disk)) or kept.take((kind, self._asked))
            if isinstance(holder, DockerBackend) and self._take_over(holder, names):
                return self.nodes
        self._manifest = RunManifest.open(self.label)
        try:
            with docker_errors(f"docker: cannot create {count} nodes"):
                image = self.image or node_image(self._client, self.base)
                self._make_network()
                if self._volume is not None:
                    self._client.api.create_volume(self._volume, labels=self._labels())
                self._create_nodes(names, image)
                self._needs_relay = self._needs_relay or not self._has_route()
                if self._needs_relay:
                    self._start_relay(image)
        except BaseException:
            self.destroy()
            raise
        return self.nodes

    def _take_over(self, holder: DockerBackend, names: Sequence[str]) -> bool:
        """Make the nodes in the containers of `holder`; if that fails, remove them and return False."""
        own = vars(self).copy()
        self.label, self.disk, self.missing = holder.label, holder.disk, dict(holder.missing)
        self._client, self._manifest, self._containers = holder._client, holder._manifest, holder._containers
        self._network, self._subnet, self._relay_channel = holder._network, holder._subnet, holder._relay_channel
        self._earlier_clusters = holder._earlier_clusters + 1
        self._needs_relay |= holder._needs_relay
        try:
            with docker_errors("docker: cannot use the containers of the last cluster"):
                for name in self._containers.keys() - set(names):
                    self._set_aside(name)
                image = node_image(self._client, self.base)
                problem = self._make_hosts(names, image)
                if self._needs_relay and not problem:
                    self._start_relay(image)
        except BackendError as error:
            problem = str(error)
        except BaseException:
            self.destroy()
            raise
        if problem:
            log.info("docker: making new containers: %s", problem)
            self.destroy()
            vars(self).update(own)
        else:
            own["_client"].close()
        return not problem

    def _create_nodes(self, names: Sequence[str], image: str) -> None:
        """Create the nodes, with the first kind of disk that Docker and its kernel support."""
        refused, failures = dict[str, str](), Counter[str]()
        while reason := self._make_hosts(names, image):
            failures[self.disk] += 1
            if failures[self.disk] < DISK_TRIES:
                log.info("docker: trying %s disks again: %s", self.disk, reason)
            else:
                refused[self.disk] = f"no {self.disk} disks ({reason})"
                self.disk = self._asked
                self.settle_disk(refused)
                log.warning("docker: %s", self.why_no_disks() or f"{'; '.join(refused.values())}; using {self.disk}")
            self._disconnect()
            self._quit()
            self._remove_containers()

    def _make_hosts(self, names: Sequence[str], image: str) -> str:
        """Create the nodes with their disks; return why this kind of disk is impossible, or ""."""
        try:
            with ThreadPoolExecutor(len(names)) as pool:  # waits for all: none may be created after a failure
                self.nodes = hosts = tuple(pool.map(partial(self._host, image=image), names))
            return next(filter(None, (node.disk_problem for node in hosts)), "")
        except docker.errors.APIError as error:
            if self.disk == "plain":
                raise
            return f"Docker refuses such a container: {explanation(error)}"  # rootless, or without loop devices

    def _has_route(self) -> bool:
        """Return whether packets from here reach the containers. Sends none unless their network is on this machine."""
        if not has_address(str(ipaddress.IPv4Network(self._subnet)[GATEWAY_HOST])):
            return False
        try:
            return self.nodes[0].hears(CONTROLLER, send_token, wait_s=1.0)
        except OSError:  # a firewall forbids it
            return False

    def _start_relay(self, image: str) -> None:
        self._relay_channel = self._relay_channel or self._make_relay_container(image)
        self._relay = Relay(self._relay_channel)
        for node in self.nodes:
            assert isinstance(node, DockerNode)
            node.relay = self._relay
            add_route(node.address, self._relay.local_address)
        if self.nodes[0].clients_shut_out():
            raise BackendError("docker: the engine drops packets between containers of one network")

    def _make_relay_container(self, image: str) -> Attached:
        """The relay has a container of its own: to the nodes it is a client, and no fault hits it."""
        api: Any = self._client.api
        container = f"capsize-{self.label}.relay"  # no node's name has this form
        self._record("container", name=container)
        endpoint = api.create_endpoint_config(ipv4_address=str(ipaddress.IPv4Network(self._subnet)[RELAY_HOST]))
        made = api.create_container(
            image,
            command("agent.links.relay", python="python3", path=f"{ROOT}/agent"),
            name=container,
            labels=self._labels(),
            stdin_open=True,
            stop_signal="SIGKILL",
            host_config=api.create_host_config(cap_drop=["ALL"], log_config=NO_LOG),
            networking_config=api.create_networking_config({self._network: endpoint}),
        )
        far = Attached(self._client, made["Id"])
        api.start(made["Id"])
        return far

    def _detach_relay(self) -> Relay | None:
        """Send no further client through the relay, and return it."""
        relay, self._relay = self._relay, None
        if relay is not None:
            for node in self.nodes:
                remove_route(node.address)
        return relay

    def _labels(self) -> dict[str, str]:
        return {RUN_LABEL: self.label, OWNER_LABEL: str(ProcessIdentity.this())}

    def _make_network(self) -> None:
        """Create the run's network on a free /24; retry if another run takes it at the same moment."""
        self._record("network", name=self._network)
        subnets = [ipaddress.IPv4Network(subnet) for subnet in SUBNETS.subnets(new_prefix=24)]
        first = zlib.crc32(self.label.encode()) % len(subnets)
        taken = list(self._taken())
        reason = ""
        for subnet in subnets[first:] + subnets[:first]:
            if any(subnet.overlaps(other) for other in taken):
                continue
            pool = docker.types.IPAMPool(subnet=str(subnet), gateway=str(subnet[GATEWAY_HOST]))
            try:
                self._client.networks.create(
                    self._network,
                    driver="bridge",
                    labels=self._labels(),
                    ipam=docker.types.IPAMConfig(pool_configs=[pool]),
                )
            except docker.errors.APIError as error:
                reason = explanation(error)
                if not any(words in reason.lower() for words in ("overlap", "already used")):  # Docker, Podman
                    raise
                taken.append(subnet)
                continue
            self._subnet = str(subnet)
            return
        raise BackendError(
            f"docker: no free /24 left in {SUBNETS}; `capsize cleanup` removes networks of crashed runs ({reason})"
        )

    def _taken(self) -> Iterator[ipaddress.IPv4Network]:
        """Yield the subnets of this machine's interfaces, such as that of a VPN, and those of the engine's networks."""
        for addresses in psutil.net_if_addrs().values():
            for each in addresses:
                with contextlib.suppress(ValueError):  # not IPv4
                    yield ipaddress.IPv4Network(f"{each.address}/{each.netmask or 32}", strict=False)
        for network in self._client.networks.list():
            for pool in (network.attrs.get("IPAM") or {}).get("Config") or []:
                with contextlib.suppress(ValueError, KeyError):
                    yield ipaddress.IPv4Network(pool["Subnet"])

    def _addresses(self) -> dict[str, str]:
        subnet = ipaddress.IPv4Network(self._subnet)
        return {name: str(subnet[FIRST_HOST + index]) for index, name in enumerate(self._known_names)}

    def _host(self, name: str, image: str) -> DockerNode:
        """Return the node of this name, in a new container unless one was kept."""
        addresses = self._addresses()
        if name in self._containers:
            return self._node(name, addresses[name])
        api: Any = self._client.api
        container = f"capsize-{self.label}-{name}"
        self._record("container", name=container)
        capabilities = ["NET_ADMIN", "SYS_PTRACE"]
        more: dict[str, Any] = {}
        if self.disk == "fuse":
            capabilities += ["SYS_ADMIN"]
            more = {"devices": [f"{FUSE}:{FUSE}:rwm"]}
        elif self.disk == "ext4":
            capabilities += ["SYS_ADMIN", "MKNOD"]
            more = {
                "devices": [f"{LOOP_CONTROL}:{LOOP_CONTROL}:rwm"],
                "device_cgroup_rules": ["b 7:* rmw"],
            }
        capabilities += [word for word in self.container.get("cap_add", ()) if word not in capabilities]
        if "SYS_ADMIN" in capabilities:
            more["security_opt"] = ["apparmor=unconfined"]
        more = {"log_config": NO_LOG, **self.container, **more, "cap_add": capabilities}
        if self._volume is not None:
            more["mounts"] = [*more.get("mounts", ()), docker.types.Mount(f"{ROOT}/shared", self._volume)]
        host = api.create_host_config(init=True, extra_hosts=addresses, **more)
        aliases = dict(zip(addresses, self._aliases, strict=False)).get(name)
        endpoint = api.create_endpoint_config(ipv4_address=addresses[name], aliases=aliases)
        config = {"label": self.label, "node": name, "root": ROOT, "renews": True}
        argv = command("agent.server", json.dumps(config), python="python3", path=f"{ROOT}/agent")
        made = api.create_container(
            image,
            ["sh", "-c", MAIN, "agent", *argv],
            name=container,
            hostname=name[:63],
            labels=self._labels(),
            environment=marks_of(self.label),
            stdin_open=True,
            host_config=host,
            networking_config=api.create_networking_config({self._network: endpoint}),
            stop_signal="SIGKILL",
        )
        process = Attached(self._client, made["Id"])
        self._containers[name] = _Container(made["Id"], process)
        api.start(made["Id"])
        node = self._node(name, addresses[name])
        if name == next(iter(addresses)):  # all nodes have the same kernel and image
            self.miss(node.why_no_shape(), "shape")
            self.miss_clocks(node.agent.clock.why_no_vdso(), node.why_no_clock())
            self.miss(node.why_no_pressure(), "pressure")
        return node

    def _connect(self, name: str, has_node: threading.Event) -> Any:
        """Return the new agent of a container. Raises BackendError if the container has leftovers."""
        container, report_end = self._containers[name], self._report_end
        channel = container.channel

        def report(part: Part, reason: str) -> None:
            if has_node.is_set() and self._containers.get(name) is container:  # the run does not use any other
                report_end(part, reason)

        agent = AgentConnection(name, channel.send, channel.lines(), channel.crash_output, report_end=report).remote
        if self._kind is not None and (kept := kept_hosts()) is not None:
            digest = agent.digest_of_host(WRITABLE)
            if container.digest not in ("", digest):
                kept.give_up(self._kind)
                raise BackendError(f"{name}: the last cluster has left files or processes")
            container.digest = digest
        return agent

    def _set_aside(self, name: str) -> None:
        """Leave a spare container idle. Raises BackendError if it has leftovers: a process could reach the nodes."""
        container = self._containers[name]
        if not container.is_idle and (problems := self._connect(name, threading.Event()).renew()):
            raise BackendError(f"{name}: {'; '.join(problems)}")
        container.is_idle = True

    def _node(self, name: str, address: str) -> DockerNode:
        """Connect to the new agent of a container, and create its disk. Raises as `_connect`."""
        container, has_node = self._containers[name], threading.Event()
        agent, container.is_idle = self._connect(name, has_node), False
        node = DockerNode(name, agent, ROOT, address, self._number, self.why_no_disks)
        node.container, node.engine = container.id, self._client.api
        prepared = begin(node.agent.firewall.prepare)
        try:
            self._create_disk(node)
        except BackendError as error:
            node.disk_problem = str(error)
        prepared()
        if not node.disk_problem:
            has_node.set()
        return node

    def _number(self, port: str) -> int:
        """Return the number of a named port. A port whose name is a number has this number: the server chose it."""
        if port.isdigit():
            self._kind = None  # the next cluster could not have other numbers
            return int(port)
        first = FIRST_PORT + self._earlier_clusters % PORT_TURNS * PORTS_PER_CLUSTER
        with self._lock:
            return self._ports.setdefault(port, first + len(self._ports))

    # -- taking down -----------------------------------------------------------------------------------------
    def destroy(self) -> Sequence[str]:
        if self._is_handed_over or self._hand_over():
            return ()
        self._disconnect()
        if (relay := self._detach_relay()) is not None:
            relay.close()
        elif self._relay_channel is not None:
            self._relay_channel.close()
        self._relay_channel = None
        with contextlib.closing(self._client):
            return self._finish(thawed=self._quit())

    def _hand_over(self) -> bool:
        """Empty the hosts, and keep them for the next cluster; return False if that is not wanted or not safe."""
        kept, kind = kept_hosts(), self._kind
        is_simple = self.has_passed and self.disk != "ext4"
        if kept is None or kind is None or not kept.wants(kind) or not is_simple or not self.nodes or self.heal():
            return False
        renewals, problems = [begin(node.agent.renew) for node in self.nodes], list[str]()
        if (relay := self._detach_relay()) is not None and not relay.renew():
            problems.append("the relay has not answered")
        for renewal in renewals:
            try:
                problems += renewal()
            except BackendError as error:
                problems.append(str(error))
        self.nodes = ()
        if problems:
            log.info("docker: the containers are not kept: %s", "; ".join(problems))
            return False
        holder, self._is_handed_over = copy.copy(self), True
        # If `auto` has fallen back to another disk, only `auto` may take the hosts: it also takes the reasons.
        kept.put((kind, self.disk if self.disk == AUTO_DISKS[0] else self._asked), holder)
        return True

    def _disconnect(self) -> None:
        """Take the containers off the network, one after the other.

        Docker 20.10 can miscount containers that end at the same moment, and then keeps their network until a restart.
        """
        if not self._containers:
            return
        api: Any = self._client.api
        with contextlib.suppress(OSError):  # the engine does not answer: the clean-up reports it
            for container in api.containers(filters={"label": f"{RUN_LABEL}={self.label}"}):
                with contextlib.suppress(docker.errors.APIError):  # it has ended meanwhile
                    api.disconnect_container_from_network(container["Id"], self._network)

    def _quit(self) -> bool:
        """Let every agent thaw its disk and end: Docker cannot remove a container with a frozen disk.

        Return whether all have done so.
        """
        thawed = sum(not container.is_idle for container in self._containers.values()) == len(self.nodes)
        quits = [(node, begin(node.agent.quit)) for node in self.nodes if isinstance(node, DockerNode)]
        for node, problems in quits:
            try:
                thawed &= not problems()
            except BackendError as error:
                thawed = False
                log.warning("%s", error)
                thaw_inside(node.engine, node.container)
        containers, self._containers = self._containers, {}
        for container in containers.values():
            container.channel.close()
        self.nodes = ()
        return thawed

    def _remove_containers(self) -> None:
        containers = self._client.api.containers(all=True, filters={"label": f"{RUN_LABEL}={self.label}"})
        if containers:
            with ThreadPoolExecutor(len(containers)) as pool:
                list(pool.map(self._remove_container, [container["Id"] for container in containers]))

    def _remove_container(self, container: str) -> None:
        with contextlib.suppress(docker.errors.NotFound):
            remove_container(self._client.api, container)


def has_address(address: str) -> bool:
    """Return whether an interface of this machine has the address."""
    return any(each.address == address for interface in psutil.net_if_addrs().values() for each in interface)


def _always_relay() -> bool:
    """Return whether $CAPSIZE_RELAY asks for the relay even where there is a route."""
    value = os.environ.get("CAPSIZE_RELAY", "").strip().lower() or "auto"
    if value not in ("auto", "always"):
        raise UsageError(f"CAPSIZE_RELAY: unknown value {value!r}; use auto or always")
    return value == "always"
