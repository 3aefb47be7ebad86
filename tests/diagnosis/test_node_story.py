"""The first screen names the scenario, and what had happened to the node whose state answered."""

from dataclasses import replace

import pytest
from nemesis_lines import line, skip
from scenario_lines import history_of, numbered, request, scenario

from capsize.diagnosis.kinds import line as diagnosis
from capsize.history.verdict import Anomaly, Axis, Finding, Verdict
from capsize.report.html.timeline.bands import bands
from capsize.report.html.timeline.faults import fault_rows
from capsize.report.stored_run import StoredRun
from capsize.report.summary import summarize
from capsize.report.summary_text import failure_lines

LEADERS = [line(1, "leader", leader="n1", term=1), line(13, "leader", leader="n2", term=2)]
INSTALLED = scenario(1, "installed-snapshot", 8, 16, "n2", "installed a snapshot", key=7)
LED = "has led since 13.000 s"


def summary_of(*parts, asked="n2", at_s=15, written_s=9, assumed=None, **meta):
    history = history_of(LEADERS, request(written_s, "n1", "write", 5), request(at_s, asked, "read", result=4), *parts)
    proof = next(op for op in history if op.f == "write"), replace(history[-1], meta=meta)
    lines = (diagnosis("cause", "Perhaps.", assumed),) if assumed else ()
    anomalies = (Anomaly("stale-read", ("4 is old.",), proof, key=7),)
    verdict = Verdict("run", {Axis.SAFETY: Finding(False)}, anomalies, diagnosis=lines)
    return summarize(StoredRun.with_verdict(verdict), history)


def crash(at_s, node):
    return numbered("crash-point", node, at_s, at_s + 0.2, intent={"crash_point": {"node": node, "point": "after x"}})


def test_the_screen_names_the_scenario_and_the_event():
    expected = f"  scenario  installed-snapshot: n2 installed a snapshot at 12.000 s, and {LED}"
    assert expected in failure_lines(summary_of(INSTALLED), "", [])


def test_a_scenario_is_named_before_it_has_reached_its_state():
    assert summary_of(scenario(1, "restart", 8, 16, reached=False)).story.sentence == f"restart: n2 {LED}"


@pytest.mark.parametrize(
    ("name", "probed", "words"),
    [
        ("kill", {}, "restarted"),
        ("power-loss", {}, "lost its power"),
        ("power-loss:renames", {"lost": {"n2": {"names": ["mv a b"]}}}, "lost its power, which undid `mv a b`,"),
    ],
)
def test_without_scenarios_the_last_event_of_the_node_is_named(name, probed, words):
    others = numbered("kill", "n2", 2, 3), numbered("kill", "n3", 11, 12), numbered("kill", "n2", 20, 21)
    story = summary_of(numbered(name, "n2", 10, 11, probed=probed), *others).story
    assert story == ("node", f"n2 {words} at 10.000 s, and {LED}")


def test_a_first_leader_to_which_nothing_happened_has_no_story():
    assert summary_of(asked="n1", at_s=10).story is None


def test_a_node_that_only_forwarded_is_not_blamed():
    assumed = {"assumption": "old-reads", "nodes": ["n3"], "operations": [1], "brief": "n3 answered from an old state"}
    summary = summary_of(crash(10, "n3"), asked="n3", assumed=assumed)
    assert summary.story.sentence == f"n2 {LED}; the request was sent to n3"
    assert summary.crash is None
    assert summary.cause == "reads were answered from an old state"


@pytest.mark.parametrize(
    ("lines", "more"),
    [
        ([], {"served_by": "n3"}),
        ([], {"settled": True}),
        ([], {"assumed": {"assumption": "old-reads", "nodes": ["n3"], "operations": [1, 1, 1]}}),
        ([line(12, "status", node="n3", role="leader", term=1)], {}),
        (numbered("partition", "n3", 14, 16, intent={"cuts": {"n3": ["n1", "n2"]}}), {}),
    ],
)
def test_evidence_shows_that_the_asked_node_answered_itself(lines, more):
    story = summary_of(numbered("kill", "n3", 10, 11), lines, asked="n3", **more).story
    assert story.sentence == "n3 restarted at 10.000 s"


def test_the_last_act_points_at_the_scenario_that_made_the_object_or_hit_the_node():
    later = scenario(2, "restart", 17, 19, "n2", "restarted from its log"), scenario(3, "join", 20, 22, "n3", "joined")
    last = scenario(9, "every-node", 29, 31)
    assert summary_of(INSTALLED, *later, last, at_s=30).story.sentence == (
        f"after installed-snapshot: n2 installed a snapshot at 12.000 s, restarted from its log at 18.000 s, and {LED}"
    )
    maker = scenario(1, "no-fault", 8, 16, key=7)
    assert summary_of(maker, *later, last, at_s=30).story.sentence.startswith("after restart: ")


def test_no_scenario_is_blamed_for_a_key_of_the_random_load_after_random_faults():
    earlier = scenario(1, "restart", 8, 12, "n2", "restarted from its log")
    assert summary_of(earlier, numbered("partition", "n1", 12.5, 14)).story.label == "node"


@pytest.mark.parametrize(
    ("at_s", "between", "is_named"),
    [
        (10, [], True),
        (5, [], False),
        (10, request(14, "n2", "read", result=5), False),
        (10, request(12, "n2", "read", result=5), True),  # n1 led, and n2 only forwarded it
    ],
)
def test_a_crash_point_or_a_skip_needs_evidence(at_s, between, is_named):
    assert (summary_of(crash(at_s, "n2"), between).crash is not None) == is_named
    assert (summary_of(skip(at_s, at_s + 0.1, 60), between).caveat is not None) == is_named


def test_the_small_cuts_of_a_scenario_leave_room_for_other_rows():
    cuts = [numbered("partition", "n2", 12 + n / 10, 12.05 + n / 10, within=1) for n in range(6)]
    lead = numbered("lead", "n2", 12.8, 13, step="step", within=1)
    rows = summary_of(INSTALLED, numbered("partition", "n2", 10, 11.5, within=1), lead, *cuts).all_rows
    assert [row.text for row in rows if row.kind == "fault"] == ["partition until 11.500 s"]


def test_the_timeline_shows_a_scenario_until_the_run_ended_it():
    unplayed = scenario(3, "join", 21, 21, reached=False)[1:]
    history = history_of(
        INSTALLED, scenario(2, "restart", 17, 20, reached=False), [line(19, "phase", phase="stopped")], unplayed
    )
    shown = [(band["text"], band["end"], band["shades"]) for band in bands(fault_rows(history), 21_000_000)]
    assert shown == [
        ("scenario installed-snapshot n2", 16_000_000, False),
        ("scenario restart (cut short)", 20_000_000, False),
    ]
