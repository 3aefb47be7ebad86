"""The reference Raft as a core of the simulator for any Raft library."""

import json
from collections import Counter
from collections.abc import Mapping
from itertools import groupby
from typing import Any

import pytest

from capsize.errors import UsageError
from capsize.history.verdict import Verdict
from capsize.nemesis.schedule import parse
from capsize.simulator.batch import SideBySide
from capsize.simulator.checks.checkers import check_simulation
from capsize.simulator.clients import Clients
from capsize.simulator.determinism import execute_twice
from capsize.simulator.drivers.reference import ReferenceRaft
from capsize.simulator.run import Run
from capsize.simulator.settings import Load, Settings

LEADER_CUT = {"fault": "partition", "target": "leader", "shape": "isolate"}


def start(
    steps: list[dict[str, Any]], *, load: Load | None = None, options: Mapping[str, Any] | None = None, seed: int = 1,
    record: bool = False, **more: Any,
) -> Any:  # fmt: skip
    """Return what makes a run of three nodes and two seconds with these faults."""
    schedule = parse(json.dumps({"steps": steps}), where="test")
    given = Settings(seed, 3, 2.0, options or {}, load or Load(10, 100.0), schedule=schedule, **more)
    return lambda handle: Run(given, ReferenceRaft().about, handle=handle, record=record)


def execute(steps: list[dict[str, Any]], *mutants: str, **given: Any) -> tuple[Run, Verdict]:
    """Return the run and its verdict."""
    options = {**given.pop("options", {}), "mutant": ",".join(mutants)}
    (run,) = SideBySide(ReferenceRaft).execute([start(steps, options=options, **given)])
    return run, check_simulation(run)


def most_arrivals(run: Run) -> int:
    """Return how often the same message reached a node, at most."""
    return max(Counter((fact.node, fact.msg["id"]) for fact in run.facts if fact.ev == "recv").values())


@pytest.mark.slow
def test_it_survives_faults_and_all_of_rafts_invariants_are_checked() -> None:
    words = ["kill", "power-loss", "pause-process", "pause-disk", "fail-fsync", "time-rate", "transfer-leader"]
    steps = [
        {"at_s": 0.5 + 0.2 * n, "duration_s": 0.1, "fault": {"fault": word, "target": "one"}}
        for n, word in enumerate(words)
    ]
    run, verdict = execute(steps, options={"snapshot_every": 5})
    assert verdict.valid is True, verdict.axes
    assert run.nemesis.landed == len(steps)
    judged = verdict.figures["raft-invariants"]["judged"]
    assert {"I1", "I2", "I7", "I13", "I14", "I17", "I19"} <= set(judged)


@pytest.mark.slow
def test_the_same_events_give_the_same_answers() -> None:
    faults = [{"at_s": 0.7, "duration_s": 0.3, "fault": LEADER_CUT}]
    assert execute_twice(ReferenceRaft, [start(faults), start([], seed=2)]) is None


@pytest.mark.slow
@pytest.mark.parametrize(
    ("mutant", "rule"), [("vote.no_persist", "I13"), ("disk.ack_before_fsync", "I14"), ("sm.random", "I17")]
)
def test_a_planted_bug_breaks_its_rule(mutant: str, rule: str) -> None:
    steps = [{"at_s": 0.5 + n / 3, "duration_s": 0.1, "fault": {"fault": "kill", "target": "all"}} for n in range(3)]
    _, verdict = execute(steps, mutant)
    assert rule in {anomaly.details.get("invariant") for anomaly in verdict.anomalies}


def test_a_server_is_removed_and_added_again() -> None:
    steps = [{"at_s": 0.8, "duration_s": 0.5, "fault": {"fault": "remove-member", "target": "follower"}}]
    run, verdict = execute(steps)
    assert verdict.valid is True, verdict.axes
    leader = next(fact.node for fact in run.facts if fact.ev == "become_leader")
    members = [voters for voters, _ in groupby(fact.state.cfg for fact in run.facts if fact.node == leader)]
    assert [len(voters or ()) for voters in members] == [3, 2, 3]


def test_a_node_that_stops_after_a_failed_write_is_no_finding() -> None:
    steps = [{"at_s": 0.8, "duration_s": 0.3, "fault": {"fault": "fail-fsync", "target": "leader"}}]
    run, verdict = execute(steps)
    assert verdict.valid is True, verdict.axes
    assert any(fact.ev == "stop" for fact in run.facts)


