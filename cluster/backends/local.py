"""The backend for this machine: nodes are processes on loopback. It needs neither Docker nor root.

Links between nodes go through a proxy (`network/proxy.py`). On Linux, every node also has a separate data disk: ext4 on
a loop device for root, our own FUSE file system for other users. For root, the disk is mounted in the mount namespace
of the node's agent: other processes do not see it, and the kernel removes it after the node's last process.
"""

import contextlib
import os
import secrets
import shutil
import socket
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict
from functools import cache, cached_property
from pathlib import Path
from typing import IO, TYPE_CHECKING, Any, cast

from capsize.cluster.agent.clocks import vdso_clock
from capsize.cluster.agent.clocks.faketime import FaketimeClock
from capsize.cluster.agent.connection import AgentConnection
from capsize.cluster.agent.limits import ControlGroup
from capsize.cluster.agent.links.probes import send_token
from capsize.cluster.backends.backend import Backend
from capsize.cluster.backends.fork_server import ForkServer
from capsize.cluster.backends.ports import HOST, take_port
from capsize.cluster.backends.reuse import kept_hosts
from capsize.cluster.backends.run_manifest import RunManifest, marks_of
from capsize.cluster.disk import sync_calls
from capsize.cluster.disk.fuse import open_kernel, unmount
from capsize.cluster.file_transfer import MAX_TAIL_BYTES
from capsize.cluster.link_quality import LinkQuality
from capsize.cluster.network.callers import CONTROLLER
from capsize.cluster.node import Node, names_of
from capsize.errors import BackendError, Refused
from capsize.supervisor import Part

if TYPE_CHECKING:  # it imports asyncio, which takes long
    from capsize.cluster.network.proxy import Proxy

PROXY_HOST = "127.0.0.2"
"""Where the proxy listens for servers that cannot advertise another port than their own."""
ENDED_WITHIN_S = 15.0
SOCKET_PATH_BYTES = 103
"""The longest path of a Unix socket on macOS; Linux allows four bytes more."""
SOCKET_NAME_BYTES = 32
"""Reserved for the names of a node's socket folder and a socket in it."""


