"""The backend for real machines: it starts the agent over ssh, and sends requests over one channel per host.

Nothing stays on a host. When its connection ends, or is silent for too long, the agent heals all faults, kills the
system, and removes its disk, firewall chain and folder.
"""

import contextlib
import json
import logging
import shlex
import socket
import threading
import time
from collections import deque
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import cached_property, partial

import paramiko

from capsize.cluster.agent.archive import ARCHIVE
from capsize.cluster.agent.connection import AgentConnection, Send
from capsize.cluster.agent.launch import command
from capsize.cluster.agent.protocol import begin
from capsize.cluster.backends.backend import AUTO_DISKS, Backend
from capsize.cluster.backends.nodes_file import Host
from capsize.cluster.backends.run_manifest import RunManifest, marks_of
from capsize.cluster.backends.ssh_cleanup import sweep_hosts
from capsize.cluster.backends.ssh_connection import (
    CONNECT_S,
    KEEPALIVE_S,
    Connection,
    Connector,
    channel_for,
    put_agent,
    run_on,
)
from capsize.cluster.fetch.platforms import PROBE, Platform
from capsize.cluster.node import FIRST_PORT, Node, names_of
from capsize.errors import BackendError, UsageError, in_words
from capsize.supervisor import SupervisedThread

log = logging.getLogger(__name__)

DEADMAN_S = 60.0
"""The agent considers its controller dead after this much silence."""
SILENT_S = 15.0
"""The controller considers a connection lost if it gets no answer to its pings for this long."""
WAITS_S = 20.0
"""How long the agent waits for a new connection after it has lost one and healed all faults."""
LOCK_S = 10.0
"""How long a run waits for a host. The agents of the run before may still be cleaning up."""


