"""A fix is confirmed only after enough crashes at every point to which the bug may have moved."""

import json
from collections import Counter
from dataclasses import replace
from pathlib import Path

import pytest

from capsize.cluster.disk.crash_points import point_regex
from capsize.config import RunConfig
from capsize.finding.confirmation import Replay, weigh
from capsize.finding.file import Finding
from capsize.finding.outcome import Outcome, Strike
from capsize.finding.rate import Tally
from capsize.finding.replay_memory import ReplayMemory
from capsize.finding.replay_output import replay_as_text
from capsize.finding.reproducer import RealReproducer
from capsize.history.cluster.crash_points import KnownPoints, operation_of
from capsize.nemesis.schedule import parse
from capsize.nemesis.trigger import RecordedPoint

LOG = ["write log", "sync log"]
OLD = [*LOG, "write old", "rename old"]
NEW = [*LOG, "write new", "rename new"]


def finding(place="after rename old", trigger="point", usual=1, every_s=0.7, operations=OLD):
    step = {"duration_s": 1, "when": {trigger: place}, "fault": {"fault": "crash-point"}, "queue": "points"}
    schedule = parse(json.dumps({"steps": [step]}), where="test")
    reproducer = RealReproducer(RunConfig(seed=1, time_limit_s=12), schedule, every_s)
    found = Finding("stale-read", reproducer, Path(), "buggy", Tally(10, 10), after_faults=usual)
    if trigger == "failpoint":
        return found
    return replace(found, point=place, after_crashes=usual, file_operations=tuple(operations))


class Program:
    """Its operations come in this order. The `nth` crash of a run at the point `bug` shows the anomaly."""

    def __init__(self, operations, bug=None, nth=1, limits=None, fingerprint="changed"):
        self.operations, self.bug, self.nth, self.fingerprint = operations, bug, nth, fingerprint
        self.limits = limits or {}
        self.crashes = Counter()

    def run(self, schedule):
        known, strikes, crashes = KnownPoints(Counter(self.operations)), [], Counter()
        for index, step in enumerate(schedule.steps):
            points = [f"{side} {operation}" for operation in self.operations for side in ("before", "after")]
            points = [point for point in points if crashes[point] < self.limits.get(operation_of(point), 99)]
            if step.when.place == "*":
                points.sort(key=lambda point: self.crashes[point])
            elif isinstance(step.when, RecordedPoint):
                points = [point for point in points if point == step.when.place]
            else:
                points = list(filter(point_regex(step.when.place).fullmatch, points))
            if not points:
                break
            for each in (crashes, self.crashes):
                each[points[0]] += 1
            known.add_crash(points[0], "leader", power=False)
            strikes.append(Strike(step.kind, index, 0, 1, point=points[0]))
        related = ("stale-read",) if crashes[self.bug] >= self.nth else ()
        return Outcome(related, strikes=tuple(strikes), fingerprint=self.fingerprint), known


def replayed(found, program, runs=200, store=None):
    replay = Replay(found)
    memory = store and ReplayMemory(store, replay, program.fingerprint)
    if memory:
        memory.recall()
    while replay.runs < runs and not replay.is_settled:
        schedule = replay.next_reproducer().unrolled
        outcome, known = program.run(schedule)
        replay.add(weigh(outcome, found))
        replay.add_points(known, schedule)
        if memory:
            memory.save()
    assert replay.is_settled or runs < 200
    return replay


both_formats = pytest.mark.parametrize("trigger", ["point", "failpoint"])


@both_formats
def test_a_fix_that_keeps_the_point_needs_only_its_clean_runs(trigger):
    program = Program([*OLD, "sync old"])
    replay = replayed(finding(trigger=trigger), program)
    assert (replay.valid, replay.runs, list(program.crashes)) == (True, 3, ["after rename old"])


def test_only_a_changed_program_gets_other_points():
    program = Program(NEW, fingerprint="buggy")
    assert (replayed(finding(), program).valid, program.crashes) == ("unknown", {})


@both_formats
@pytest.mark.parametrize("bug", ["after rename new", "after write new"])
def test_a_bug_that_takes_four_crashes_is_found_under_a_new_name(trigger, bug):
    assert replayed(finding(trigger=trigger, usual=4), Program(NEW, bug, nth=4)).valid is False


@both_formats
def test_a_new_point_needs_as_many_crashes_as_the_old_one(trigger):
    program = Program(NEW)
    assert replayed(finding(trigger=trigger, usual=4), program).valid is True
    assert min(program.crashes["after rename new"], program.crashes["after write new"]) >= 6 * 4
    assert set(program.crashes) == set(KnownPoints(Counter(NEW)).points)


