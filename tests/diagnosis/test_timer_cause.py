"""What a failure says about the time between a timer's command and the wrong answer."""

import pytest
from timed_histories import Story

from capsize.diagnosis.cause.timers import describe_timer_cause
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Anomaly
from capsize.report.rows import rows_of
from capsize.trace.seeking_reader import open_traces


def granted():
    return Story().leader(0, "n1").call(10, "grant").call(20, "read")


def anomaly_of(story, name="late-timer"):
    return Anomaly(name, ("wrong.",), tuple(story.history()), details={"timer": {}})


@pytest.mark.parametrize(
    ("story", "name", "words"),
    [
        (granted().fault(1, 2).leader(30, "n2"), "late-timer", "no restart or election"),
        (granted().leader(12, "n2"), "late-timer", "a new leader does not start"),
        (granted().fault(11, 12), "early-timer", "a restarted node"),
        (granted().leader(11, "n2"), "early-timer", "a new leader lacks"),
        (granted().line(11, "phase", phase="deadlines", restarted=["n1"]), "late-timer", "a restarted node"),
        (granted().skip(11, 60), "early-timer", "a periodic task"),
        (granted().fault(9, 12, "clock-jump"), "early-timer", "a wall clock"),
    ],
)
def test_the_possible_cause_is_what_happened_while_the_timer_ran(story, name, words):
    assert words in describe_timer_cause(anomaly_of(story, name), story.history())


def test_the_rows_show_a_restart_at_the_end_but_no_fault_from_before_the_timer():
    story = granted().fault(1, 2).skip(3, 60).line(11, "state-step", step="restart", nodes=["n1"])
    rows = rows_of(anomaly_of(story), open_traces(None, JsonObject({}), story.history()))
    assert [row.time_ns / 1e9 for row in rows if row.kind == "fault"] == [11]
