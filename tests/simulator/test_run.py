"""Runs of a small core in this process: what is checked, and what faults do to it."""

import json
from dataclasses import replace
from typing import Any

import pytest
from primary_core import HELLO, Primary

from capsize.checker.invariants import check_traces
from capsize.history.verdict import Verdict
from capsize.nemesis.schedule import parse
from capsize.report.html.timeline.faults import fault_rows
from capsize.simulator.batch import SideBySide
from capsize.simulator.checks.checkers import check_simulation
from capsize.simulator.drivers.core import About, about_from
from capsize.simulator.run import Run
from capsize.simulator.settings import Load, Settings
from capsize.trace.events import parse_trace

ABOUT = about_from(HELLO)
POWER = {"fault": "power-loss", "target": "n1"}


def execute(
    steps: list[dict[str, Any]], *, mistake: str = "", seed: int = 1, about: About = ABOUT, core: Primary | None = None,
    **settings: Any,
) -> tuple[Run, Verdict]:  # fmt: skip
    """Return a run of two seconds with these faults, and its verdict."""
    schedule = parse(json.dumps({"steps": steps}), where="test")
    given = Settings(seed, 3, 2.0, {"mistake": mistake}, Load(10, 200.0), schedule=schedule, **settings)
    (run,) = SideBySide(lambda: core or Primary()).execute(
        [lambda handle: Run(given, about, handle=handle, record=True)]
    )
    return run, check_simulation(run)


def test_a_correct_core_is_valid_through_every_fault() -> None:
    words = ["kill", "power-loss", "pause-process", "pause-disk", "slow-disk", "time-rate", "fail-fsync"]
    steps = [
        {"at_s": 0.3 + 0.2 * n, "duration_s": 0.1, "fault": {"fault": word, "target": "n1"}}
        for n, word in enumerate(words)
    ]
    cut = {"fault": "partition", "target": "n2", "shape": "isolate"}
    trouble = {"fault": "messages", "target": "all", "type": "Ask", "duplicate": 0.5, "loss": 0.2}
    steps += [{"at_s": 0.4, "duration_s": 0.5, "fault": cut}, {"at_s": 0.3, "duration_s": 1.5, "fault": trouble}]
    run, verdict = execute(steps)
    assert verdict.valid is True, verdict.axes
    assert run.nemesis.landed == len(steps)
    assert sum(op.outcome == "ok" for op in run.clients.history) > 60


def test_a_write_that_was_not_synced_is_lost_in_a_power_failure() -> None:
    steps = [{"at_s": 0.5 + n / 5, "duration_s": 0.05, "fault": POWER} for n in range(6)]
    assert execute(steps)[1].valid is True
    _, verdict = execute(steps, mistake="no-sync")
    assert verdict.valid is False
    assert {anomaly.name for anomaly in verdict.anomalies} == {"not-linearizable"}


def test_a_killed_process_loses_nothing_that_it_wrote() -> None:
    steps = [{"at_s": 0.5 + n / 5, "duration_s": 0.05, "fault": {"fault": "kill", "target": "n1"}} for n in range(6)]
    assert execute(steps, mistake="no-sync")[1].valid is True


def test_a_crash_can_fall_between_any_two_steps() -> None:
    for place, survives in (("before_append", False), ("after_fsync", True)):
        when = {"failpoint": place, "node": "n1"}
        strike = {"at_s": 0.5, "duration_s": 0.2, "fault": {"fault": "power-loss"}, "when": when}
        core = Primary()
        run, verdict = execute([strike], about=replace(ABOUT, requests=("read", "write")), core=core)
        assert verdict.valid is True
        cut = next(op for op in run.clients.history if op.outcome == "info")
        _, second = (boot["disk"] for boot in core.boots if boot["name"] == 1)
        assert (second.get(cut.key) == cut.value) == survives


class Hasty(Primary):
    """Its first node leads a new term before the term is on its disk, and may tell another node so."""

    def __init__(self, *, sends: bool) -> None:
        super().__init__()
        self.first = [["send", 2, "1", "Ask"]] if sends else []

    def _answer(self, number: int, now: int, word: str, *given: Any) -> dict[str, Any]:
        if word == "boot":
            return {"state": {"term": given[0]["disk"].get("term", 0)}, "wake": 1000 if given[0]["name"] == 1 else None}
        if word != "tick":
            return {}
        return {"do": [*self.first, ["write", {"term": 1}], ["sync", 1]], "state": {"role": "leader", "term": 1}}


