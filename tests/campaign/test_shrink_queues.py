"""Shrinking and `--resolved` start from the queued steps that struck, at the times when they did."""

import json

import pytest

from capsize.campaign.shrink.recorded_schedule import pin_targets, pin_times
from capsize.nemesis.faults.process import Kill
from capsize.nemesis.schedule import Schedule, Step

QUEUED = tuple(Step(1.0 + nth, 1.0, "kill", nth, Kill("leader"), queue="faults") for nth in range(4))
TIMED = Step(5.0, 1.0, "kill", 4, Kill("one"))
SCHEDULE = Schedule((*QUEUED, TIMED), 1)


@pytest.fixture
def history(tmp_path):
    """Steps 1, 3 and 5 struck, step 2 was skipped, and step 4 never had its turn."""
    lines = [(1.25, 1, "intend", "n1"), (4.0, 2, "skip", "n1"), (5.5, 5, "intend", "n3"), (7.5, 3, "intend", "n2")]
    path = tmp_path / "history.jsonl"
    with path.open("w") as file:
        for at_s, number, phase, node in lines:
            value = {"id": number, "phase": phase, "targets": [node]}
            print(
                json.dumps({"time_ns": int(at_s * 1e9), "process": "nemesis", "f": "kill", "value": value}), file=file
            )
    return path


def test_queued_steps_get_their_real_times_and_the_others_go(history):
    assert [(step.nth, step.at_s) for step in pin_times(SCHEDULE, history).steps] == [(0, 1.25), (4, 5.0), (2, 7.5)]


def test_resolved_steps_also_get_their_nodes(history):
    steps = pin_targets(SCHEDULE, history).steps
    assert [(step.at_s, step.fault.target) for step in steps] == [(1.25, ("n1",)), (5.0, ("n3",)), (7.5, ("n2",))]
