"""CPU and memory pressure: the agent's control group."""
# ruff: noqa: PTH103, PTH106, PTH110, PTH112, PTH118 (paths are strings here)

from __future__ import annotations

import contextlib
import os
import sys

from capsize.cluster.agent.host import RequestError, read_text, run, write_text
from capsize.cluster.agent.polling import attempts
from capsize.cluster.agent.process import Process
from capsize.cluster.agent.protocol import request
from capsize.cluster.agent.results import Limits

UNLIMITED_BYTES = 1 << 40
"""The kernel reports "no limit" as a huge number."""


class ControlGroup:
    """CPU and memory limits of the system's processes, in a control group for this node (cgroup version 1 or 2).

    In a container the Docker engine sets the limits on the whole container, and this class only reads them.
    """

    ROOT = "/sys/fs/cgroup"

    def __init__(self, name: str, system: Process) -> None:
        self.name = name
        self.system = system
        self.groups: dict[str, str] = {}
        self.exposed = False

    def version_2(self) -> bool:
        return os.path.exists(os.path.join(self.ROOT, "cgroup.controllers"))

    def folder(self, controller: str) -> str:
        """Return the folder with the limits of a controller: our group's if there is one, else this host's."""
        if controller in self.groups:
            return self.groups[controller]
        if self.version_2():
            return self.ROOT
        both = os.path.join(self.ROOT, "cpu,cpuacct")
        return both if controller == "cpu" and os.path.isdir(both) else os.path.join(self.ROOT, controller)

    @request("process")
    def prepare(self) -> None:
        """Create our group below the top one, unless it exists, and move the system into it."""
        if not self.groups:
            self.create()
        self.add(self.system.members())

    def create(self) -> None:
        try:
            if self.version_2():
                write_text(os.path.join(self.ROOT, "cgroup.subtree_control"), "+cpu +memory")
            for controller in ("cpu", "memory"):
                group = os.path.join(self.folder(controller), self.name)
                os.makedirs(group, exist_ok=True)
                self.groups[controller] = group
        except OSError as error:
            self.groups.clear()
            raise RequestError(f"cannot create a control group on this node: {error}") from None

    def add(self, pids: list[int]) -> None:
        """Move these processes into our group, if there is one."""
        for group in set(self.groups.values()):
            for pid in pids:
                with contextlib.suppress(OSError):  # it has ended
                    write_text(os.path.join(group, "cgroup.procs"), str(pid))

    def started_as(self, pid: int) -> None:
        """Apply the limits to a new main process, and to the processes that it has started meanwhile."""
        self.add([pid])
        if self.groups:
            self.add(self.system.members())
        if self.exposed:
            self.expose(True)

    @request("limits")
    def set(self, cpus: float | None, memory_bytes: int | None) -> None:
        """Limit our group; None removes a limit."""
        self.prepare()
        cpu, memory = self.groups["cpu"], self.groups["memory"]
        period = 100000
        quota = int(cpus * period) if cpus else -1
        if self.version_2():
            write_text(os.path.join(cpu, "cpu.max"), f"{quota if quota > 0 else 'max'} {period}")
            write_text(os.path.join(memory, "memory.max"), str(memory_bytes or "max"))
        else:
            write_text(os.path.join(cpu, "cpu.cfs_period_us"), str(period))
            write_text(os.path.join(cpu, "cpu.cfs_quota_us"), str(quota))
            write_text(os.path.join(memory, "memory.limit_in_bytes"), str(memory_bytes or -1))
        self.expose(memory_bytes is not None)

    @request()
    def read(self) -> Limits:
        """Return the limits that the kernel applies, and the used memory without the file cache."""
        cpu, memory = self.folder("cpu"), self.folder("memory")
        try:
            if self.version_2():
                quota, period = read_text(os.path.join(cpu, "cpu.max")).split()
                limit = read_text(os.path.join(memory, "memory.max"))
                used, prefix = read_text(os.path.join(memory, "memory.current")), ""
            else:
                quota = read_text(os.path.join(cpu, "cpu.cfs_quota_us"))
                period = read_text(os.path.join(cpu, "cpu.cfs_period_us"))
                limit = read_text(os.path.join(memory, "memory.limit_in_bytes"))
                used, prefix = read_text(os.path.join(memory, "memory.usage_in_bytes")), "total_"
            stat = dict(line.split() for line in read_text(os.path.join(memory, "memory.stat")).splitlines())
        except (OSError, ValueError) as error:
            raise RequestError(f"cannot read the limits of this node: {error}") from None
        any_cpu = quota in ("max", "-1")
        any_memory = limit == "max" or int(limit) >= UNLIMITED_BYTES
        used_bytes = int(used) - sum(int(stat.get(prefix + name, 0)) for name in ("active_file", "inactive_file"))
        return Limits(None if any_cpu else int(quota) / int(period), None if any_memory else int(limit), used_bytes)

    @request(within_s=40.0)
    def burn(self, for_s: float) -> float:
        """Return how much CPU a busy process gets under these limits, in CPUs."""
        script = (
            "import os, sys, time\n"
            "for group in sys.argv[2:]:\n"
            "    with open(group + '/cgroup.procs', 'w') as file: file.write(str(os.getpid()))\n"
            "began, cpu = time.monotonic(), time.process_time()\n"
            "while time.monotonic() - began < float(sys.argv[1]): pass\n"
            "print((time.process_time() - cpu) / (time.monotonic() - began))\n"
        )
        return float(run([sys.executable, "-S", "-c", script, str(for_s), *sorted(set(self.groups.values()))], 30.0))

    @request("limits")
    def expose(self, much: bool) -> None:
        """Make the kernel kill the system, and not the agent, when memory runs out; `much` False undoes it."""
        self.exposed = much
        for pid in self.system.members():
            with contextlib.suppress(OSError):
                write_text(f"/proc/{pid}/oom_score_adj", "900" if much else "0")

    def heal(self) -> None:
        if self.groups:
            self.set(None, None)

    def remove(self) -> None:
        """Remove our group, after a short wait for its processes to end."""
        for group in set(self.groups.values()):
            for _ in attempts(1.0, 0.02):
                with contextlib.suppress(OSError):
                    os.rmdir(group)
                if not os.path.exists(group):
                    break
        self.groups.clear()
