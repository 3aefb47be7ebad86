"""Runs the `build` of a TOML file, and keeps its `files`: the next build may remove them while a run uploads them."""

import contextlib
import hashlib
import os
import select
import shutil
import subprocess
from collections.abc import Sequence
from pathlib import Path

from capsize.cluster.fetch.builds import digest, locked, run_build


def build_files(line: str, folder: Path, files: Sequence[Path], client: Sequence[str], store: Path) -> list[Path]:
    """Run the shell command `line` in `folder`, unless `store` has its result; return the copies of `files` there.

    The command `client`, and a server without `files`, run in `folder` itself. So the build is repeated if one with
    another setting has replaced them.
    """
    kept, last = store / digest([folder, line, files]), store / f"{digest(folder)}.last"
    built_client = kept / "client"
    copies = [kept / str(number) / path.name for number, path in enumerate(files)]
    with locked(folder):
        is_first = not built_client.exists()
        if is_first or (
            last.read_text() != line and not (files and built_client.read_text() == _named(client, folder))
        ):
            last.write_text("")
            run_build("`build`", ["/bin/sh", "-c", line], folder, stdin=_piped_input())
            last.write_text(line)
            if is_first:
                shutil.rmtree(kept, ignore_errors=True)
                kept.mkdir()
                for path, copy in zip(files, copies, strict=True):
                    if path.exists() and not folder.is_relative_to(path.resolve()):  # not a whole checkout
                        _copy(path, copy)
            built_client.write_text(_named(client, folder))
    return [copy if copy.exists() else path for path, copy in zip(files, copies, strict=True)]


def _piped_input() -> int:
    """Return capsize's stdin if input waits there, as after `echo y |`. Otherwise a question would hang unseen."""
    with contextlib.suppress(OSError, ValueError):
        if not os.isatty(0) and select.select([0], [], [], 0)[0]:
            return 0
    return subprocess.DEVNULL


def _copy(source: Path, target: Path) -> None:
    target.parent.mkdir()
    if source.is_dir():
        shutil.copytree(source, target, symlinks=True, ignore=_special_files)
    elif source.is_file():
        shutil.copy2(source, target)


def _special_files(folder: str, names: Sequence[str]) -> list[str]:
    """Return the sockets, pipes and devices among these files: they cannot be copied."""
    paths = (Path(folder, name) for name in names)
    return [path.name for path in paths if not (path.is_symlink() or path.is_dir() or path.is_file())]


def _named(command: Sequence[str], folder: Path) -> str:
    """Return a digest of the files that a command names, also as a class path or a Java class."""
    names = [name for word in command for part in word.split(os.pathsep) for name in (part, f"{part}.class")]
    paths = [folder / name for name in names if os.path.isfile(folder / name)]  # noqa: PTH113 (a word may be too long)
    return digest([hashlib.sha256(path.read_bytes()).hexdigest() for path in paths])