class LocalNode(Node):
    """A node on loopback; other nodes connect to it through the proxy."""

    proxy: Proxy
    sockets: str
    """A folder for this node's Unix sockets, with a path that is short enough."""
    port_names: Callable[[], Mapping[int, str]]
    """Returns the names of all nodes' ports, by their numbers."""
    clients_too = False
    """Whether clients also use the proxy, so that they can be cut off. That makes them slower."""
    _ports_of_proxy = frozenset[int]()

    @property
    def assigned_ports(self) -> frozenset[int]:
        return super().assigned_ports - self._ports_of_proxy

    def prepare(self, needs: frozenset[str]) -> None:
        self.clients_too = "clients" in needs
        super().prepare(needs - {"clients"})

    def reach(self, port: str, *, frm: Node | None = None) -> tuple[str, int]:
        direct = self.listen(port)
        if frm is None and not self.clients_too:
            return direct
        at = "" if self.advertised_host == HOST else (self.advertised_host, direct[1])
        return cast("tuple[str, int]", self._open_in_proxy(self.name, direct, at))

    @cached_property
    def _open_in_proxy(self) -> Any:
        """`Proxy.open`, which remembers its answers: each new client asks for all addresses."""
        return cache(lambda *arguments: self.proxy.open(*arguments))

    def keep_ports(self) -> None:
        try:
            socket.create_server((PROXY_HOST, 0)).close()
        except OSError as error:
            raise BackendError(
                f"local: this system needs the second loopback address {PROXY_HOST} ({error.strerror}); "
                f"on macOS, add it with `sudo ifconfig lo0 alias {PROXY_HOST}`"
            ) from None
        self.advertised_host = PROXY_HOST

    def stand_before(self, path: str, at: str | tuple[str, int]) -> None:
        """Let the proxy listen at `at`, a file or an address, and forward to the server's Unix socket `path`.

        For a server that advertises the address on which it listens, if that address can mean different hosts.
        """
        self.proxy.open(self.name, path, at)
        self._open_in_proxy.cache_clear()
        if not isinstance(at, str):
            self._ports_of_proxy |= {at[1]}

    def read_tail(self, source: str, offset: int) -> tuple[bytes, int]:
        # Without the agent, which is slow on a busy machine: faults wait for lines of logs.
        with Path(source).open("rb") as file:
            file.seek(offset)
            data = file.read(MAX_TAIL_BYTES)
        return data, offset + len(data)

    def _copy(self, source: Path | bytes, target: str, mode: int) -> None:
        if isinstance(source, bytes) or not source.is_file():
            super()._copy(source, target, mode)
            return
        passing = f"{self.root}/run/upload-{secrets.token_hex(4)}"
        shutil.copyfile(source, passing)  # the kernel copies: servers have tens of megabytes
        self.agent.files.move(passing, target, mode)

    def download(self, source: str, target: Path) -> None:
        # Logs need no archive and no agent. The data disk may be mounted for the agent only.
        if source == self.log_dir and (files := _plain_files(Path(source))):
            target.mkdir(parents=True, exist_ok=True)
            for file in files:
                shutil.copyfile(file, target / file.name)
        else:
            super().download(source, target)

    def _write_file(self, path: str, data: bytes) -> bool:
        Path(path).write_bytes(data)
        return True

    def route(self, trace: str) -> tuple[str, tuple[str, int]]:
        """Start routing messages of this node's Maelstrom program (`network/router.py`), and log them to `trace`.

        Return the socket for the program, and the address for its clients.
        """
        path = str(Path(self.sockets).parent / "router")
        return path, (HOST, self.proxy.route(self.name, path, trace))

    def drop_from(self, peers: Sequence[Node], *, severed: Sequence[Node] = ()) -> None:
        self.proxy.cut(self.name, [peer.name for peer in peers], [peer.name for peer in severed])

    def shape_from(self, shapes: Sequence[tuple[Node, LinkQuality]], *, seed: int = 0) -> None:
        self.proxy.shape(self.name, {peer.name: asdict(shape) for peer, shape in shapes}, seed)

    def shut_clients_out(self, shut: bool, peers: Sequence[Node]) -> None:
        if shut and not self.clients_too:
            raise Refused(f'{self.name}: clients do not go through the proxy; first cluster.prepare({{"clients"}})')
        self.proxy.cut_controller(self.name, shut)

    def clients_shut_out(self) -> bool:
        return not self.hears(CONTROLLER, send_token)

    def held_connections(self) -> int:
        return self.proxy.count_unnamed(self.name)

    def _probe_address(self, sender: str) -> tuple[str, int]:
        return HOST, self.proxy.open_datagrams(sender, self.name, super()._probe_address(sender))

    def _has_dropped(self, token: str) -> bool:
        return self.proxy.has_dropped(token)

    def _wait_for_probe(self) -> None:
        """Ping the proxy twice: then it has processed everything that it had received before."""
        self.proxy.ping()
        self.proxy.ping()


