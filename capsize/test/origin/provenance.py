"""The code and the machine that a run used."""

import platform
import shlex
import sys
from functools import cache
from importlib.metadata import PackageNotFoundError, version
from pathlib import Path
from typing import Any

from capsize.cluster.loading.declarative import DescribedSystem
from capsize.cluster.system import System
from capsize.test.origin.checkout import ask_git
from capsize.version import __version__

LIBRARIES = ("docker", "networkx", "numba", "numpy")


def product(system: System) -> str:
    """Return what is tested: "etcd 3.7.4", also for an adapter that extends the one of etcd."""
    bases = (cls for cls in type(system).__mro__ if issubclass(cls, System))
    own = (cls.name for cls in bases if cls.__module__.startswith("capsize.cluster.systems."))
    return f"{next(own, system.name)} {getattr(system, 'version', '')}".strip()


def tested_program(system: System) -> dict[str, str | None] | None:
    """Return the source, release and hash of the program that `prepare` has fetched; None if the adapter is silent."""
    program = system.provenance
    if program is None:
        return None
    return {"source": program.source, "release": program.release, "sha256": program.sha256()}


def users_program(system: System) -> dict[str, str] | None:
    """Return the user's program that sends the operations, and the known system whose clients could do so, or ""."""
    client: dict[str, Any] = system.description["client"] if isinstance(system, DescribedSystem) else {}
    if "command" not in client:
        return None
    return {"command": shlex.join(client["command"]), "known": str(client.get("system", ""))}


def origin() -> dict[str, Any]:
    """Return versions, machine, commit and working directory for run.json; unknown ones are None."""
    return {**_installation(), "directory": str(Path.cwd())}


@cache
def _installation() -> dict[str, Any]:
    versions: dict[str, str | None] = {"capsize": __version__, "python": sys.version.split()[0]}
    for name in LIBRARIES:
        try:
            versions[name] = version(name)
        except PackageNotFoundError:
            versions[name] = None
    return {
        "versions": versions,
        "kernel": platform.release(),
        "machine": platform.machine(),
        "commit": commit(),
    }


def commit() -> str | None:
    """Return the commit of this checkout, with "+" if files were changed; None if capsize is installed."""
    root = Path(__file__).resolve().parents[3]
    if not (root / ".git").exists():
        return None
    return ask_git(root, "describe", "--always", "--abbrev=12", "--dirty=+", "--exclude=*")
