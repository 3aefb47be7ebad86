"""Finds what two clusters of a system would share. Side by side they would disturb each other: a false alarm."""

from __future__ import annotations

import os
import stat
import sys
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import psutil

from capsize.cluster.backends.run_manifest import RunManifest
from capsize.cluster.loading.find import load
from capsize.config import RunConfig

NOT_FILES = ("/dev/", "/proc/", "/sys/", "/memfd:")
REMOTE_CONTROLS = ("docker", "podman", "kubectl", "ssh")
"""A node's command that runs one of these has its server where capsize cannot see it."""


def declared_resource(config: RunConfig) -> str | None:
    """Return what all clusters with this config use, as far as it shows without a run."""
    if config.ssh.nodes_file:
        return "the hosts of --nodes-file"
    if load(config.system).node_names:
        return "the same containers"
    return None


def foreign_resources(run: RunManifest) -> set[str]:
    """Return what a running cluster uses now, although capsize did not assign it: ports, and files for writing."""
    if run.all("container") or run.all("network"):  # containers have their own ports and files
        is_here = sys.platform == "linux" and os.environ.get("DOCKER_HOST", "unix:").startswith("unix:")
        return set() if is_here else {"an engine whose load capsize cannot measure"}
    ports = {thing["number"] for thing in run.all("port")}
    folders = tuple(os.path.realpath(thing["path"]) for thing in run.all("folder"))
    resources: set[str] = set()
    for process in _processes_of_nodes(run):
        with suppress(psutil.Error, OSError):
            listening = {each.laddr[1] for each in process.net_connections("tcp") if each.status == psutil.CONN_LISTEN}
            resources.update(f"port {port}" for port in listening - ports)
            if process.name() in REMOTE_CONTROLS:
                resources.add(f"servers behind `{process.name()}`")
            resources.update(path for path in _written_files(process.pid) if not path.startswith(folders + NOT_FILES))
    return resources


def _processes_of_nodes(run: RunManifest) -> Iterator[psutil.Process]:
    """Yield what the agents have started."""
    for thing in run.all("process"):
        with suppress(psutil.Error):
            yield from psutil.Process(thing["pid"]).children(recursive=True)


def _written_files(pid: int) -> Iterator[str]:
    """Yield the files that a process has open for writing. psutil would ask their disk, which a fault may stall."""
    for link in Path(f"/proc/{pid}/fd").iterdir():
        with suppress(OSError):
            if link.lstat().st_mode & stat.S_IWUSR and (target := link.readlink()).is_absolute():
                yield str(target)
