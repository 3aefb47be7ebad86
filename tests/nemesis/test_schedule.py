"""Schedules: the same from the same seed, one kind never moving another, read and written by people."""

import hashlib
import json
import os
import random
import re
import subprocess
import sys
from itertools import islice, pairwise
from typing import Any, cast

import pytest

from capsize.config import RunConfig, SchedulePattern
from capsize.errors import StoreError, UsageError
from capsize.history.cluster.upgrades import UPGRADES
from capsize.nemesis.faults import FAULTS, choose, fault_from_json
from capsize.nemesis.faults.partition import Partition
from capsize.nemesis.faults.shaping import Shaping
from capsize.nemesis.schedule import generate_schedule, parse
from capsize.simulator.nemesis.supported import conditions_of
from capsize.test.plan.planner import plan_test

USUAL = choose(["kill-leader", "partition", "pause-disk"])


def test_the_same_seed_gives_the_same_schedule_byte_for_byte() -> None:
    assert generate_schedule(7, USUAL, 30).to_text() == generate_schedule(7, USUAL, 30).to_text()
    assert generate_schedule(7, USUAL, 30).to_text() != generate_schedule(8, USUAL, 30).to_text()
    # Fixed once, so that another machine or Python version that draws otherwise is noticed.
    assert hashlib.sha256(generate_schedule(7, USUAL, 30).to_text().encode()).hexdigest()[:16] == "561905e264ea1af8"


def test_one_more_kind_moves_no_other() -> None:
    alone = list(generate_schedule(7, choose(["partition"]), 30).steps)
    among = [step for step in generate_schedule(7, choose(list(FAULTS)), 30).steps if step.kind == "partition"]
    assert alone == among


@pytest.mark.parametrize("seed", range(40))
def test_every_kind_strikes_within_twenty_seconds_and_ends_before_the_load(seed: int) -> None:
    schedule = generate_schedule(seed, USUAL, 20)
    assert {step.kind for step in schedule.steps} == {kind.word for kind in USUAL}
    assert len(schedule.steps) >= 3
    assert all(step.at_s >= 0 and step.at_s + step.duration_s <= 20 for step in schedule.steps)


@pytest.mark.parametrize("seconds", [1, 2, 5, 10, 30, 300])
def test_every_length_of_run_gets_every_kind(seconds: int) -> None:
    schedule = generate_schedule(3, USUAL, seconds)
    assert {step.kind for step in schedule.steps} == {kind.word for kind in USUAL}
    assert all(step.at_s + step.duration_s <= seconds + 1e-3 for step in schedule.steps)


def test_thirty_seconds_get_about_nine_faults() -> None:
    counts = [len(generate_schedule(seed, USUAL, 30).steps) for seed in range(50)]
    assert 8 <= sum(counts) / len(counts) <= 10.5


def test_partitions_cut_off_the_leader_with_a_minority_then_alone_then_a_random_half() -> None:
    steps = generate_schedule(7, choose(["partition"]), 60).steps
    drawn = [(step.fault.to_json()["shape"], step.fault.target) for step in steps]
    assert drawn[:4] == [("isolate", "leader-minority"), ("isolate", "leader"), ("halves", "all"), drawn[0]]


def test_partitions_strike_systems_that_do_not_report_their_leader() -> None:
    (partition,) = choose(["partition"])
    assert {fault.target for fault in partition.examples()} == {"leader-minority", "leader", "all"}
    assert not partition.needs_status()


def test_a_schedule_goes_through_json_unchanged() -> None:
    schedule = generate_schedule(7, choose(list(FAULTS)), 30)
    assert parse(schedule.to_text(), where="schedule.json") == schedule


def test_every_fault_goes_through_json_unchanged() -> None:
    for kind in FAULTS.values():
        for fault in kind.examples():
            assert fault_from_json(json.loads(json.dumps(fault.to_json()))) == fault


def test_a_person_may_leave_out_what_can_be_counted() -> None:
    text = '{"steps": [{"at_s": 5, "duration_s": 1, "fault": {"fault": "kill", "target": ["n1", "n2"]}}]}'
    (step,) = parse(text, where="mine.json", nodes=["n1", "n2", "n3"]).steps
    assert (step.kind, step.nth, step.fault.target) == ("kill", 0, ("n1", "n2"))


