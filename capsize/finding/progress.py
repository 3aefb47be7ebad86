"""How far a run came in its scenarios, and whether that was far enough to give a bug its chance."""

import math
from collections.abc import Collection, Mapping
from typing import NamedTuple

from capsize.checker.liveness.majorities import ARRANGED_ELECTION
from capsize.history.cluster.scenarios import LACKS, is_reached
from capsize.history.cluster.timeline import SCENARIO, RecordedFault, Timeline
from capsize.history.json_object import JsonObject

ELECTIONS = ("lead", ARRANGED_ELECTION)
"""The steps that make a node lead."""


class UnreachedPlay(NamedTuple):
    """One round of a scenario that was missed, or played without evidence. `step` is its index in the schedule."""

    kind: str
    step: int
    reason: str
    """Why it was not reached."""
    begun: tuple[str, ...] = ()
    """Its faults and steps before its first event, each once, in the order in which they began."""
    missed: tuple[str, ...] = ()
    """Those of them that it gave up."""
    is_complete: bool = False
    """Whether it was played to its end, so that only the evidence is missing."""
    faults: tuple[str, ...] = ()
    """Those of `begun` that are faults, and no steps."""

    def went_past(self, steps: Collection[str]) -> bool:
        """Return whether it completed these faults and steps, and then began a new step, or was given up at a fault.

        Only that shows that it has left the part in which the failures came. A scenario that ends there, repeats a
        fault or adds one may still be trying to reach the state that the bug needs. Without evidence, nothing shows
        that the earlier steps had their effect.
        """
        if self.is_complete or any(name not in self.begun or name in self.missed for name in steps):
            return False
        further = self.begun[max((self.begun.index(name) for name in steps), default=-1) + 1 :]
        return any(name not in self.faults or name in self.missed for name in further[:1])


def unreached_plays(timeline: Timeline, scheduled: Mapping[int, RecordedFault]) -> tuple[UnreachedPlay, ...]:
    """Return the scenarios of the schedule that began, but were not reached."""
    plays: list[UnreachedPlay] = []
    for index, scenario in scheduled.items():
        if scenario.step != SCENARIO or "intend" not in scenario.last or is_reached(scenario):
            continue
        state_ns = min((line.time_ns for line in scenario.lines if line.value["phase"] == "inject"), default=math.inf)
        inner = [each for each in _own_steps(timeline, scenario) if each.lines[0].time_ns < state_ns]
        begun = tuple(dict.fromkeys(each.name for each in inner))
        done = {each.name for each in inner if _was_carried_out(each)}
        lacks = ", ".join(JsonObject(scenario.detail("probe")).texts(LACKS))
        reason = f"it was played without evidence, for lack of {lacks}" if scenario.landed else scenario.skipped
        missed = tuple(name for name in begun if name not in done)
        faults = tuple(dict.fromkeys(each.name for each in inner if each.step is None))
        plays.append(UnreachedPlay(scenario.name, index, reason, begun, missed, bool(scenario.landed), faults))
    return tuple(plays)


def steps_before(timeline: Timeline, scenario: RecordedFault, failed_ns: int | None) -> tuple[str, ...] | None:
    """Return the faults and steps that a scenario had begun when it failed; None if it may have reached its state.

    Without `failed_ns`, all that it began count.
    """

    def is_before(time_ns: int) -> bool:
        return failed_ns is None or time_ns <= failed_ns

    rounds = (each for each in timeline.faults.values() if (each.step, each.name) == (SCENARIO, scenario.name))
    if any(is_before(line.time_ns) for each in rounds for line in each.lines if line.value["phase"] in _STATE_PHASES):
        return None
    begun = [each for each in _own_steps(timeline, scenario) if is_before(each.lines[0].time_ns)]
    # A step that was given up before the failure cannot be what the bug needs.
    return tuple(dict.fromkeys(each.name for each in begun if not each.skipped or not is_before(each.over_ns or 0)))


_STATE_PHASES = ("inject", "probe")
"""The lines of a scenario that say that it has come to its state."""


def _own_steps(timeline: Timeline, scenario: RecordedFault) -> list[RecordedFault]:
    """Return a scenario's faults and steps, without those that make a node lead: these depend on the present leader."""
    inner = [each for each in timeline.faults.values() if each.within == scenario.lines[0].fault_id]
    elections = [(each.lines[0].time_ns, each.lines[-1].time_ns) for each in inner if each.name in ELECTIONS]
    return [each for each in inner if not any(start <= each.lines[0].time_ns <= end for start, end in elections)]


def _was_carried_out(fault: RecordedFault) -> bool:
    """A cut has no probe if the scenario gave up during it."""
    return bool(fault.landed) or (fault.landed is None and "inject" in fault.last)
