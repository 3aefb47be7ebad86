"""What a run records for the check of its timers."""

from capsize.history.cluster.timeline import Timeline

LINE = "time-check"
"""Each run of a class with timers or events has this line. Of several, the last one counts."""
FOLLOWS_SKIPS = "follows_skips"
"""Its key that says whether a trial has shown that the server's timers count skipped time."""
PHASE = "deadlines"
"""The phase of the deadline experiment, in which all nodes run and are polled."""


def follows_skips(timeline: Timeline) -> bool:
    """Return whether skipped time brings a deadline closer."""
    lines = timeline.lines(LINE)
    return not lines or lines[-1].value.get(FOLLOWS_SKIPS) is True
