"""The first screen names the scenario, and what had happened to the node whose state answered."""

from dataclasses import replace

import pytest
from nemesis_lines import S, line, skip
from scenario_lines import history_of, numbered, request, scenario

from capsize.diagnosis.kinds import line as diagnosis
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Anomaly, Axis, Finding, Verdict
from capsize.nemesis.scenario import SCENARIOS
from capsize.report.html.timeline.bands import bands
from capsize.report.html.timeline.faults import fault_rows
from capsize.report.rows import Rank
from capsize.report.stored_run import StoredRun
from capsize.report.summary import summarize
from capsize.report.summary_text import failure_lines

LEADERS = [line(1, "leader", leader="n1", term=1), line(13, "leader", leader="n2", term=2)]
INSTALLED = scenario(1, "installed-snapshot", 8, 16, "n2", "installed a snapshot", key=7)
LED = "has led since 13.000 s"


def summary_of(*parts, asked="n2", at_s=15, written_s=9, assumed=None, **meta):
    history = history_of(LEADERS, request(written_s, "n1", "write", 5), request(at_s, asked, "read", result=4), *parts)
    wrong = next(op for op in history if op.result == 4)
    proof = next(op for op in history if op.f == "write"), replace(wrong, meta=meta)
    lines = (diagnosis("cause", "Perhaps.", assumed),) if assumed else ()
    anomalies = (Anomaly("stale-read", ("4 is old.",), proof, key=7),)
    verdict = Verdict("run", {Axis.SAFETY: Finding(False)}, anomalies, diagnosis=lines)
    return summarize(StoredRun.with_verdict(verdict), history)


def crash(at_s, node):
    return numbered("crash-point", node, at_s, at_s + 0.2, intent={"crash_point": {"node": node, "point": "after x"}})


def test_the_screen_names_the_scenario_and_the_event():
    expected = f"  scenario  installed-snapshot: n2 installed a snapshot at 12.000 s, and {LED}"
    assert expected in failure_lines(summary_of(INSTALLED), "", [])


@pytest.mark.parametrize(
    ("node", "proved_s", "told"),
    [
        ("n2", 16, "n2 came back at 14.000 s, installed a snapshot between 14.000 s and 16.000 s, and has led"),
        ("n2", 14.5, ": n2 installed a snapshot between 14.000 s and 14.500 s, and has led"),
        ("n3", 14.5, ": n3 installed a snapshot between 14.000 s and 14.500 s; n2 has led"),
    ],
)
def test_a_state_whose_evidence_came_late_is_named_with_the_time_in_which_it_began(node, proved_s, told):
    lines = scenario(1, "installed-snapshot", 8, 20, node, "came back", key=7)
    detail = {"node": node, "event": "installed a snapshot", "is_late": True}
    lines.append({**lines[2], "time_ns": round(proved_s * S), "value": {**lines[2]["value"], "detail": detail}})
    assert told in summary_of(lines).story.sentence


@pytest.mark.parametrize("is_same", [True, False])
def test_a_crash_names_another_node_only_within_its_own_scenario(is_same):
    other = scenario(1, "lost-tail", 8, 12 if is_same else 10, "n3", "lost its tail")
    history = history_of(LEADERS, other, [] if is_same else scenario(2, "restart", 10.5, 12, "n2", "restarted"))
    crashed = Anomaly("crashed", ("n2 ended.",), details={"node": "n2", "at_s": 11.5})
    summary = summarize(StoredRun.with_verdict(Verdict("run", {Axis.SAFETY: Finding(False)}, (crashed,))), history)
    assert ("n3 lost its tail" in summary.story.sentence) == is_same


def test_a_leadership_from_before_the_last_restart_is_not_named():
    assert summary_of(numbered("kill", "n2", 14, 14.5)).story.sentence == "n2 restarted at 14.000 s"