class LocalBackend(Backend):
    """Processes of this machine, on loopback."""

    name = "local"

    def __init__(self, label: str, *, disk: str = "auto") -> None:
        super().__init__(label, disk)
        no_fuse = why_no_fuse() if disk in ("auto", "fuse") else ""
        self.settle_disk({"fuse": no_fuse, "ext4": _why_no_ext4() if disk == "ext4" or no_fuse else ""})
        self.miss_clocks(vdso_clock.why_not(), _why_no_clock())
        self.miss(_why_no_pressure(), "pressure")
        self._own_forks = ForkServer()
        self._children: list[tuple[IO[bytes], AgentConnection]] = []
        """The stdin of the proxy and of each agent, and its connection."""
        self._proxy: Proxy | None = None
        self._work: Path | None = None
        self._sockets: Path | None = None

    def create(self, count: int, first: int = 1) -> Sequence[Node]:
        self._manifest = RunManifest.open(self.label)
        try:
            self._work = self._new_folder()
            self._sockets = self._folder_for_sockets(self._work, self._manifest)
            self._proxy = self._spawn("proxy", "proxy", {"host": HOST, "controller": os.getpid()})
            names = names_of(count, first)
            for name in names:  # ports first, to fail before anything is created
                self._number(f"{name}/peer")
            with ThreadPoolExecutor(count) as pool:
                self.nodes = tuple(pool.map(self._host, names))
        except BaseException:
            self.destroy()
            raise
        return self.nodes

    def _new_folder(self, parent: Path | None = None) -> Path:
        folder = tempfile.mkdtemp(prefix=f"capsize-{self.label}-", dir=parent)
        self._record("folder", path=folder)
        return Path(folder)

    def _folder_for_sockets(self, work: Path, manifest: RunManifest) -> Path:
        """Return the run's folder `work`, or a new one if its path is too long for Unix sockets."""
        if _has_room(work):
            return work
        for parent in (Path("/tmp"), Path("/var/tmp"), manifest.folder):
            if os.access(parent, os.W_OK | os.X_OK) and _has_room(parent / work.name):
                return self._new_folder(parent)
        raise BackendError(f"local: the path {work.parent} is too long for Unix sockets; set a shorter TMPDIR")

    def _host(self, name: str) -> LocalNode:
        assert self._work is not None
        assert self._sockets is not None
        assert self._proxy is not None
        root = self._work / name
        root.mkdir()
        config = {
            "label": self.label,
            "node": name,
            "root": str(root),
            "ends": True,
            "private": self.disk != "plain",
        }
        agent = self._spawn(name, "agent", config, CAPSIZE_NODE=name)  # everything that it starts inherits the variable
        node = LocalNode(name, agent, str(root), HOST, lambda port: self._number(f"{name}/{port}"), self.why_no_disks)
        node.proxy = self._proxy
        node.port_names = self._port_names
        node.sockets = str(self._sockets / f"{name}.sockets")
        Path(node.sockets).mkdir()
        node.python = sys.executable
        node.agent.hello()
        self._create_disk(node)
        return node

    def _spawn(self, name: str, program: str, settings: Mapping[str, Any], **more: str) -> Any:
        """Start the proxy or an agent, detached from the terminal; return its `Remote`."""
        assert self._work is not None
        log, kept = self._work / f"{name}.agent.log", kept_hosts()
        forks = self._own_forks if kept is None else kept.forks
        (stdin, requests), (answers, stdout) = _pipe(), _pipe()
        with stdin, stdout, log.open("wb") as stderr:
            stdio = [file.fileno() for file in (stdin, stdout, stderr)]
            pid = forks.start(program, settings, {**marks_of(self.label), **more}, stdio)
        if self._manifest is not None:
            self._manifest.record_process(pid)
        connection = AgentConnection(
            name,
            _writer(requests),
            _lines(answers),
            lambda: _crash_output(log),
            report_end=self._report_end,
            part=Part.SERVICE if program == "proxy" else Part.STORAGE,
        )
        with self._lock:
            self._children.append((requests, connection))
        return connection.remote

    def _number(self, port: str) -> int:
        """Return the number of a node's named port, such as "n1/peer"; it never changes during a run."""
        with self._lock:
            if port not in self._ports:
                if self._manifest is None:
                    raise BackendError(f"local: there is no port {port}, because the cluster was removed")
                self._ports[port] = take_port(self._manifest)
            return self._ports[port]

    def _port_names(self) -> dict[int, str]:
        with self._lock:
            return {number: port.partition("/")[2] for port, number in self._ports.items()}

    def heal(self) -> Sequence[str]:
        problems: list[str] = []
        if self._proxy is not None:
            try:
                self._proxy.heal()
            except BackendError as error:
                problems.append(str(error))
        return [*problems, *super().heal()]

    def destroy(self) -> Sequence[str]:
        """Close the agents' stdin, so that each heals, stops the system, unmounts and ends.

        Then remove what is left: agents that hang, and what killed ones had made.
        """
        children, self._children = self._children, []
        for requests, _ in children:
            requests.close()
        for _, connection in children:
            connection.wait_gone(ENDED_WITHIN_S)
        self._own_forks.close()
        self.nodes = ()
        return self._finish()


