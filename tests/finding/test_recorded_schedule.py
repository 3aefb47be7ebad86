"""Shrinking and `--resolved` start from the steps that struck."""

import json

import pytest

from capsize.finding.recorded_schedule import only_struck, pin_targets, require_only_struck
from capsize.nemesis.faults.process import Kill
from capsize.nemesis.schedule import Schedule, Step, parse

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


def test_steps_that_never_struck_go(history):
    assert [step.nth for step in only_struck(SCHEDULE, history).steps] == [0, 2, 4]


def test_a_replay_demands_only_the_faults_that_landed(history):
    probe = {"process": "nemesis", "f": "kill", "value": {"id": 3, "phase": "probe", "landed": True}}
    with history.open("a") as file:
        file.write(json.dumps(probe) + '\n{"process": "nemesis", "f')
    assert [step.optional for step in require_only_struck(SCHEDULE, history).steps] == [True, True, False, True, True]


def test_a_failpoint_is_aimed_at_the_node_that_reached_it_and_an_unreached_one_is_left_out(tmp_path):
    history = tmp_path / "history.jsonl"
    lines = [(1, "intend", "n1"), (1, "probe", "n4"), (2, "intend", "n2"), (2, "skip", "n2")]
    history.write_text('{"capsize":"history","version":1}\n' + "".join(
        f'{{"index":{n},"process":"nemesis","f":"kill","value":{{"id":{id},"phase":"{phase}","targets":["{node}"]}}}}\n'
        for n, (id, phase, node) in enumerate(lines)
    ))  # fmt: skip
    line = '{"duration_s": 1, "when": {"failpoint": "after_append", "node": "leader"}, "fault": {"fault": "kill"}}'
    schedule = parse(f'{{"steps": [{line}, {line}]}}', where="test")
    (step,) = pin_targets(schedule, history).steps

    assert step.to_json()["when"] == {"failpoint": "after_append", "node": "n4"}
    assert step.fault.target == ("n4",)


def test_resolved_steps_also_get_their_nodes(history):
    steps = pin_targets(SCHEDULE, history).steps
    assert [(step.at_s, step.fault.target) for step in steps] == [(1.25, ("n1",)), (5.0, ("n3",)), (7.5, ("n2",))]
