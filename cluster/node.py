"""One host of a cluster, for adapters and the nemesis. It has the same methods on docker, ssh and local.

The node's agent executes each request. Faults call its parts directly: `node.disk.freeze()`,
`node.agent.clock.set(5.0)`. Every request has a time limit, and raises BackendError with the node's name if it fails.
"""

import secrets
import shlex
import signal
import socket
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING

from capsize.cluster import file_transfer
from capsize.cluster.agent.protocol import begin
from capsize.cluster.agent.results import ProcessState
from capsize.cluster.fetch.executables import why_unfit
from capsize.cluster.fetch.platforms import PROBE, Platform
from capsize.cluster.link_quality import Arrivals, LinkQuality
from capsize.credentials import note_command, note_content, note_file
from capsize.errors import BackendError, Refused

if TYPE_CHECKING:
    from capsize.cluster.agent.agent import Agent
    from capsize.cluster.agent.disks.base import Disk

SIGKILL = 9
SIGTERM = 15
"""POSIX gives these two the same number everywhere."""
SIGNAL_NAMES = {number.value: number.name for number in signal.Signals}
IP_AND_UDP = 28
CLIENT_PORTS = "7001:7999"
"""The ports on which systems listen on docker and ssh."""
FIRST_PORT = 7001
CONNECT_S = 0.3
"""If a connection is neither accepted nor refused within this time, its packets are dropped."""
LIBRARIES = "/usr/lib/*/faketime"
SERVICE = """
trap 'stopped=1' TERM
up() { cut -d. -f1 /proc/uptime 2>/dev/null || date +%s; }
for start in 1 2 3 4 5; do
    since=$(up)
    "$@"; code=$?
    [ $code = 0 ] || [ "$stopped" ] || [ $(($(up) - since)) -gt 60 ] && break
    echo "ended with code $code soon after its start: restarting it, as a service manager would"
    sleep 2
done
exit $code
"""


def names_of(count: int, first: int = 1) -> list[str]:
    """Return the names of a cluster's nodes.

    >>> names_of(3)
    ['n1', 'n2', 'n3']
    """
    return [f"n{number}" for number in range(first, first + count)]


def address_text(address: tuple[str, int]) -> str:
    """Return an address as "host:port"."""
    return f"{address[0]}:{address[1]}"


@dataclass(frozen=True, slots=True)
class Command:
    """How to start the system on a node. Its stdout and stderr go to `log`."""

    argv: tuple[str, ...]
    env: Mapping[str, str] = field(default_factory=dict[str, str])
    cwd: str | None = None
    log: str = "node.log"
    """Name of the log file inside the node's log directory."""
    stacks: tuple[str, ...] = ()
    """A command that prints the server's stacks after a stall; "{pid}" stands for its process."""
    first_start: tuple[str, ...] = ()
    """Arguments that follow `argv` only at the first start, and at the first one after the node's data was deleted."""

    def with_init(self, init: Sequence[str], data_dir: str) -> Command:
        """Return a command that first runs `init` if `data_dir` is empty, and syncs the files that it made."""
        sync = 'find "$0" -exec sync {} +'
        script = f'if [ -z "$(ls -A "$0")" ]; then {shlex.join(init)} || exit; {sync}; fi; exec "$@"'
        return replace(self, argv=("sh", "-c", script, data_dir, *self.argv))

    def as_service(self) -> Command:
        """Return a command that restarts the server, up to four times, if it fails within a minute after its start.

        For servers that exit if they cannot reach their peers, and rely on a service manager to restart them.
        """
        return replace(self, argv=("sh", "-c", SERVICE, "service", *self.argv))


@dataclass(frozen=True, slots=True)
class Completed:
    """The exit code, stdout and stderr of a finished command."""

    code: int
    out: str
    err: str