@pytest.mark.slow
def test_a_client_that_asks_again_finds_a_write_that_is_applied_twice() -> None:
    load = Load(10, 200.0, tries=3, lost=0.3)
    assert execute([], load=load)[1].valid is True
    assert execute([], "dedup.none", load=load)[1].valid is False


@pytest.mark.slow
@pytest.mark.parametrize("mutant", ["disk.no_folder_sync", "disk.rename_unsynced"])
def test_files_that_were_not_synced_are_missed_after_a_power_failure(mutant: str) -> None:
    power = {"fault": "power-loss:reordered", "target": "all"}
    steps = [{"at_s": 0.5 + n / 5, "duration_s": 0.05, "fault": power} for n in range(7)]
    options = {"segment_bytes": 200, "snapshot_every": 5}
    assert execute(steps, options=options)[1].valid is True
    assert execute(steps, mutant, options=options)[1].valid is False


@pytest.mark.slow
def test_a_node_with_damaged_files_refuses_to_start_until_they_are_repaired() -> None:
    steps = [{"at_s": 1.0, "duration_s": 0.5, "fault": {"fault": "bit-flip", "target": "leader"}}]
    run, verdict = execute(steps)
    assert verdict.valid is True, verdict.axes
    (name,) = {fact.node for fact in run.facts if fact.inc > 1}
    assert min(fact.mono for fact in run.facts if fact.node == name and fact.inc > 1) >= 1.5e9
    _, verdict = execute(steps, "recover.crc_truncate_middle")
    assert verdict.valid is False


@pytest.mark.slow
def test_an_unfinished_write_at_the_end_of_the_log_does_no_harm() -> None:
    torn = {"fault": "torn-tail", "target": "n2"}
    steps = [{"at_s": 0.8 + 0.4 * n, "duration_s": 0.1, "fault": torn} for n in range(3)]
    run, verdict = execute(steps, options={"segment_bytes": 2000})
    assert verdict.valid is True, verdict.axes
    assert max(fact.inc for fact in run.facts) == 4
    _, verdict = execute(steps, "recover.append_after_torn_tail", options={"segment_bytes": 2000})
    assert verdict.valid is False


@pytest.mark.slow
def test_nodes_that_are_no_members_at_first_join() -> None:
    run, verdict = execute([], voters=1)
    assert verdict.valid is True, verdict.axes
    members = [fact.state.cfg for fact in run.facts if fact.ev == "config" and fact.node == "n1"]
    assert [len(voters or ()) for voters in members] == [1, 2, 2, 3]


def test_old_messages_are_repeated_to_a_node_with_a_new_role() -> None:
    steps = [{"at_s": 0.4 + n / 3, "duration_s": 0.3, "fault": LEADER_CUT} for n in range(5)]
    run, verdict = execute(steps, echoes=1.0, record=True)
    assert verdict.valid is True, verdict.axes
    assert most_arrivals(run) > 1
    assert most_arrivals(execute(steps)[0]) == 1
    recorded = run.world.network.recorded
    assert most_arrivals(execute(steps, disturbed=recorded)[0]) > 1, "a list of messages repeats them, too"


@pytest.mark.slow
def test_values_that_careless_code_confuses_are_kept_apart() -> None:
    run, verdict = execute([], load=Load(10, 200.0, few=True))
    assert verdict.valid is True, verdict.axes
    written = {repr(operation.value) for operation in run.clients.history if operation.f == "write"}
    assert written >= {"0", "False", "''", "None", "()"}


def test_a_wrong_setting_is_refused() -> None:
    with pytest.raises(UsageError, match=r"--opt snapshot_every: expected a value like 10000; got"):
        execute([], options={"snapshot_every": "often"})
    with pytest.raises(UsageError, match=r"--opt mutant: unknown mutant 'vote.twic'; did you mean 'vote.twice'"):
        execute([], "vote.twic")


@pytest.mark.slow
def test_both_leaders_are_read_after_an_election(monkeypatch: pytest.MonkeyPatch) -> None:
    steps = [{"at_s": 0.7, "duration_s": 1.0, "fault": LEADER_CUT}]
    ended, end = [], Clients.end
    monkeypatch.setattr(Clients, "end", lambda *given, **named: ended.append(given[1]) or end(*given, **named))
    run, verdict = execute(steps, load=Load(10, 200.0, reads_after_election=16))
    assert verdict.valid is True, verdict.axes
    assert max(operation.process for operation in run.clients.history) < 1000, "reports name these numbers"
    reads = [request for request in ended if request.id.startswith("after.")]
    leaders = {fact.node for fact in run.facts if fact.ev == "become_leader"}
    assert {read.node.name for read in reads} == leaders
