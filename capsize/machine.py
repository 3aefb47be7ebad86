"""The processors and the memory that capsize may use here, within the limits of its container (control groups)."""

import math
import os
from contextlib import suppress
from pathlib import Path


class Machine:
    """Reads limits and their use. `root` is the folder that holds /proc and /sys."""

    def __init__(self, root: Path = Path("/")) -> None:
        self._root = root
        self._processors = set(range(os.cpu_count() or 1))
        if hasattr(os, "sched_getaffinity"):
            self._processors = os.sched_getaffinity(0)
        self.cores = float(len(self._processors))
        self._limiting_group: Path | None = None
        for group in self._groups("cpu"):
            match _numbers(group / "cpu.max", group / "cpu.cfs_quota_us", group / "cpu.cfs_period_us"):
                case [quota, period] if quota / period < self.cores:
                    self.cores, self._limiting_group = quota / period, group
                case _:
                    pass

    def busy_s(self) -> float:
        """Return the processor time that all programs have used of `cores`, since some fixed moment."""
        if (group := self._limiting_group) is not None:
            if (used_us := _statistic(group / "cpu.stat", "usage_usec")) is not None:
                return used_us / 1e6
            if used_ns := _numbers(group / "cpuacct.usage"):
                return used_ns[0] / 1e9
        import psutil  # here, so that a check starts faster

        times = [each for number, each in enumerate(psutil.cpu_times(percpu=True)) if number in self._processors]
        return float(sum(sum(each) - each.idle - getattr(each, "iowait", 0.0) for each in times))

    def free_bytes(self) -> int:
        """Return how much more memory programs can get. Cached files count as free."""
        import psutil

        free = [int(psutil.virtual_memory().available)]
        for group in self._groups("memory"):
            # Above memory.high, the kernel throttles the group.
            limits = _numbers(group / "memory.max", group / "memory.high", group / "memory.limit_in_bytes")
            used = _numbers(group / "memory.current", group / "memory.usage_in_bytes")
            if limits and used:
                free.append(min(limits) - used[0] + _cached_bytes(group / "memory.stat"))
        return max(0, min(free))

    def _groups(self, controller: str) -> list[Path]:
        """Return the control groups of this process and their parents, of version 1 and 2: each may set a limit."""
        groups: list[Path] = []
        for line in _read(self._root / "proc/self/cgroup").splitlines():
            _, controllers, path = line.split(":", 2)
            if not controllers or controller in controllers.split(","):
                mount, own = self._root / "sys/fs/cgroup" / controllers, Path(path.lstrip("/"))
                groups += [mount / folder for folder in (own, *own.parents)]
        return groups


def usable_cores(root: Path = Path("/")) -> int:
    """Return how many threads or processes can compute at once."""
    return math.ceil(Machine(root).cores)


def _cached_bytes(statistics: Path) -> int:
    """Return the cached files of a group and its children. Version 1 has their sum under names with "total_"."""
    names = ("inactive_file", "active_file")
    return sum(_statistic(statistics, f"total_{name}") or _statistic(statistics, name) or 0 for name in names)


def _numbers(*files: Path) -> list[int]:
    """Return the numbers in those files that exist, without "max" and "-1", which mean no limit."""
    return [int(word) for file in files for word in _read(file).split() if word.isdecimal()]


def _statistic(file: Path, name: str) -> int | None:
    words = _read(file).split()
    return int(words[words.index(name) + 1]) if name in words else None


def _read(file: Path) -> str:
    with suppress(OSError):
        return file.read_text()
    return ""
