"""The manifest of a run: a record of everything that it creates on this machine, for clean-up.

Each run has a JSON file, `<runtime dir>/capsize/<label>.json`. Clean-up kills and removes what is in it, so no other
user may be able to write to the folder. The run's owner is identified by pid, start time, boot and pid namespace: a
reused pid, or the same pid in another container, is not mistaken for it.
"""

import contextlib
import json
import os
import secrets
import stat
import tempfile
import threading
from collections.abc import Generator, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from capsize.cluster.agent.process_table import boot_id, stat_of
from capsize.errors import BackendError

MAX_PID_DIGITS = 9


def runtime_dir() -> Path:
    """Return the folder for new manifests: the first possible one to which only this user can write.

    Raises BackendError if there is none, because clean-up would trust what other users write there.
    """
    refused: list[str] = []
    for folder in _manifest_folders():
        if not os.access(folder.parent, os.W_OK):
            continue
        with contextlib.suppress(OSError):  # for instance a file with this name
            folder.mkdir(mode=0o700, exist_ok=True)
        if ours_alone(folder):
            return folder
        refused.append(str(folder))
    reason = f"other users can write to {' and '.join(refused)}" if refused else "no folder is writable"
    raise BackendError(
        f"there is no safe folder for run manifests ({reason}); "
        "set XDG_RUNTIME_DIR to a folder that only you can write to (chmod 700)"
    )


def _manifest_folders() -> Iterator[Path]:
    """Yield the possible folders for manifests, the best first."""
    user = os.geteuid()
    if given := os.environ.get("XDG_RUNTIME_DIR"):
        yield Path(given) / "capsize"
    yield Path("/run/capsize") if user == 0 else Path(f"/run/user/{user}/capsize")
    yield Path(tempfile.gettempdir()) / f"capsize-user-{user}"
    yield Path(os.path.expanduser("~")) / ".capsize"  # noqa: PTH111 (Path.home raises for a user without one)


def ours_alone(folder: Path) -> bool:
    """Return whether only this user and root can write to the folder or replace it."""
    try:
        status, parent = folder.lstat(), folder.parent.stat()
    except OSError:
        return False
    return (
        stat.S_ISDIR(status.st_mode)
        and status.st_uid == os.geteuid()
        and not status.st_mode & 0o022
        and parent.st_uid in (0, os.geteuid())
        and (not parent.st_mode & 0o022 or bool(parent.st_mode & stat.S_ISVTX))
    )


def pid_namespace() -> str:
    """Return the number of this process's pid namespace; "" if the system has no such namespaces.

    The kernel reuses a number only after every process of the namespace has ended.
    """
    try:
        return str(Path("/proc/self/ns/pid").stat().st_ino)
    except OSError:
        return ""


@dataclass(frozen=True, slots=True)
class ProcessIdentity:
    """Identifies the process that owns a run."""

    pid: int
    start: str
    boot: str
    namespace: str

    @classmethod
    def this(cls) -> ProcessIdentity:
        """Return this process."""
        return cls.of(os.getpid())

    @classmethod
    def of(cls, pid: int) -> ProcessIdentity:
        """Return the process that has this pid now."""
        process = stat_of(pid)
        return cls(pid, process.start if process else "", boot_id(), pid_namespace())

    @classmethod
    def parse(cls, text: object) -> ProcessIdentity | None:
        """Parse the result of `str`; return None for any other value."""
        parts = text.split("/") if isinstance(text, str) else []
        if len(parts) != 4 or not (parts[0].isascii() and parts[0].isdecimal() and len(parts[0]) <= MAX_PID_DIGITS):
            return None
        return cls(int(parts[0]), parts[1], parts[2], parts[3])

    def __str__(self) -> str:
        return f"{self.pid}/{self.start}/{self.boot}/{self.namespace}"

    def here(self) -> bool:
        """Return whether it belongs to this boot and pid namespace. If not, we cannot know whether it is alive."""
        return (self.boot, self.namespace) == (boot_id(), pid_namespace())

    def alive(self) -> bool:
        """Return whether the process is running here."""
        if not self.here():
            return False
        process = stat_of(self.pid)
        if process is None:
            return _hidden(self.pid)
        return process.start == self.start and process.state not in "ZX"

    def dead(self) -> bool:
        """Return whether the process has certainly ended."""
        return self.here() and not self.alive()


