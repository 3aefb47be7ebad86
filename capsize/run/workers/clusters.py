"""Runs as many real clusters at a time as this machine can serve, or as --workers says.

The first run of each system is made alone, in this process. It shows what a cluster costs, and whether it uses fixed
ports or files. A user's server may touch those only later, so its clusters are inspected in turn until the end.

The cost is the load of the whole machine for each running cluster: so it includes containers, and if
other programs leave too little for the runs, fewer are started. It is averaged over at least the length of a run,
because some servers need far more to start than to serve.
"""

import itertools
import os
import threading
import time
from collections import deque
from collections.abc import Callable, Sequence
from concurrent.futures import Future
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from statistics import fmean
from typing import Any

from capsize.class_loader.scope import current_scope
from capsize.cluster.backends.reuse import kept_hosts
from capsize.cluster.backends.run_manifest import RunManifest, run_manifests
from capsize.cluster.loading.find import load
from capsize.config import RunConfig
from capsize.errors import in_words
from capsize.machine import Machine
from capsize.run.workers.interface import Call, InProcess, Task
from capsize.run.workers.processes import WORKER_BYTES, Processes
from capsize.run.workers.shared_resources import UNMEASURED, declared_resource, foreign_resources
from capsize.test.interrupts import EndedEarly
from capsize.test.plan.missing_hooks import is_users_own

SAMPLE_S = 0.5
MIN_SAMPLES = 2
MIN_WINDOW = 16
"""The load is the mean of this many samples, or of as many as the last run alone took."""
USABLE_SHARE = 0.8
"""The rest of processors and memory is for bursts, such as the start of a cluster. A starved run tests less."""
OVERBOOKED_SHARE = 1.1
"""The share of the processors that overbooked clusters may ask for: each needs less when it has to share them."""
SATURATED_SHARE = 0.95
"""Above this load of the processors, the clusters get only this share."""
IDLE_SHARE = 0.85
"""Below this load, there is room for one more overbooked cluster."""
OVERBOOKED_PER_CORE = 4
"""The most clusters for each core, if their measured load allows it: a run mostly waits, for elections and restarts."""
MAX_CLUSTERS = 24
"""The kernel's ARP table and its inotify instances suffice for about this many clusters of five containers."""


@dataclass(frozen=True, slots=True)
class Sample:
    """The load of the machine while `clusters` ran; `used_bytes` counts from before the first one."""

    clusters: int
    busy_cores: float
    used_bytes: int


def affordable(samples: Sequence[Sample], cores: float, free_bytes: int, *, overbook: bool = False) -> int:
    """Return how many clusters fit on a machine that has `free_bytes` without any.

    Unless they are overbooked, there is at most one for each core.

    >>> affordable([Sample(1, 1.5, 0)], 8, 10**10), affordable([Sample(4, 8.0, 0)], 8, 10**10)
    (4, 3)
    """
    busy_cores, clusters = fmean(each.busy_cores for each in samples), fmean(each.clusters for each in samples)
    bytes_each = WORKER_BYTES + max(0, *(sample.used_bytes / sample.clusters for sample in samples))
    is_saturated = busy_cores > SATURATED_SHARE * cores
    share = (SATURATED_SHARE if is_saturated else OVERBOOKED_SHARE) if overbook else USABLE_SHARE
    per_core = OVERBOOKED_PER_CORE if overbook else 1
    by_cores = share * cores / max(busy_cores / clusters, share / per_core)
    if overbook:  # a few tests with much load say little about the next
        is_idle = busy_cores < IDLE_SHARE * cores
        by_cores = max(by_cores, round(clusters) + 1 if is_idle else 2)
    by_memory = USABLE_SHARE * free_bytes / bytes_each
    return max(1, int(round(min(by_cores, per_core * cores, by_memory, MAX_CLUSTERS), 6)))


def _load_adapters(systems: frozenset[str], _task: object) -> None:
    """Show that another process can have these systems, and the task that it is given."""
    for system in systems:
        load(system)


