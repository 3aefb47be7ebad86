"""Finds out whether libfaketime works with a program of an image. The answer is cached, as images never change."""

import posixpath
import tempfile
from pathlib import Path
from typing import Any

from capsize.cluster.agent.clocks.programs import why_not_preloaded
from capsize.cluster.containers.container import Container
from capsize.cluster.fetch.builds import digest, locked
from capsize.cluster.fetch.cache import cache_dir
from capsize.cluster.fetch.images import USUAL_PATH, copy_file, temporary_container

LIBRARY_FOLDERS = ("/lib/x86_64-linux-gnu", "/lib/aarch64-linux-gnu", "/lib64", "/usr/lib")
GLIBC = "2.34"
"""What the libfaketime of `PORTABLE_BASE` needs."""


def why_no_clock(container: Container) -> str:
    """Return why libfaketime cannot shift the server's clock; "" if it can, or before `examine_clock`."""
    answer = _answer_file(container)
    return answer.read_text() if answer.exists() else ""


def examine_clock(api: Any, container: Container) -> None:
    """Look at the C library and the program in the container's image, without running it."""
    answer = _answer_file(container)
    answer.parent.mkdir(parents=True, exist_ok=True)
    with locked(answer.parent):
        if container.image is not None and not answer.exists():
            with temporary_container(api, container.image, ["true"]) as made, tempfile.TemporaryDirectory() as folder:
                answer.write_text(_examine(api, made, container, Path(folder)))


def _examine(api: Any, made: str, container: Container, folder: Path) -> str:
    library = folder / "libc.so.6"
    has_glibc = any(copy_file(api, made, f"{each}/{library.name}", library) for each in LIBRARY_FOLDERS)
    if not has_glibc or f"GLIBC_{GLIBC}\0".encode() not in library.read_bytes():
        return f"its image cannot load libfaketime, which needs glibc {GLIBC} or later"
    for name in _programs(container):
        program = folder / posixpath.basename(name)
        folders = [container.cwd] if "/" in name else container.env.get("PATH", USUAL_PATH).split(":")
        if any(copy_file(api, made, posixpath.join(each, name), program) for each in folders):
            return "" if program.read_bytes().startswith(b"#!") else why_not_preloaded(str(program), "")
    return ""


def _programs(container: Container) -> list[str]:
    return [word for word in (*container.argv[:1], *container.entrypoint[:1]) if not word.startswith("-")]


def _answer_file(container: Container) -> Path:
    return cache_dir() / "image" / "clocks" / digest([container.image, _programs(container)])
