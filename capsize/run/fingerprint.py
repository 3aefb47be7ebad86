"""A digest of the program that a run tests. If it stays the same, clean runs are luck and not a repair."""

from __future__ import annotations

import contextlib
import glob
import hashlib
import inspect
import json
import os
import shutil
import zipfile
from collections.abc import Iterable, Iterator, Sequence
from functools import lru_cache
from itertools import pairwise
from pathlib import Path

from capsize.cluster.cluster import Cluster
from capsize.cluster.loading.declarative import DescribedSystem
from capsize.cluster.node import Node
from capsize.cluster.system import System

BY_PRODUCTS = frozenset({"__pycache__", ".git"})
CLASS_PATH = ("-cp", "-classpath", "--class-path")


def fingerprint_of_cluster(cluster: Cluster) -> str:
    """Return a digest of what a started cluster runs: uploaded files, files in its commands, image and adapter.

    Paths and times do not count, so another checkout of the same code has the same digest.
    """
    files = {path for node in cluster.nodes for path in (*node.uploaded, *_files_of_command(node))}
    texts: list[str] = []
    for system in filter(None, (cluster.system, cluster.then)):
        files.update(_files_of_adapter(system))
        texts.append(system.image or "")
        if isinstance(system, DescribedSystem):
            texts.append(json.dumps(system.description, sort_keys=True, default=str))
    return digest_of(files, texts)


def digest_of(paths: Iterable[Path], texts: Sequence[str] = ()) -> str:
    """Return a digest of the contents of files and folders, and of further texts. Unreadable files are left out."""
    digests: set[str] = set()
    for path in paths:
        for file in _files_in(path):
            with contextlib.suppress(OSError):
                state = file.stat()
                digests.add(_digest_of_file(file.absolute(), state.st_ctime_ns, state.st_size))
    return hashlib.sha256(json.dumps([sorted(digests), texts]).encode()).hexdigest()[:12]


def _files_in(path: Path) -> list[Path]:
    below = path.rglob("*") if path.is_dir() else [path]
    return [file for file in below if file.is_file() and BY_PRODUCTS.isdisjoint(file.relative_to(path).parts)]


@lru_cache(maxsize=4096)
def _digest_of_file(path: Path, changed_ns: int, size: int) -> str:
    if path.suffix == ".jar":  # each build writes new times into it
        with contextlib.suppress(zipfile.BadZipFile), zipfile.ZipFile(path) as jar:
            return hashlib.sha256(
                repr(sorted((each.filename, each.CRC) for each in jar.infolist())).encode()
            ).hexdigest()
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


def _files_of_command(node: Node) -> Iterator[Path]:
    """Yield the files of this machine that the node's command names. Those in its own folder change with each run."""
    if node.started_with is None:
        return
    argv = [word for word in node.started_with.argv if word != node.python]
    for path in named_files(argv, Path(node.started_with.cwd or node.root)):
        if not path.is_relative_to(node.root):
            yield path


def named_files(argv: Sequence[str], folder: Path) -> Iterator[Path]:
    """Yield the files that a command line names, if it starts in `folder`; for Java, its whole class path."""
    for before, word in pairwise(["", *argv]):
        if before in CLASS_PATH:
            for part in word.split(os.pathsep):
                yield from (folder / name for name in glob.glob(part, root_dir=folder))  # noqa: PTH207 (absolute, too)
        elif os.path.isfile(folder / word):  # noqa: PTH113 (`Path.is_file` raises for a long name)
            yield folder / word
        elif not before and not word.startswith("python") and (program := shutil.which(word)):
            yield Path(program)


def _files_of_adapter(system: System) -> Iterator[Path]:
    """Yield the user's adapter and client program: the repair may be a flag of the server, or in its client."""
    for cls in type(system).__mro__:
        if issubclass(cls, System) and not cls.__module__.startswith("capsize.") and "description" not in vars(cls):
            with contextlib.suppress(TypeError, OSError):
                yield Path(inspect.getfile(cls))
    if isinstance(system, DescribedSystem):
        yield from named_files([str(word) for word in system.description["client"].get("command", [])], system.folder)
