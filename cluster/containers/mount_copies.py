"""Copies files into mounts: the user's configuration, and what jobs and nodes write for each other during the start.

A job sees no node's disk, and nodes do not share one. So files travel as archives: from a job to all others, and from a
node to the containers that wait for it.
"""

import base64
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from capsize.cluster.backends.docker_node import DockerNode
from capsize.cluster.containers.archives import moved, overlaps
from capsize.cluster.containers.container import Container, Mount
from capsize.cluster.containers.launch import launch_settings, launcher, live_path, prepared_path
from capsize.cluster.node import Node
from capsize.errors import AdapterError

PACK_SMALL_FILES = (
    r'cd "$0" && find . -type d -print0 -o -size -1025k -print0 | tar -c --null --no-recursion -T - | base64'
)
"""Keys and tokens are small. Larger files of a running server are its data."""


@dataclass(frozen=True, slots=True)
class _Written:
    source: str
    archive: bytes
    readers: Sequence[Container]

    def for_mount(self, container: Container, mount: Mount, target: str) -> Iterator[bytes]:
        if container in self.readers and mount.source is not None and overlaps(self.source, mount.source):
            yield moved(self.archive, target, source=self.source, wanted=mount.source)


class MountCopies:
    """The mounts of one cluster and its jobs."""

    def __init__(self, cluster: Mapping[Node, Container], jobs: Sequence[Container]) -> None:
        self._cluster = cluster
        self._all = [*cluster.values(), *jobs]
        self._written: list[_Written] = []

    def contents(self, container: Container, mount: Mount, target: str) -> Iterator[bytes]:
        """Yield the archives that put the files of a mount at `target`."""
        if mount.begins == "copy":
            yield moved(container.files.archive(mount.target), target)
        for written in list(self._written):
            yield from written.for_mount(container, mount, target)

    def install(self, node: Node, container: Container) -> None:
        """Copy the container's configuration to its node, unless an upgrade finds it there."""
        for mount in container.mounts:
            path = prepared_path(node, mount)
            if node.started_with is None or mount.source is None or node.run(["test", "-e", path]).code:
                for archive in self.contents(container, mount, path):
                    _unpack(node, archive)

    def has_readers(self, writer: Container, mount: Mount, readers: Sequence[Container] | None = None) -> bool:
        """Return whether one of `readers`, or any other container, sees what `writer` writes to a mount."""
        others = [other for other in (self._all if readers is None else readers) if other.name != writer.name]
        return not mount.read_only and any(
            overlaps(mount.source, its.source) for other in others for its in other.mounts
        )

    def hand_over(self, mount: Mount, archive: bytes, readers: Sequence[Container] | None = None) -> None:
        """Give the files of a mount to `readers`, or to all. The files on a running node's disk are never replaced."""
        assert mount.source is not None
        written = _Written(mount.source, archive, self._all if readers is None else readers)
        self._written.append(written)
        for node, container in self._cluster.items():
            archives = [
                each for own in container.mounts for each in written.for_mount(container, own, prepared_path(node, own))
            ]
            for each in archives:
                _unpack(node, each)
            if archives and node.started_with is not None:
                done = node.run(launcher(node, "update", launch_settings(node, self._cluster)))
                if done.code:
                    raise AdapterError(f"{node.name}: cannot add files to {mount.source}: {done.err.strip()[-200:]}")

    def take_from_node(self, node: Node, waiting: Sequence[Container]) -> None:
        """Give `waiting` the small files that a running server has in the folders that they share with it."""
        container = self._cluster[node]
        for mount in container.mounts:
            readers = [each for each in waiting if not (mount.is_shared and each in self._cluster.values())]
            if self.has_readers(container, mount, readers):
                packed = node.run(["sh", "-c", PACK_SMALL_FILES, live_path(node, mount)]).out
                if packed:
                    self.hand_over(mount, base64.b64decode(packed), readers)


def _unpack(node: Node, archive: bytes) -> None:
    assert isinstance(node, DockerNode)
    node.engine.put_archive(node.container, "/", archive)
