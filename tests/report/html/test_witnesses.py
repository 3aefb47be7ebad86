"""Mutants that reach a client: what the report says is few, impossible by itself, and as the run really was."""

import gc
import json
import re
from collections.abc import Iterator
from dataclasses import replace
from functools import cache
from pathlib import Path
from typing import Any

import pytest
import simulated
from directed import SCENARIOS, play
from simulated import first_run, keep, keep_simulation
from stored_trials import stored_run, stored_trial
from truth import broken_rule, problems
from truth_of_pictures import diagrams, traces_of, untrue_in_diagram, untrue_in_lanes, untrue_in_name
from truth_of_scene import untrue
from watched import Watched, watched

from capsize.history.columns import History
from capsize.nemesis.faults.disk import PauseDisk, PowerLoss
from capsize.nemesis.schedule import Schedule, Step
from capsize.raft.mutants import catalogue
from capsize.report.html.page import render
from capsize.report.html.sequence.selection import Traces, around_operations
from capsize.run.trial import Trial
from capsize.trace.events import TraceEvent
from capsize.trace.node_timeline import node_timelines
from capsize.trace.reader import read_events
from capsize.trace.requests import Request
from capsize.trace.seeking_reader import open_traces

PLAYED = {
    "read.leader_local": "two_halves_and_a_bridge",
    "read.follower_local": "two_halves_and_a_bridge",
    "read.lease_no_margin": "read_under_an_old_lease",
    "read.index_no_noop": "read_before_the_new_leader_committed",
    "read.index_no_wait_apply": "read_on_a_slow_follower",
    "read.index_reuse_round": "a_round_retried",
    "read.quorum_minus_one": "reads_on_both_sides",
    "reply.index_only": "two_halves_and_a_bridge",
    "reply.timeout_as_fail": "everything_holds_after_a_storm",
    "dedup.none": "retry_at_a_leader_that_knows_it_from_a_snapshot",
    "dedup.evict_early": "retry_at_a_leader_that_knows_it_from_a_snapshot",
    "sm.map_order": "five_commands_at_once",
    "snap.no_sessions": "retry_after_everybody_restarted_from_snapshots",
}
"""Mutants, and a directed scenario in which a client meets each."""
DRAWN = {
    "apply.before_commit": 0,
    "apply.leader_only": 0,
    "apply.twice_after_restart": 2,
    "sm.random": 0,
    "sm.local_error": 0,
    "reply.before_commit": 0,
    "reply.lost_as_fail": 0,
    "vote.no_uptodate_check": 0,
    "vote.uptodate_term_only": 0,
    "quorum.minority": 7,
    "quorum.offbyone_even": 8,
    "log.no_prev_check": 4,
    "log.never_truncate": 13,
    "log.truncate_always": 5,
    "leader.append_after_stepdown": 6,
    "disk.same_term_rewrite": 7,
}
"""Mutants, and the seed from which on a random run is looked for in which a client meets each."""
FOLLOWED = {
    "disk.ack_before_fsync": Schedule(
        (Step(3.0, 0.8, "pause-disk", 0, PauseDisk("all")), Step(3.5, 0.4, "power-loss", 0, PowerLoss("all"))), 1
    ),
}
"""Mutants that drawn faults hardly let a client meet, and the faults that do."""

Told = tuple[dict[str, Any], History, list[TraceEvent]]


def played(bug: str, folder: Path) -> list[Told]:
    simulations = play(SCENARIOS[PLAYED[bug]], [bug]).simulations
    return [
        (keep_simulation(sim, folder / str(number)), sim.history(), sim.recorded)
        for number, sim in enumerate(simulations)
    ]


def drawn(bug: str, folder: Path) -> list[Told]:
    outcome = first_run(bug, lambda anomaly: bool(anomaly.operations), DRAWN[bug])
    return [(keep(outcome, folder), outcome.history, outcome.recorded)]


@cache
def with_chosen_faults(bug: str) -> simulated.Simulated:
    return simulated.followed([bug], FOLLOWED[bug])


def followed(bug: str, folder: Path) -> list[Told]:
    outcome = with_chosen_faults(bug)
    return [(keep(outcome, folder), outcome.history, outcome.recorded)]


