"""The scenarios of a recorded run."""

from capsize.history.cluster.timeline import RecordedFault

EVERY_NODE = "every-node"
"""The name under which the history has the last act of a default run."""
AIMED_AT = "aimed_at"
"""In the lines of a scenario that is no step of the schedule: the events that it was played for."""
LACKS = "lacks"
"""In the detail of a scenario's probe line: the fields of `status` that would have shown its state, or "disk"."""
FULL_FAULT = "full-fault"
"""Among these: a second try has used a weaker fault, so it does not show what the scenario claims."""


def is_reached(scenario: RecordedFault) -> bool:
    """Return whether the history shows a scenario's state. One that landed without that was played without evidence."""
    return bool(scenario.landed) and not scenario.detail("probe").get(LACKS)
