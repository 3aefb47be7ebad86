"""Workers that execute many runs: this process, several processes, or other machines with Dask.

with open_workers("auto", clusters=[config]) as workers:
    workers.submit(task, given).result()  # what task.execute(given) returns
"""

import re
from collections.abc import Callable, Generator, Sequence
from contextlib import ExitStack, closing, contextmanager

from capsize.cluster.backends.reuse import keeping_hosts
from capsize.config import RunConfig
from capsize.errors import UsageError
from capsize.machine import Machine
from capsize.run.workers.code_digest import digest
from capsize.run.workers.interface import Call, InProcess, Task, Workers
from capsize.run.workers.processes import WORKER_BYTES, Processes
from capsize.test import interrupts
from capsize.text.formatting import visible

__all__ = ["AUTO", "Call", "InProcess", "Task", "Workers", "digest", "open_workers"]

AUTO = "auto"


@contextmanager
def open_workers(
    spec: str,
    log: Callable[[str], object] = lambda line: None,
    *,
    clusters: Sequence[RunConfig] = (),
    overbook: bool = False,
) -> Generator[Workers]:
    """Yield the workers of --workers: `auto`, a number of local processes, or the address of a Dask scheduler.

    If the tasks start real nodes, `clusters` has the config of a run for each system. Other tasks only compute.
    With `overbook`, `auto` keeps no processors in reserve: the caller repeats alone what a busy machine can cause.
    """
    with ExitStack() as stack:
        workers: Workers
        number = None if spec == AUTO or "://" in spec else _count_processes(spec)
        if clusters:
            stack.enter_context(keeping_hosts())
        if "://" in spec and not _must_take_turns(clusters, log):
            from capsize.run.workers.dask_workers import connect

            workers = stack.enter_context(connect(spec, log))
        elif clusters and number != 1 and "://" not in spec:
            from capsize.run.workers.clusters import ClusterWorkers

            workers = ClusterWorkers(clusters, Machine(), log, overbook=overbook, number=number)
            stack.callback(workers.close)
        elif not clusters and (size := _count_processes(spec)) > 1:
            workers = stack.enter_context(closing(Processes(size, queued=size)))
        else:
            workers = InProcess()
        interrupts.forward.append(workers.end)
        stack.callback(interrupts.forward.remove, workers.end)
        yield workers


def _must_take_turns(clusters: Sequence[RunConfig], log: Callable[[str], object]) -> bool:
    """Return whether clusters would meet even if other machines started them."""
    from capsize.run.workers.shared_resources import declared_resource

    if resource := next(filter(None, map(declared_resource, clusters)), None):
        log(f"workers   one cluster at a time, from this machine: all clusters use {resource}")
    return resource is not None


def _count_processes(spec: str) -> int:
    if spec == AUTO:
        machine = Machine()
        return min(round(machine.cores), machine.free_bytes() // WORKER_BYTES)
    if not spec:
        return 1
    if re.fullmatch(r"\d{1,6}", spec) and int(spec) > 0:
        return int(spec)
    raise UsageError(
        f"--workers: {visible(spec, 40)!r} is neither a number of workers nor a scheduler's address; "
        "use auto, 1 or more, or tcp://host:8786"
    )