def test_a_point_that_the_old_program_had_needs_one_crash_unless_the_file_may_have_joined_its_kind():
    program, operations = Program([*LOG, "rename *.tmp"]), [*OLD, "rename *.tmp"]
    assert replayed(finding(usual=4, operations=operations), program).valid is True
    assert program.crashes["after write log"] < 4 * 6 <= program.crashes["after rename *.tmp"]


def test_the_same_operation_on_a_new_file_is_tried_first():
    assert replayed(finding(usual=4), Program(NEW, "after rename new", nth=4)).runs == 2


def test_without_a_loop_each_new_point_needs_the_clean_runs():
    program = Program(NEW)
    assert replayed(finding(every_s=None), program).valid is True
    assert program.crashes["after rename new"] == 3


@both_formats
def test_a_harmless_file_that_matches_the_name_does_not_take_the_crashes(trigger):
    program = Program([*LOG, "rename meta.tmp", "rename *.tmp"], "after rename *.tmp")
    assert replayed(finding("after rename *.tmp", trigger, operations=[*LOG, "rename *.tmp"]), program).valid is False


@both_formats
def test_nor_does_it_if_the_harmful_file_has_another_name_now(trigger):
    program = Program([*LOG, "rename meta.tmp", "rename index.new"], "after rename index.new", nth=2)
    assert replayed(finding("after rename *.tmp", trigger, operations=[*LOG, "rename *.tmp"]), program).valid is False


def test_a_new_point_beside_the_old_one_needs_evidence_too():
    assert replayed(finding(), Program([*OLD, "rename new"], "after rename new", nth=2)).valid is False


def test_a_finding_whose_points_capsize_chose_needs_crashes_where_it_failed():
    chosen = replace(finding("*", "failpoint", usual=40), after_faults=1, point="after rename old", after_crashes=4)
    assert replayed(replace(chosen, file_operations=tuple(OLD)), Program(OLD, "after rename old", 4)).valid is False


@both_formats
def test_work_that_no_longer_comes_is_not_fixed(trigger):
    replay = replayed(finding(trigger=trigger), Program(LOG))
    assert replay.valid == "unknown"
    assert "no run reached `after rename old`" in replay_as_text(replay, Path())


@pytest.mark.parametrize(
    ("limits", "missing"), [({"rename new": 0}, "after rename new"), ({"write new": 1}, "after write new")]
)
def test_a_new_point_that_comes_too_seldom_leaves_the_fix_open(limits, missing):
    replay = replayed(finding(usual=4), Program(NEW, limits=limits))
    assert replay.valid == "unknown"
    assert f"the bug may be at `{missing}`" in replay_as_text(replay, Path())


def test_other_points_that_no_run_reaches_do_not_keep_the_replay_going():
    rare = {f"delete {name}": 0 for name in "abcdef"}
    assert replayed(finding(), Program([*NEW, *rare], limits=rare)).valid is True


def test_a_temporary_file_whose_name_looked_like_words_needs_no_evidence():
    class WithStrayNames(Program):
        def run(self, schedule):
            outcome, known = super().run(schedule)
            known.seen.update({"rename new.*.tmp": 9, f"rename new.ab_{'c' * self.crashes.total()}.tmp": 1})
            return outcome, known

    assert replayed(finding(), WithStrayNames([*LOG, "rename new.*.tmp"])).valid is True


def test_a_point_that_only_follows_a_crash_needs_no_series():
    class CleansUp(Program):
        def run(self, schedule):
            outcome, known = super().run(schedule)
            if outcome.strikes:
                known.add_operation("delete new", "crash-point")
            return outcome, known

    replay = replayed(finding(), CleansUp(NEW))
    assert (replay.valid, replay.points.missed) == (True, {})


def test_crashes_in_a_run_that_does_not_count_are_no_evidence():
    replay = replayed(replace(finding(), operations=("read",)), Program(OLD))
    assert (replay.valid, replay.points.runs) == ("unknown", {})


def test_a_point_that_was_only_rare_starts_the_count_again():
    replay = replayed(finding(usual=4), Program(NEW), runs=3)
    assert replay.clean > 0
    replay.add(Outcome(fingerprint="changed"))
    replay.add_points(KnownPoints(Counter(OLD)), replay.finding.reproducer.schedule)
    assert (replay.clean, replay.next_reproducer()) == (0, replay.finding.reproducer)


def test_the_evidence_of_several_replays_adds_up(tmp_path):
    whole, program = replayed(finding(usual=4), Program(NEW)), Program(NEW)
    verdicts = [replayed(finding(usual=4), program, runs=1, store=tmp_path).valid for _ in range(whole.runs)]
    assert verdicts == ["unknown"] * (whole.runs - 1) + [True]
