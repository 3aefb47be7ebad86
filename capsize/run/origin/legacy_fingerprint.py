"""The fingerprints that release 0.6 computed. Its findings have them, and can be compared with nothing else.

Do not improve this file: if a digest changes, the unchanged program of a stored finding counts as changed.
Copies of containers always do, because their digest included the image of capsize's own nodes.
"""

from __future__ import annotations

import contextlib
import glob
import hashlib
import inspect
import json
import os
import shlex
import shutil
from collections.abc import Iterator, Sequence
from itertools import pairwise
from pathlib import Path

from capsize.cluster.cluster import Cluster
from capsize.cluster.loading.declarative import DescribedSystem
from capsize.cluster.node import Node
from capsize.cluster.system import System
from capsize.run.origin.fingerprint import CLUSTER_PACKAGE, combine_digests, digests_of_files

LAUNCHERS = {
    CLUSTER_PACKAGE / "network" / "attach.py": "d19a6406c364fb765cc1a525f66c5a23ccb7ca081cec81e586f7d450529aef9a",
}
"""capsize's own files that counted, with the digests that they had."""


def legacy_fingerprint_of_cluster(cluster: Cluster) -> str:
    """Return the digest of uploaded files, files in the nodes' commands, the image's name and the adapter."""
    paths = {path for node in cluster.nodes for path in (*node.uploaded, *_files_of_node(node))}
    texts: list[str] = []
    for system in filter(None, (cluster.system, cluster.then)):
        paths.update(_files_of_adapter(system))
        texts.append(system.image or "")
        if isinstance(system, DescribedSystem):
            texts.append(json.dumps(system.description, sort_keys=True, default=str))
    digests: list[str] = []
    for path in paths:
        digests += [LAUNCHERS[path.resolve()]] if path.resolve() in LAUNCHERS else digests_of_files(_files_in(path))
    return combine_digests(digests, texts)


def legacy_fingerprint_of_command(command: str) -> str:
    """Return the digest of the files that a driver's command line names, including its interpreter."""
    files = hashlib.sha256()
    for index, argument in enumerate(shlex.split(command)):
        path = Path((shutil.which(argument) if index == 0 else None) or argument)
        with contextlib.suppress(OSError):  # most arguments are not files
            if path.is_file():
                files.update(path.read_bytes())
    return files.hexdigest()[:12]


def _files_in(path: Path) -> list[Path]:
    below, left_out = path.rglob("*") if path.is_dir() else [path], {"__pycache__", ".git"}
    return [file for file in below if file.is_file() and left_out.isdisjoint(file.relative_to(path).parts)]


def _files_of_node(node: Node) -> Iterator[Path]:
    if node.started_with is not None:
        argv = [word for word in node.started_with.argv if word != node.python]
        paths = _named_files(argv, Path(node.started_with.cwd or node.root))
        yield from (path for path in paths if not path.is_relative_to(node.root))


def _named_files(argv: Sequence[str], folder: Path) -> Iterator[Path]:
    for before, word in pairwise(["", *argv]):
        if before in ("-cp", "-classpath", "--class-path"):
            for part in word.split(os.pathsep):
                yield from (folder / name for name in glob.glob(part, root_dir=folder))  # noqa: PTH207 (absolute, too)
        elif os.path.isfile(folder / word):  # noqa: PTH113 (`Path.is_file` raises for a long name)
            yield folder / word
        elif not before and not word.startswith("python") and (program := shutil.which(word)):
            yield Path(program)


def _files_of_adapter(system: System) -> Iterator[Path]:
    for cls in type(system).__mro__:
        if issubclass(cls, System) and not cls.__module__.startswith("capsize.") and "description" not in vars(cls):
            with contextlib.suppress(TypeError, OSError):
                yield Path(inspect.getfile(cls))
    if isinstance(system, DescribedSystem):
        yield from _named_files([str(word) for word in system.description["client"].get("command", [])], system.folder)
