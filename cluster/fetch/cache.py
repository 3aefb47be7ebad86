"""The cache of downloaded and built files on the controller, and the commands that fill it."""

import contextlib
import fcntl
import hashlib
import os
import shutil
import stat
import subprocess
import threading
from collections.abc import Callable, Generator, Mapping, Sequence
from pathlib import Path

from capsize.cluster.fetch.announce import announced
from capsize.errors import AdapterError

FETCH_TIMEOUT_S = 300.0
_ONE_AT_A_TIME = threading.RLock()
"""Five nodes that install in parallel must download only once. Reentrant, because a build may download a compiler."""
PROGRESS = ("go: downloading", "go: added", "go: upgraded", "go: finding", "npm notice", "npm warn")
"""How progress lines of package clients begin, as opposed to errors."""
OFFLINE = " (is this machine offline? You can use a path or a URL instead)"


def cache_dir() -> Path:
    """Return the folder for downloaded files: $XDG_CACHE_HOME/capsize, or ~/.cache/capsize."""
    parent = os.environ.get("XDG_CACHE_HOME")
    return (Path(parent) if parent else Path.home() / ".cache") / "capsize"


def once(name: str, fill: Callable[[Path], None], *, doing: str | None = None) -> Path:
    """Return the cache folder `name`. The first time, `fill` creates its contents; if it fails, there is no folder.

    `doing` describes `fill` to the user.
    """
    target = cache_dir() / name
    doing = doing or DOING.get(target.parent.name, "making {}").format(target.name)
    with _ONE_AT_A_TIME:
        if not target.is_dir():
            _fill(target, fill, f"{doing}, this time only")
    return target


def is_cached(name: str) -> bool:
    """Return whether `once` would return the folder `name` without filling it."""
    return (cache_dir() / name).is_dir()


def _fill(target: Path, fill: Callable[[Path], None], doing: str) -> None:
    key = hashlib.sha256(str(target).encode()).hexdigest()[:16]
    work = target.with_name(f"new-{key}")
    with announced(doing), _locked(key, target.parent):
        if target.is_dir():  # another process has filled it meanwhile
            return
        shutil.rmtree(work, ignore_errors=True)  # of a process that was killed
        try:
            work.mkdir(mode=0o700)
            fill(work)
            work.rename(target)
        except OSError as error:
            raise AdapterError(f"cannot fill {target}: {error}") from None
        finally:
            shutil.rmtree(work, ignore_errors=True)


@contextlib.contextmanager
def _locked(key: str, parent: Path) -> Generator[None]:
    """Create the folder `parent`, and wait until no other process holds the lock `key`: one build serves all."""
    locks = cache_dir() / "locks"
    try:
        parent.mkdir(parents=True, exist_ok=True)
        locks.mkdir(exist_ok=True)
        file = (locks / key).open("w")
    except OSError as error:
        raise AdapterError(f"cannot write to the cache {parent}: {error.strerror}; set XDG_CACHE_HOME") from None
    with file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield


DOING: Mapping[str, str] = {
    "debian": "fetching {} from Debian", "go": "building {} from its Go module",
    "maven": "fetching {} from Maven", "npm": "fetching {} from npm", "path": "unpacking {}",
    "pypi": "fetching {} from PyPI", "url": "fetching {}", "wasm": "compiling {}",
}  # fmt: skip
"""Folder of the cache -> what is done to fill a folder in it."""


class FetchError(AdapterError):
    """One source cannot deliver a file; another source may. `reason` is the part of the message without advice."""

    def __init__(self, what: str, reason: str, advice: str = "") -> None:
        super().__init__(f"cannot fetch {what}: {reason}{advice}")
        self.what, self.reason, self.advice = what, reason, advice

    def __reduce__(self) -> tuple[type[FetchError], tuple[str, str, str]]:  # workers of a hunt send errors back
        return type(self), (self.what, self.reason, self.advice)


def fetch(
    argv: Sequence[str | Path],
    what: str,
    *,
    cwd: Path | None = None,
    env: Mapping[str, str] | None = None,
    timeout_s: float = FETCH_TIMEOUT_S,
) -> None:
    """Run a package client or a build, with `env` added to this process's environment.

    Raises FetchError with the first error line if it fails; `what` names the thing to fetch.
    """
    command, environment = list(map(str, argv)), {**os.environ, **(env or {})}
    try:
        done = subprocess.run(
            command,
            capture_output=True,
            text=True,
            timeout=timeout_s,
            cwd=cwd,
            env=environment,
            check=False,
            errors="replace",
        )
    except subprocess.TimeoutExpired:
        raise FetchError(what, f"it took longer than {timeout_s:g} s") from None
    if done.returncode:
        raise FetchError(what, first_error(done.stderr or done.stdout), OFFLINE)


def first_error(output: str) -> str:
    """Return the line of a package client's output that says why it failed."""
    lines = [line for line in output.splitlines() if line.strip() and not line.startswith(PROGRESS)]
    if lines and lines[0].startswith("Traceback"):
        lines = lines[-1:]
    errors = [line for line in lines if line.startswith(("ERROR", "E:", "[ERROR]"))]
    return (errors or lines or ["no reason given"])[0].strip()


def find_member(folder: Path, member: str, origin: str) -> Path:
    """Return the path below `folder` that ends with `member`, and make a file executable."""
    parts = Path(member).parts
    matches = [path for path in sorted(folder.rglob(parts[-1])) if path.parts[-len(parts) :] == parts]
    matches.sort(key=lambda path: (not path.is_file(), len(path.parts)))
    if not matches:
        raise AdapterError(f"{origin} does not contain {member}")
    if matches[0].is_file() and not os.access(matches[0], os.X_OK):
        matches[0].chmod(matches[0].stat().st_mode | stat.S_IXUSR)
    return matches[0]
