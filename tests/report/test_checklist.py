"""The checklist of scenarios, from the lines of a history to the terminal."""

from __future__ import annotations

from dataclasses import replace

import pytest
from nemesis_lines import line
from scenario_lines import history_of, numbered, request, scenario

from capsize.analysis.scenario_checklist import list_scenarios, with_doubt, with_failures
from capsize.analysis.scenario_results import results_of
from capsize.config import RunConfig
from capsize.history.cluster.timeline import Timeline
from capsize.history.verdict import Anomaly, Axis, Finding, Verdict, merge
from capsize.report.checklist import (
    checklist,
    checklist_lines,
    failure_groups,
    retest_commands,
    scenarios_left,
    totals,
)

ASKED = {"asked": ["n1", "n2"], "unasked": {"n3": "the system preferred n1"}, "keys": 80, "written": 400}
SOUND = Verdict("rest", {Axis.SAFETY: Finding(True)})


def verdict_of(*outcomes, run=None):
    events = [
        {
            "f": name,
            "value": {"id": number, "step": "scenario", "phase": phase, "landed": phase == "probe", "detail": detail},
        }
        for number, (name, phase, detail) in enumerate(outcomes)
    ]
    return merge("run", [SOUND, *list_scenarios(Timeline(events), run or {})])


def words(*verdicts):
    return {row.name: row.word for row in checklist(verdicts)}


def test_each_scenario_has_one_line():
    verdict = verdict_of(
        ("restart", "probe", {"lacks": ["base_index"]}),
        ("crash", "probe", {"points": list("abcd"), "known": list("abcdefghi")}),
        ("lost-tail", "skip", {"reason": "a snapshot replaced the log of n2"}),
        ("disk", "skip", {"reason": "no time was left", "left": True}),
        ("every-node", "probe", ASKED),
        run={"unplayable": {"join": "it needs members"}, "cluster": {"scenarios": ["restart", "unseen"]}},
    )
    assert checklist_lines(verdict)[:7] == [
        "  played  restart    without evidence: that needs base_index in the status",
        "  passed  crash      crashed at 4 of 9 crash points",
        "  missed  lost-tail  a snapshot replaced the log of n2",
        "  missed  disk       no time was left",
        "  missed  unseen     the run ended first",
        "  missed  join       it needs members",
        "  nodes   n1 and n2 each led and answered about a sample of 80 of 400 keys; not n3: the system",
    ]
    assert totals(checklist([verdict])) == "6 scenarios: 1 passed, 1 played without evidence, 4 missed"
    assert (verdict.figures["scenarios"]["reached"], scenarios_left(verdict)) == (["crash"], ["disk"])


def test_a_run_that_can_play_no_scenario_says_so_once():
    verdict = verdict_of(run={"unplayable": dict.fromkeys(["restart", "join"], "it has no objects")})
    assert checklist_lines(verdict) == ["  missed  restart, join: it has no objects"]


def test_a_scenario_that_only_began_is_not_reached():
    assert words(verdict_of(("restart", "inject", {"event": "restarted"}))) == {"restart": "missed"}


def test_another_run_or_the_second_cluster_of_release_0_10_may_reach_it():
    missed = ("restart", "skip", {"reason": "hidden"})
    assert words(verdict_of(("restart", "probe", {})), verdict_of(missed)) == {"restart": "passed"}
    assert words(verdict_of(missed, run={"second_cluster": {"reached": ["restart"]}})) == {"restart": "passed"}


def test_a_stored_verdict_of_release_0_10_keeps_its_checklist():
    figure = {"reached": ["a"], "not_reached": {"b": "why"}, "left": ["c"], "impossible": {"d": "no disk"}}
    stored = replace(SOUND, figures={"scenarios": figure})
    assert words(stored) == {"a": "passed", "b": "missed", "c": "missed", "d": "missed"}
    assert words(replace(stored, axes={Axis.SAFETY: Finding(False)}))["a"] == "unknown"


def test_a_run_without_scenarios_has_no_checklist():
    assert list_scenarios(Timeline(), {}) == []


@pytest.mark.parametrize(
    ("phase", "run", "valid"),
    [
        ("skip", {"cluster": {"number": 1}}, True),
        ("probe", {"cluster": {"number": 2, "is_again": True}}, True),
        ("skip", {"cluster": {"number": 2, "is_again": True}}, "unknown"),
        ("probe", {"cluster": {"problem": "n2 did not catch up"}}, "unknown"),
        ("probe", {"unfinished": "cluster 2 did not run"}, "unknown"),
        ("probe", {"second_cluster": {"problem": "it did not run"}}, "unknown"),
    ],
)
def test_what_keeps_a_cluster_from_being_valid(phase, run, valid):
    assert verdict_of(("restart", phase, {}), run=run).valid == valid


@pytest.mark.parametrize(
    ("phase", "is_again", "said"), [("skip", True, True), ("probe", True, None), ("skip", False, None)]
)
def test_the_figure_says_whether_a_cluster_has_missed_all_that_it_played_again(phase, is_again, said):
    verdict = verdict_of(("restart", phase, {}), run={"cluster": {"number": 2, "is_again": is_again}})
    assert verdict.figures["scenarios"].get("missed_again") is said


def test_a_run_that_turns_out_unfinished_gets_the_verdict_of_a_later_check():
    reached = ("restart", "probe", {})
    assert with_doubt(verdict_of(reached), "why").axes == verdict_of(reached, run={"unfinished": "why"}).axes


