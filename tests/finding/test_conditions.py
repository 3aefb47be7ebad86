"""A finding states what its rate rests on, and a run counts only if its history shows the same."""

import json
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest
from stand_in_bug import Bug, new_search, original, run_search
from stored_result import result_in

from capsize.config import RunConfig
from capsize.finding.confirmation import weigh
from capsize.finding.file import Finding
from capsize.finding.outcome import Outcome, Strike, SuspectPoint, _lacks_only, observe
from capsize.finding.rate import Tally
from capsize.finding.reproducer import RealReproducer
from capsize.finding.sources import read_finding
from capsize.history import store
from capsize.history.verdict import Axis, Verdict
from capsize.history.verdict import Finding as OnAxis
from capsize.nemesis.faults.process import Kill
from capsize.nemesis.faults.skip_time import SkipTime
from capsize.nemesis.schedule import Schedule, Step

KILL, SKIP = Step(1.0, 1.0, "kill", 0, Kill("leader")), Step(2.0, 0.0, "skip-time", 0, SkipTime(seconds=5000.0))
REPRODUCER = RealReproducer(RunConfig(seed=1, faults=()), Schedule((KILL,), 1))
FINDING = Finding("stale-read", REPRODUCER, Path(), "old", Tally(10, 10))
ON_LEADER, ON_FOLLOWER = Strike("kill", 0, 1, 2, "leader"), Strike("kill", 0, 1, 2, "follower")


def stored(folder, finding=FINDING, without=()):
    data = {key: value for key, value in finding.to_json(folder).items() if key not in without}
    (folder / "bug.json").write_text(json.dumps(data))
    return read_finding(folder / "bug.json")


def test_the_file_states_the_load_even_where_it_is_the_default(tmp_path):
    data = FINDING.to_json(tmp_path)
    assert (data["version"], data["skip_operations"], data["recovery_timeout_s"]) == (7, "", 30)


def test_the_file_keeps_all_conditions(tmp_path):
    reproducer = replace(REPRODUCER, config=replace(REPRODUCER.config, skip_faults="snapshot"))
    conditions = {"landed": {"kill on leader": 2}, "script": "restart", "point": "after write log", "after_crashes": 2}
    finding = replace(FINDING, reproducer=reproducer, directory=tmp_path, file_operations=("write log",), **conditions)
    assert stored(tmp_path, finding) == finding


@pytest.mark.parametrize(("optional", "doubt"), [(False, "skip-time never landed"), (True, None)])
def test_a_valid_run_without_one_of_the_faults_does_not_count(optional, doubt):
    reproducer = replace(REPRODUCER, schedule=Schedule((KILL, replace(SKIP, optional=optional)), 1))
    assert weigh(Outcome(strikes=(ON_LEADER,) * 9), replace(FINDING, reproducer=reproducer)).doubt == doubt


def test_other_faults_do_not_make_up_for_one_that_the_anomaly_took():
    finding = replace(FINDING, landed={"kill on leader": 4, "kill on follower": 1}, after_faults=5)
    assert "kill on leader landed 1 time" in weigh(Outcome(strikes=(ON_LEADER, *[ON_FOLLOWER] * 9)), finding).doubt
    assert "kill on follower" in weigh(Outcome(strikes=(ON_LEADER,) * 9), finding).doubt
    assert weigh(Outcome(strikes=(ON_LEADER, ON_LEADER, ON_FOLLOWER)), finding).doubt is None


def test_a_run_without_the_scripts_that_showed_the_anomaly_does_not_count():
    finding, outcome = replace(FINDING, script="collision"), Outcome(strikes=(ON_LEADER,), played=("restart",))
    assert "collision" in weigh(outcome, finding).doubt
    assert weigh(replace(outcome, played=("collision", "restart")), finding).doubt is None


def test_the_conditions_of_a_run_come_from_its_files(tmp_path):
    def line(f, **value):
        return json.dumps({"time_ns": 1, "process": "nemesis", "type": "info", "f": f, "value": value}) + "\n"

    def fault(number, landed, **detail):
        common = {"id": number, "fault": KILL.fault.to_json(), "targets": ["n1"]}
        return line("kill", phase="intend", detail=detail, **common) + line(
            "kill", phase="probe", landed=landed, **common
        )

    lines = [fault(1, True), fault(2, False), fault(3, True, crash_point={"point": "after write log", "node": "n1"})]
    lines += [line("scripts", first_key=9, names=["collision:add#1.1"]), line("file-operations", seen={"sync log": 2})]
    (tmp_path / store.HISTORY).write_text("".join(lines))
    (tmp_path / store.RUN).write_text('{"config": {}}')
    (tmp_path / store.VERDICT).write_text(json.dumps(Verdict("run", {Axis.SAFETY: OnAxis(True)}).to_json()))
    outcome = observe("stale-read", result_in(tmp_path, True), Schedule((KILL,) * 3, 1))
    assert [(each.name, each.point) for each in outcome.strikes] == [
        ("kill on leader", None),
        ("kill", "after write log"),
    ]
    assert outcome.played == ("collision",)
    assert outcome.file_operations == ("sync log", "write log")
    assert Outcome.from_json(json.loads(json.dumps(outcome.to_json()))) == outcome


def test_a_search_writes_down_what_its_failures_had_in_common():
    class AtPoint(Bug):
        def __call__(self, candidate):
            outcome = super().__call__(candidate)
            strikes = tuple(each._replace(point="after write log") for each in outcome.strikes)
            points = (SuspectPoint(0, "after write log", "leader", None),) if outcome.came_back else ()
            seen = {"file_operations": ("write log",), "script": "collision:add#1.1" if outcome.came_back else None}
            return replace(outcome, strikes=strikes, points=points, **seen)

    bug = AtPoint(1, "a")
    finding = run_search(new_search(bug, original("ab", 4)), bug)
    assert (finding.landed, finding.script) == ({"a": 1}, "collision")
    assert (finding.point, finding.after_crashes, finding.file_operations) == ("after write log", 1, ("write log",))


@pytest.mark.parametrize(
    ("seldom", "reasons", "expected"),
    [(["lost-tail"], 1, True), (["lost-tail"], 2, False), (["kill"], 1, False), (["lost-tail", "kill"], 2, False)],
)
def test_a_run_lacks_only_its_scenarios_if_they_account_for_every_reason(seldom, reasons, expected):
    coverage = OnAxis("unknown", tuple(f"reason {number}" for number in range(reasons)))
    verdict = Verdict("run", {Axis.COVERAGE: coverage}, figures={"health": {"seldom_landed": seldom}})
    assert _lacks_only([SimpleNamespace(kind="lost-tail")], verdict) is expected