def check(told: list[Told]) -> None:
    clients = 0
    for verdict, history, recorded in told:
        for anomaly in verdict["anomalies"]:
            if anomaly["operations"]:
                clients += 1
                assert problems(anomaly, history, recorded) == [], anomaly["because"]
            elif "invariant" in anomaly["details"]:
                assert broken_rule(anomaly, recorded) == []
    assert clients, "no client met it"


@pytest.mark.slow
@pytest.mark.parametrize("bug", PLAYED)
def test_what_is_told_of_a_scenario_is_small_proven_and_true(bug: str, tmp_path: Path) -> None:
    check(played(bug, tmp_path))


COSTLY = (
    "log.never_truncate",
    "quorum.offbyone_even",
    "quorum.minority",
    "disk.same_term_rewrite",
    "log.truncate_always",
    "leader.append_after_stepdown",
    "log.no_prev_check",
)


@pytest.mark.slow
@pytest.mark.parametrize("bug", [pytest.param(bug, marks=pytest.mark.long) if bug in COSTLY else bug for bug in DRAWN])
def test_what_is_told_of_a_random_run_is_small_proven_and_true(bug: str, tmp_path: Path) -> None:
    check(drawn(bug, tmp_path))


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("bug", FOLLOWED)
def test_what_is_told_of_a_run_with_chosen_faults_is_small_proven_and_true(bug: str, tmp_path: Path) -> None:
    check(followed(bug, tmp_path))


def false_statements(bug: str, source: int | Trial, folder: Path) -> list[str]:
    """Return what the sentences and the pictures of a run's report state, and the simulator contradicts."""
    outcome = watched([bug], source)
    if not outcome.verdict.anomalies:
        return []
    verdict, false = keep(outcome, folder), []
    for anomaly in (one for one in verdict["anomalies"] if one["operations"] and one["details"].get("proven_by")):
        false += problems(anomaly, outcome.history, outcome.recorded) + untrue_in_name(anomaly, outcome.run)
    traces, page = traces_of(outcome, folder), render(folder)
    false += untrue(page, outcome)
    return false + [text for made in diagrams(verdict, traces) for text in untrue_in_diagram(made, outcome.run, traces)]


@pytest.fixture
def no_collector() -> Iterator[None]:
    """A run makes many objects that live until its end; looking at them again and again takes a fifth of the time."""
    gc.disable()
    yield
    gc.enable()


@pytest.mark.slow
@pytest.mark.usefixtures("no_collector")
@pytest.mark.parametrize("bug", [mutant.name for mutant in catalogue()])
@pytest.mark.long
def test_what_is_stated_about_any_mutant_is_true(bug: str, tmp_path: Path) -> None:
    for seed in (1, 2):
        assert false_statements(bug, seed, tmp_path) == [], seed


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, *(pytest.param(seed, marks=pytest.mark.long) for seed in (2, 3, 4))])
def test_what_is_stated_about_the_sound_raft_is_true(seed: int, tmp_path: Path) -> None:
    """Its report has no anomaly and so no diagram; those of some operations must be true all the same."""
    outcome = watched([], seed)
    assert keep(outcome, tmp_path)["anomalies"] == []
    traces = traces_of(outcome, tmp_path)
    lanes = node_timelines(open_traces(tmp_path, json.loads((tmp_path / "run.json").read_text()), traces.history), [])
    assert all(lane.spans for lane in lanes)
    assert untrue_in_lanes(lanes, outcome.run) == []
    assert untrue_around_operations(outcome, traces) == []


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, 2])
def test_the_diagrams_of_a_library_without_a_trace_are_true(seed: int, tmp_path: Path) -> None:
    outcome = watched([], seed, traces=False)
    keep(outcome, tmp_path)
    assert untrue_around_operations(outcome, traces_of(outcome, tmp_path)) == []


def untrue_around_operations(outcome: Watched, traces: Traces) -> list[str]:
    requests = [Request(f"#{row}", op) for row, op in enumerate(traces.history)]
    drawn = [around_operations(traces, requests[row : row + 10 : 9]) for row in range(0, len(requests), 25)]
    assert len(list(filter(None, drawn))) > len(drawn) / 2
    return [text for made in drawn if made for text in untrue_in_diagram(made, outcome.run, traces)]


