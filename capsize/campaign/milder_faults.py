"""Replaces faults by milder ones. If a bug shows after a plain restart, a power loss would only point at fsync."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace

from capsize.history.cluster.fault_table import fault_facts
from capsize.nemesis.fault import Fault
from capsize.nemesis.faults import FAULTS
from capsize.nemesis.faults.skip_time import USUAL_S, SkipTime
from capsize.nemesis.schedule import Step
from capsize.nemesis.target import is_one_node
from capsize.nemesis.trigger import Failpoint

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
    for seconds in _shorter_skips(fault):
        yield replace(step, fault=SkipTime(seconds=seconds))
    for word in _milder_restarts(fault):
        if word != "stop" or not isinstance(step.when, Failpoint):  # a node at a failpoint cannot shut down
            yield replace(step, kind=word, fault=FAULTS[word](fault.target))
    if _can_hit_fewer(fault):
        for target in ("one", "leader"):
            yield replace(step, kind=fault.word, fault=replace(fault, target=target), quorum="")


def _milder_restarts(fault: Fault) -> tuple[str, ...]:
    facts = fault_facts(fault.word)
    if fault.word in RESTARTS:
        return RESTARTS[: RESTARTS.index(fault.word)]
    if facts.loses_unsynced:
        return RESTARTS
    return RESTARTS[:2] if facts.kills and facts.layer in ("process", "files") else ()


def with_length(kind: str, steps: Iterable[Step]) -> str:
    """Return the name of a kind of fault; of a skip, with the longest one among `steps`."""
    lengths_s = [step.fault.seconds for step in steps if step.kind == kind and isinstance(step.fault, SkipTime)]
    return f"{kind} by {'up to ' if len({*lengths_s}) > 1 else ''}{max(lengths_s):,.12g} s" if lengths_s else kind


def _shorter_skips(fault: Fault) -> list[float]:
    """Return the longest first: in a loop, very short ones add up, and fail so late that they only cost time."""
    return [seconds for seconds in reversed(USUAL_S) if isinstance(fault, SkipTime) and seconds < fault.seconds]


def _can_hit_fewer(fault: Fault) -> bool:
    return fault.word in ON_ANY_NODES and not is_one_node(fault.target)
