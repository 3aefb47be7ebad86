"""Measures the machine's other work during a measurement, and refuses the figure if the machine was busy.

    with OtherLoad() as load:
        row = measure()
        add_row(path, load.stamp(row))

A busy machine makes runs slower, and lets them reach fewer states. Such a figure describes the machine, not capsize.

Other work is the CPU time of all processes that the benchmark has not started, and the time that a hypervisor took.
The kernel's threads and containers do not count, because they may work for the benchmark. Inside a container, the
processes outside it cannot be seen.
"""

import json
import os
import threading
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Self

import psutil

MAX_SHARE = 0.15
"""The share of all cores that other work may use, on average."""
SAMPLE_S = 2.0
MIN_WINDOW_S = 5.0
"""Shorter measurements count as this long, so that one short burst does not make the machine busy."""
HELPERS = ("kthreadd", "dockerd", "containerd", "conmon")
"""Processes whose names begin like this do not count, nor do their descendants."""


class Busy(SystemExit):
    """The machine had too much other work, so a figure was not stored."""


@dataclass(frozen=True, slots=True)
class Process:
    """A process at one moment. `reaped_s` is the CPU time of its children that have ended."""

    pid: int
    parent: int
    name: str
    cpu_s: float
    reaped_s: float = 0.0

    @property
    def total_s(self) -> float:
        """Its time and that of its ended children. Those of process 1 do not count: they may be our orphaned nodes."""
        return self.cpu_s + (0.0 if self.pid == 1 else self.reaped_s)


def list_processes() -> list[Process]:
    """Return the processes whose times can be read."""
    rows = (process.info for process in psutil.process_iter(["pid", "ppid", "name", "cpu_times"]))
    return [
        Process(row["pid"], row["ppid"], row["name"] or "", sum(row["cpu_times"][:2]), sum(row["cpu_times"][2:4]))
        for row in rows
        if row["cpu_times"] is not None
    ]


def stolen_seconds() -> float:
    """Return the CPU time that the hypervisor has given to other machines."""
    return float(getattr(psutil.cpu_times(), "steal", 0.0))


def descendants(processes: Iterable[Process], roots: Iterable[int]) -> set[int]:
    """Return the ids in `roots`, and those of all processes below them."""
    children: dict[int, list[int]] = {}
    for process in processes:
        children.setdefault(process.parent, []).append(process.pid)
    found, waiting = set[int](), list(roots)
    while waiting:
        pid = waiting.pop()
        found.add(pid)
        waiting += children.pop(pid, [])
    return found


def seconds_between(before: Sequence[Process], after: Sequence[Process]) -> float:
    """Return the CPU time that processes used between two listings.

    The time of a process that has ended moves to its parent. That of an orphan is lost, so it is not subtracted.
    """
    alive = {process.pid for process in after}
    kept = alive | descendants(before, alive - {1})
    earlier_s = sum(process.total_s for process in before if process.pid in kept)
    return max(0.0, sum(process.total_s for process in after) - earlier_s)


class OtherLoad:
    """Follows the other work from the start of a `with` block."""

    def __init__(self) -> None:
        self._own = {os.getpid()}
        self._lock, self._ended = threading.Lock(), threading.Event()
        self._thread = threading.Thread(target=self._follow, daemon=True)
        self._began_s, self._used_s = time.monotonic(), 0.0
        self._others, self._stolen_s = self._list_others(), stolen_seconds()

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._ended.set()
        self._thread.join()

    def cores(self) -> float:
        """Return how many cores the other work has used so far, on average."""
        self._sample()
        return round(self._used_s / max(MIN_WINDOW_S, time.monotonic() - self._began_s), 2)

    def require_idle(self, figure: object) -> float:
        """Return `cores`. Raises Busy, which shows the figure, if they are too many."""
        cores, limit = self.cores(), MAX_SHARE * (os.cpu_count() or 1)
        if cores > limit:
            raise Busy(
                f"other work used {cores} cores, and at most {limit:.2f} are allowed; "
                f"repeat the command on an idle machine. Not stored: {figure}"
            )
        return cores

    def stamp(self, row: Mapping[str, Any]) -> dict[str, Any]:
        """Return the row with the key `other_load`. Raises Busy."""
        return {**row, "other_load": self.require_idle(json.dumps(row))}

    def _follow(self) -> None:
        while not self._ended.wait(SAMPLE_S):
            self._sample()

    def _sample(self) -> None:
        with self._lock:
            others, stolen_s = self._list_others(), stolen_seconds()
            self._used_s += seconds_between(self._others, others) + stolen_s - self._stolen_s
            self._others, self._stolen_s = others, stolen_s

    def _list_others(self) -> list[Process]:
        processes = list_processes()
        self._own = descendants(processes, self._own & {process.pid for process in processes})  # with our orphans
        helpers = descendants(processes, (process.pid for process in processes if process.name.startswith(HELPERS)))
        return [process for process in processes if process.pid not in self._own and process.pid not in helpers]


def on_idle_machine(measure: Callable[..., Mapping[str, Any]], *arguments: Any) -> dict[str, Any]:
    """Return the row that `measure` returns for these arguments, with the key `other_load`. Raises Busy."""
    with OtherLoad() as load:
        return load.stamp(measure(*arguments))


def add_row(path: Path, row: Mapping[str, Any]) -> None:
    """Add a row to a file of figures. It must have its `other_load`."""
    if "other_load" not in row:
        raise ValueError(f"a figure without its other load cannot be stored: {row}")
    path.parent.mkdir(parents=True, exist_ok=True)
    with path.open("a", encoding="utf-8") as lines:
        lines.write(json.dumps(row) + "\n")
