"""`--stop-at-anomaly`: a run ends early at the first anomaly, and only there; the verdict comes from the files."""

import json
import re
import threading
import time
from pathlib import Path
from unittest.mock import Mock

import pytest
from fake_cluster import World
from retry import expect_verdict
from stored_result import result_in

from capsize.analysis.analyze import check_stored_run
from capsize.checker.checker import safety_verdict
from capsize.checker.linearizability import Linearizability
from capsize.checker.models import CasRegister, Counter
from capsize.cli import invoke
from capsize.cluster.agent.polling import wait_until
from capsize.config import RunConfig
from capsize.finding.outcome import observe
from capsize.history import load_history
from capsize.history.clock import MonotonicClock
from capsize.history.operation import Invocation
from capsize.history.recorder import Recorder
from capsize.history.verdict import Axis
from capsize.nemesis.schedule import Schedule
from capsize.test.monitors import early_stop
from capsize.test.monitors.early_stop import EarlyStop
from capsize.test.phases import load_phase
from tests.test.test_runner import execute


@pytest.mark.slow
@pytest.mark.realtime
def test_a_run_of_a_stale_system_ends_at_its_first_anomaly_and_says_where(tmp_path: Path) -> None:
    world = World()
    world.bugs = {"lossy"}
    finished = execute(tmp_path, world, faults=("partition",), time_limit_s=60.0, stop_at_anomaly=True)
    expect_verdict(finished.verdict.valid, False, finished.verdict.axes)
    assert finished.verdict.exit_code == 1
    assert finished.verdict.axes[Axis.SAFETY].valid is False
    coverage = finished.verdict.axes[Axis.COVERAGE]
    assert coverage.valid == "unknown"
    assert any("stopped at its first anomaly" in reason for reason in coverage.because)
    assert finished.verdict.figures["health"]["final_reads"]["answered"] > 0
    assert not any(world.drops.values())
    run = json.loads((finished.folder / "run.json").read_text())
    assert run["config"]["stop_at_anomaly"] is True
    assert "--stop-at-anomaly" in run["repeat"].split()
    stopped = run["stopped"]
    history = load_history(finished.folder / "history.jsonl")
    op = history.operation(stopped["operation"])
    assert op.return_ns is not None
    assert abs(op.return_ns / 1e9 - stopped["at_s"]) < 1e-6
    assert stopped["seen_s"] >= stopped["at_s"]
    assert f"p{op.process} {op.f} key {op.key}" in stopped["what"]
    assert stopped["why"]
    assert f"stopped   at {stopped['at_s']:.3f} s, operation " in (finished.folder / "capsize.log").read_text()
    phases = [event["value"]["phase"] for event in history.faults if event["f"] == "phase"]
    assert phases == ["load", "stopped", "recover", "final", "done"]
    assert check_stored_run(finished.folder).valid is False


@pytest.mark.slow
@pytest.mark.realtime
def test_a_valid_run_is_not_stopped(tmp_path: Path) -> None:
    finished = execute(tmp_path, World(), faults=("partition",), time_limit_s=3.0, stop_at_anomaly=True)
    expect_verdict(finished.verdict.valid, True, finished.verdict.axes)
    run = json.loads((finished.folder / "run.json").read_text())
    assert "stopped" not in run


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.realtime
def test_without_the_option_the_load_goes_on_after_an_anomaly(tmp_path: Path) -> None:
    world = World()
    world.bugs = {"lossy"}
    finished = execute(tmp_path, world, faults=(), time_limit_s=3.0)
    assert finished.verdict.valid is False
    assert "stopped" not in json.loads((finished.folder / "run.json").read_text())
    history = load_history(finished.folder / "history.jsonl")
    assert max(op.call_ns for op in history) > 2.5e9