def marks_of(label: str) -> dict[str, str]:
    """Return the variables by which `cleanup` finds the processes of a run that belongs to this process."""
    return {"CAPSIZE_RUN": label, "CAPSIZE_OWNER": str(ProcessIdentity.this())}


def _hidden(pid: int) -> bool:
    """Return whether a process exists that /proc hides, because it belongs to another user (hidepid)."""
    try:
        os.kill(pid, 0)
    except OSError as error:
        return isinstance(error, PermissionError)
    return False


@dataclass(slots=True)
class RunManifest:
    """`things` are {"kind": "process" | "folder" | "loop" | "network" | "container" | "port" | "host", …}."""

    label: str
    owner: ProcessIdentity
    things: list[dict[str, Any]] = field(default_factory=list[dict[str, Any]])
    ended: bool = False
    """Whether the run has ended, so that clean-up may remove its leftovers although the owner is alive."""
    folder: Path = field(default_factory=runtime_dir)
    lock: threading.Lock = field(default_factory=threading.Lock, repr=False, compare=False)

    @property
    def path(self) -> Path:
        return self.folder / f"{self.label}.json"

    @classmethod
    def open(cls, label: str) -> RunManifest:
        """Create the manifest file of a new run of this process."""
        manifest = cls(label, ProcessIdentity.this())
        manifest.write()
        return manifest

    @classmethod
    def load(cls, path: Path) -> RunManifest:
        """Read a manifest; raises ValueError or OSError if it is not valid."""
        read = json.loads(path.read_text())
        owner = ProcessIdentity.parse(read["owner"])
        if owner is None:
            raise ValueError(f"{path}: no owner")
        return cls(path.stem, owner, list(read["things"]), bool(read.get("ended")), path.parent)

    def record(self, kind: str, **facts: Any) -> None:
        """Record one thing in the file."""
        with self.lock:
            self.things.append({"kind": kind, **facts})
            self.write()

    def record_process(self, pid: int) -> None:
        """Write down a process by pid and start time."""
        self.record("process", pid=pid, start=ProcessIdentity.of(pid).start)

    def all(self, kind: str) -> list[dict[str, Any]]:
        """Return the things of one kind, in the order of their creation."""
        return [thing for thing in self.things if thing["kind"] == kind]

    def write(self) -> None:
        fresh = self.path.with_suffix(".new")
        facts = {"label": self.label, "owner": str(self.owner), "ended": self.ended, "things": self.things}
        fresh.write_text(json.dumps(facts))
        fresh.replace(self.path)

    def end(self) -> None:
        """Record that the run has ended, so that clean-up may remove its leftovers."""
        self.ended = True
        self.write()

    def close(self) -> None:
        """Delete the manifest, after everything was removed."""
        self.path.unlink(missing_ok=True)


@contextlib.contextmanager
def temporary_folder(purpose: str, parent: Path | None = None) -> Generator[Path]:
    """Provide a temporary folder that `cleanup` removes if this process is killed."""
    manifest = RunManifest.open(f"{purpose}-{os.getpid()}-{secrets.token_hex(4)}")
    try:
        with TemporaryDirectory(prefix=f"capsize-{manifest.label}-", dir=parent) as folder:
            manifest.record("folder", path=folder)
            yield Path(folder)
    finally:
        manifest.close()


def run_manifests() -> list[RunManifest]:
    """Return all readable manifests of this user on this machine."""
    manifests: list[RunManifest] = []
    for folder in filter(ours_alone, dict.fromkeys(_manifest_folders())):
        for path in sorted(folder.glob("*.json")):
            with contextlib.suppress(OSError, ValueError, KeyError, TypeError):
                manifests.append(RunManifest.load(path))
    return manifests