class ClusterWorkers:
    """Workers for tasks that each start a cluster with one of `configs`. `number` replaces the measured size."""

    def __init__(
        self,
        configs: Sequence[RunConfig],
        machine: Machine,
        log: Callable[[str], object],
        *,
        overbook: bool = False,
        number: int | None = None,
    ) -> None:
        self._machine, self._log, self._overbook = machine, log, overbook
        by_system = {config.system: config for config in configs}
        self._systems, self._number = frozenset(by_system), number
        self._free_bytes = machine.free_bytes()
        self._samples: deque[Sample] = deque(maxlen=MIN_WINDOW)
        self._processes = Processes(1)
        self._running: set[Future[Any]] = set()
        self._is_parallel = False
        self._inspected: list[set[str]] = []
        """The foreign resources of each run that was made alone, until `_is_isolated`."""
        self._inspections: list[set[str]] = []
        """Those of the current run, at each sample."""
        self._is_isolated = False
        self._keeps_inspecting = any(map(is_users_own, self._systems))
        self._last_seen_s: dict[str, float] = {}
        """When each foreign resource was last seen in a cluster of a worker."""
        self._stopped = threading.Event()
        if resource := next(filter(None, map(declared_resource, by_system.values())), None):
            self.stay_alone(f"all clusters use {resource}")
        elif objects := current_scope().given:  # another process would have to run the caller's program again
            self.stay_alone(f"{min(objects)} was passed as an object, and not by its name")
        threading.Thread(target=self._measure, name="load of the machine", daemon=True).start()

    @property
    def size(self) -> int:
        """How many clusters may run now."""
        if self._stopped.is_set() or not self._is_isolated:
            return 1
        if self._number is not None:
            return self._number
        return affordable(list(self._samples), self._machine.cores, self._free_bytes, overbook=self._overbook)

    def submit[RESULT](self, task: Task[Any, RESULT], given: Any) -> Future[RESULT]:
        """Start a task in another process; until there is room for two, run it now."""
        if not self._is_parallel and self.size > 1:
            self._try_processes(task)
        if not self._is_parallel:
            if not self._stopped.is_set():
                self._processes.prepare(task)  # the first cluster leaves time for that
            return self._run_alone(task, given)
        self._processes.limit = self.size
        future = self._processes.submit(task, given)
        self._running.add(future)
        future.add_done_callback(self._running.discard)
        return future

    def end(self, by: str) -> None:
        """End running tasks early because of the signal `by`."""
        self._processes.end(by)

    def close(self) -> None:
        """Stop measuring, and end all processes."""
        self._stopped.set()
        self._processes.close()

    def _try_processes(self, task: Task[Any, Any]) -> None:
        try:
            self._processes.submit(Call(partial(_load_adapters, self._systems)), task).result()
        except EndedEarly:
            self._is_parallel = True  # so that the task does not start either
        except Exception as error:  # pickling runs the user's code
            self.stay_alone(f"the adapter cannot be sent to another process ({in_words(error)})")
        else:
            self._is_parallel = True
            if kept := kept_hosts():
                kept.clear()  # this process starts no further cluster

    def foreign_since(self, began_s: float) -> frozenset[str]:
        """Return the foreign resources that the workers' clusters were seen to use since that time."""
        return frozenset(resource for resource, seen_s in self._last_seen_s.copy().items() if seen_s > began_s)

    def stay_alone(self, reason: str) -> None:
        """Start one cluster at a time from now on."""
        if not self._stopped.is_set():
            self._stopped.set()
            self._log(f"workers   one cluster at a time: {reason}")

    def _run_alone[RESULT](self, task: Task[Any, RESULT], given: Any) -> Future[RESULT]:
        self._inspections, self._samples = [], deque(self._samples)
        earlier = len(self._samples)
        future = InProcess().submit(task, given)
        self._samples = deque(self._samples, maxlen=max(MIN_WINDOW, len(self._samples) - earlier))
        if len(self._inspections) >= MIN_SAMPLES and future.exception() is None:
            self._inspected.append(set[str]().union(*self._inspections))
            self._decide_isolation()
        return future

    def _decide_isolation(self) -> None:
        """A foreign port or file may have a random name, so it counts only if the system's next run has it, too."""
        systems = len(self._systems)
        first, second = set[str]().union(*self._inspected[:systems]), set[str]().union(*self._inspected[systems:])
        if shared := first & second:
            self.stay_alone(f"all clusters use {min(shared)}")
        else:
            self._is_isolated = len(self._inspected) >= (2 * systems if first else systems)

    def _measure(self) -> None:
        before: tuple[float, float] | None = None
        for turn in itertools.count():
            with suppress(OSError):  # out of files, for example: the test itself reports that
                now = time.monotonic(), self._machine.busy_s()
                if before is not None:
                    self._sample(turn, now[0], (now[1] - before[1]) / (now[0] - before[0]))
                before = now
            if self._stopped.wait(SAMPLE_S):
                return

    def _sample(self, turn: int, now_s: float, busy_cores: float) -> None:
        inspections = self._inspections  # a slow inspection must not count for the next run
        own = [] if self._is_parallel else [run for run in run_manifests() if _is_cluster_of(run, {os.getpid()})]
        if clusters := len(own) or sum(future.running() for future in list(self._running)):
            self._samples.append(Sample(clusters, busy_cores, self._free_bytes - self._machine.free_bytes()))
        if own and not self._is_isolated and (resources := foreign_resources(own[0])) is not None:
            inspections.append(resources if self._number is None else resources - {UNMEASURED})
        if self._is_parallel and self._keeps_inspecting:
            self._inspect_a_worker(turn, now_s)

    def _inspect_a_worker(self, turn: int, now_s: float) -> None:
        """Inspect one cluster only, because that takes some 20 ms."""
        pids = self._processes.pids
        if runs := [run for run in run_manifests() if _is_cluster_of(run, pids)]:
            resources = (foreign_resources(runs[turn % len(runs)]) or set[str]()) - {UNMEASURED}
            self._last_seen_s.update(dict.fromkeys(resources, now_s))


def _is_cluster_of(run: RunManifest, pids: set[int]) -> bool:
    has_nodes = any(run.all(kind) for kind in ("process", "network", "container"))
    return has_nodes and run.owner.pid in pids and not run.ended