@pytest.mark.parametrize(
    ("text", "told"),
    [
        ("{", "mine.json: not JSON"),
        ("[]", "mine.json: expected an object with the key 'steps'"),
        ('{"steps": [7]}', "step 1: 7 is not an object"),
        ('{"steps": [{"at_s": -1, "duration_s": 1, "fault": {"fault": "kill"}}]}', "step 1: at_s is -1"),
        ('{"steps": [{"at_s": 1, "duration_s": true, "fault": {"fault": "kill"}}]}', "duration_s is True"),
        ('{"steps": [{"at_s": 1, "duration_s": 1}]}', "a fault is an object"),
        ('{"steps": [{"at_s": 1, "duration_s": 1, "fault": {"fault": "kil"}}]}', "did you mean 'kill'"),
        ('{"steps": [{"at_s": 1, "duration_s": 1, "fault": {"fault": "kill", "targt": "n1"}}]}', "'target'"),
        ('{"steps": [{"at_s": 1, "duration_s": 1, "fault": {"fault": "kill", "target": 3}}]}', "target of kill is 3"),
        ('{"steps": [{"at_s": 1, "duration_s": 1, "fault": {"fault": "kill", "target": "n9"}}]}', "'n9'"),
        ('{"steps": [{"at_s": 1, "duration_s": 1, "fault": {"fault": "partition", "shape": "halfs"}}]}', "'halves'"),
    ],
)
def test_a_schedule_that_is_none_is_told_in_one_line(text: str, told: str) -> None:
    with pytest.raises(UsageError) as error:
        parse(text, where="mine.json", nodes=["n1", "n2", "n3"])
    assert told in str(error.value)
    assert "\n" not in str(error.value)


def test_an_unknown_fault_word_gets_its_nearest() -> None:
    with pytest.raises(UsageError, match=r"--faults: unknown fault 'partitoin'; did you mean 'partition'"):
        choose(["kill-leader", "partitoin"])
    with pytest.raises(UsageError, match="'none' cannot be combined"):
        choose(["none", "kill"])
    assert choose(["none"]) == ()
    assert [kind.word for kind in choose(["kill", " kill ", ""])] == ["kill"]


def test_a_word_says_of_itself_what_the_faults_are_that_it_draws() -> None:
    for word, fault in FAULTS.items():
        for nth, example in enumerate(fault.examples()):
            when = fault.when(random.Random(nth), nth)
            assert fault.hooks == example.hooks | (when.hooks if word == "crash-before-reply" else frozenset()), word
            assert (fault.needs, fault.does) == (example.needs, example.does), word


def test_a_word_that_only_the_command_line_knows_is_answered_with_what_a_schedule_says() -> None:
    with pytest.raises(UsageError, match=r"in a schedule, write \{'fault': 'kill', 'target': 'leader'\}"):
        fault_from_json({"fault": "kill-leader"})


ALL_SINCE_VERSION_1 = [
    "kill-leader", "kill", "pause-process", "partition", "isolate-leader", "halves", "one-way", "ring", "bridge",
    "pause-disk", "slow-disk", "full-disk", "dead-disk", "power-loss", "stop", "kill-all", "kill-in-order",
    "lose-quorum", "crash-loop", "rolling-restart", "remove-member", "shrink", "wipe-rejoin", "transfer-leader",
    "snapshot", "crash-after-append", "crash-before-reply", "crash-in-write", "power-loss-after-append",
]  # fmt: skip


@pytest.mark.parametrize(
    ("mix", "digest"),
    [
        ("overlap", "84274a707ab164cd"),
        ("turns", "fc100bd534a4a8d1"),
        ("storm", "9b578e9137c62ee0"),
        ("bursts", "344db5445fd443a2"),
    ],
)
def test_every_mix_is_the_same_byte_for_byte_on_every_machine(mix: str, digest: str) -> None:
    text = generate_schedule(
        11, choose(ALL_SINCE_VERSION_1), 60, pattern=SchedulePattern(mix=mix, quiet_period=3)
    ).to_text()
    assert hashlib.sha256(text.encode()).hexdigest()[:16] == digest
    assert parse(text, where="schedule.json").to_text() == text


EVERYTHING = """
from itertools import islice
from capsize.config import RunConfig
from capsize.nemesis.faults import FAULTS
from capsize.nemesis.schedule import SchedulePattern, generate_schedule
from capsize.test.plan.planner import plan_test
for mix in ("overlap", "turns", "storm", "bursts", "swarm"):
    print(generate_schedule(11, tuple(FAULTS.values()), 60, pattern=SchedulePattern(mix=mix, quorum="keep")).to_text())
for thread in range(3):
    print(*islice(plan_test(RunConfig(seed=5, faults=("kill",), nodes=5)).workload.requests(thread), 200))
"""


