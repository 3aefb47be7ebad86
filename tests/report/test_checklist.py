"""The checklist of scenarios, from the lines of a history to the terminal."""

from __future__ import annotations

from capsize.analysis.scenario_checklist import list_scenarios
from capsize.history.cluster.timeline import Timeline
from capsize.report.checklist import checklist, scenarios_left

ASKED = {"asked": ["n1", "n2"], "unasked": {"n3": "the system preferred n1"}, "keys": 80, "written": 400}


def verdict_of(*outcomes, run=None):
    events = [
        {
            "f": name,
            "value": {"id": number, "step": "scenario", "phase": phase, "landed": phase == "probe", "detail": detail},
        }
        for number, (name, phase, detail) in enumerate(outcomes)
    ]
    (verdict,) = list_scenarios(Timeline(events), run or {})
    return type(verdict)("run", {}, figures={"scenarios": verdict.figures})


def test_each_scenario_is_reached_or_has_its_reason():
    verdict = verdict_of(
        ("restart", "probe", {}),
        ("lost-tail", "skip", {"reason": "a snapshot replaced the log of n2"}),
        ("failing-disk", "skip", {"reason": "no time was left", "left": True}),
        ("every-node", "probe", ASKED),
        run={"unplayable": {"join": "it needs members"}},
    )
    assert checklist([verdict]) == [
        ("reached", "1 of 4 scenarios: restart"),
        ("missed", "failing-disk: no time was left"),
        ("missed", "join: it needs members"),
        ("missed", "lost-tail: a snapshot replaced the log of n2"),
        ("nodes", "n1 and n2 each led and answered about a sample of 80 of 400 keys; not n3: the system preferred n1"),
    ]
    assert scenarios_left(verdict) == ["failing-disk"]


def test_a_scenario_that_only_began_is_not_reached():
    assert checklist([verdict_of(("restart", "inject", {"event": "restarted"}))])[0] == ("reached", "0 of 1 scenario")


def test_another_run_or_a_second_cluster_may_reach_it():
    missed = ("restart", "skip", {"reason": "hidden"})
    reached = [("reached", "1 of 1 scenario: restart")]
    assert checklist([verdict_of(missed), verdict_of(("restart", "probe", {}))]) == reached
    assert checklist([verdict_of(missed, run={"second_cluster": {"reached": ["restart"]}})]) == reached


def test_a_run_without_scenarios_has_no_checklist():
    assert list_scenarios(Timeline(), {}) == []
