"""Replaces faults by milder ones. If a bug shows after a plain restart, a power loss would only point at fsync."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from capsize.history.cluster.fault_table import fault_facts
from capsize.nemesis.crash_points.steps import named_point
from capsize.nemesis.fault import Fault
from capsize.nemesis.faults import FAULTS
from capsize.nemesis.faults.crash_point import AtCrashPoint, KillAtPoint, PowerLossAtPoint
from capsize.nemesis.faults.skip_time import USUAL_S, SkipTime
from capsize.nemesis.scenario import Scenario
from capsize.nemesis.schedule import Step
from capsize.nemesis.target import is_one_node
from capsize.nemesis.trigger import Failpoint, Serving

RESTARTS = ("stop", "kill", "power-loss")
"""The plain ways to restart a node, the mildest first."""
ON_ANY_NODES = (*RESTARTS, "pause-process", "pause-disk")
"""These faults work the same on one node as on several."""


def severity(fault: Fault) -> int:
    """Return a number that is lower for each of `milder_steps`."""
    return 2 * len(_milder_restarts(fault)) + int(_can_hit_fewer(fault)) + len(_shorter_skips(fault))


def milder_steps(step: Step) -> Iterator[Step]:
    """Yield the step with each milder restart, the mildest first, and then on one node only; or shorter skips."""
    fault = step.fault
    if isinstance(fault, AtCrashPoint):
        yield from _milder_crashes(step, fault)
        return
    for seconds in _shorter_skips(fault):
        yield replace(step, fault=SkipTime(seconds=seconds))
    for word in _milder_restarts(fault):
        if word != "stop" or not isinstance(step.when, Failpoint):  # a node at a failpoint cannot shut down
            yield replace(step, kind=word, fault=FAULTS[word](fault.target))
    if _can_hit_fewer(fault):
        for target in ("one", "leader"):
            yield replace(step, kind=fault.word, fault=replace(fault, target=target), quorum="")


def _milder_crashes(step: Step, fault: AtCrashPoint) -> Iterator[Step]:
    """Yield the same fault at any moment, which shows whether the point matters; then a kill for a power loss."""
    word = "power-loss" if isinstance(fault, PowerLossAtPoint) else "kill"
    yield replace(step, kind=word, fault=FAULTS[word](fault.target), when=Serving())
    if isinstance(fault, PowerLossAtPoint):
        yield replace(step, kind=KillAtPoint.word, fault=KillAtPoint(fault.target, fault.then_lead))


def _milder_restarts(fault: Fault) -> tuple[str, ...]:
    facts = fault_facts(fault.word)
    if isinstance(fault, Scenario):
        return ()
    if fault.word in RESTARTS:
        return RESTARTS[: RESTARTS.index(fault.word)]
    if facts.loses_unsynced:
        return RESTARTS
    return RESTARTS[:2] if facts.kills and facts.layer in ("process", "files") else ()


def with_length(kind: str, steps: Sequence[Step]) -> str:
    """Return the name of a kind of fault; of a skip, with the longest one among `steps`; or with its point."""
    points = {named_point(step) for step in steps if step.kind == kind}
    if len(points) == 1 and None not in points:
        return f"{kind} `{points.pop()}`"
    lengths_s = [step.fault.seconds for step in steps if step.kind == kind and isinstance(step.fault, SkipTime)]
    return f"{kind} by {'up to ' if len({*lengths_s}) > 1 else ''}{max(lengths_s):,.12g} s" if lengths_s else kind


def _shorter_skips(fault: Fault) -> list[float]:
    """Return the longest first: in a loop, very short ones add up, and fail so late that they only cost time."""
    return [seconds for seconds in reversed(USUAL_S) if isinstance(fault, SkipTime) and seconds < fault.seconds]


def _can_hit_fewer(fault: Fault) -> bool:
    return fault.word in ON_ANY_NODES and not is_one_node(fault.target)