@pytest.mark.slow
def test_the_hashes_of_a_process_move_neither_schedules_nor_requests() -> None:
    """Every kind in every mix, drawn in two processes whose sets and dictionaries hash otherwise."""
    drawn = [
        subprocess.run(
            [sys.executable, "-c", EVERYTHING],
            env={**os.environ, "PYTHONHASHSEED": seed}, capture_output=True, text=True, check=True, timeout=60,
        ).stdout
        for seed in ("1", "2")
    ]  # fmt: skip
    assert drawn[0] == drawn[1]
    assert all(f'"kind": "{word}"' in drawn[0] for word in FAULTS)


@pytest.mark.parametrize("mix", ["overlap", "storm", "bursts"])
def test_one_more_kind_moves_no_other_in_any_mix_but_turns(mix: str) -> None:
    alone = list(generate_schedule(7, choose(["partition"]), 30, pattern=SchedulePattern(mix=mix)).steps)
    among = [
        step
        for step in generate_schedule(7, choose(list(FAULTS)), 30, pattern=SchedulePattern(mix=mix)).steps
        if step.kind == "partition"
    ]
    assert alone == among


def test_in_turns_the_kinds_that_need_others_before_them_come_last() -> None:
    kinds = choose(["late-return", "kill-after-snapshot", "kill", "partition"])
    for seed in range(8):
        steps = generate_schedule(seed, kinds, 30, pattern=SchedulePattern(mix="turns", fault_interval=7)).steps
        assert {step.kind for step in steps[2:4]} == {"kill-after-snapshot", "late-return"}


@pytest.mark.parametrize(
    "words",
    [
        ["kill"],
        [word for word in FAULTS if "monotonic" not in FAULTS[word].needs and word not in ("messages", *UPGRADES)],
    ],
)
def test_faults_shift_no_request(words: list[str]) -> None:
    """The requests of a run without any fault, and with these, are the same, thread by thread."""
    asked = [plan_test(RunConfig(seed=5, faults=tuple(faults), nodes=5)) for faults in (["none"], words)]
    for thread in range(3):
        first, second = (list(islice(made.workload.requests(thread), 200)) for made in asked)
        assert first == second


@pytest.mark.parametrize("mix", ["overlap", "turns", "storm", "bursts"])
@pytest.mark.parametrize("seconds", [2, 10, 30, 120])
def test_every_mix_lets_every_kind_strike_and_ends_all_before_the_load_does(mix: str, seconds: float) -> None:
    schedule = generate_schedule(3, USUAL, seconds, pattern=SchedulePattern(mix=mix))
    assert {step.kind for step in schedule.steps} == {kind.word for kind in USUAL}
    assert all(step.at_s >= 0 and step.at_s + step.duration_s <= seconds + 1e-3 for step in schedule.steps)


@pytest.mark.parametrize("seed", range(10))
def test_in_turns_there_is_never_more_than_one_fault(seed: int) -> None:
    steps = generate_schedule(seed, USUAL, 60, pattern=SchedulePattern(mix="turns")).steps
    assert len(steps) >= 9
    for before, after in pairwise(steps):
        assert before.at_s + before.duration_s <= after.at_s + 1e-9