def test_a_scenario_is_named_before_it_has_reached_its_state():
    assert summary_of(scenario(1, "restart", 8, 16, key=7, reached=False)).story.sentence == (
        f"restart ({SCENARIOS['restart'].says().lower()}): n2 {LED}"
    )


@pytest.mark.parametrize(
    ("name", "probed", "words"),
    [
        ("kill", {}, "restarted"),
        ("power-loss", {}, "lost its power"),
        ("power-loss:renames", {"lost": {"n2": {"names": ["mv a b"]}}}, "lost its power, which undid `mv a b`,"),
    ],
)
def test_without_scenarios_the_last_event_of_the_node_is_named(name, probed, words):
    others = numbered("kill", "n2", 2, 3), numbered("kill", "n3", 4, 5), numbered("kill", "n2", 20, 21)
    story = summary_of(numbered(name, "n2", 10, 11, probed=probed), *others).story
    assert story[:2] == ("node", f"n2 {words} at 10.000 s, and {LED}")


def test_a_scenario_that_has_only_begun_is_not_described():
    story = summary_of(scenario(1, "restart", 14, 16, reached=False)).story
    assert story.sentence == f"restart, before any fault of it: n2 {LED}"


def test_a_first_leader_to_which_nothing_happened_has_no_story():
    assert summary_of(asked="n1", at_s=10).story is None


def test_a_node_that_only_forwarded_is_not_blamed():
    assumed = {"assumption": "old-reads", "nodes": ["n3"], "operations": [1], "brief": "n3 answered from an old state"}
    summary = summary_of(asked="n3", assumed=assumed)
    assert summary.story.sentence == f"n2 {LED}; the request was sent to n3"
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
        "; n3 joined at 21.000 s"
    )
    maker = scenario(1, "no-fault", 8, 16, key=7)
    assert summary_of(maker, *later, last, at_s=30).story.sentence.startswith("after restart: ")


def test_an_event_of_another_node_is_named_if_it_came_after_the_last_right_answer():
    summary = summary_of(crash(11, "n3"), request(10, "n1", "read", result=5), numbered("kill", "n1", 9.2, 9.4))
    assert summary.story.sentence == f"n3 restarted at 11.000 s; n2 {LED}"
    assert summary.crash.sentence.startswith("n3 was killed")
    assert [row.nodes for row in summary.all_rows if row.rank == Rank.LOSS_OF_STATE] == [("n3",)]


@pytest.mark.parametrize(("own", "is_named"), [([], True), (numbered("kill", "n2", 11, 12), False)])
def test_an_earlier_event_of_another_node_is_named_only_if_there_is_no_other(own, is_named):
    summary = summary_of(numbered("kill", "n3", 9.2, 9.4), request(10, "n1", "read", result=5), own)
    assert ("n3 restarted" in summary.story.sentence) is is_named


def test_nothing_is_shown_that_is_older_than_the_key():
    summary = summary_of(crash(3, "n2"), numbered("power-loss", "n2 n3", 5, 6), written_s=14)
    assert (summary.story, summary.crash, [row.kind for row in summary.all_rows]) == (None, None, ["operation"] * 2)


def test_a_scenario_that_has_done_nothing_yet_is_not_blamed_for_an_older_key():
    summary = summary_of(INSTALLED, scenario(2, "restart", 17, 29, "n3", "restarted"), at_s=18)
    assert summary.story.sentence.startswith("after installed-snapshot: ")


def test_the_drawing_has_the_scenario_s_event_and_the_terminal_names_it_once():
    summary = summary_of(INSTALLED)
    assert [(row.text, row.nodes) for row in summary.rows if row.kind == "scenario"] == [
        ("installed a snapshot", ("n2",))
    ]
    assert "\n".join(failure_lines(summary, "", [])).count("installed a snapshot") == 1


@pytest.mark.parametrize(("between", "is_shown"), [([], True), (request(16, "n2", "write", 5), False)])
def test_a_wrong_query_is_shown_again_with_its_next_answer(between, is_shown):
    rows = summary_of(between, request(17, "n2", "read", result=5)).all_rows
    assert any(row.text == "read → 5, when asked again" for row in rows) is is_shown


