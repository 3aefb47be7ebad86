"""The checklist of scenarios, from the lines of a history to the terminal."""

from dataclasses import replace

import pytest

from capsize.analysis.scenario_checklist import list_scenarios, with_failure
from capsize.history.cluster.timeline import Timeline
from capsize.history.migrations.verdicts import read_verdict
from capsize.history.verdict import Anomaly, Axis, Finding, Verdict, merge
from capsize.report.checklist import (
    checklist,
    checklist_lines,
)

ASKED = {"asked": ["n1", "n2"], "unasked": {"n3": "the system preferred n1"}, "keys": 80, "written": 400}
SOUND = Verdict("rest", {Axis.SAFETY: Finding(True)})


def timeline_of(*outcomes):
    events = [
        {
            "f": name,
            "value": {"id": number, "step": "scenario", "phase": phase, "landed": phase == "probe", "detail": detail},
        }
        for number, (name, phase, detail) in enumerate(outcomes)
    ]
    return Timeline(events)


def verdict_of(*outcomes, run=None):
    return merge("run", [SOUND, *list_scenarios(timeline_of(*outcomes), run or {})])


def words(verdict):
    return {row.name: row.word for row in checklist(verdict)}


def test_each_scenario_has_one_line():
    verdict = verdict_of(
        ("restart", "probe", {"lacks": ["base_index"]}),
        ("crash", "probe", {"points": list("abcd"), "known": list("abcdefghi")}),
        ("lost-tail", "skip", {"reason": "a snapshot replaced the log of n2"}),
        ("join", "skip", {"reason": "it needs members", "impossible": True}),
        ("every-node", "probe", ASKED),
    )
    assert checklist_lines(verdict)[:5] == [
        "  played  restart  without evidence: that needs base_index in the status",
        "  passed  crash  tried 4 of 9 crash points",
        "  missed  lost-tail  a snapshot replaced the log of n2",
        "  skipped join  it needs members",
        "  nodes   n1 and n2 each led and answered about a sample of 80 of 400 keys; not n3: the system",
    ]
    assert verdict.figures["scenarios"]["reached"] == ["crash"]


def test_a_scenario_that_only_began_is_not_reached():
    assert words(verdict_of(("restart", "inject", {"event": "restarted"}))) == {"restart": "missed"}


def test_a_stored_verdict_with_only_lists_keeps_its_checklist():
    figure = {"reached": ["a"], "not_reached": {"b": "why"}, "left": ["c"], "impossible": {"d": "no disk"}}
    stored = replace(SOUND, figures={"scenarios": figure})
    assert words(read_verdict(stored.to_json())) == {"a": "passed", "b": "missed", "c": "missed", "d": "skipped"}
    assert words(read_verdict(replace(stored, axes={Axis.SAFETY: Finding(False)}).to_json()))["a"] == "unknown"


def test_a_test_without_scenarios_has_no_checklist():
    assert list_scenarios(Timeline(), {}) == []


def test_a_cluster_that_did_not_recover_is_not_valid():
    assert verdict_of(("restart", "probe", {}), run={"problem": "n2 did not catch up"}).valid == "unknown"


@pytest.mark.parametrize(
    ("names", "safety", "word"), [("a", False, "failed"), ("ab", False, "unknown"), ("a", "unknown", "unknown")]
)
def test_no_scenario_of_a_failed_or_undecided_test_has_passed(names, safety, word):
    wrong = Verdict("workload", {Axis.SAFETY: Finding(safety, ("why",))}, (Anomaly("stale-read", ("why",)),))
    timeline = timeline_of(*((name, "probe", {}) for name in names))
    assert words(with_failure(merge("run", [wrong, *list_scenarios(timeline, {})]))) == dict.fromkeys(names, word)
