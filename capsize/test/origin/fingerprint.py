"""A digest of the user's program and its configuration. If it stays the same, clean runs are luck and not a fix.

Paths and times do not count, nor do capsize's own files or the machine's interpreters. So another checkout of the same
code has the same digest, also on another machine.
"""

import contextlib
import hashlib
import inspect
import json
import shlex
import sys
import zipfile
from collections.abc import Iterable, Iterator, Sequence
from functools import lru_cache
from pathlib import Path

from capsize.cluster.cluster import Cluster
from capsize.cluster.loading.declarative import DescribedSystem
from capsize.cluster.node import Node
from capsize.cluster.runs_images import RunsImages
from capsize.cluster.systems.maelstrom import Maelstrom
from capsize.test.origin.program_files import files_below, files_of_command, with_modules

CLUSTER_PACKAGE = Path(inspect.getfile(Cluster)).resolve().parent


def fingerprint_of_cluster(cluster: Cluster, workload: object = None) -> str:
    """Return a digest of what a started cluster runs.

    The user's adapter, client and workload count, too: the fix may be a flag of the server, or be in its client.
    """
    paths = files_of_servers(cluster)
    paths.update(files_of_class(type(workload)))
    texts: list[str] = []
    for system in filter(None, (cluster.system, cluster.then)):
        paths.update(files_of_class(type(system)))
        if isinstance(system, RunsImages):
            texts += system.image_digests()
        elif system.image:  # its tag stays when it is rebuilt
            texts.append(getattr(cluster.backend, "image_id", ""))
        if isinstance(system, DescribedSystem):
            texts.append(json.dumps(system.description, sort_keys=True, default=str))
            client = list(map(str, system.description["client"].get("command", [])))
            paths |= files_of_command(client, system.folder)
    return digest_of((path for path in paths if not _is_launcher(path)), texts)


def files_of_servers(cluster: Cluster) -> set[Path]:
    """Return the files and folders of this machine that the nodes of a started cluster run."""
    paths = {path for node in cluster.nodes for path in node.uploaded}
    if not isinstance(cluster.system, Maelstrom | RunsImages):  # their nodes run a launcher of capsize
        paths.update(path for node in cluster.nodes for path in _files_of_node(node))
    for system in (cluster.system, cluster.then):
        if isinstance(system, Maelstrom):
            paths |= files_of_command(system.argv, Path())
    return paths


def fingerprint_of_command(command: str) -> str:
    """Return a digest of the program that a command line starts in the working directory, such as a driver."""
    return digest_of(files_of_command(shlex.split(command), Path()))


def covers_no_file(fingerprint: str) -> bool:
    """Return whether capsize found no file of a program, so that it cannot see a change."""
    return fingerprint == digest_of([])


def digest_of(paths: Iterable[Path], texts: Sequence[str] = ()) -> str:
    """Return a digest of the contents of files and folders, and of further texts."""
    digests = _digests_of_files(file for path in paths for file in files_below(path))
    return hashlib.sha256(json.dumps([sorted(set(digests)), texts]).encode()).hexdigest()[:12]


def _digests_of_files(files: Iterable[Path]) -> Iterator[str]:
    """Yield the digest of each readable file."""
    for file in files:
        with contextlib.suppress(OSError):
            state = file.stat()
            yield _digest_of_file(file.absolute(), state.st_ctime_ns, state.st_size)


@lru_cache(maxsize=4096)
def _digest_of_file(path: Path, changed_ns: int, size: int) -> str:
    if path.suffix == ".jar":  # each build writes new times into it
        with contextlib.suppress(zipfile.BadZipFile), zipfile.ZipFile(path) as jar:
            return hashlib.sha256(
                repr(sorted((each.filename, each.CRC) for each in jar.infolist())).encode()
            ).hexdigest()
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


def _files_of_node(node: Node) -> Iterator[Path]:
    """Yield the local files that the node's command names, except in the node's folder, which each test makes anew."""
    if node.started_with is not None:
        argv = ["python" if word == node.python else word for word in node.started_with.argv]
        files = files_of_command(argv, Path(node.started_with.cwd or node.root))
        yield from (file for file in files if not file.is_relative_to(node.root))


def files_of_class(own: type) -> Iterator[Path]:
    """Yield the user's files that define a class or its bases, with their modules."""
    for cls in own.__mro__:
        if cls.__module__.partition(".")[0] not in {"capsize", *sys.stdlib_module_names}:
            with contextlib.suppress(TypeError, OSError):
                yield from with_modules(Path(inspect.getfile(cls)))


def _is_launcher(path: Path) -> bool:
    """Return whether capsize uploads this file of its own only to start the server."""
    path = path.resolve()
    return path.is_relative_to(CLUSTER_PACKAGE) and not path.is_relative_to(CLUSTER_PACKAGE / "systems")
