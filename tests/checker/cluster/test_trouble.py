"""Trouble on capsize's side excuses a stall or a crash of its own time, and nothing else."""

import json

import pytest
from mentions import mentions
from nemesis_lines import S, fault, line

from capsize.checker.checker import safety_verdict
from capsize.checker.cluster.crashed import check_crashes
from capsize.checker.cluster.readmission import check_readmission
from capsize.checker.cluster.trouble import (
    find_troubles,
    list_troubles,
    trouble_after_heal,
    trouble_between,
    troubles_of,
    without_lost_data,
)
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History
from capsize.history.operation import Operation
from capsize.history.verdict import Anomaly, Axis, Facts, Verdict, merge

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


def ended(part):
    return line(20, "part-ended", part=part, reason="it has ended")


@pytest.mark.parametrize("part", ["watcher", "service", "storage"])
def test_the_end_of_a_part_is_never_valid_and_excuses_later_stalls(part):
    timeline = Timeline([ended(part)])
    (verdict,) = list_troubles(timeline)
    assert (verdict.valid, verdict.axes[Axis.HARNESS].because) == ("unknown", ("it has ended",))
    assert [at for at in range(99) if trouble_between(timeline, at * S, at * S)] == list(range(18, 99))


@pytest.mark.parametrize(
    ("part", "crash_s", "valid"),
    [("watcher", 60, False), ("service", 60, "unknown"), ("storage", 19, "unknown"), ("storage", 5, False)],
)
def test_a_crash_stands_if_the_server_did_not_need_the_part_that_ended(part, crash_s, valid):
    lines = [ended(part), line(crash_s, "crash", node="n1", code=1, last_words="no such file")]
    assert check_crashes(History.from_events(sorted(lines, key=lambda each: each["time_ns"]))).valid == valid


def wrong_read(return_s):
    return Anomaly("stale-read", ("stale",), (Operation(0, "read", 1, None, S, return_s * S, "ok"),))


EARLY, LATE, TIMELESS = wrong_read(5), wrong_read(25), Anomaly("lost-write", ("lost",))
EARLY_VOTE = Anomaly("split-brain", ("two leaders",), facts=Facts(time_ns=5 * S))
POLLS = tuple({"node": "n1", "ev": "was polled", "at_s": at_s} for at_s in (4, 5, 25))
CONFIRMED_LATE = Anomaly("term-forgotten", ("forgot",), events=POLLS, facts=Facts(time_ns=5 * S))


@pytest.mark.parametrize(
    ("part", "found", "standing"),
    [
        ("service", [LATE, TIMELESS], [LATE, TIMELESS]),
        ("storage", [EARLY, LATE, EARLY_VOTE], [EARLY, EARLY_VOTE]),
        ("storage", [LATE, TIMELESS], []),
        ("storage", [CONFIRMED_LATE], []),
        ("of a later release", [LATE], []),
    ],
)
def test_after_capsize_has_lost_data_only_earlier_anomalies_stand(part, found, standing):
    verdict = without_lost_data(safety_verdict("check", tuple(found)), Timeline([ended(part)]))
    assert (list(verdict.anomalies), verdict.valid) == (standing, False if standing else "unknown")
