"""Decides which mounts the nodes really share. Data is never shared, because each node's disk must fail alone."""

import re
from collections.abc import Sequence
from dataclasses import replace

from capsize.cluster.containers.container import Container, Mount

DATA_WORD = re.compile(r"(kv)?(data|database|db|raft|state|store|storage|wal)+(s|dir|logs?)?|[a-z]+(data|db)")
"""A whole word of a path that suggests data: "raft", "datadir" or "rocksdb", but not "restore" or "draft"."""


def with_shared_mounts(nodes: Sequence[Container]) -> list[Container]:
    """Mark the mounts through which nodes pass files to each other, such as tokens or backups."""
    shared: dict[str | None, Mount] = {}
    for source in {mount.source for node in nodes for mount in node.mounts} - {None}:
        users = [(node, mount) for node in nodes for mount in node.mounts if mount.source == source]
        writers = [(node, mount) for node, mount in users if mount.is_data]
        if len({node.name for node, _ in users}) > 1 and writers and not _holds_data(writers):
            shared[source] = writers[0][1]

    def marked(mount: Mount) -> Mount:
        return replace(mount, is_shared=True, begins=shared[mount.source].begins) if mount.source in shared else mount

    return [replace(node, mounts=tuple(map(marked, node.mounts))) for node in nodes]


def _holds_data(writers: Sequence[tuple[Container, Mount]]) -> bool:
    """Return whether the writers each name their own path in the mount, or its path suggests that it has their data."""
    named = [
        frozenset(re.findall(rf"(?<![\w/]){re.escape(mount.target)}/(\S+)", " ".join([*node.argv, *node.env.values()])))
        for node, mount in writers
    ]
    if len(writers) > 1 and all(named) and (len(set(named)) == len(named) or "$" in "".join(named[0])):
        return True
    return any(mount.target == node.cwd or _suggests_data(mount.target) for node, mount in writers)


def _suggests_data(path: str) -> bool:
    words = re.findall(r"[A-Z]?[a-z]+|[A-Z]+(?![a-z])", path)
    return "/lib/" in path or any(DATA_WORD.fullmatch(word.lower()) for word in words)
