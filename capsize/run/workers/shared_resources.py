"""Finds what two clusters of a system would share. Side by side they would disturb each other: a false alarm."""

import os
import re
import socket
import stat
from collections.abc import Iterator
from contextlib import closing, suppress
from functools import cache
from itertools import islice
from pathlib import Path

import psutil

from capsize.cluster.agent.process_table import open_paths
from capsize.cluster.backends.run_manifest import RunManifest
from capsize.cluster.loading.find import load
from capsize.cluster.network.connections import LISTEN, list_tcp_sockets
from capsize.cluster.protocols.process_tree import descendants_of
from capsize.config import RunConfig
from capsize.errors import BackendError
from capsize.history.store import LATEST

NOT_FILES = ("/dev/", "/proc/", "/sys/", "/memfd:")
REMOTE_CONTROLS = ("docker", "podman", "kubectl", "ssh")
"""A node's command that runs one of these has its server where capsize cannot see it."""
ABSOLUTE_PATH = re.compile(r"(?<![\w./}])(?:/[\w.+@-]+){2,}")
UNMEASURED = "an engine whose load capsize cannot measure"
MAX_TEXT_BYTES = 1 << 16
MAX_ENTRIES = 500
"""How much of a folder is searched for changed files."""


def declared_resource(config: RunConfig) -> str | None:
    """Return what all clusters with this config use, as far as it shows without a run."""
    if config.ssh.nodes_file:
        return "the hosts of --nodes-file"
    if load(config.system).node_names:
        return "the same containers"
    return None


def foreign_resources(run: RunManifest) -> set[str] | None:
    """Return what a cluster uses now, although capsize did not assign it: ports, sockets, written files.

    Returns None if none of its servers runs.
    """
    if run.all("container") or run.all("network"):  # containers have their own ports and files
        from capsize.cluster.backends.docker_engine import engine_address

        return set() if _is_engine_here(engine_address()) else {UNMEASURED}
    ports = {thing["number"] for thing in run.all("port")}
    folders = tuple(os.path.realpath(thing["path"]) for thing in run.all("folder"))
    resources: set[str] = set()
    if not (processes := descendants_of({thing["pid"] for thing in run.all("process")})):
        return None
    listeners: dict[str, int] = {}
    with suppress(OSError):  # then psutil finds them
        listeners = {f"socket:[{each.inode}]": each.local.port for each in list_tcp_sockets(LISTEN)}
    for process in processes:
        with suppress(psutil.Error, OSError):
            held = {listeners[path] for path in open_paths(process.pid) if path in listeners}
            resources.update(f"port {port}" for port in held - ports)
            for each in process.net_connections("udp" if listeners else "inet"):  # psutil reads all TCP sockets anew
                is_bound = each.status == psutil.CONN_LISTEN or (each.type == socket.SOCK_DGRAM and not each.raddr)
                if is_bound and each.laddr and each.laddr[1] not in ports:
                    resources.add(f"port {each.laddr[1]}")
            if process.name() in REMOTE_CONTROLS:
                resources.add(f"servers behind `{process.name()}`")
            sockets = [
                name for each in process.net_connections("unix") if (name := str(each.laddr)).startswith(("/", "@"))
            ]
            paths = [*sockets, *_written_files(process.pid), *_changed_files(process, folders)]
            resources.update(path for path in paths if not path.startswith(folders + NOT_FILES))
    return resources


@cache
def _is_engine_here(address: str) -> bool:
    """Return whether the engine runs on this kernel. The local socket of Docker Desktop leads into a VM."""
    from capsize.cluster.backends.docker_engine import connect, docker_errors

    with suppress(BackendError), docker_errors("the engine did not describe itself"):
        if address.startswith("unix:"):
            with closing(connect()) as client:
                return bool(client.info().get("KernelVersion") == os.uname().release)
    return False


def _changed_files(process: psutil.Process, folders: tuple[str, ...]) -> Iterator[str]:
    """Yield the files that have changed since a server started, at the paths in its configuration.

    No sample sees a file open that is only written for a moment, or replaced by a rename.
    """
    own = set(_written_files(os.getpid()))
    for named in _named_paths(process, folders):
        if not f"{named}/".startswith(folders + NOT_FILES):
            for path in islice(_files_at(Path(named), folders), MAX_ENTRIES):
                with suppress(OSError):
                    status = path.lstat()
                    if (
                        stat.S_ISREG(status.st_mode)
                        and status.st_mtime > process.create_time()
                        and str(path) not in own
                    ):
                        yield str(path)


def _named_paths(process: psutil.Process, folders: tuple[str, ...]) -> set[str]:
    """Return a server's working directory, and the paths in its arguments, own variables, script and configuration."""
    environment = process.environ()
    if "CAPSIZE_SYSTEM" not in environment:  # a helper of the agent
        return set()
    words = [*process.cmdline(), *(value for name, value in environment.items() if os.environ.get(name) != value)]
    paths = set(ABSOLUTE_PATH.findall(" ".join(words)))
    for installed in [path for path in paths if path.startswith(folders) and "/install/" in path]:
        with suppress(OSError), Path(installed).open("rb") as file:
            if b"\0" not in (text := file.read(MAX_TEXT_BYTES)):
                paths.update(ABSOLUTE_PATH.findall(text.decode(errors="replace")))
    return {*paths, process.cwd()}


def _files_at(path: Path, folders: tuple[str, ...]) -> Iterator[Path]:
    """Yield a path and the files below it, without those of capsize's runs. Of "/", only its own files count."""
    yield path
    for parent, children, names in os.walk(path):
        if parent.startswith(folders) or LATEST in children:
            children.clear()
            continue
        children[:] = [name for name in children if parent != "/" and not name.startswith((".", "capsize-"))]
        yield from (Path(parent, name) for name in (*names, *children))


def _written_files(pid: int) -> Iterator[str]:
    """Yield the files that a process has open for writing. psutil would ask their disk, which a fault may stall."""
    for link in Path(f"/proc/{pid}/fd").glob("*"):  # macOS has no such folder
        with suppress(OSError):
            if link.lstat().st_mode & stat.S_IWUSR and (target := link.readlink()).is_absolute():
                yield str(target)