class SshBackend(Backend):
    """Hosts with sshd and Python 3.8 or newer. All faults work on Linux as root or with sudo."""

    name = "ssh"

    def __init__(self, label: str, *, hosts: Sequence[Host], way: Connector, disk: str = "auto") -> None:
        super().__init__(label, disk)
        self.hosts = tuple(hosts)
        self.way = way
        self.miss("disks were switched off" if disk == "plain" else "", "disks", "power", "fuse")
        self._clients: dict[str, paramiko.SSHClient] = {}
        self._lost: list[str] = []
        """Sentences about lost connections that healed faults; `heal` returns them once."""
        self._ended = threading.Event()

    @cached_property
    def platform(self) -> Platform:
        host = self.hosts[0]  # the first host stands for all
        where = f"ssh: {names_of(1)[0]} ({host.host})"
        with contextlib.closing(self.way.connect(where, host)) as client:
            try:
                return Platform.parse(run_on(client, shlex.join(["sh", "-c", PROBE])).decode(errors="replace"))
            except BackendError as error:
                raise BackendError(f"{where}: {error}") from None

    def describe(self) -> dict[str, object]:
        return {**super().describe(), "hosts": {node.name: node.address for node in self.nodes}}

    # -- bringing up -----------------------------------------------------------------------------------------
    def require_room(self, count: int) -> None:
        if count > len(self.hosts):
            raise UsageError(
                f"--nodes: {count} nodes need {count} hosts, but the nodes file has only {len(self.hosts)}"
            )

    def create(self, count: int, first: int = 1) -> Sequence[Node]:
        self.require_room(count)
        self._manifest = RunManifest.open(self.label)
        try:
            with ThreadPoolExecutor(count) as pool:
                self.nodes = tuple(pool.map(self._host, names_of(count, first), self.hosts))
                self._lock_hosts()
                self._check_capabilities(pool)
            SupervisedThread("ssh keepalive", self._keep_alive).start()
        except BaseException:
            self.destroy()
            raise
        return self.nodes

    def _host(self, name: str, host: Host) -> Node:
        where = f"ssh: {name} ({host.host})"
        client = self.way.connect(where, host)
        with self._lock:
            self._clients[name] = client
        # Ubuntu lets other users than root mount a FUSE disk in /tmp, but not in /var/tmp.
        is_root = self.way.sudo or client.user == "root"
        root = f"{'/var/tmp' if is_root else '/tmp'}/capsize-{self.label}-{name}"
        self._record("host", host=host.host, root=root)
        config = {
            "label": self.label,
            "node": name,
            "root": root,
            "ends": True,
            "removes": True,
            "private": True,
            "deadman_s": DEADMAN_S,
            "waits_s": WAITS_S,
        }
        put_agent(client, where, root)
        variables = ["env", *(f"{name}={value}" for name, value in marks_of(self.label).items())]

        def start(*arguments: str) -> str:
            argv = command("agent.server", *arguments, python="python3", path=f"{root}/{ARCHIVE}")
            return self.way.become(shlex.join([*variables, *argv]))

        channel = channel_for(client, start(json.dumps(config)), silent_s=SILENT_S)
        stderr: deque[str] = deque(maxlen=5)
        SupervisedThread(f"stderr of {name}", _listen, channel, stderr).start()

        def again() -> tuple[Send, Iterable[bytes]]:
            return self._reconnect(name, where, host, start("--attach", root))

        agent = AgentConnection(
            name,
            channel.sendall,
            channel.makefile("rb"),
            lambda: stderr[-1] if stderr else "",
            again=again,
            report_end=self._report_end,
        )
        agent.remote.hello()
        return Node(name, agent.remote, root, _address(where, client), self._number, self.why_no_disks)

    def _reconnect(self, name: str, where: str, host: Host, command: str) -> tuple[Send, Iterable[bytes]]:
        """Reconnect to an agent after a lost connection, and record the faults that it has healed meanwhile."""
        began = time.monotonic()
        log.warning("%s: the connection was lost", where)
        if self._ended.is_set():
            raise BackendError(f"{name}: the agent is gone")
        try:
            client = self.way.connect(where, host)
            with self._lock:
                before, self._clients[name] = self._clients.get(name), client
            if before is not None:
                before.close()
            channel = channel_for(client, command, silent_s=SILENT_S)
            answers = channel.makefile("rb")
            greeting = answers.readline()
            if not greeting:
                reason = channel.makefile_stderr("rb").readline().decode(errors="replace").strip()
                raise BackendError(reason or "the agent did not answer")
            healed = [str(word) for word in json.loads(greeting).get("healed", ())]
        except (BackendError, paramiko.SSHException, OSError, EOFError, ValueError) as error:
            raise BackendError(f"{name}: the agent is gone: the connection was lost ({in_words(error)})") from None
        lost = f"{name}: the ssh connection was lost for {time.monotonic() - began:.1f} s"
        log.warning("%s; healed meanwhile: %s", lost, ", ".join(healed) or "nothing")
        if healed:
            with self._lock:
                self._lost.append(f"{lost}; meanwhile its agent healed {', '.join(healed)}")
        return channel.sendall, answers

    def _lock_hosts(self) -> None:
        """Keep other runs off these hosts: they would take the same ports, and cut each other's links.

        All runs lock in the same order, so that one of two simultaneous runs gets all its hosts.
        """
        for address, node in sorted({node.address: node for node in self.nodes}.items()):
            if not node.agent.host_lock.take(address, wait_s=LOCK_S):
                raise BackendError(
                    f"ssh: {node.name} ({address}) is in use by another run of capsize; wait until that has ended"
                )

    def _check_capabilities(self, pool: ThreadPoolExecutor) -> None:
        """Prepare firewalls and disks. A capability that is missing on one host counts as missing on all."""
        if failed := _first_failure(pool, self.nodes, lambda node: node.agent.firewall.prepare()):
            self.miss(f"links cannot be cut ({failed}); run as root, or with sudo", "network", "clients")
            self.miss(f"packets cannot be shaped ({failed}); run as root, or with sudo", "shape")
        else:
            self.miss(next(filter(None, pool.map(Node.why_no_shape, self.nodes)), ""), "shape")
        reasons = [pool.submit(node.agent.clock.why_no_vdso) for node in self.nodes]
        why_no_vdso = next(filter(None, (each.result() for each in reasons)), "")
        self.miss_clocks(why_no_vdso, next(filter(None, pool.map(Node.why_no_clock, self.nodes)), ""))
        self.miss(next(filter(None, pool.map(Node.why_no_pressure, self.nodes)), ""), "pressure")
        if "disks" in self.missing:
            return
        why_not: dict[str, str] = {}
        for kind in AUTO_DISKS if self.disk == "auto" else (self.disk,):
            why_not[kind] = _first_failure(pool, self.nodes, partial(_create_disk, kind))
            if not why_not[kind]:
                break
            if kind == "ext4":
                why_not[kind] = f"cannot create an ext4 disk ({why_not[kind]}); run as root, or with sudo"
            _first_failure(pool, self.nodes, lambda node: node.agent.disk.unmount())
        self.settle_disk(why_not)

    def _keep_alive(self) -> None:
        """Ping every agent regularly, so that both sides notice a lost connection."""
        while not self._ended.wait(KEEPALIVE_S):
            for node in self.nodes:
                begin(node.agent.ping)

    # -- taking down -----------------------------------------------------------------------------------------
    def heal(self) -> Sequence[str]:
        """Undo every fault; also report, once, faults that ended early because a connection was lost."""
        problems = super().heal()
        with self._lock:
            lost, self._lost = self._lost, []
        return [*lost, *problems]

    def destroy(self) -> Sequence[str]:
        """Let every agent clean up its host; clean up the hosts whose agents do not answer."""
        self._ended.set()
        quits = [begin(node.agent.quit) for node in self.nodes]
        silent: list[Host] = []
        for host, wait in zip(self.hosts, quits, strict=False):
            try:
                wait()
            except BackendError as error:
                log.warning("%s; if the agent is alive, it will end after %g s of silence", error, DEADMAN_S)
                silent.append(host)
        for client in list(self._clients.values()):
            client.close()
        self._clients.clear()
        self.nodes = ()
        retry = f"capsize cleanup --label {self.label} --force, with the run's --nodes-file, tries again"
        swept = sweep_hosts(silent, self.way, [self.label], force=True)
        stuck = [f"{line}; {retry}" for cleaned in swept for line in cleaned.stuck]
        return [*stuck, *self._finish()]