def status(at_s, node, index, role="follower"):
    indexes = {"commit_index": index, "applied_index": index, "last_index": index + 1}
    return line(at_s, "status", node=node, role=role, term=2, leader="n2", **indexes)


def stall_summary(*parts, **run):
    stall = {"name": "node-stalled", "nodes": ["n3"], "start_ns": 50 * S, "end_ns": 60 * S, "final": False}
    anomaly = Anomaly("node-stalled", ("n3 took no write.",), details={"nodes": ["n3"], "stall": stall})
    verdict = Verdict("run", {Axis.LIVENESS: Finding(False)}, (anomaly,))
    stored = replace(StoredRun.with_verdict(verdict), facts=JsonObject(run))
    return summarize(stored, history_of(request(1, "n1", "write", 5), *parts))


def test_a_stall_begins_at_the_last_progress_and_shows_where_each_node_stood():
    polls = [status(at_s, "n3", index) for at_s, index in ((5, 10), (9, 58), (20, 58), (59, 58), (70, 900))]
    polls += [status(at_s, "n2", index, "leader") for at_s, index in ((9, 58), (11, 90), (59, 900))]
    members = {"n2": {"voters": ["n1", "n2", "n3"]}, "n3": {"voters": ["n1", "n2"], "learners": ["n3"]}}
    played = scenario(1, "broken-transfer", 8, 16, "n3", "lost a snapshot"), scenario(2, "restart", 45, 65)
    summary = stall_summary(polls, [status(9, "n1", 58)], *played, members_at_stall=members)
    assert summary.story.sentence == (
        "broken-transfer: n3 lost a snapshot at 12.000 s, and has been at index 58 since 9.000 s"
    )
    assert summary.all_rows[0].time_ns == 9 * S
    assert summary.states == (
        "n3 follower: term 2, leader n2, applied 58, commit 58, last 59, voters n1 n2, learners n3",
        "n1: no status",
        "n2 leader: term 2, leader n2, applied 900, commit 900, last 901, voters n1 n2 n3",
    )
    assert all(any(state in each for each in failure_lines(summary, "", [])) for state in summary.states)


def test_a_stall_shows_the_fault_just_before_it_and_nothing_much_older():
    summary = stall_summary(crash(30, "n3"), numbered("pause-disk", "n3", 46, 49.9))
    assert summary.crash is None
    assert [row.text for row in summary.rows if row.kind == "fault"] == ["pause-disk until 49.900 s"]


def test_a_restart_is_not_named_if_the_node_has_since_acknowledged_the_write_that_it_lacks():
    story = summary_of(request(9, "n1", "read"), numbered("kill", "n2", 10, 11), written_s=14).story
    assert story.sentence == f"n2 {LED}"


def test_a_node_has_no_last_progress_if_the_others_stood_still_too():
    assert stall_summary([status(at_s, node, 58) for at_s in (9, 59) for node in ("n2", "n3")]).story is None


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
    lead = [each for name in ("lead", "election") for each in numbered(name, "n2", 12.8, 13, step="step", within=1)]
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


@pytest.mark.parametrize(("middle", "is_named"), [("recover", False), ("become_follower", True)])
def test_a_proof_that_has_its_own_restart_blames_no_earlier_crash(middle, is_named):
    steps = [(10, "grant_vote", "proof"), (11, middle, "proof"), (12, "grant_vote", "violation")]
    events = tuple({"node": "n2", "at_s": at_s, "ev": ev, "shown_as": kind} for at_s, ev, kind in steps)
    verdict = Verdict("run", {Axis.SAFETY: Finding(False)}, (Anomaly("voted-twice", ("why",), events=events),))
    summary = summarize(StoredRun.with_verdict(verdict), history_of(LEADERS, crash(9, "n2")))
    assert (summary.crash is not None) == is_named
