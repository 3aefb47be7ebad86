"""The small timeline on the first screen: a lane for each node, with its roles, its faults and the steps of the proof.

x is in percent of a lane. The order of all times is exact, their distances are not.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import pairwise
from typing import NamedTuple

from capsize.report.html.summary.mini_timeline_bands import (
    Band,
    faults_of,
    outages_of_node,
    roles_of,
    unprobed_cuts_of_node,
    until_newer_terms,
)
from capsize.report.html.summary.mini_timeline_steps import ShownStep
from capsize.report.html.timeline.faults import FaultRow
from capsize.trace.node_timeline import NodeTimeline
from capsize.trace.outages import Outage, UnprobedCut

FIRST, LAST = 10.0, 64.0
"""Where steps may stand: roles need room before the first one, and words need room after the last one."""
WIDEST = 6.0
"""Percent for a short gap, at most: a few steps stand at the left, and leave room for their words."""
MAX_STEPS, MAX_LANES, MAX_FAULT_ROWS = 14, 7, 2
KINDS = ("violation", "proof", "context")


class Placed(NamedTuple):
    step: ShownStep
    x: float
    width: float


@dataclass(frozen=True, slots=True)
class Lane:
    """`faults` are rows of bands that do not overlap; `steps` are in order of time."""

    node: str
    roles: list[Band]
    faults: list[list[Band]]
    steps: list[Placed]


def scene(
    steps: Iterable[ShownStep],
    nodes: Sequence[NodeTimeline],
    faults: Sequence[FaultRow],
    outages: Sequence[Outage],
    cuts: Sequence[UnprobedCut],
    last_us: int,
) -> list[Lane]:
    """Return the lanes; none if no step has a node, or if no role or fault of any node is known."""
    known = [node.name for node in nodes]
    chosen = _most_relevant(step for step in steps if step.node in known)
    if not chosen:
        return []
    moments = sorted({at_ns // 1000 for step in chosen for at_ns in (step.bar.times if step.bar else [step.at_ns])})
    first, last = moments[0], moments[-1]
    lanes: list[Lane] = []
    for node in nodes:
        its = [step for step in chosen if step.node == node.name]
        hits = [fault for fault in faults if fault.landed and node.name in fault.targets]
        all_roles = roles_of(node, hits, outages, last_us)
        if node.source != "trace":
            all_roles = until_newer_terms(all_roles, _response_terms(its))
        all_faults = [
            *outages_of_node(node.name, known, outages, last_us),
            *unprobed_cuts_of_node(node.name, cuts, last_us),
            *faults_of(hits, its, last_us),
        ]
        since = min(first, last_us - 1)  # a step at the very end of the run still has the bands that last until then
        roles, bands = ([b for b in row if b.start_us <= last and b.end_us > since] for row in (all_roles, all_faults))
        if its or len(nodes) <= MAX_LANES or any(band.kind.startswith("leader") for band in roles):
            lanes.append(Lane(node.name, roles, _in_rows(bands), [Placed(step, 0, 0) for step in its]))
    every = [band for lane in lanes for row in (lane.roles, *lane.faults) for band in row]
    if not every:
        return []
    xs = _positions(moments, {at for band in every for at in band[:2] if first < at < last})
    return [_placed(_with_rivals(lane, lanes), xs) for lane in lanes]


def _response_terms(steps: Iterable[ShownStep]) -> Iterator[tuple[int, int]]:
    """Yield the call time and the term of each operation that the node itself answered with a term."""
    for step in steps:
        meta = step.bar.op.meta if step.bar else {}
        if isinstance(term := meta.get("term"), int) and meta.get("served_by") in (None, step.node):
            yield step.at_ns // 1000, term


def _with_rivals(lane: Lane, lanes: Sequence[Lane]) -> Lane:
    """Mark where the node leads a term that another node leads, too."""
    led = {band.text for other in lanes if other is not lane for band in other.roles if band.kind == "leader"}
    led.discard("leader")  # of an unknown term
    return replace(lane, roles=[b._replace(kind="leader rival") if b.text in led else b for b in lane.roles])


def _most_relevant(steps: Iterable[ShownStep]) -> list[ShownStep]:
    """Return each step once, in order of time; of too many, context is left out first."""
    once: dict[object, ShownStep] = {}
    for step in sorted(steps, key=lambda step: KINDS.index(step.kind)):
        once.setdefault((step.node, step.at_ns, step.order, step.text), step)
    kept = list(once.values())[:MAX_STEPS]
    return sorted(kept, key=lambda step: (step.at_ns, step.order == (0, 0), step.order))


def _in_rows(bands: Iterable[Band]) -> list[list[Band]]:
    rows: list[list[Band]] = [[] for _ in range(MAX_FAULT_ROWS)]
    for band in bands:
        free = (row for row in rows if all(band.end_us <= o.start_us or o.end_us <= band.start_us for o in row))
        next(free, list[Band]()).append(band)
    return [row for row in rows if row]


def _positions(moments: Sequence[int], changes: set[int]) -> dict[int, float]:
    """Return the x of the steps' moments, and of the changes of roles and faults between them."""
    times, weights = [moments[0]], [0.0]
    for start, end in pairwise(moments):
        inside = [*sorted(at for at in changes if start < at < end), end]
        shares = [(after - before) ** 0.5 for before, after in pairwise([start, *inside])]
        room = min(len(str((end - start) // 100)) / 2 + 1.5 * (len(inside) - 1), 12)
        for at, share in zip(inside, shares, strict=True):
            times.append(at)
            weights.append(weights[-1] + room * share / sum(shares))
    scale = min((LAST - FIRST) / (weights[-1] or 1), WIDEST)
    return {at: FIRST + scale * weight for at, weight in zip(times, weights, strict=True)}


def _placed(lane: Lane, xs: dict[int, float]) -> Lane:
    first = min(xs)

    def x(at_us: int | None) -> float:
        return 100.0 if at_us is None else xs.get(at_us, 0.0 if at_us < first else 100.0)

    def row(bands: Sequence[Band]) -> list[Band]:
        return [band._replace(x=x(band.start_us), width=x(band.end_us) - x(band.start_us)) for band in bands]

    steps: list[Placed] = []
    for step, _, _ in lane.steps:
        end_ns = step.bar.op.return_ns if step.bar else step.at_ns
        left = x(step.at_ns // 1000)
        steps.append(Placed(step, left, x(None if end_ns is None else end_ns // 1000) - left))
    return replace(lane, roles=row(lane.roles), faults=[row(bands) for bands in lane.faults], steps=steps)
