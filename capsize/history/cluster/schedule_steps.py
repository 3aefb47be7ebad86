"""Which recorded faults are steps of the run's schedule, and which scenarios the run has begun."""

from capsize.history.cluster.scenarios import AIMED_AT, EVERY_NODE
from capsize.history.cluster.timeline import SCENARIO, STEP_OF_SCENARIO, RecordedFault, Timeline


def scheduled_faults(timeline: Timeline) -> dict[int, RecordedFault]:
    """Return faults and scenarios by their index in the schedule.

    Faults that a scenario injects are not steps of the schedule. Neither is a call of `lead` in a test, although it
    takes its id from the same sequence as the faults.
    """
    numbered = {int(id): fault for id, fault in timeline.faults.items() if id.isdecimal() and int(id) > 0}
    inner = {number for number, fault in numbered.items() if _is_inner(fault)}
    return {
        number - 1 - sum(other < number for other in inner): fault
        for number, fault in numbered.items()
        if number not in inner
    }


def _is_inner(fault: RecordedFault) -> bool:
    is_last_act = fault.step == SCENARIO and fault.name == EVERY_NODE
    is_aimed = AIMED_AT in fault.lines[0].value
    return is_last_act or is_aimed or fault.within is not None or fault.step == STEP_OF_SCENARIO


def begun_scenarios(timeline: Timeline) -> list[RecordedFault]:
    """Return the scenarios that began, in order, whether or not they reached their state; without `every-node`."""
    scenarios = (fault for fault in timeline.faults.values() if fault.step == SCENARIO and fault.name != EVERY_NODE)
    return [scenario for scenario in scenarios if "intend" in scenario.last]
