"""The mix `brisk`: as many faults as the cluster can take, one after the other.

A fault ends when a majority serves again in spite of it, and the next one begins when the whole cluster does. So a
fast system gets many faults, and liveness mode holds the fault of a stalled one. Leadership transfers, snapshots
and skips of time cost little, so each of them has a queue of its own beside the other faults.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from capsize.checker.liveness.limits import elections_s
from capsize.cluster.system import System
from capsize.nemesis.fault import Fault
from capsize.nemesis.faults.composite.kind import Composite
from capsize.nemesis.faults.crash_point import AtCrashPoint
from capsize.nemesis.faults.disk import PauseDisk, PowerLoss
from capsize.nemesis.faults.partition import PARTIAL, Partition
from capsize.nemesis.faults.process import PauseProcess
from capsize.nemesis.faults.skip_time import SkipTime
from capsize.nemesis.step import Step, step_of
from capsize.nemesis.trigger import Serving
from capsize.seed import stream

QUEUE = "faults"
DURATIONS_S = (0.2, 0.6)
"""How long a fault goes on after a majority serves again, unless `--fault-duration` says otherwise."""
MIN_TIMED_S = 1.5
"""The shortest duration of a fault whose end the cluster does not decide."""
BACKOFF_S = 6.0
"""What peers may need to find each other again after a short fault."""
BESIDE_GAP_S = 0.1
"""How long the cluster serves before a transfer or a snapshot. The next fault does not wait, so it comes first."""


def generate_queues(
    seed: int,
    kinds: Sequence[type[Fault]],
    span_s: tuple[float, float],
    interval_s: float,
    durations_s: tuple[float, float],
    every_s: Mapping[str, float],
    *,
    ranked: bool = False,
) -> list[Step]:
    """Return the queued steps for the interval `span_s`: more than even the fastest system can complete.

    `interval_s` is the time between the earliest starts of two faults. Only the first step of each kind is required.
    `every_s` overrides `beside_s` for the kinds that it names. With `ranked`, the first round runs the first half of
    `kinds` before the second half, because a slow cluster may not finish a round.
    """
    faults = [kind for kind in kinds if not kind.beside_s]
    steps = _generate_queue(seed, QUEUE, faults, span_s, interval_s, durations_s, ranked=ranked)
    for kind in kinds:
        if kind.beside_s:
            steps += _generate_queue(seed, kind.word, [kind], span_s, every_s.get(kind.word, kind.beside_s), (0.0, 0.0))
    return steps


def _generate_queue(
    seed: int,
    queue: str,
    kinds: Sequence[type[Fault]],
    span_s: tuple[float, float],
    interval_s: float,
    durations_s: tuple[float, float],
    *,
    ranked: bool = False,
) -> list[Step]:
    """Return rounds of steps; each round has every kind once, in random order."""
    order = stream(seed, "nemesis", "brisk", queue)
    streams = {kind.word: stream(seed, "nemesis", kind.word) for kind in kinds}
    at_s, end_s = span_s
    interval_s = min(interval_s, max(0.1, end_s - at_s) / max(1, len(kinds)))
    steps: list[Step] = []
    nth = 0
    while kinds and (nth == 0 or at_s < end_s):
        later = kinds[(len(kinds) + 1) // 2 :] if ranked and nth == 0 else ()
        for kind in sorted(order.sample(list(kinds), len(kinds)), key=lambda kind: (kind.last, kind in later)):
            rng = streams[kind.word]
            fault, duration_s = kind.draw(rng, nth).shortened(), rng.uniform(*durations_s)
            if kind is PauseDisk and nth == 0:  # often the only one of a run
                fault = replace(fault, target="leader")
            if nth == 0 or at_s < end_s:
                step = step_of(kind, rng, nth, at_s, duration_s, fault)
                steps.append(replace(step, queue=queue, optional=nth > 0))
            at_s += interval_s
        nth += 1
    return steps


def hold_s(election_s: float) -> float:
    """Return how long a step waits for the cluster to serve, apart from the time in liveness mode."""
    return elections_s(election_s) + BACKOFF_S


def paced(step: Step, system: System, timeout_s: float) -> Step:
    """Return a step of `generate_queues` with the triggers that start and end it; `timeout_s` is the clients'."""
    fault, stall_s = step.fault, hold_s(system.election_s)
    if fault.is_outage:
        return replace(step, when=Serving(at_most_s=stall_s))
    if isinstance(fault, SkipTime | AtCrashPoint):  # they should also meet nodes that are down, and elections
        return step
    if step.queue != QUEUE:
        return replace(step, when=Serving(for_s=BESIDE_GAP_S))
    step = replace(step, when=step.when or Serving(at_most_s=stall_s))
    if not _must_serve_under(fault, system):
        shortest_s = MIN_TIMED_S
        if isinstance(fault, PauseDisk) and fault.target == "leader":  # the others get the time to replace it
            shortest_s = max(shortest_s, system.election_s)
        return replace(step, duration_s=round(fault.stretch * max(shortest_s, step.duration_s), 3))
    linger_s = step.duration_s
    if isinstance(fault, PauseProcess):  # its clients time out and ask again, so that new requests wait for the resume
        linger_s = max(linger_s, round(timeout_s + 0.1, 3))
    return replace(step, duration_s=round(linger_s + stall_s, 3), until=Serving(for_s=linger_s))


def _must_serve_under(fault: Fault, system: System) -> bool:
    """Return whether the fault takes nodes or links away once, and the system promises service from the rest."""
    is_steady = type(fault).during in (Fault.during, Partition.during)  # a partition only watches for leaks
    only_waits = fault.only_waits if isinstance(fault, Composite) else is_steady
    if not fault.impairs or not only_waits:
        return False
    if isinstance(fault, PauseDisk):
        return system.survives_stalled_disks
    if isinstance(fault, Partition) and fault.shape in PARTIAL:
        return system.survives_partial_partitions
    return "disks" not in fault.needs or isinstance(fault, PowerLoss)