def last_message_event(paths: list[Path], word: str, message: str, near: int) -> dict[str, Any] | None:
    return ([None] + [event for event in read_events(paths, word) if event["msg"]["id"] == message])[-1]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("bug", "where", "fault", "noticed"),
    [
        ("quorum.minority", "checker.explain.context._digest", lambda *_: None, "when it was acknowledged.*it was on"),
        ("read.follower_local", "simulator.world.in_true_time", lambda events, _: events, "happened at|no arrival of"),
        (
            "dedup.none",
            "trace.seeking_reader.message_event",
            last_message_event,
            "arrived at|not after",
        ),
        ("reply.before_commit", "checker.explain.anomalies.case.Case.is_gone", lambda *_: False, "is a lost write"),
    ],
    ids=["entries without their hash", "drifting clocks", "the last arrival", "the fate of a write is not asked"],
)
@pytest.mark.long
def test_a_fault_in_the_explanations_is_noticed(
    bug: str, where: str, fault: Any, noticed: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(f"capsize.{where}", fault)
    trial = stored_trial(bug, "entry-gone" if where.endswith("is_gone") else "short-faults")
    assert any(re.search(noticed, text) for text in false_statements(bug, trial, tmp_path))


@pytest.mark.slow
def test_an_entry_of_another_leader_of_the_same_term_is_another_entry(tmp_path: Path) -> None:
    outcome = stored_run("quorum.minority", "lasting-faults")
    verdict = keep(outcome, tmp_path)
    check([(verdict, outcome.history, outcome.recorded)])
    assert any("applied a different entry" in line for one in verdict["anomalies"] for line in one["because"])


@pytest.mark.slow
def test_a_write_that_was_deleted_from_every_log_is_lost_and_the_read_is_right(tmp_path: Path) -> None:
    anomalies = keep(stored_run("reply.before_commit", "lost-write"), tmp_path)["anomalies"]
    assert [one["name"] for one in anomalies if one["operations"]] == ["lost-write"]


@pytest.mark.slow
def test_messages_arrive_after_they_were_sent_although_clocks_drift() -> None:
    events = stored_run("read.follower_local", "lasting-faults").recorded
    sent = {event.msg["id"]: event.mono for event in events if event.ev == "send"}
    assert any(event.own_ns != event.mono for event in events)
    assert all(sent[event.msg["id"]] <= event.mono for event in events if event.ev == "recv")


def test_a_story_with_the_wrong_node_or_moment_or_a_missing_operation_is_seen_to_be_untrue(tmp_path: Path) -> None:
    verdict, history, recorded = played("read.index_no_noop", tmp_path)[0]
    anomaly = next(one for one in verdict["anomalies"] if one["operations"])
    assert problems(anomaly, history, recorded) == []
    fewer = {**anomaly, "operations": anomaly["operations"][1:]}
    assert "what is shown is possible" in problems(fewer, history, recorded)
    elsewhere = History.of([replace(op, node="n9") for op in history])
    assert any("on n9" in one for one in problems(anomaly, elsewhere, recorded))
    later = [line.replace("answered at ", "answered at 9") for line in anomaly["because"]]
    assert any("was answered at" in one for one in problems({**anomaly, "because": later}, history, recorded))


@pytest.mark.parametrize(
    ("said", "instead"),
    [
        (r"n1, n2, n3, n4 and n5 had appended", "n1, n2, n3 and n5 had appended"),
        (r"(n\d) restarted at 3\.900 s", r"\1 restarted at 3.910 s"),
        (r"(n\d) restarted at (\S+) s with a log that ended at", r"\1 truncated its log at \2 s to"),
        (r"n\d became leader of term", "n9 became leader of term"),
        (r"its last log entry was (\d+) of term 1", r"its last log entry was \1 of term 9"),
    ],
)
@pytest.mark.slow
@pytest.mark.long
def test_what_is_told_of_the_nodes_is_seen_to_be_untrue_where_it_is(said: str, instead: str, tmp_path: Path) -> None:
    verdict, history, recorded = followed("disk.ack_before_fsync", tmp_path)[0]
    anomaly = next(one for one in verdict["anomalies"] if one["name"] == "lost-write")
    assert problems(anomaly, history, recorded) == []
    wrong = [re.sub(said, instead, line, count=1) for line in anomaly["because"]]
    assert wrong != anomaly["because"]
    assert problems({**anomaly, "because": wrong}, history, recorded) != []
