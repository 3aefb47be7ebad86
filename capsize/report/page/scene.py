"""The small timeline on the first screen: a lane for each node, with its roles, its faults and the steps of the proof.

x is in percent of a lane. The order of all times is exact, their distances are not.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import pairwise
from typing import NamedTuple

from capsize.report.page.faults import FaultRow
from capsize.report.page.nodes import NodeLane
from capsize.report.page.scene_steps import Step
from capsize.report.plain import visible

MARGIN = 13.0
"""Percent at each side, for the roles just before the first step and just after the last one."""
WIDEST = 6.0
"""Percent for a short gap, at most: a few steps stand at the left, and leave room for their words."""
MOST_STEPS, MOST_LANES, MOST_FAULT_ROWS = 14, 7, 2
KINDS = ("breach", "proof", "context")
CUTS = {"isolate": "cut off", "deaf": "cut off: cannot receive", "mute": "cut off: cannot send"}
"""What a partition of this shape does to each of its targets."""
ENDINGS = ("kill", "power-loss", "stop", "crash", "restart", "torn-tail", "bit-flip", "truncate", "wipe")
"""Parts of the names of faults that end a process at once."""


class Band(NamedTuple):
    """A role, a downtime or a fault of a node, in microseconds of the run; `short` is for a narrow band."""

    start_us: int
    end_us: int
    kind: str
    text: str
    short: str = ""
    x: float = 0.0
    width: float = 0.0


class Placed(NamedTuple):
    step: Step
    x: float
    width: float


@dataclass(frozen=True, slots=True)
class Lane:
    """`faults` are rows of bands that do not overlap; `steps` are in order of time."""

    node: str
    roles: list[Band]
    faults: list[list[Band]]
    steps: list[Placed]


def scene(steps: Iterable[Step], nodes: Sequence[NodeLane], faults: Sequence[FaultRow], last_us: int) -> list[Lane]:
    """Return the lanes; none if no step has a node, or if no role or fault of any node is known."""
    known = {node.name for node in nodes}
    chosen = _most_telling(step for step in steps if step.node in known)
    if not chosen:
        return []
    moments = sorted({at_ns // 1000 for step in chosen for at_ns in (step.bar.times if step.bar else [step.at_ns])})
    first, last = moments[0], moments[-1]
    lanes: list[Lane] = []
    for node in nodes:
        its = [step for step in chosen if step.node == node.name]
        hits = [fault for fault in faults if fault.landed and node.name in fault.targets]
        roles = [band for band in _roles(node, hits, last_us) if band.start_us <= last and band.end_us >= first]
        bands = [band for band in _faults(hits, its, roles, last_us) if band.start_us <= last and band.end_us >= first]
        if its or len(nodes) <= MOST_LANES or any(band.kind == "leader" for band in roles):
            lanes.append(Lane(node.name, roles, _in_rows(bands), [Placed(step, 0, 0) for step in its]))
    every = [band for lane in lanes for row in (lane.roles, *lane.faults) for band in row]
    if not every:
        return []
    places = _places(moments, {at for band in every for at in band[:2] if first < at < last})
    return [_placed(lane, places) for lane in lanes]


def _most_telling(steps: Iterable[Step]) -> list[Step]:
    """Return each step once, in order of time; of too many, context is left out first."""
    once: dict[object, Step] = {}
    for step in sorted(steps, key=lambda step: KINDS.index(step.kind)):
        once.setdefault((step.node, step.at_ns, step.place, step.text), step)
    kept = list(once.values())[:MOST_STEPS]
    return sorted(kept, key=lambda step: (step.at_ns, step.place == (0, 0), step.place))


def _roles(node: NodeLane, hits: Sequence[FaultRow], last_us: int) -> list[Band]:
    bands: list[Band] = []
    for start, end, role, term in node.spans:
        if role == "down":
            during = [fault for fault in hits if fault.start_us <= end and _end(fault, last_us) > start]
            ending = [fault for fault in during if any(word in fault.name for word in ENDINGS)]
            # The trace only shows when the node last did something; the fault knows when it died.
            if bands and during and (struck := min(fault.start_us for fault in during)) > start == bands[-1].end_us:
                bands[-1], start = bands[-1]._replace(end_us=struck), struck
            names = ", ".join(dict.fromkeys(fault.name for fault in ending))
            text = f"down: {names}" if names else "down"
            if bands and bands[-1].end_us == start and bands[-1].text == text:  # it ended as soon as it had started
                start = bands.pop().start_us
            bands.append(Band(start, end, "down", text, "down"))
        elif role != "unknown" and (end > start or role == "leader"):
            of_term = term >= 0
            text, short = role + f", term {term}" * of_term, role[0].upper() + str(term) * of_term
            bands.append(Band(start, end, role.removeprefix("pre-"), text, short))
    return bands


def _faults(hits: Sequence[FaultRow], steps: Sequence[Step], roles: Sequence[Band], last_us: int) -> Iterator[Band]:
    """Yield the partitions and pauses of a node, and then its other faults if they were active at one of its steps."""
    others: list[Band] = []
    for fault in hits:
        start, end, shape = fault.start_us, _end(fault, last_us), str(fault.plan.get("shape"))
        if "partition" in fault.name or "pause-process" in fault.name:
            named = f"{fault.name}: {visible(shape, 20)}" if "shape" in fault.plan else fault.name
            text = CUTS.get(shape, named) if "partition" in fault.name else "paused"
            yield Band(start, end, "cut", text, text.partition(":")[0])
        elif fault.plan.get("fault") == "messages" or any(fault.name in band.text for band in roles):
            continue
        elif any(start <= step.at_ns // 1000 <= end for step in steps):
            rate = fault.plan.get("rate") if fault.name == "time-rate" else None
            text = f"time-rate × {rate:g}" if isinstance(rate, int | float) else fault.name
            others.append(Band(start, end, "fault", text, fault.name))
    yield from others


def _end(fault: FaultRow, last_us: int) -> int:
    return last_us if fault.healed_us is None else fault.healed_us


def _in_rows(bands: Iterable[Band]) -> list[list[Band]]:
    rows: list[list[Band]] = [[] for _ in range(MOST_FAULT_ROWS)]
    for band in bands:
        free = (row for row in rows if all(band.end_us <= o.start_us or o.end_us <= band.start_us for o in row))
        next(free, list[Band]()).append(band)
    return [row for row in rows if row]


def _places(moments: Sequence[int], changes: set[int]) -> dict[int, float]:
    """Return the x of the steps' moments, and of the changes of roles and faults between them."""
    times, weights = [moments[0]], [0.0]
    for start, end in pairwise(moments):
        inside = [*sorted(at for at in changes if start < at < end), end]
        shares = [(after - before) ** 0.5 for before, after in pairwise([start, *inside])]
        room = min(len(str((end - start) // 100)) / 2 + 1.5 * (len(inside) - 1), 12)
        for at, share in zip(inside, shares, strict=True):
            times.append(at)
            weights.append(weights[-1] + room * share / sum(shares))
    scale = min((100 - 2 * MARGIN) / (weights[-1] or 1), WIDEST)
    return {at: MARGIN + scale * weight for at, weight in zip(times, weights, strict=True)}


def _placed(lane: Lane, places: dict[int, float]) -> Lane:
    first = min(places)

    def x(at_us: int | None) -> float:
        return 100.0 if at_us is None else places.get(at_us, 0.0 if at_us < first else 100.0)

    def row(bands: Sequence[Band]) -> list[Band]:
        return [band._replace(x=x(band.start_us), width=x(band.end_us) - x(band.start_us)) for band in bands]

    steps: list[Placed] = []
    for step, _, _ in lane.steps:
        end_ns = step.bar.op.return_ns if step.bar else step.at_ns
        left = x(step.at_ns // 1000)
        steps.append(Placed(step, left, x(None if end_ns is None else end_ns // 1000) - left))
    return replace(lane, roles=row(lane.roles), faults=[row(bands) for bands in lane.faults], steps=steps)
