"""Loops, and faults that wait for other faults."""

import json

from capsize.finding.shrink import moves
from capsize.nemesis.schedule import parse
from capsize.run.candidate import Candidate

CHAIN = parse(
    """{"steps": [
    {"at_s": 1, "duration_s": 1, "name": "a", "fault": {"fault": "kill"}},
    {"at_s": 1.5, "when": {"healed": "a"}, "duration_s": 1, "name": "b", "fault": {"fault": "pause-process"}},
    {"at_s": 2, "until": {"injected": "b"}, "duration_s": 1, "fault": {"fault": "partition"}},
    {"at_s": 3, "when": {"healed": "any"}, "duration_s": 1, "fault": {"fault": "upgrade"}}]}""",
    where="test",
)


def test_a_fault_goes_with_the_one_that_it_waits_for_and_outlasts_the_one_that_ended_it():
    left = Candidate(CHAIN, 30.0).without_kind("kill").schedule.steps
    assert [(step.kind, step.until) for step in left] == [("partition", None), ("upgrade", None)]


def test_each_round_of_a_loop_waits_for_its_own_steps_and_only_the_first_is_required():
    steps = parse(Candidate(CHAIN, 12.0, every_s=4.0).unrolled.to_text(), where="test").steps
    pauses = [(step.at_s, step.when.step, step.optional) for step in steps if step.kind == "pause-process"]
    assert pauses == [(1.5, "a", False), (5.5, "a.1", True), (9.5, "a.2", True)]


def test_a_loop_upgrades_each_node_once():
    looping = moves.loop(Candidate(CHAIN, 30.0), CHAIN.steps[:1])
    kinds = [step.kind for step in looping.unrolled.steps]
    assert kinds.count("upgrade") == 1 < kinds.count("kill")


def test_a_candidate_keeps_its_tries_after_it_was_stored():
    candidate = Candidate(CHAIN, 12, {"x": "1"}, {"nodes": 3}, 4)
    assert Candidate.from_json(json.loads(json.dumps(candidate.to_json()))).digest == candidate.digest
    assert candidate.with_options(nodes=5).digest != candidate.digest


def test_a_skip_gets_shorter_ones_the_longest_first():
    step = {"at_s": 1, "duration_s": 0, "fault": {"fault": "skip-time", "seconds": 70}}
    long = Candidate(parse(json.dumps({"steps": [step]}), where="test"), 10.0)
    shorter = list(long.with_milder("skip-time"))
    assert [candidate.schedule.steps[0].fault.seconds for candidate in shorter] == [65, 5]
    assert str(shorter[0]).startswith("skip-time by 65 s")
    assert [each.complexity for each in (*reversed(shorter), long)] == sorted(
        {each.complexity for each in (*shorter, long)}
    )