def _listen(channel: paramiko.Channel, stderr: deque[str]) -> None:
    rest = b""
    while not channel.closed:
        try:
            data = channel.recv_stderr(4096)
        except TimeoutError:  # no errors, as expected
            continue
        except OSError:
            return
        if not data:
            return
        *lines, rest = (rest + data).split(b"\n")
        stderr.extend(line.decode(errors="replace").strip() for line in lines)


def _address(where: str, client: Connection) -> str:
    """Return the address of a host for clients, other nodes and the firewall."""
    if client.direct:
        try:
            return str(socket.getaddrinfo(client.address, None, socket.AF_INET)[0][4][0])
        except OSError as error:
            raise BackendError(f"ssh: {client.address} has no IPv4 address: {error.strerror}") from None
    address = run_on(client, "echo $SSH_CONNECTION").decode().split()[2]
    if ":" in address:
        raise BackendError(f"{where}: ssh reaches it at {address}, but nodes need IPv4 addresses")
    try:
        socket.create_connection((address, FIRST_PORT), CONNECT_S).close()
    except ConnectionRefusedError:  # reachable; the system is not running yet
        pass
    except OSError as error:
        raise BackendError(
            f"{where}: ssh reaches it through another host, but clients cannot: {address}:{FIRST_PORT} does not answer "
            f"({error.strerror or error}); run capsize on a host in that network"
        ) from None
    return address


def _create_disk(kind: str, node: Node) -> None:
    node.agent.create_disk(kind)


def _first_failure(pool: ThreadPoolExecutor, nodes: Sequence[Node], action: Callable[[Node], object]) -> str:
    """Run `action` on all nodes; return the first error, or ""."""

    def failure(node: Node) -> str:
        try:
            action(node)
        except BackendError as error:
            return str(error)
        return ""

    return next(filter(None, list(pool.map(failure, nodes))), "")