def test_a_term_that_a_node_forgets_counts_once_another_node_heard_of_it() -> None:
    strikes = [{"at_s": 0.0, "duration_s": 0.1, "fault": POWER, "when": {"leader": "any", "delay_ms": 1}}]
    for sends in (False, True):
        _, verdict = execute(strikes, core=Hasty(sends=sends), disk_ms=(50.0, 60.0))
        assert ("two-leaders-in-a-term" in {anomaly.name for anomaly in verdict.anomalies}) is sends


class Reporting(Primary):
    """Each node reports entries as `applied` once, at its first tick."""

    def __init__(self, **applied: str) -> None:
        super().__init__()
        self.applied = applied

    def _answer(self, number: int, now: int, word: str, *given: Any) -> dict[str, Any]:
        answer = super()._answer(number, now, word, *given)
        if word == "boot":
            return {"state": {"term": 1}, "wake": 1000}
        if word != "tick":
            return answer
        entries = self.applied.get(f"n{self.nodes[number].name}", "").split()
        return {"do": [["applied", int(entry[:-1]), 1, entry[-1]] for entry in entries]}


@pytest.mark.parametrize(
    ("applied", "expected"),
    [
        ({"n1": "1a 3c 4d", "n2": "1a 2b 3c 4d"}, set[str]()),
        ({"n1": "1a 2b 2c"}, {"applied-different-entries", "applied-out-of-order"}),
        ({"n1": "1a 3c", "n2": "1a 3d"}, {"applied-different-entries"}),
    ],
)
def test_entries_that_a_core_does_not_report_are_not_held_against_it(
    applied: dict[str, str], expected: set[str]
) -> None:
    run, verdict = execute([], core=Reporting(**applied))
    assert {anomaly.name for anomaly in verdict.anomalies} == expected
    lines = {node: [fact.to_json() for fact in run.facts if fact.node == node] for node in ("n1", "n2", "n3")}
    stored = check_traces([list(parse_trace(trace)) for trace in lines.values()])
    assert {anomaly.name for anomaly in stored.anomalies} == expected, "`capsize check` reads the stored facts"


def test_a_core_that_stops_itself_is_reported_with_its_crash_output() -> None:
    _, verdict = execute([], mistake="panic")
    (crash, *_) = verdict.anomalies
    assert crash.name == "crashed"
    assert "is too much" in crash.because[0]


def test_a_cluster_that_never_serves_again_did_not_recover() -> None:
    run, verdict = execute([], spare=True)
    assert verdict.valid is True, "node 1 reports no role, so it is not taken away"
    run.nodes[1].gone = True
    gone, verdict = execute([{"at_s": 0.5, "duration_s": 9, "fault": {"fault": "fail-fsync", "target": "n1"}}])
    assert gone.not_recovered is None
    assert verdict.valid is True


def test_the_same_seed_repeats_a_run_exactly() -> None:
    steps = [
        {"at_s": 0.5, "duration_s": 0.2, "fault": {"fault": "shape", "target": "all", "loss": 0.2, "duplicate": 0.2}}
    ]
    first, second = execute(steps)[0], execute(steps)[0]
    assert first.clients.history == second.clients.history
    assert execute(steps, seed=2)[0].clients.history != first.clients.history


def test_a_run_repeats_with_the_list_of_its_disturbed_messages() -> None:
    steps = [
        {"at_s": 0.5, "duration_s": 1.0, "fault": {"fault": "shape", "target": "all", "loss": 0.2, "duplicate": 0.2}}
    ]
    first = execute(steps)[0]
    assert first.network.recorded
    again = execute([], disturbed=first.network.recorded)[0]
    assert again.clients.history == first.clients.history
    rows = fault_rows(again.history())
    assert {(row.name, row.plan["type"], row.state) for row in rows} == {
        ("messages", "Ask", "healed"), ("messages", "Answer", "healed")
    }, "the report shows them"  # fmt: skip


def test_the_unknown_step_of_a_core_is_named() -> None:
    class Odd(Primary):
        def exchange(self, events: list[Any]) -> list[Any]:
            return [{"do": [["sned", 2, "", "Ask"]]} for _ in events]

    run = Run(Settings(1), ABOUT)
    with pytest.raises(Exception, match=r"unknown step .*'sned'"):
        list(SideBySide(Odd).execute([lambda handle: run]))


def test_a_crash_can_wait_for_a_rare_write() -> None:
    when = {"failpoint": "rare_write", "node": "n1", "nth": 2}
    steps = [{"at_s": 0.3, "duration_s": 0.1, "fault": POWER, "when": when}]
    run, verdict = execute(steps)
    assert verdict.valid is True, verdict.axes
    assert run.nemesis.landed == 1
