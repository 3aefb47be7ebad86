"""A node that is a container: its limits, its uploads, and its addresses if clients need the relay."""

import logging
import socket
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from capsize.cluster.agent.links.relay_stream import Outcome
from capsize.cluster.backends.docker_engine import docker_errors
from capsize.cluster.backends.docker_relay import Relay
from capsize.cluster.node import FIRST_PORT, Command, Completed, Node
from capsize.cluster.protocols.routes import is_configuring_nodes
from capsize.errors import BackendError

log = logging.getLogger(__name__)

PERIOD_US = 100_000
NO_LIMIT_BYTES = 1 << 50
TRIAL_CPUS, TRIAL_BYTES = 1.0, 1 << 30
LARGE_BYTES = 1 << 20
"""From this size on, a connection of its own carries a file faster than requests to the agent."""
CONNECTED_WITHIN_S, SENT_WITHIN_S = 3.0, 60.0


class DockerNode(Node):
    """A container. Docker sets its CPU and memory limits; the agent reads them back."""

    container: str
    engine: Any
    limited = False
    disk_problem = ""
    """Why its data disk could not be created, or ""."""
    relay: Relay | None = None
    """Carries the controller's connections if this machine has no route to the container."""

    # -- addresses -----------------------------------------------------------------------------------------------
    def reach(self, port: str, *, frm: Node | None = None) -> tuple[str, int]:
        if self.relay is None or frm is not None or is_configuring_nodes():
            return self.listen(port)
        return self.relay.local_address(self.listen(port))

    def run(self, argv: Sequence[str], *, timeout_s: float = 30.0) -> Completed:
        return super().run(self._for_node(argv), timeout_s=timeout_s)

    def start(self, command: Command) -> int:
        env = dict(zip(command.env, self._for_node(list(command.env.values())), strict=True))
        return super().start(replace(command, argv=tuple(self._for_node(command.argv)), env=env))

    def upload(self, source: Path | bytes, target: str, *, mode: int = 0o644) -> None:
        if self.relay is not None and isinstance(source, bytes) and b"\0" not in source:  # text
            source = self.relay.for_nodes(source)
            self.relay.note_leaks([source])
        super().upload(source, target, mode=mode)

    def _for_node(self, arguments: Sequence[str]) -> Sequence[str]:
        """Replace what `reach` has returned for the controller by the addresses that work on a node."""
        if self.relay is None:
            return arguments
        translated = [self.relay.for_nodes(argument.encode(errors="surrogateescape")) for argument in arguments]
        self.relay.note_leaks(translated)
        return [argument.decode(errors="surrogateescape") for argument in translated]

    # -- faults that the relay must see ----------------------------------------------------------------------------
    def kill(self, *, wait_s: float = 5.0, between: tuple[int, int] | None = None) -> bool:
        gone = super().kill(wait_s=wait_s, between=between)
        self._refresh_relay(wait=True)
        return gone

    def shut_clients_out(self, shut: bool, peers: Sequence[Node]) -> None:
        super().shut_clients_out(shut, peers)
        self._refresh_relay(wait=not shut)  # it takes a timeout to see that packets are dropped

    def clients_shut_out(self) -> bool:
        if self.relay is None:
            return super().clients_shut_out()
        return self.relay.check((self.address, FIRST_PORT)) is Outcome.DROPPED

    def _refresh_relay(self, *, wait: bool) -> None:
        if self.relay is not None and self.relay.failure is None:  # a node can be stopped and healed without it
            self.relay.refresh(self.address, wait=wait)

    # -- files, CPU and memory -------------------------------------------------------------------------------------
    def _write_file(self, path: str, data: bytes) -> bool:
        if len(data) < LARGE_BYTES or self.relay is not None:  # the relay is no faster than the agent
            return False
        port, argument = self.agent.files.expect(path)
        try:
            with socket.create_connection((self.address, port), CONNECTED_WITHIN_S) as connection:
                connection.settimeout(SENT_WITHIN_S)
                connection.sendall(argument)
                connection.sendall(data)
                connection.shutdown(socket.SHUT_WR)
                return connection.recv(20) == str(len(data)).encode()
        except OSError as error:  # the agent's requests will carry the file
            log.debug("%s: no connection for a file: %s", self.name, error)
            return False

    def prepare(self, needs: frozenset[str]) -> None:
        super().prepare(needs - {"pressure"})  # Docker limits the whole container

    def why_no_pressure(self) -> str:
        """Set limits and read them back: some engines claim limits that they lack, or accept and ignore them."""
        try:
            before = self.agent.limits.read()
            if before.cpus or before.memory_bytes:  # those of `System.container`: they work, and must stay
                return ""
            self._update(TRIAL_CPUS, TRIAL_BYTES, "the engine cannot limit CPU and memory of a running container")
            try:
                applied = self.agent.limits.read()
            finally:
                self._update(None, None, "the engine cannot lift limits of CPU and memory")
        except BackendError as error:
            return str(error)
        if (applied.cpus, applied.memory_bytes) != (TRIAL_CPUS, TRIAL_BYTES):
            return "the engine accepts limits of CPU and memory, but the kernel does not apply them"
        return ""

    def limit(self, *, cpus: float | None = None, memory_bytes: int | None = None) -> None:
        self.limited = True
        self._update(cpus, memory_bytes, f"docker: cannot limit {self.name}")
        self.limited = cpus is not None or memory_bytes is not None
        self.agent.limits.expose(memory_bytes is not None)

    def _update(self, cpus: float | None, memory_bytes: int | None, problem: str) -> None:
        quota = int(cpus * PERIOD_US) if cpus else -1
        memory = memory_bytes or NO_LIMIT_BYTES  # Docker cannot remove a memory limit
        with docker_errors(problem):
            self.engine.update_container(
                self.container, cpu_period=PERIOD_US, cpu_quota=quota, mem_limit=memory, memswap_limit=memory
            )

    def heal_outside(self) -> None:
        if self.limited:
            self.limit()
        self._refresh_relay(wait=True)