def _plain_files(folder: Path) -> list[Path] | None:
    """Return the files of a folder; None if it also has other things, such as links, or cannot be read."""
    try:
        paths = list(folder.iterdir())
    except OSError:
        return None
    return paths if all(path.is_file() and not path.is_symlink() for path in paths) else None


def _why_no_ext4() -> str:
    """Return why ext4 disks are impossible here; "" if they are possible."""
    if not sys.platform.startswith("linux"):
        return "data disks need Linux; use the docker backend"
    if os.geteuid() != 0:
        return "ext4 disks need root (loop devices, mounts)"
    if not os.access("/dev/loop-control", os.R_OK | os.W_OK):
        return "ext4 disks need /dev/loop-control, which does not exist here"
    search = os.environ.get("PATH", "") + ":/usr/sbin:/sbin"
    if shutil.which("mkfs.ext4", path=search) is None:
        return "ext4 disks need mkfs.ext4; install e2fsprogs"
    return ""


@cache
def why_no_fuse() -> str:
    """Try to mount a FUSE disk; return why that fails, or ""."""
    if not sys.platform.startswith("linux"):
        return "data disks need Linux; use the docker backend"
    if reason := sync_calls.why_not():
        return f"FUSE disks are impossible here (sync() and syncfs() cannot be intercepted: {reason})"
    with tempfile.TemporaryDirectory(prefix="capsize-disk-") as path:
        try:
            os.close(open_kernel(path, "capsize-tries"))
        except (OSError, subprocess.SubprocessError) as error:
            return f"FUSE disks are impossible here ({error})"
        finally:
            unmount(path)
    return ""


def _why_no_clock() -> str:
    """Return why libfaketime cannot shift clocks here; "" if it can."""
    if not sys.platform.startswith("linux"):
        return "shifted clocks need Linux; use the docker backend"
    if not any(list(Path("/").glob(f"{path[1:]}/libfaketimeMT.so.1")) for path in FaketimeClock.LIBRARY_FOLDERS):
        return "libfaketime is not installed (Debian: apt-get install libfaketime)"
    return ""


def _why_no_pressure() -> str:
    """Return why CPU and memory cannot be limited here; "" if they can."""
    if not sys.platform.startswith("linux"):
        return "CPU and memory limits need Linux; use the docker backend"
    if os.geteuid() != 0:
        return "CPU and memory limits need root (control groups); run as root, or use the docker backend"
    root = Path(ControlGroup.ROOT)
    two = (root / "cgroup.controllers").exists()
    for folder in [root] if two else [root / "cpu", root / "memory"]:
        if not os.access(folder, os.W_OK):
            return f"CPU and memory limits need a writable {folder}; use the docker backend"
    return ""


def _has_room(folder: Path) -> bool:
    """Return whether the path is short enough for Unix sockets below this folder."""
    return len(os.fsencode(folder)) + SOCKET_NAME_BYTES <= SOCKET_PATH_BYTES


def _writer(pipe: IO[bytes]) -> Callable[[bytes], None]:
    def send(data: bytes) -> None:
        rest = memoryview(data)
        while rest:
            rest = rest[pipe.write(rest) :]

    return send


def _pipe() -> tuple[IO[bytes], IO[bytes]]:
    reading, writing = os.pipe()
    return os.fdopen(reading, "rb"), os.fdopen(writing, "wb", buffering=0)


def _lines(pipe: IO[bytes]) -> Iterator[bytes]:
    with pipe:
        yield from pipe


def _crash_output(log: Path) -> str:
    with contextlib.suppress(OSError, IndexError):
        return log.read_text(errors="replace").strip().splitlines()[-1]
    return "without an error, as after a kill"
