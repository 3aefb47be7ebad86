"""Builds the drivers of Raft libraries, which simulate a system's library alone (docs/how-to/simulate-a-library.md).

An adapter returns one from `System.library`. The sources are in systems/drivers/.
"""

import hashlib
import os
import re
import shlex
import shutil
import subprocess
from collections.abc import Iterable
from pathlib import Path

from capsize.cluster.fetch.cache import fetch, once
from capsize.cluster.fetch.debian import libraries_from_debian
from capsize.cluster.fetch.platforms import fetching_for_this_machine
from capsize.cluster.fetch.toolchains import BUILD_TIMEOUT_S, go_command, go_environment
from capsize.cluster.fetch.versions import is_release
from capsize.errors import AdapterError

DRIVERS = Path(__file__).parent / "systems" / "drivers"
ETCD_RAFT = re.compile(r"^\tdep\tgo\.etcd\.io/(?:etcd/)?raft/v3\tv(\S+).*(?:\n\t=>\t([^\t\n]+)\t(\S*))?", re.MULTILINE)
"""A line of `go version -m`, perhaps with the module that replaces it."""


def etcd_raft(server: Path, *, instead: str = "", released: bool = False) -> str:
    """Return the command that simulates the version of etcd's raft with which the Go program `server` was built.

    `instead` is another release of the library, or a folder with its source. If the program was built with a folder, so
    is the driver. That of a `released` server has the release of the library.

    Raises AdapterError with one line if the folder is gone, or the driver cannot be built.
    """
    if is_release(instead):
        return _etcd_raft(instead, "")
    done = subprocess.run([go_command(), "version", "-m", server], capture_output=True, text=True, check=False)
    used = ETCD_RAFT.search(done.stdout)
    if used is None:
        raise AdapterError(f"{server} does not say which version of etcd's raft it was built with")
    release, module, version = used.groups(default="")
    if instead:
        return _etcd_raft(release, str(Path(instead).expanduser().absolute()))
    if not module or version.startswith("v"):
        return _etcd_raft(release, module and f"{module}@{version}")
    return _etcd_raft(release, "" if released else str(_source(module, server)))


def _source(folder: str, server: Path) -> Path:
    """Return the folder with the library's source that `server` was built with.

    A relative one is that of the build, which began in the program's folder, near it, or in the working directory.
    """
    for start in (server.absolute().parent, Path.cwd()):
        path = (start / folder).resolve()
        if (path / "go.mod").is_file():
            return path
    gone = f"{server} was built with etcd's raft in the folder {folder}, which is gone"
    raise AdapterError(f"{gone}; name its source with --opt raft=FOLDER, or its release with --opt raft=RELEASE")


def _etcd_raft(release: str, other: str) -> str:
    """Build the driver for a release of the library; `other` replaces its code: a folder, or module@version."""

    def build(work: Path) -> None:
        go = Path(shutil.which(go_command()) or go_command()).parent
        env = {**go_environment(go / "go"), "PATH": f"{go}{os.pathsep}{os.environ.get('PATH', '')}"}
        script = DRIVERS / "etcd-raft-releases" / "make"
        argv: list[str | Path] = ["sh", script, release, work / "driver", *([other] if other else [])]
        fetch(argv, f"etcd's raft {release}", env=env, timeout_s=BUILD_TIMEOUT_S)

    folders = [DRIVERS / "etcd-raft", DRIVERS / "etcd-raft-releases"]
    if Path(other).is_absolute():
        folders.append(Path(other))
    return shlex.quote(str(once(f"go/etcd-raft-{release}-{_fingerprint(folders)}", build) / "driver"))


def canonical_raft() -> str:
    """Return the command that simulates Debian's libraft, the library of dqlite."""

    def build(work: Path) -> None:
        for program in ("cc", "make", "apt-get", "dpkg"):
            if shutil.which(program) is None:
                raise AdapterError(f"cannot build dqlite's libraft: this machine has no {program}")
        variables = [f"LIBRARY={work / 'library'}", f"DRIVER={work / 'driver'}"]
        fetch(
            ["make", "-s", "-C", DRIVERS / "canonical-raft", *variables], "dqlite's libraft", timeout_s=BUILD_TIMEOUT_S
        )

    folder = once(f"debian/libraft-{_fingerprint([DRIVERS / 'canonical-raft'])}", build)
    with fetching_for_this_machine():
        libraries = f"LD_LIBRARY_PATH={libraries_from_debian('go-dqlite')}"
    return shlex.join(["env", libraries, str(folder / "driver")])


def _fingerprint(folders: Iterable[Path]) -> str:
    """Return a hash of the sources in these folders, so that a changed driver is built again."""
    digest = hashlib.sha256()
    for folder in folders:
        for path in sorted(folder.rglob("*")):
            if path.is_file() and (path.suffix in (".go", ".mod", ".c", ".h") or path.name in ("make", "Makefile")):
                digest.update(path.read_bytes())
    return digest.hexdigest()[:12]
