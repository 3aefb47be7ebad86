"""Trouble on capsize's side excuses a stall or a crash of its own time, and nothing else."""

from __future__ import annotations

import json

import pytest
from mentions import mentions
from nemesis_lines import S, fault, line

from capsize.checker.cluster.crashed import check_crashes
from capsize.checker.cluster.readmission import check_readmission
from capsize.checker.cluster.trouble import (
    find_troubles,
    list_troubles,
    trouble_after_heal,
    trouble_between,
    troubles_of,
)
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History
from capsize.history.verdict import Axis, Verdict, merge

NO_FILES = line(20, "shortage", of="files", seen="Too many open files")
STOP = line(20, "stood-still", for_s=10.0)
LACKS = line(0, "copy-lacks", differences=["s3 is not started"])
STARVED = line(20, "starved", node="n1", cpus=0.02)


@pytest.mark.parametrize(
    ("lines", "seconds"),
    [
        ([NO_FILES], range(18, 23)),
        ([LACKS], range(30)),
        ([STOP], range(10, 21)),
        ([line(20, "stood-still", for_s=3601.0, asleep_s=3600.0)], [19, 20]),
        ([line(20, "stood-still")], [20]),
        ([line(15, "phase", phase="recover"), STARVED], range(15, 30)),
        ([line(20, "shortage", of="something of a later release")], []),
    ],
)
def test_trouble_covers_only_its_own_time(lines, seconds):
    assert [at for at in range(30) if trouble_between(Timeline(lines), at * S, at * S)] == list(seconds)


@pytest.mark.parametrize(("start_s", "end_s", "is_starved"), [(0, 9, False), (2, 2, True), (2, 4, True), (4, 4, False)])
def test_a_machine_is_starved_by_the_mean_of_its_measurements(start_s, end_s, is_starved):
    timeline = Timeline(line(at, "vitals", cpus=cpus) for at, cpus in enumerate([0.9, 0.02, None, 0.1, 0.9], 1))
    assert bool(trouble_between(timeline, start_s * S, end_s * S)) is is_starved


@pytest.mark.parametrize(("recover_s", "counts"), [(21, True), (30, False)])
def test_trouble_that_was_over_at_the_last_heal_excuses_no_replica(recover_s, counts):
    assert bool(trouble_after_heal(Timeline([NO_FILES, line(recover_s, "phase", phase="recover")]))) is counts


@pytest.mark.parametrize(("trouble", "cause"), [(STOP, "stood still for 10 s"), (NO_FILES, "ulimit -n")])
def test_a_crash_soon_after_trouble_is_unknown_and_names_it(trouble, cause):
    def check(*lines):
        return check_crashes(History.from_events(lines))

    before, soon, late = (line(at, "crash", node="n1", code=70, last_words="no heartbeat") for at in (5, 25, 60))
    assert check(trouble, soon).valid == "unknown"
    assert mentions(check(trouble, soon).axes[Axis.HARNESS].because[0], "n1", cause)
    assert [check(*lines).valid for lines in ((before, trouble), (trouble, late), (STARVED, soon))] == [False] * 3


@pytest.mark.parametrize(("removed_s", "valid"), [(21, "unknown"), (30, False)])
def test_only_trouble_since_its_removal_excuses_a_refused_member(removed_s, valid):
    lines = [NO_FILES, *fault("remove-member", "n3", removed_s, 70), line(80, "member-refused", node="n3")]
    assert check_readmission(History.from_events(lines)).valid == valid


def test_what_a_copy_lacks_excuses_a_crash_but_lets_clean_runs_count():
    verdict = check_crashes(History.from_events([LACKS, line(60, "crash", node="n1", code=1, last_words="no s3")]))
    assert verdict.valid == "unknown"
    assert mentions(verdict.axes[Axis.HARNESS].because[0], "s3 is not started")
    assert list_troubles(Timeline([LACKS])) == []


def test_a_stored_verdict_lists_each_kind_of_trouble_once():
    timeline = Timeline([STARVED, STOP, NO_FILES, NO_FILES])
    stored = json.loads(json.dumps(merge("run", list_troubles(timeline)).to_json()))
    assert troubles_of(Verdict.from_json(stored)) == find_troubles(timeline)
    assert [trouble.kind for trouble in find_troubles(timeline)] == ["files", "stopped", "processor"]
    stored["figures"]["trouble"]["troubles"] = [{"kind": "of a later release"}, {"kind": "disk"}]
    assert [(each.kind, each.start_ns, each.end_ns) for each in troubles_of(Verdict.from_json(stored))] == [
        ("disk", 0, 0)
    ]
    assert list_troubles(Timeline()) == []