def test_a_storm_overlaps_and_a_burst_strikes_within_a_second_and_is_quiet_then() -> None:
    storm = generate_schedule(
        1, choose(["kill", "partition", "pause-disk", "stop"]), 60, pattern=SchedulePattern(mix="storm")
    ).steps
    assert any(one.at_s < other.at_s < one.at_s + one.duration_s for one in storm for other in storm)
    bursts = generate_schedule(1, USUAL, 60, pattern=SchedulePattern(mix="bursts", fault_interval=15)).steps
    rounds = {int((step.at_s - 1.5) // 15) for step in bursts}
    assert rounds == {0, 1, 2, 3}
    assert all((step.at_s - 1.5) % 15 <= 1.0 for step in bursts)


def test_a_swarm_leaves_some_kinds_out_and_ends_before_the_load_does() -> None:
    runs = [generate_schedule(seed, USUAL, 30, pattern=SchedulePattern(mix="swarm")).steps for seed in range(40)]
    assert {kind for steps in runs for kind in {step.kind for step in steps}} == {kind.word for kind in USUAL}
    assert sum(len({step.kind for step in steps}) == len(USUAL) for steps in runs) < 10
    assert min(map(len, runs)) < 4
    assert max(map(len, runs)) > 8
    assert all(step.at_s + step.duration_s <= 30 for steps in runs for step in steps)


def test_quiet_periods_come_after_each_interval_and_nothing_lasts_into_them() -> None:
    steps = generate_schedule(
        2, USUAL, 60, pattern=SchedulePattern(mix="storm", fault_interval=6, quiet_period=4)
    ).steps
    assert len(steps) > 8
    for step in steps:
        assert step.at_s % 10 < 6
        assert step.at_s % 10 + step.duration_s <= 6.5


def test_lengths_intervals_and_the_quiet_start_are_as_asked_for() -> None:
    pattern = SchedulePattern(fault_interval=3, fault_duration="0.5-1", quiet_start=10)
    steps = generate_schedule(2, choose(["kill"]), 60, pattern=pattern).steps
    assert min(step.at_s for step in steps) >= 10
    assert all(0.5 <= step.duration_s <= 1 for step in steps)
    assert 14 <= len(steps) <= 18


def test_quorum_aware_schedules_say_so_in_every_step_and_are_read_again() -> None:
    schedule = generate_schedule(2, USUAL, 30, pattern=SchedulePattern(quorum="keep"))
    assert all(step.to_json()["quorum"] == "keep" for step in schedule.steps)
    assert parse(schedule.to_text(), where="schedule.json") == schedule


@pytest.mark.parametrize(
    ("given", "told"),
    [
        ({"mix": "strom"}, "--mix: unknown mix 'strom'; did you mean 'storm'"),
        ({"quorum": "keeps"}, "--quorum: unknown quorum 'keeps'; did you mean 'keep'"),
        ({"fault_duration": "4-2"}, "--fault-duration: '4-2' is not a range"),
        ({"fault_duration": "x"}, "--fault-duration: 'x' is not a range"),
        ({"fault_interval": -1}, "--fault-interval: -1 is out of range"),
    ],
)
def test_a_tempo_that_is_none_is_told_with_its_flag(given: dict[str, Any], told: str) -> None:
    with pytest.raises(UsageError) as error:
        SchedulePattern(**given)
    assert str(error.value).startswith(told)


def test_pause_is_short_for_pause_process() -> None:
    assert [kind.word for kind in choose(["kill", "pause", "pause-process"])] == ["kill", "pause-process"]


SIMULATED_ONCE = """{"version": 1, "seed": 8, "steps": [
  {"at_s": 1.68, "duration_s": 2.164, "kind": "power-loss", "fault": {"fault": "power-loss", "target": "one"}},
  {"at_s": 4.238, "duration_s": 2.546, "kind": "partition", "fault": {"fault": "partition", "target": "one", "shape": "bridge"}},
  {"at_s": 17.031, "duration_s": 1.562, "kind": "weather", "fault": {"fault": "weather", "target": "all", "loss": 0.05, "doubled": 0.1, "late": 0.2}}
]}"""  # noqa: E501


def test_the_weather_of_old_simulated_schedules_is_the_same_weather_still() -> None:
    schedule = parse(SIMULATED_ONCE, where="old.json")
    assert [step.kind for step in schedule.steps] == ["power-loss", "partition", "shape"]
    weather = conditions_of(cast(Shaping, schedule.steps[-1].fault))
    assert (weather.loss, weather.doubled, round(weather.late, 6), weather.late_ms) == (0.05, 0.1, 0.2, (20, 400))
    assert parse(schedule.to_text(), where="now.json") == schedule


@pytest.mark.parametrize(
    ("fault", "message"),
    [
        ({"late": 2}, "late of the fault weather is 2; expected 0 to 1"),
        ({"late": "often"}, "late of the fault weather is 'often'"),
        ({"rain": 0.5}, "rain"),
        ({"loss": 7}, "loss of the fault shape is 7"),
    ],
)
def test_weather_that_never_was_is_refused(fault: dict[str, Any], message: str) -> None:
    step = {"at_s": 1, "duration_s": 1, "fault": {"fault": "weather", "target": "all", **fault}}
    with pytest.raises(UsageError, match=re.escape(message)):
        parse(json.dumps({"steps": [step]}), where="old.json")


def test_a_schedule_of_a_newer_capsize_is_refused_with_its_version() -> None:
    with pytest.raises(StoreError, match=r"s\.json: version 2 is newer than this capsize reads \(1\); install a newer"):
        parse('{"version": 2, "steps": []}', where="s.json")


def test_every_second_drawn_partition_ends_connections_unless_it_cuts_one_direction_only() -> None:
    for seed in range(6):
        steps = [step.fault for step in generate_schedule(seed, [Partition], 30.0).steps]
        severed = [isinstance(fault, Partition) and fault.sever for fault in steps]
        assert severed in ([True, False, True], [False, True, False])
        assert [fault_from_json(fault.to_json()) for fault in steps] == steps
        assert all(
            "sever" not in step.fault.to_json() for step in generate_schedule(seed, choose(["one-way"]), 30.0).steps
        )
