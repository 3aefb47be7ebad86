"""What a run plays on further clusters, and which cluster gives the verdict."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest
from fake_cluster import FakeBackend, FakeSystem, World

from capsize.analysis.scenario_checklist import MISSED_AGAIN, with_other_clusters
from capsize.analysis.scenario_results import Outcome, ScenarioResult, Unplayed, figure_of
from capsize.config import RunConfig
from capsize.history.verdict import Anomaly, Axis, Finding, Verdict
from capsize.nemesis.scenario import Scenario
from capsize.report.checklist import checklist, totals
from capsize.run.further_clusters import EndedCluster, FurtherClusters
from capsize.run.plan.assignment import Assignment
from capsize.run.plan.planner import plan_for_backend, plan_run

NAMES = ["no-fault", "restart", "new-leader", "lost-tail", "join"]


class SmallestFirst(FakeSystem):
    options = {"snapshots": "entries between two snapshots"}  # noqa: RUF012
    drawn = {"snapshots": ("20", "1000")}  # noqa: RUF012


def passed(name):
    return ScenarioResult(name, Outcome.PASSED, is_reached=True)


def failed(name, anomaly="stale-read", *, early=False):
    return ScenarioResult(name, Outcome.FAILED, "why", anomaly=anomaly, is_before_faults=early)


def missed(name, **more):
    return ScenarioResult(name, Outcome.MISSED, "why", **more)


def left(*names):
    return [missed(name, unplayed=Unplayed.ENDED) for name in names]


class Run:
    def __init__(self, ignore=(), **settings):
        self.clusters = FurtherClusters(RunConfig(seed=1, ignores_anomalies=bool(ignore), **settings), ignore)
        self.next = self.clusters.first

    def end(self, *results, doubt=None, missed_again=False, safety=True, load_s=5.0, signal=""):
        """End the next cluster with these results, and return the one that follows."""
        anomalies = tuple(Anomaly(each.anomaly, ("why",)) for each in results if each.anomaly)
        is_early = any(each.unplayed == Unplayed.ENDED for each in results)
        doubts = tuple(filter(None, [doubt or (is_early and "stopped"), missed_again and "none reached"]))
        axes = {
            Axis.SAFETY: Finding(not anomalies, rest=safety),
            Axis.COVERAGE: Finding("unknown", doubts) if doubts else Finding(True),
        }
        numbered = [replace(each, cluster=self.next.number) for each in results]
        verdict = Verdict("run", axes, anomalies, {"scenarios": figure_of(numbered) | {MISSED_AGAIN: missed_again}})
        config = plan_run(self.next.config).config
        has_faults_left = is_early and config.has_default_faults and self.next.assignment.has_faults
        cluster = EndedCluster(self.next, config, Path(str(self.next.number)), verdict, load_s, has_faults_left)
        self.next = self.clusters.after(cluster, signal=signal)
        return self.next


def test_a_new_cluster_plays_what_a_failure_has_left_and_then_the_random_faults():
    run = Run()
    assert run.next.assignment.ends_at_failure
    second = run.end(passed("no-fault"), failed("restart"), *left("lost-tail", "join"))
    assert (second.assignment.scenarios, second.assignment.has_faults) == ({"lost-tail", "join"}, True)
    assert run.end(failed("lost-tail", "lost-write"), *left("join")).assignment.scenarios == {"join"}
    assert run.end(passed("join")) is None
    assert (run.clusters.deciding, run.clusters.unfinished) == (0, None)


def test_named_scenarios_go_on_too():
    run = Run(faults=("restart", "lost-tail", "join"))
    assert run.end(failed("restart"), *left("lost-tail", "join")).config.faults == ("lost-tail", "join")


@pytest.mark.parametrize(
    "settings",
    [
        {"stop_at_anomaly": True},
        {"faults": ("restart", "kill")},
        {"faults": ("restart", "join"), "time_limit_s": 20},
        {"faults": ("default-2",)},
    ],
)
def test_other_runs_have_one_cluster(settings):
    run = Run(**settings)
    assert not run.next.assignment.ends_at_failure
    assert run.end(failed("restart"), *left("join")) is None


@pytest.mark.parametrize(
    ("anomalies", "early", "is_over"),
    [("aaa", True, True), ("aba", True, False), ("abaa", True, True), ("aaa", False, False)],
)
def test_three_equal_failures_before_any_fault_end_the_run(anomalies, early, is_over):
    run = Run()
    for index, anomaly in enumerate(anomalies):
        assert run.next is not None
        run.end(failed(NAMES[index], anomaly, early=early), *left(*NAMES[index + 1 :]))
    assert (run.next is None, run.clusters.unfinished is not None) == (is_over, is_over)


def test_a_failure_before_any_fault_does_not_end_a_run_whose_clusters_find_more():
    run = Run()
    for index in range(4):
        unsynced = failed(None, "acknowledged-before-durable", early=True)
        assert run.end(failed(NAMES[index]), *left(*NAMES[index + 1 :]), unsynced) is not None


def test_a_screen_opens_with_what_is_new_on_its_cluster():
    run, unsynced = Run(), failed(None, "acknowledged-before-durable", early=True)
    verdict = Verdict("run", {}, figures={"scenarios": figure_of([failed("join", "crashed"), unsynced])})
    assert run.clusters.new_anomaly(verdict) is None
    run.end(failed("restart"), *left("join"), unsynced)
    assert run.clusters.new_anomaly(verdict) == "crashed"


def test_an_ignored_bug_that_shows_on_every_cluster_does_not_hide_the_other_scenarios():
    run = Run(ignore=["stale-read"])
    for index in range(3):
        assert run.next.assignment.ends_at_failure
        run.end(failed(NAMES[index], early=True), *left(*NAMES[index + 1 :]))
    assert (run.next.assignment.scenarios, run.next.assignment.ends_at_failure) == (set(NAMES[3:]), False)


def test_clusters_that_get_nowhere_end_the_run():
    run = Run()
    assert [run.end(*left(*NAMES)) is None for _ in range(3)] == [False, False, True]
    assert run.clusters.unfinished


@pytest.mark.parametrize(
    ("second", "more", "deciding"),
    [
        (passed("join"), {}, 0),
        (failed("join", "lost-write"), {}, 1),
        (passed("join"), {"doubt": "no final reads"}, 1),
        (failed("join"), {"safety": "unknown"}, 1),
    ],
)
def test_an_ignored_failure_gives_the_verdict_only_if_nothing_else_is_wrong(second, more, deciding):
    run = Run(ignore=["stale-read"])
    run.end(failed("restart"), *left("join"))
    run.end(second, **more)
    assert run.clusters.deciding == deciding


def test_a_failure_outweighs_an_earlier_cluster_that_did_not_recover():
    run = Run()
    run.end(passed("restart"), *left("join"), doubt="n2 did not catch up")
    run.end(failed("join"))
    assert run.clusters.deciding == 1


def test_the_clusters_share_a_time_limit():
    run = Run(time_limit_s=20)
    assert run.end(failed("restart"), *left("lost-tail", "join"), load_s=12).assignment.spent_s == 12
    assert run.end(failed("lost-tail"), *left("join"), load_s=9) is None
    assert "time limit" in run.clusters.unfinished


@pytest.mark.parametrize(
    ("result", "is_unfinished"),
    [(*left("join"), True), (missed("restart", is_hidden=True), True), (passed("join"), False)],
)
def test_a_signal_starts_no_further_cluster(result, is_unfinished):
    run = Run()
    assert run.end(result, signal="SIGINT") is None
    assert (run.clusters.unfinished is not None) == is_unfinished


def test_scenarios_are_played_again_with_fewer_snapshots_and_then_with_more_but_once_each():
    run = Run(options={"append_max": "2"})
    hidden, wanting = missed("restart", is_hidden=True), missed("installed-snapshot", wants_snapshots=True)
    fewer = run.end(hidden, wanting, missed("join"))
    assert (fewer.assignment.scenarios, fewer.assignment.has_faults) == ({"restart"}, False)
    assert fewer.config.options == {"snapshot_every": "10000", "append_max": "2"}
    more = run.end(hidden, missed_again=True)
    assert (more.assignment.scenarios, more.config.options["snapshot_every"]) == ({"installed-snapshot"}, "10")
    assert run.end(wanting, missed_again=True) is None
    assert run.clusters.deciding == 0, "a default run may miss a scenario"


def test_a_scenario_without_evidence_spares_no_cluster_if_snapshots_matter_to_it():
    results = [ScenarioResult(name, Outcome.WITHOUT_EVIDENCE, lacks=("base_index",)) for name in ("restart", "join")]
    assert Run().end(*results).assignment.scenarios == {"restart"}


@pytest.mark.parametrize("settings", [{"time_limit_s": 20}, {"options": {"snapshot_every": "5", "append_max": "2"}}])
def test_no_scenario_is_played_again_within_a_time_limit_or_with_the_users_own_options(settings):
    assert Run(**settings).end(missed("restart", is_hidden=True)) is None


def test_an_option_whose_default_is_its_smallest_value_keeps_it_until_snapshots_hide_a_scenario():
    run = Run(system=f"{__file__}:SmallestFirst")
    assert plan_run(run.next.config).config.options == {}
    assert run.end(missed("restart", is_hidden=True)).config.options == {"snapshots": "1000"}
    assert Run(system=run.next.config.system).end(replace(missed("restart"), wants_snapshots=True)) is None


@pytest.mark.parametrize(("scenarios", "has_faults"), [({"restart"}, True), ({"restart"}, False), (set(), True)])
def test_the_schedule_of_a_further_cluster_has_only_its_assignment(scenarios, has_faults):
    plan = plan_run(RunConfig(seed=1, system="fake_cluster:FakeSystem"))
    plan = replace(plan, assignment=Assignment(frozenset(scenarios), has_faults))
    steps = plan_for_backend(plan, FakeBackend(World())).schedule.steps
    assert {step.kind for step in steps if isinstance(step.fault, Scenario)} == scenarios
    assert any(not isinstance(step.fault, Scenario) for step in steps) == has_faults


def in_doubt(name):
    return replace(failed(name), is_in_doubt=True)


@pytest.mark.parametrize(("alone", "passes"), [(passed, True), (failed, False), (missed, False)])
def test_a_scenario_whose_failure_is_in_doubt_is_played_alone_at_the_end(alone, passes):
    run = Run()
    assert run.end(in_doubt("restart"), passed("new-leader"), *left("join")).assignment.scenarios == {"join"}
    trial = run.end(passed("join"))
    assert (trial.assignment.scenarios, trial.assignment.has_faults, trial.is_again) == ({"restart"}, False, True)
    assert run.end(alone("restart")) is None
    row = whole_checklist(run)[0]
    assert (row.word, "passed alone" in row.remark) == ("failed", passes)
    assert run.clusters.deciding == 0


def test_a_named_scenario_is_played_alone_by_its_name():
    assert Run(faults=("restart", "join")).end(in_doubt("restart"), passed("join")).config.faults == ("restart",)


def whole_checklist(run):
    stored = {"cluster": {"number": 1}, "clusters": run.clusters.to_json()}
    return checklist([with_other_clusters(run.clusters.ended[0].verdict, stored)])


def test_a_trial_whose_cluster_is_unknown_is_no_pass():
    run = Run()
    run.end(in_doubt("restart"), passed("join"))
    run.end(passed("restart"), doubt="no final reads")
    assert not whole_checklist(run)[0].result.passes_alone


@pytest.mark.parametrize(("anomaly", "further"), [("stale-read", []), ("crashed", [("ignored", "crashed", 2)])])
def test_a_trial_does_not_replace_the_first_failure(anomaly, further):
    run = Run(ignore=["crashed"])
    run.end(in_doubt("restart"), passed("join"))
    run.end(failed("restart", anomaly))
    rows = whole_checklist(run)
    shown = [(row.word, row.result.anomaly, row.result.cluster) for row in rows if row.name == "restart"]
    assert shown == [("failed", "stale-read", 1), *further]
    assert totals(rows) == "2 scenarios: 1 failed, 1 passed"


def test_missing_a_scenario_again_excuses_no_other_doubt():
    run = Run()
    run.end(missed("restart", is_hidden=True))
    run.end(missed("restart"), missed_again=True, doubt="n2 did not catch up")
    assert run.clusters.deciding == 1


def test_a_failure_decides_the_run_even_on_a_cluster_that_has_missed_its_scenarios_again():
    run = Run()
    run.end(missed("restart", is_hidden=True), doubt="a fault did not land")
    run.end(missed("restart"), failed(None, "crashed"), missed_again=True)
    assert run.clusters.deciding == 1


def test_a_scenario_that_is_missed_again_does_not_spoil_a_run_that_passes_by_ignore():
    run, known = Run(ignore=["crashed"]), failed(None, "crashed")
    assert run.end(missed("restart", is_hidden=True), known).is_again
    run.end(missed("restart"), known, missed_again=True)
    assert run.clusters.deciding == 0


@pytest.mark.parametrize("settings", [{"ignore": ["stale-read"]}, {"stop_at_anomaly": True}, {"time_limit_s": 300}])
def test_no_scenario_is_played_alone_if_the_user_wants_no_more(settings):
    assert Run(**settings).end(in_doubt("restart"), passed("join")) is None


def test_only_a_few_scenarios_are_played_alone():
    run = Run()
    run.end(*map(in_doubt, NAMES))
    assert [run.end(passed(name)) is None for name in NAMES[:3]] == [False, False, True]
