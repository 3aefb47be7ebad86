"""What an agent reports about its node. `protocol` carries these records to the controller."""

from __future__ import annotations

from typing import Any, Literal, NamedTuple


class ProcessState(NamedTuple):
    """The system's main process on a node; `state` is its letter in `ps`: "S", "T", "D" …"""

    alive: bool
    pid: int | None = None
    state: str | None = None
    code: int | None = None
    """The exit code after the end, negative for a signal; None if unknown."""
    open_ports: tuple[int, ...] = ()
    """The node's ports, if the system is dead or stopped, but another process still listens on all of them."""

    @property
    def stopped(self) -> bool:
        """Whether a signal or a debugger has stopped the process."""
        return self.state in ("T", "t")


class Listener(NamedTuple):
    """A TCP socket that listens."""

    host: str
    port: int
    inode: int

    def accepts(self, host: str) -> bool:
        """Return whether a connection to this address of the host reaches the socket."""
        return self.host in (host, "0.0.0.0", "::")

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


class DiskProbe(NamedTuple):
    """The result of writing and syncing a new file on the data disk; `error` explains "failed"."""

    outcome: Literal["done", "stalled", "failed"]
    elapsed_ms: float
    error: str = ""


class ReachedPoint(NamedTuple):
    """The crash point at which a disk stands still for a fault, and the server's last file operations up to there."""

    fault: int
    point: str
    operations: list[str]


class HeldOperation(NamedTuple):
    """A file operation that a hold has delayed: its `point` has the kind of file, and `operation` the path."""

    point: str
    operation: str
    is_waiting: bool


class PowerCut(NamedTuple):
    """The confirmed steps of a power failure. With `--disk fuse`, also the lost data (`disk/power_loss.py`)."""

    steps: tuple[str, ...]
    lost: dict[str, Any] | None = None


class Damage(NamedTuple):
    """Damage to a file in the data directory, with everything that is needed to undo it."""

    how: str
    """"torn" (the rest of an interrupted write), "flip" (one bit) or "cut" (bytes removed from the end)."""
    file: str
    """Path below the data directory."""
    offset: int
    bytes: int
    size: int
    """Size of the file before the damage; `after` is the size after it."""
    after: int
    bit: int
    mark: int
    """A checksum of the bytes around `offset` after the damage."""
    traces: dict[str, int]
    """Path of a trace -> its size at the time of the damage."""


class ClockReading(NamedTuple):
    """The clock of the system, compared with the host's; `offset_s` is the difference."""

    offset_s: float
    rate: float
    """The measured speed of the clock; 1 is normal."""
    preloaded: bool
    """Whether all processes of the system have this clock and, as far as that can be seen, one has read it."""
    steps: int = 0
    """The number of jumps by more than 50 ms during the measurement."""


def count_steps(offsets_s: list[float]) -> int:
    """Return `ClockReading.steps` for a series of offsets."""
    return sum(abs(offsets_s[index] - offsets_s[index - 1]) > 0.05 for index in range(1, len(offsets_s)))


class Limits(NamedTuple):
    """The limits that a node's kernel applies; None means no limit."""

    cpus: float | None
    memory_bytes: int | None
    memory_used: int | None = None
