"""A program of the project: how to build and start it, and what its source shows."""

import shlex
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True, slots=True)
class Program:
    """`files`, `start` and `build` are meant for the TOML file; the other paths begin at the project's root."""

    name: str
    source: Path
    """The file or folder with its entry point."""
    kind: str
    files: tuple[str, ...]
    start: tuple[str, ...]
    build: str | None = None
    code: Sequence[Path] = ()
    """The project's source files that it is made of."""
    is_declared: bool = False
    """Whether the build names it as the one to run."""
    is_script: bool = False
    cwd: str | None = None
    note: str | None = None


def installed(path: str) -> str:
    """Return where a node has an entry of `files`."""
    return f"{{install}}/{Path(path).name}"


def in_folder(folder: str, command: str) -> str:
    """Return a shell command that runs `command` in another folder."""
    return f"(cd {shlex.quote(folder)} && {command})"