class Node:
    """One host. Paths are paths on that host; all methods are safe to call from any thread."""

    name: str
    """n1, n2, …"""
    role: str | None = None
    """Its name in `System.roles`; None if the system has no roles."""
    install_dir: str
    """The folder for binaries and configuration."""
    data_dir: str
    """The folder for the system's data, on a separate disk if the backend has the capability `disks`."""
    log_dir: str
    """The folder for logs and traces, not on the data disk. capsize collects it after the run."""
    python: str = "python3"
    """The path of Python on this node."""
    cluster_hosts: tuple[str, ...] = ()
    """The names and addresses of all nodes. Programs on this node reach them without a web proxy."""

    def __init__(
        self,
        name: str,
        agent: Agent,
        root: str,
        address: str,
        number: Callable[[str], int],
        why_no_disks: Callable[[], str],
    ) -> None:
        self.name = name
        self.agent = agent
        """Stands for the agent on the host: only its methods with `@request`, and those of its parts, work."""
        self.root = root
        self.address = address
        self.advertised_host = address
        """The host of `reach(port, frm=…)`."""
        self.install_dir = f"{root}/install"
        self.data_dir = f"{root}/disk/data"
        self.log_dir = f"{root}/log"
        self.uploaded: set[Path] = set()
        """The files and folders of the controller that were copied to this node."""
        self.started_with: Command | None = None
        self.wipes = 0
        """How often its data was deleted."""
        self.skips: tuple[tuple[int, int], ...] = ()
        """Each skip of time: when it happened by the host's monotonic clock, and its length, in nanoseconds."""
        self._skipped_s = 0.0
        self._number = number
        self._assigned_ports: set[int] = set()
        self._why_no_disks = why_no_disks

    def __repr__(self) -> str:
        return f"<node {self.name} at {self.address}>"

    # -- addresses -------------------------------------------------------------------------------------------
    def listen(self, port: str) -> tuple[str, int]:
        """Return the (host, port) on which this node must listen; `port` is any name, e.g. "peer" or "client"."""
        number = self._number(port)
        self._assigned_ports.add(number)
        return self.address, number

    def reach(self, port: str, *, frm: Node | None = None) -> tuple[str, int]:
        """Return the (host, port) at which node `frm`, or the controller, reaches `port` of this node.

        On the local backend it is the proxy's address. It is the same for all nodes, including this one.
        If the controller has no route to the node, it gets a loopback port of the relay, except while the system's
        `install` or `command` runs: their addresses are for the nodes.
        """
        return self.listen(port)

    @property
    def assigned_ports(self) -> frozenset[int]:
        """The numbers that `listen` has given to the server. It need not use all of them."""
        return frozenset(self._assigned_ports)

    def keep_ports(self) -> None:
        """Let `reach` return the port numbers of `listen` from now on (`System.same_ports`)."""

    # -- files and commands ------------------------------------------------------------------------------------
    def run(self, argv: Sequence[str], *, timeout_s: float = 30.0) -> Completed:
        """Run a command and wait for its end; it is killed after `timeout_s`."""
        return Completed(*self.agent.run(list(argv), timeout_s=timeout_s, hosts=list(self.cluster_hosts)))

    def upload(self, source: Path | bytes, target: str, *, mode: int = 0o644) -> None:
        """Copy a file or folder of the controller, or these bytes, to `target` on this node."""
        if not isinstance(source, bytes) and not source.is_dir() and not source.is_file():
            raise BackendError(f"{self.name}: cannot upload {source}: there is no such file or folder here")
        if isinstance(source, bytes):
            note_content(source, target)
        else:
            note_file(source)
            self.uploaded.add(source)
        self._copy(source, target, mode)

    def _copy(self, source: Path | bytes, target: str, mode: int) -> None:
        file_transfer.upload(
            self.agent, source, target, mode=mode, work_dir=f"{self.root}/run", write_file=self._write_file
        )

    def _write_file(self, path: str, data: bytes) -> bool:
        """Write a new file in the node's work folder, if that is faster than through the agent; else return False."""
        return False

    def download(self, source: str, target: Path) -> None:
        """Copy a file or folder of this node to `target` on the controller."""
        file_transfer.download(self.agent, source, target)

    def read_tail(self, source: str, offset: int) -> tuple[bytes, int]:
        """Return what was appended to the file `source` since byte `offset`, and the new offset."""
        return file_transfer.read_tail(self.agent, source, offset)

    # -- the system's process --------------------------------------------------------------------------------
    def start(self, command: Command) -> int:
        """Start the system unless it is running; return the pid of its main process."""
        self.started_with = command
        note_command(command.argv, command.env)
        return self.agent.start(
            list(command.argv),
            dict(command.env),
            command.cwd,
            command.log,
            time.monotonic_ns(),
            list(self.cluster_hosts),
        )

    def note_ready(self) -> None:
        """Remember which ports are open now. After a kill or a pause, `process` tells if they are still served."""
        self.agent.process.note_ready(self.address, sorted(self.assigned_ports))

    def signal(self, number: int) -> None:
        """Send a signal, such as `signal.SIGSTOP`, to the system's processes, if it is running.

        It travels by name: the node's operating system may have other numbers than this one.
        """
        self.agent.process.signal(SIGNAL_NAMES.get(number, number))

    def process(self) -> ProcessState:
        """Return the state of the system's main process."""
        return self.agent.process.probe()

    def end_of_output(self, max_bytes: int) -> str:
        """Return the end of what the system has printed since its last start."""
        return self.agent.process.end_of_output(max_bytes)

    def kill(self, *, wait_s: float = 5.0, between: tuple[int, int] | None = None) -> bool:
        """Kill the system's processes; return whether they are gone within `wait_s`.

        A process that waits for a frozen disk only ends after the thaw. With `between`, and capsize's own disk, the
        kill comes exactly after the given number of renames, and then of further changes.
        """
        return self.agent.kill(wait_s=wait_s, between=between)

    # -- network -------------------------------------------------------------------------------------------------
    def drop_from(self, peers: Sequence[Node], *, severed: Sequence[Node] = ()) -> None:
        """Drop packets from exactly these nodes; an empty sequence heals. Clients stay connected.

        TCP sends dropped data again after the heal. For peers in `severed`, connections are reset instead, so that
        nothing from the time of the cut arrives later. Those that are not in `peers` can connect again at once.
        """
        self.agent.firewall.drop([peer.address for peer in peers], [peer.address for peer in severed])

    def shape_from(self, shapes: Sequence[tuple[Node, LinkQuality]], *, seed: int = 0) -> None:
        """Delay, lose, reorder, corrupt or slow down packets from exactly these nodes; an empty sequence heals.

        Raises Refused without the capability `shape`. On the local backend, lost or corrupted data of a TCP connection
        arrives 200 ms later, complete and in order, as TCP would deliver it.
        """
        self.agent.firewall.shape({peer.address: asdict(shape) for peer, shape in shapes}, seed)

    def why_no_shape(self) -> str:
        """Return why packets cannot be shaped on this host; "" if they can."""
        try:
            self.agent.firewall.shape({"192.0.2.1": {}}, 0)
            self.agent.firewall.shape({}, 0)
        except BackendError as error:
            return f"the kernel cannot pass packets to a queue in user space ({error})"
        return ""

    def arrivals_from(
        self, peer: Node, *, count: int = 50, gap_ms: float = 2.0, wait_ms: float = 300.0, size: int = 0
    ) -> Arrivals:
        """Probe: let `peer` send a series of packets of at least `size` bytes; return which arrived, and when."""
        host, port = self._probe_address(peer.name)
        name = f"{peer.name}-to-{self.name}-{secrets.token_hex(6)}"
        peer.agent.probes.send_series(host, port, name, count, size, for_s=count * gap_ms / 1000)
        time.sleep(wait_ms / 1000)
        self._wait_for_probe()
        arrived = self.agent.probes.take_series(name)
        clock_difference_ns = self._clock_ahead_of(peer)
        intact = [
            (number, sent, received - clock_difference_ns) for number, sent, received, damaged in arrived if not damaged
        ]
        return Arrivals(
            count,
            tuple(number for number, _, _ in intact),
            tuple((received - sent) / 1e6 for _, sent, received in intact),
            len(arrived) - len(intact),
            size + IP_AND_UDP,
            (max(received for _, _, received in intact) - min(sent for _, sent, _ in intact)) / 1e6 if intact else 0.0,
        )

    def _clock_ahead_of(self, peer: Node) -> float:
        """Return how many nanoseconds this node's monotonic clock is ahead; 0 if both nodes share a kernel."""
        if self.boot == peer.boot:
            return 0.0
        return self._clock_ahead() - peer._clock_ahead()

    def _clock_ahead(self) -> float:
        """Estimate how many nanoseconds its clock is ahead of the controller's, from the fastest of five requests."""
        samples = [(time.monotonic_ns(), self.agent.ping(), time.monotonic_ns()) for _ in range(5)]
        sent_ns, node_ns, received_ns = min(samples, key=lambda sample: sample[2] - sample[0])
        return node_ns - (sent_ns + received_ns) / 2

    @cached_property
    def boot(self) -> str:
        """Identifies the running kernel of this node."""
        return self.agent.hello()

    def shut_clients_out(self, shut: bool, peers: Sequence[Node]) -> None:
        """Drop packets to the system on this node from everyone except `peers`; `shut` False undoes it.

        Raises Refused without the capability `clients`.
        """
        addresses = [peer.address for peer in peers if peer is not self]
        self.agent.firewall.shut_out(CLIENT_PORTS if shut else "", addresses)

    def clients_shut_out(self) -> bool:
        """Probe: return whether packets from the controller to the system on this node are dropped."""
        try:
            socket.create_connection((self.address, FIRST_PORT), timeout=CONNECT_S).close()
        except TimeoutError:
            return True
        except ConnectionRefusedError:
            pass
        return False

    def blocked_from(self, peer: Node) -> bool:
        """Probe: return whether packets from `peer` to this node are dropped."""
        return not self.hears(peer.name, peer.agent.probes.send)

    def hears(self, sender: str, send: Callable[[str, int, str], None], *, wait_s: float = 0.1) -> bool:
        """Probe: return whether a token arrives that `sender` sends with `send(host, port, token)`."""
        token = f"{sender}-to-{self.name}-{secrets.token_hex(6)}"
        send(*self._probe_address(sender), token)
        self._wait_for_probe()
        return not self._has_dropped(token) and self.agent.probes.wait(token, wait_s)

    def held_connections(self) -> int:
        """Return how many connections to this node a cut holds back although they may come over an open link."""
        return 0

    def _probe_address(self, sender: str) -> tuple[str, int]:
        """Return the address to which `sender` sends its probes for this node."""
        return self.address, self._probe_port

    @cached_property
    def _probe_port(self) -> int:
        return self.agent.probes.listen(self.address)

    def _has_dropped(self, token: str) -> bool:
        """Return whether a cut is known to have dropped this probe, so that waiting for it is useless."""
        return False

    def _wait_for_probe(self) -> None:
        """Wait until a sent probe was forwarded or certainly dropped."""

    # -- disk ------------------------------------------------------------------------------------------------------
    @property
    def disk(self) -> Disk:
        """The data disk with its faults. Raises Refused without the capability `disks`."""
        if why := self._why_no_disks():
            raise Refused(f"{self.name}: {why}")
        return self.agent.disk

    def wipe(self) -> None:
        """Empty the data directory; the system must be stopped."""
        self.agent.wipe()
        self.wipes += 1

    # -- clock, CPU and memory -----------------------------------------------------------------------------------
    def prepare(self, needs: frozenset[str]) -> None:
        """Prepare the next start of the system for these faults: "clock", "monotonic", "skip", "pressure".

        Raises Refused for a fault that is impossible on this node.
        """
        if needs & {"clock", "skip"}:
            why = self.agent.clock.why_no_vdso()
            if "skip" not in needs and (why or "monotonic" in needs):
                why = self.why_no_clock()
            if why:
                raise Refused(f"{self.name}: {why}")
            self.agent.clock.prepare("monotonic" in needs, "skip" in needs)
        if "pressure" in needs:
            self.agent.limits.prepare()

    def monotonic(self) -> float:
        """Return `time.monotonic()` plus all skips of time so far. A client counts the time of a lease with it."""
        return time.monotonic() + self._skipped_s

    def skip_time(self, seconds: float) -> None:
        """Move all clocks of the node forward. It must stand still."""
        self._skipped_s += seconds
        self.skips = (*self.skips, (self.agent.skip_time(seconds), round(seconds * 1e9)))

    def why_no_clock(self) -> str:
        """Return why libfaketime cannot shift clocks on this node; "" if it can.

        If it is missing there, upload it from this machine, if it fits the node's processor and C library.
        """
        path = self.agent.clock.missing_library()
        if path is None:
            return ""
        advice = "(Debian: apt-get install libfaketime)"
        libraries = sorted(Path("/").glob(f"{LIBRARIES[1:]}/libfaketimeMT.so.1"))
        if not libraries:
            return f"libfaketime is installed neither there nor on this machine {advice}"
        platform = Platform.parse(self.run(["sh", "-c", PROBE]).out)
        for library in libraries:
            if not why_unfit(library, platform):
                self.upload(library, path)
                return ""
        return f"libfaketime is not installed there, and this machine's {why_unfit(libraries[0], platform)} {advice}"

    def why_no_pressure(self) -> str:
        """Return why CPU and memory cannot be limited on this host; "" if they can."""
        try:
            self.agent.limits.prepare()
        except BackendError as error:
            return f"processes cannot be limited ({error}); run as root, or with sudo"
        return ""

    def limit(self, *, cpus: float | None = None, memory_bytes: int | None = None) -> None:
        """Limit CPUs and memory of the system on this node; None removes a limit."""
        self.agent.limits.set(cpus, memory_bytes)

    def heal_outside(self) -> None:
        """Undo the faults that the backend has injected without the agent."""


def heal_all(nodes: Sequence[Node]) -> list[str]:
    """Undo every fault on all nodes in parallel; return one sentence for each that could not be undone.

    After a dead disk was mounted again, the system is not running, because the disk's end killed it.
    """
    answers = [(node, begin(node.agent.heal)) for node in nodes]
    problems: list[str] = []
    for node, answer in answers:
        for undo in (answer, node.heal_outside):
            try:
                problems += [f"{node.name}: {problem}" for problem in undo() or ()]
            except BackendError as error:
                problems.append(str(error))
    return problems