@pytest.mark.realtime
def test_what_looks_wrong_to_the_early_stop_alone_is_never_valid(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    from capsize.test.monitors import early_stop

    class Suspicious(early_stop.PrefixChecker):
        def check_now(self, rest):  # type: ignore[no-untyped-def]
            one = next((one for one in self._prefixes.values() if one.events), None)
            if one is not None and self.verdict is None:
                wrong = {"process": 0, "type": "invoke", "f": "read", "key": None, "time_ns": 1}
                answer = {**wrong, "type": "ok", "time_ns": 2, "result": "nobody wrote this"}
                self.verdict = self._verdict([wrong, answer])
                self.event_at, self.row_at = one.events[0], one.rows[0]
            return self.verdict

    monkeypatch.setattr(early_stop, "PrefixChecker", Suspicious)
    monkeypatch.setattr(EarlyStop, "_is_explained", lambda *_: False)
    finished = execute(tmp_path, World(), faults=(), time_limit_s=60.0, stop_at_anomaly=True)
    assert finished.verdict.valid == "unknown"
    assert finished.verdict.axes[Axis.SAFETY].valid is True


@pytest.mark.realtime
@pytest.mark.parametrize("stops", [False, True])
@pytest.mark.slow
def test_another_failure_spoils_a_try_only_if_it_ends_the_run(tmp_path, stops):
    world = World()
    world.bugs = {"lossy"}
    finished = execute(tmp_path, world, faults=(), time_limit_s=60.0 if stops else 2.0, stop_at_anomaly=stops)
    for axis in () if stops else (Axis.LIVENESS, Axis.COVERAGE, Axis.HARNESS):
        expect_verdict(finished.verdict.axes[axis].valid, True, finished.verdict.axes)
    result = result_in(finished.folder, False, ["lost-write"])
    doubt = observe("node-stalled", result, Schedule((), 7)).doubt
    assert doubt is not None if stops else doubt != "it showed lost-write"


def test_a_forgotten_term_ends_the_load(tmp_path):
    path, clock = tmp_path / "history.jsonl", MonotonicClock()
    recorder = Recorder(path, clock)
    for term, seen in ((5, 1), (5, 2), (1, 1), (1, 2)):
        times = {"call_ns": clock.now_ns(), "return_ns": clock.now_ns()}
        recorder.nemesis("status", {"node": "n1", "role": "leader", "term": term, "seen": seen, **times})
    recorder.close()
    early_stop = EarlyStop(recorder.live, [])
    early_stop.start()
    wait_until(lambda: early_stop.anomaly is not None or bool(early_stop.warning()), 60.0)
    early_stop.stop()
    assert early_stop.anomaly.what == "term-forgotten"


def test_a_line_is_read_once_it_is_whole_and_a_broken_search_says_so(tmp_path: Path) -> None:
    path = tmp_path / "history.jsonl"
    recorder = Recorder(path, MonotonicClock())
    early_stop = EarlyStop(recorder.live, [Linearizability(CasRegister())])
    early_stop.start()
    recorder.invoke(0, Invocation("write", 1, 5), "n1")
    recorder.close()
    with path.open("a") as file:
        file.write('{"index": 1, "ti')
        file.flush()
        time.sleep(0.6)
        file.write("\nrubbish\n")
    deadline = time.monotonic() + 240  # only against a hang
    while not early_stop.warning() and time.monotonic() < deadline:
        threading.Event().wait(0.05)
    early_stop.stop()
    assert early_stop.anomaly is None
    assert re.search(r"search.*broke.*JSONDecodeError", early_stop.warning())


def test_keys_that_were_too_expensive_to_check_are_reported(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    from capsize.checker.budget import Budget
    from capsize.test.monitors import early_stop as module

    monkeypatch.setattr(module, "BUDGET", Budget(steps=3))
    path = tmp_path / "history.jsonl"
    recorder = Recorder(path, MonotonicClock())
    for process in range(12):
        recorder.invoke(process, Invocation("incr", 1, 1 + process % 2), "n1")
    recorder.invoke(50, Invocation("read", 1), "n1")
    recorder.complete(50, Invocation("read", 1), "n1", "ok", result=17)
    early_stop = EarlyStop(recorder.live, [Linearizability(Counter())])
    early_stop.start()
    deadline = time.monotonic() + 240  # only against a hang
    while not early_stop.warning() and time.monotonic() < deadline:
        threading.Event().wait(0.05)
    early_stop.stop()
    recorder.close()
    assert "1 key was too expensive" in (early_stop.warning() or "")


def test_the_option_is_stored_and_repeated() -> None:
    config = RunConfig(seed=7, stop_at_anomaly=True)
    assert RunConfig.from_json(config.to_json()) == config
    assert config.command().endswith("--faults default --stop-at-anomaly --seed 7")
    old = RunConfig(seed=7).to_json()
    del old["stop_at_anomaly"]
    assert RunConfig.from_json(old) == RunConfig(seed=7)
    assert "stop" not in RunConfig(seed=7).command()


@pytest.mark.parametrize("command", ["run", "campaign"])
def test_both_commands_hand_the_option_on(command: str, monkeypatch: pytest.MonkeyPatch) -> None:
    given: dict[str, object] = {}

    def run_config(**settings: object) -> RunConfig:
        given.update(settings)
        raise KeyboardInterrupt

    monkeypatch.setattr("capsize.cli.commands.campaign.run_config", run_config)
    monkeypatch.setattr("capsize.api.run_config.run_config", run_config)
    invoke([command, "--stop-at-anomaly"])
    assert given["stop_at_anomaly"] is True


@pytest.mark.parametrize(
    ("is_chosen", "ignores", "stops"), [(True, False, True), (False, False, False), (True, True, False)]
)
def test_only_a_test_of_a_default_run_stops_unasked(is_chosen, ignores, stops) -> None:
    session = Mock(config=RunConfig(seed=7, ignores_anomalies=ignores), **{"plan.setup.is_chosen": is_chosen})
    assert load_phase.LoadPhase(session, Mock())._stops_at_anomaly() is stops


@pytest.mark.parametrize("is_explained", [False, True])
def test_an_illegal_prefix_ends_the_load_unless_the_whole_history_is_legal(tmp_path: Path, is_explained: bool) -> None:
    class KnowsLeaders(Linearizability):
        def check(self, history, budget):
            return safety_verdict(self.name, []) if history.faults else super().check(history, budget)

    recorder = Recorder(tmp_path / "history.jsonl", MonotonicClock())
    recorder.invoke(0, Invocation("read", 1), "n1")
    recorder.complete(0, Invocation("read", 1), "n1", "ok", result=17)
    if is_explained:
        recorder.nemesis("leader", {"leader": "n2"})
    recorder.close()
    early_stop = EarlyStop(recorder.live, [KnowsLeaders(Counter())])
    early_stop.catch_up()
    assert (early_stop.anomaly is None) is is_explained


@pytest.mark.parametrize(("age_s", "checks"), [(-3600.0, False), (early_stop.DEFERRED_S + 1, True)])
def test_a_long_scenario_does_not_defer_the_check_to_its_end(age_s: float, checks: bool) -> None:
    watcher = EarlyStop(Mock(), [])
    watcher.is_deferred, watcher._checked_s = True, time.monotonic() - age_s
    watcher._waiter, watcher._read = Mock(sleep=Mock(side_effect=[True, False])), Mock()
    watcher._poll()
    assert watcher._read.call_args.kwargs["checks"] is checks
