"""The steps of a schedule that wait at crash points."""

import math
from collections.abc import Mapping, Sequence
from dataclasses import asdict, replace

from capsize.cluster.system import System
from capsize.history.cluster.crash_points import DEPOSED, LEADER, RECOVERING
from capsize.nemesis.fault import Fault
from capsize.nemesis.faults.crash_point import AtCrashPoint
from capsize.nemesis.faults.process import CrashInWrite
from capsize.nemesis.step import Step, step_of
from capsize.nemesis.trigger import ANY_POINT, LOG, AdapterFailpoint, Failpoint, RecordedPoint
from capsize.seed import stream

QUEUE = "crash-points"
DOWN_S = 0.2
"""Short, so that the node catches up from the log: a snapshot would repair its state."""
ON_DISK = {
    "before_append": f"before write {LOG}",
    "after_append": f"after write {LOG}",
    "after_fsync": f"after sync {LOG}",
}
"""What the disk can tell of the usual failpoints."""
QUEUED_WITHIN_S = 3.0
"""How long a step may keep a queue waiting for a write to the log."""


def generate_crashes(
    seed: int, kinds: Sequence[type[Fault]], span_s: tuple[float, float], every_s: Mapping[str, float]
) -> list[Step]:
    """Return one queue for these kinds. Steps come in pairs: the second is armed while the first one's node starts."""
    if not kinds:
        return []
    start_s, end_s = span_s
    pair_s = 2 * min(every_s.get(kind.word, kind.beside_s) for kind in kinds)
    rng = stream(seed, "nemesis", QUEUE)
    steps: list[Step] = []
    for pair in range(max(len(kinds), math.ceil((end_s - start_s) / pair_s))):
        rounds, index = divmod(pair, len(kinds))
        for nth in (2 * rounds, 2 * rounds + 1):
            step = step_of(kinds[index], rng, nth, start_s + pair * pair_s, DOWN_S, kinds[index].draw(rng, nth))
            steps.append(replace(step, queue=QUEUE, optional=nth > 0))
    return steps


def chooses_point(step: Step) -> bool:
    """Return whether capsize chooses the step's crash point during the run."""
    return isinstance(step.when, Failpoint) and step.when.place == ANY_POINT


def named_point(step: Step) -> str | None:
    """Return the crash point of a step, unless capsize finds it during the run."""
    when = step.when
    if isinstance(when, Failpoint) and when.is_on_disk and when.place != ANY_POINT and not when.place.endswith(LOG):
        return when.place
    return None


def at_point(step: Step, point: str, state: str) -> Step:
    """Return a copy of `step` that waits only for the recorded `point`, on a node that is in `state`."""
    node = {LEADER: "leader", RECOVERING: "recovered", DEPOSED: "recovered"}.get(state, "one")
    return replace(step, when=RecordedPoint(place=point, node=node), fault=replace(step.fault, target=node))


def at_any_point(step: Step) -> Step:
    """Return the step for a point that capsize chooses, on any node."""
    return replace(step, when=Failpoint(place=ANY_POINT, node="one"), fault=replace(step.fault, target="one"))


def at_known_failpoint(step: Step, system: System) -> Step:
    """Move a step to the disk if the system lacks its failpoint, and a `crash-in-write` to one that exists."""
    when = step.when
    if not isinstance(when, Failpoint) or isinstance(when, RecordedPoint) or isinstance(step.fault, AtCrashPoint):
        return step
    own = list(system.failpoints()) if when.hooks <= system.capabilities() else []
    if when.is_on_disk:
        return replace(step, when=AdapterFailpoint(**asdict(when))) if when.place in own else step
    known = [place for place in own if place in CrashInWrite.places] or list(ON_DISK)
    if step.kind.partition("@")[0] == CrashInWrite.word and when.place not in known:
        when = replace(when, place=known[step.nth % len(known)])
    if when.place not in own and when.place in ON_DISK:
        within_s = when.within_s or (QUEUED_WITHIN_S if step.queue else 0.0)
        when = replace(when, place=ON_DISK[when.place], within_s=within_s)
    return replace(step, when=when)