def failing(*wrong_answers, more=(), run=None, safety=True, first="stale-read"):
    """Return the verdict on two scenarios with the keys 1 and 2. Each wrong answer is a time and a key."""
    requests = [request(at_s, "n1", "read", key=key) for at_s, key in wrong_answers]
    played = scenario(1, "restart", 1, 2, key=1), scenario(2, "join", 3, 4, key=2)
    history = history_of(*played, *more, [line(10, "phase", phase="recover")], *requests)
    anomalies = tuple(
        Anomaly("stale-read" if row else first, ("why",), (op,), key=op.key) for row, op in enumerate(history)
    )
    wrong = Verdict("workload", {Axis.SAFETY: Finding(False if anomalies else safety, ("why",))}, anomalies)
    timeline = Timeline.of(history)
    return with_failures(merge("run", [wrong, *list_scenarios(timeline, run or {})]), timeline, run or {})


@pytest.mark.parametrize(
    ("wrong_answers", "failed"),
    [
        ([(1.5, 1)], ["restart"]),
        ([(3.5, 1)], ["join"]),
        ([(11, 1)], ["restart"]),
        ([(11, 1), (12, 2)], ["restart", "join"]),
        ([(3.5, 2), (11, 1)], ["join"]),
        ([(6, 77)], [None]),
        ([(0.5, 77)], [None]),
    ],
)
def test_a_failure_belongs_to_the_scenario_in_which_it_showed_or_else_to_that_of_its_key(wrong_answers, failed):
    assert [each.name for each in results_of(failing(*wrong_answers)) if each.outcome == "failed"] == failed


@pytest.mark.parametrize("is_invalid", [True, False])
def test_a_cluster_that_does_not_recover_has_that_as_the_result_of_its_last_scenario(is_invalid):
    history = history_of(scenario(1, "restart", 1, 2, "n3"), scenario(2, "join", 3, 4, "n2"))
    run, timeline = {"cluster": {"is_early": True, "problem": "n3 is behind"}}, Timeline.of(history)
    behind = Anomaly("replica-left-behind", ("n3 is behind",), details={"node": "n3", "at_s": 11})
    rest = Verdict("replicas", {Axis.LIVENESS: Finding(False)}, (behind,)) if is_invalid else SOUND
    verdict = with_failures(merge("run", [rest, *list_scenarios(timeline, run)]), timeline, run)
    assert words(verdict) == {"restart": "passed", "join": "failed" if is_invalid else "unknown"}


def test_a_missing_sync_hides_no_failure_of_the_final_checks():
    verdict = failing((0.5, 77), (11, 1), first="acknowledged-before-durable")
    assert words(verdict) == {"restart": "failed", "join": "passed", "(no scenario)": "failed"}


def test_a_failure_says_whether_it_came_before_any_fault():
    verdict = failing((1.2, 1), (3.5, 2), more=[numbered("kill", "n1", 1.5, 1.8, id=9, within=1)])
    assert [each.is_before_faults for each in results_of(verdict)] == [True, False]


def test_no_scenario_has_passed_if_safety_is_undecided():
    assert words(failing(safety="unknown")) == {"restart": "unknown", "join": "unknown"}


def test_failures_of_all_clusters_are_grouped_and_played_again_with_their_own_options():
    def cluster(number, name, options, **more):
        results = [{"name": name, "outcome": "failed", "anomaly": "stale-read", "cluster": number}]
        return {"number": number, "folder": f"run{number}", "options": options, "results": results, **more}

    clusters = [{"number": 1}, cluster(2, "a", {}), cluster(3, "b", {"x": "1"}), cluster(4, "c", {}, is_ignored=True)]
    run = {"cluster": {"number": 1}, "clusters": clusters, "config": RunConfig(seed=1, time_limit_s=9).to_json()}
    verdict = failing((1.5, 1), run=run)
    groups = {kind: [row.name for row in rows] for kind, rows in failure_groups(checklist([verdict])).items()}
    assert groups == {"stale-read": ["restart", "a", "b"], "stale-read, ignored": ["c"]}
    assert retest_commands(verdict, run) == [
        RunConfig(seed=1, faults=("restart", "a")).command(),
        RunConfig(seed=1, faults=("b",), options={"x": "1"}).command(),
    ]


@pytest.mark.parametrize(("at_s", "is_in_doubt"), [(1.5, False), (11, True)])
def test_a_failure_is_in_doubt_if_it_shows_after_its_scenario(at_s, is_in_doubt):
    restart, _ = results_of(failing((at_s, 1)))
    assert (restart.anomaly, restart.is_in_doubt) == ("stale-read", is_in_doubt)


def test_a_violation_belongs_to_the_scenario_of_its_last_event():
    timeline = Timeline.of(history_of(scenario(1, "restart", 1, 2, key=1), scenario(2, "join", 3, 4, key=2)))
    violation = Anomaly("voted-twice", ("why",), events=({"node": "n1", "mono": 101_500_000_000},))
    wrong = Verdict("raft-invariants", {Axis.SAFETY: Finding(False, ("why",))}, (violation,))
    verdict = with_failures(merge("run", [wrong, *list_scenarios(timeline, {})]), timeline, {"origin_ns": 10**11})
    assert words(verdict) == {"restart": "failed", "join": "passed"}


@pytest.mark.parametrize(("mono", "backend"), [(5 * 10**9, "ssh"), (0, "local")])
def test_an_event_that_is_not_on_the_runs_clock_gives_its_violation_no_time(mono, backend):
    timeline = Timeline.of(history_of(scenario(1, "restart", 1, 2, key=1)))
    violation = Anomaly("voted-twice", ("why",), events=({"node": "n1", "mono": mono},))
    wrong = Verdict("raft-invariants", {Axis.SAFETY: Finding(False, ("why",))}, (violation,))
    run = {"origin_ns": 10**14, "backend": {"name": backend}}
    verdict = with_failures(merge("run", [wrong, *list_scenarios(timeline, {})]), timeline, run)
    assert words(verdict) == {"restart": "failed"}
