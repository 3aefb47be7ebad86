"""Whole runs on a fake cluster in this process: steps, verdict, and files after an error."""

import itertools
import json
import signal
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest
from again import expect_same_verdict
from by_hand import load_lasts_until, without_last_elections
from fake_cluster import LOSSY_WRITES, FakeNode, FakeSystem, World, cluster_of
from retry import expect_verdict

from capsize.analysis.analyze import check_stored_run
from capsize.cluster.agent.polling import wait_until
from capsize.config import RunConfig
from capsize.errors import AdapterError, Refused, StoreError, UsageError
from capsize.history import load_history, store
from capsize.history.recorder import Recorder
from capsize.history.verdict import Axis, Verdict
from capsize.nemesis.scenario import SCENARIOS
from capsize.test.clients.worker import Worker
from capsize.test.output.progress_listener import ProgressListener, RunProgress
from capsize.test.plan.planner import (
    CreatedCluster,
    TestPlan,
    check_backend,
    plan_for_backend,
    plan_test,
)
from capsize.test.runner import Finished, run

pytestmark = [pytest.mark.slow, pytest.mark.realtime]

ADAPTER = "fake_cluster:FakeSystem"
FAULTS = ("kill-leader", "partition", "pause-disk")


def execute(
    tmp_path: Path, world: World, *, able: tuple[str, ...] = ("processes", "network", "disks"),
    listener: ProgressListener | None = None, **settings: Any,
) -> Finished:  # fmt: skip
    def place(made: TestPlan, label: str) -> CreatedCluster:
        cluster = cluster_of(world, made.system, able)
        check_backend(made, cluster.backend)
        return CreatedCluster(cluster, "fake: this is a test")

    given: dict[str, Any] = {"seed": 7, "system": ADAPTER, "time_limit_s": 2.0, "faults": FAULTS, "timeout_s": 0.5}
    config = RunConfig(**given | settings)
    return run(config, tmp_path / "store", open_backend=place, listener=listener)


def test_a_run_under_faults_is_valid_and_leaves_everything_in_the_store(tmp_path: Path) -> None:
    world = World()
    finished = execute(tmp_path, world)
    expect_verdict(finished.verdict.valid, True, finished.verdict.axes)
    assert finished.verdict.exit_code == 0
    health = finished.verdict.figures["health"]
    assert all(health["faults"][kind]["landed"] >= 1 for kind in FAULTS)
    assert health["final_reads"]["asked"] == health["final_reads"]["answered"] > 0
    names = {path.name for path in finished.folder.iterdir()}
    assert {"run.json", "history.jsonl", "schedule.json", "verdict.json", "capsize.log", "nodes"} <= names
    assert (tmp_path / "store" / "latest").resolve() == finished.folder.resolve()
    assert (tmp_path / "store" / "register" / "latest").resolve() == finished.folder.resolve()
    told = json.loads((finished.folder / "run.json").read_text())
    assert told["config"]["seed"] == 7
    assert told["repeat"] == finished.config.command()
    assert told["backend"]["why"] == "fake: this is a test"
    assert world.destroyed
    expect_same_verdict(finished.folder)


def test_the_cluster_is_removed_while_its_verdict_is_explained(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    world = World()

    def judge_afterwards(folder: Path, **given: Any) -> Verdict:
        verdict = check_stored_run(folder, **given)
        deadline = time.monotonic() + 240  # only against a hang
        while not world.destroyed and time.monotonic() < deadline:
            time.sleep(0.01)
        assert world.destroyed, "judging waits for the removal, and the removal for the judgement"
        return verdict

    monkeypatch.setattr("capsize.test.output.results.check_stored_run", judge_afterwards)
    verdict = execute(tmp_path, world, faults=(), time_limit_s=1.0).verdict
    expect_verdict(verdict.valid, True, verdict.axes)


def test_a_cluster_may_take_as_long_to_start_as_to_recover(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("capsize.test.running.READY_S", 0.0)
    verdict = execute(tmp_path, World(), faults=(), recovery_timeout_s=20.0).verdict
    expect_verdict(verdict.valid, True, verdict.axes)


def test_a_run_whose_evidence_is_missing_is_not_valid(tmp_path: Path) -> None:
    finished = execute(tmp_path, World(), faults=())
    expect_verdict(finished.verdict.valid, True, finished.verdict.axes)
    path = finished.folder / "run.json"
    told = json.loads(path.read_text())
    assert told["not_collected"] == []
    for change, because in (
        ({"not_collected": ["n3: logs could not be collected: full"]}, "n3: logs could not be collected: full"),
        ({"not_collected": None}, "capsize ended before"),
        ({"traces": {"n1": [], "n2": ["trace.jsonl"]}}, "n2: its trace (trace.jsonl) is missing"),
    ):
        path.write_text(json.dumps({**told, **change}))
        again = check_stored_run(finished.folder)
        assert again.valid == "unknown"
        assert because in " ".join(again.axes[Axis.HARNESS].because)


def test_a_workload_that_asks_what_the_system_lacks_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(FakeSystem, "lacks", frozenset({"cas"}))
    verdict = execute(tmp_path, World(), faults=()).verdict
    expect_verdict(verdict.valid, True, verdict.axes)
    with pytest.raises(Refused, match="set needs cas, which fake_cluster:FakeSystem lacks"):
        execute(tmp_path, World(), faults=(), workload="set")


def test_after_a_run_nothing_is_held_and_every_process_runs(tmp_path: Path) -> None:
    world = World()
    execute(tmp_path, world)
    assert not any(world.frozen.values())
    assert not any(world.drops.values())


def test_a_store_that_loses_writes_is_invalid_and_judging_again_says_the_same(tmp_path: Path) -> None:
    world = World()
    world.bugs = {"lossy"}
    with load_lasts_until(lambda _: world.writes >= LOSSY_WRITES):
        finished = execute(tmp_path, world, faults=())
    expect_verdict(finished.verdict.valid, False, finished.verdict.axes)
    assert finished.verdict.anomalies
    assert expect_same_verdict(finished.folder)["valid"] is False


class Hears:
    """A listener who remembers what was said."""

    def __init__(self, heard: list[str]) -> None:
        self.log = heard.append

    def show(self, snapshot: RunProgress) -> None:
        return


class ActsOnce:
    """A listener who does something once, when the load has run for `after_s`."""

    def __init__(self, after_s: float, act: Callable[[], object]) -> None:
        self.after_s, self.act, self.has_acted = after_s, act, False

    def log(self, text: str) -> None:
        return

    def show(self, snapshot: RunProgress) -> None:
        if snapshot.elapsed_s >= self.after_s and not self.has_acted:
            self.has_acted = True
            self.act()


class InterruptsAt:
    """A listener who presses Ctrl-C, three times, when a phase begins."""

    def __init__(self, phase: str) -> None:
        self.phase = phase

    def log(self, text: str) -> None:
        return

    def show(self, snapshot: RunProgress) -> None:
        if snapshot.phase == self.phase:
            for _ in range(3):
                signal.raise_signal(signal.SIGINT)


def test_a_signal_during_the_final_reads_is_a_reason_of_the_verdict(tmp_path: Path) -> None:
    finished = execute(tmp_path, World(), faults=(), time_limit_s=1.0, listener=InterruptsAt("final reads"))
    assert finished.verdict.valid == "unknown"
    assert "the run was interrupted (SIGINT)" in finished.verdict.axes[Axis.COVERAGE].because


def test_a_run_whose_reads_saw_nothing_is_unknown(tmp_path: Path) -> None:
    world = World()
    world.bugs = {"blind"}
    finished = execute(tmp_path, world, faults=(), workload="register")
    assert finished.verdict.valid is not True


def test_a_fault_that_never_lands_makes_the_verdict_unknown(tmp_path: Path) -> None:
    world = World()
    world.bugs = {"leaky"}  # the links stay open whatever the rules say
    finished = execute(tmp_path, world, faults=("partition",))
    assert finished.verdict.valid == "unknown"
    assert any("partition" in reason for reason in finished.verdict.axes[Axis.COVERAGE].because)


def test_a_host_that_vanishes_half_way_is_a_harness_finding_and_never_valid(tmp_path: Path) -> None:
    world = World()
    listener = ActsOnce(1.2, lambda: world.gone.add("n5"))
    with load_lasts_until(lambda _: listener.has_acted):
        finished = execute(tmp_path, world, faults=("halves",), time_limit_s=3.0, listener=listener)
    assert finished.verdict.valid is not True
    assert finished.verdict.axes[Axis.HARNESS].valid is False
    assert not any(world.drops[name] for name in world.names if name != "n5")


def test_a_process_that_ends_by_itself_is_noticed_during_the_load_and_started_again(tmp_path: Path) -> None:
    world = World()
    world.code = 70
    listener = ActsOnce(1.0, lambda: world.alive.update(n4=False))
    with load_lasts_until(lambda _: listener.has_acted):
        finished = execute(tmp_path, world, faults=(), time_limit_s=3.5, listener=listener)
    expect_verdict(finished.verdict.valid, False, finished.verdict.axes)
    (crash,) = finished.verdict.anomalies
    assert crash.name == "crashed"
    assert crash.because[0].endswith("ended by itself (code 70): BUG: revision 4286 not locked.")
    (ended,) = finished.verdict.figures["crashes"]["ended"]
    assert ended["node"] == "n4"
    assert world.orders.count("start n4") == 2


def test_a_run_does_not_wait_for_a_node_that_crashes_at_every_start(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    world = World()
    world.code = 70

    def crash_for_good() -> None:
        monkeypatch.setattr(FakeNode, "start", lambda node, command: 1)
        world.alive["n4"] = False

    listener = ActsOnce(1.0, crash_for_good)
    with load_lasts_until(lambda _: listener.has_acted):
        finished = execute(tmp_path, world, faults=(), time_limit_s=3.5, recovery_timeout_s=3600.0, listener=listener)
    expect_verdict(finished.verdict.valid, False, finished.verdict.axes)
    assert [anomaly.name for anomaly in finished.verdict.anomalies] == ["crashed"]
    assert finished.verdict.axes[Axis.LIVENESS].valid is True
    (missing,) = finished.verdict.axes[Axis.COVERAGE].because
    assert "not read on n4" in missing


def test_a_run_does_not_wait_for_a_cluster_that_has_crashed_for_good(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    world = World()
    world.code = 70

    def crash_for_good() -> None:
        monkeypatch.setattr(FakeNode, "start", lambda node, command: 1)
        world.alive.update(dict.fromkeys(("n1", "n2", "n3"), False))

    listener = ActsOnce(1.0, crash_for_good)
    with load_lasts_until(lambda _: listener.has_acted):
        finished = execute(tmp_path, world, faults=(), time_limit_s=3.5, recovery_timeout_s=3600.0, listener=listener)
    assert [anomaly.name for anomaly in finished.verdict.anomalies] == ["crashed"]
    assert "--recovery-timeout" not in " ".join(finished.verdict.axes[Axis.LIVENESS].because)


@pytest.mark.long
def test_a_system_in_which_only_the_leader_answers_can_be_valid(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("capsize.test.clients.final_reads.REFUSED_ENOUGH", 2)
    world = World()
    world.bugs.add("leader-only")
    finished = execute(tmp_path, world, faults=("halves",), time_limit_s=2.0)
    expect_verdict(finished.verdict.valid, True, finished.verdict.axes)
    reads = finished.verdict.figures["health"]["final_reads"]
    assert reads["answered"] * 4 == reads["refused"]


@pytest.mark.parametrize("phase", ["load", pytest.param("final reads", marks=pytest.mark.long)])
def test_nodes_that_are_taken_away_are_the_tools_trouble(
    tmp_path: Path, phase: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """An engine that restarts, another's clean-up: no system answers then."""
    monkeypatch.setattr("capsize.checker.liveness.limits.elections_s", lambda election_s: 1.0)
    world = World()

    class TakesAway(Hears):
        def show(self, seen: RunProgress) -> None:
            if seen.phase == phase and seen.elapsed_s > 0.5:
                world.gone.update(world.names)
                world.alive = dict.fromkeys(world.names, False)

    with load_lasts_until(lambda _: world.gone or phase != "load"):
        finished = execute(tmp_path, world, faults=(), time_limit_s=1.0, recovery_timeout_s=1.0, listener=TakesAway([]))
    assert finished.verdict.valid == "unknown"
    assert finished.verdict.axes[Axis.HARNESS].valid is False
    assert "n1: the host is gone" in finished.verdict.axes[Axis.HARNESS].because


def test_the_load_lasts_until_a_fault_has_found_its_target(tmp_path: Path) -> None:
    """A slow machine elects late: the only fault of a short run still lands, and the run is not unknown for it."""
    world = World()

    class ElectsLate(Hears):
        def show(self, snapshot: RunProgress) -> None:
            stalled = 0.1 < snapshot.elapsed_s < 1.3
            for name in world.names[:3]:
                world.frozen[name] = stalled

    finished = execute(tmp_path, world, faults=("kill-leader",), time_limit_s=1.0, listener=ElectsLate([]))
    expect_verdict(finished.verdict.valid, True, finished.verdict.axes)
    assert finished.verdict.figures["health"]["faults"]["kill-leader"]["landed"] >= 1


def test_why_a_run_could_not_start_is_kept_in_its_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("capsize.test.running.READY_S", 0.0)

    def fails(self: object, timeout_s: float, waiter: object) -> float:
        raise AdapterError("n1 has ended: no disk")

    monkeypatch.setattr("capsize.cluster.cluster.Cluster.wait_ready", fails)
    with pytest.raises(AdapterError, match="no disk"):
        execute(tmp_path, World())
    (path,) = (tmp_path / "store").glob("register/*/run.json")
    assert json.loads(path.read_text())["error"].startswith("n1 has ended: no disk")
    assert (tmp_path / "store" / ".gitignore").read_text() == "*\n"


def test_a_place_that_cannot_pause_disks_refuses_before_anything_starts(tmp_path: Path) -> None:
    world = World()
    with pytest.raises(Refused, match=r"pause-disk needs disks, which fake cannot do here: no disks in a fake"):
        execute(tmp_path, world, able=("processes", "network"))
    assert not world.orders


def test_of_the_default_faults_a_place_gets_those_it_can_do_and_the_run_is_valid(tmp_path: Path) -> None:
    heard: list[str] = []
    with load_lasts_until(lambda session: not session.nemesis.without_turn), without_last_elections():
        how = {"faults": ("default",), "skip_faults": ",".join(SCENARIOS), "listener": Hears(heard)}
        finished = execute(tmp_path, World(), able=("processes", "network"), **how)
    expect_verdict(finished.verdict.valid, True, finished.verdict.axes)
    assert sum(line.startswith("left out  pause-disk") and "no disks in a fake" in line for line in heard) == 1
    told = json.loads((finished.folder / "run.json").read_text())
    assert told["config"]["faults"] == ["hand-over", "partition", "kill-again", "kill-catching-up"]
    assert sorted(told["kinds"]) == sorted(told["config"]["faults"])
    assert "--faults default " in told["repeat"] == finished.config.command()
    again = plan_test(RunConfig.from_json(told["config"])).schedule.to_text()
    assert json.loads((finished.folder / "schedule.json").read_text())["steps"] == json.loads(again)["steps"]


def test_a_run_writes_its_schedule_once(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    write = Mock(wraps=store.write_text)
    monkeypatch.setattr(store, "write_text", write)
    with without_last_elections():
        execute(tmp_path, World(), faults=("default-2",), time_limit_s=1.0)
    assert [call.args[0].name for call in write.call_args_list].count(store.SCHEDULE) == 1


@pytest.mark.parametrize("system", ["raft", "etcd", "nats", "zookeeper"])
@pytest.mark.parametrize("seed", [1, 3])
def test_the_config_of_a_default_run_repeats_that_run(system: str, seed: int) -> None:
    def plan(config: RunConfig) -> TestPlan:
        backend = cluster_of(World(), FakeSystem()).backend
        return plan_for_backend(plan_test(config), backend)

    first = plan(RunConfig(seed=seed, system=system))
    assert first.config.has_default_faults, "only such a run simulates the library"
    again = plan(first.config)
    assert (again.config, again.schedule) == (first.config, first.schedule)


def test_the_default_faults_are_those_the_system_can_be_hit_by(monkeypatch: pytest.MonkeyPatch) -> None:
    backend = cluster_of(World(), FakeSystem()).backend
    one = RunConfig(seed=1, system=ADAPTER, nodes=1)
    assert plan_for_backend(plan_test(one), backend).fault_names == ("kill-leader", "kill-again", "pause-process")
    monkeypatch.setattr(FakeSystem, "capabilities", lambda self: frozenset())
    for seed in range(5):
        made = plan_for_backend(plan_test(RunConfig(seed=seed, system=ADAPTER)), backend)
        faults = "partition", "kill-all", "pause-disk", "kill-again", "pause-process", "partition:long"
        assert made.fault_names == faults
        assert {step.fault.target for step in made.schedule.steps} <= {"all", "one", "minority"}
    with pytest.raises(Refused, match=r"no default fault is possible: .*hand-over"):
        plan_for_backend(plan_test(one), cluster_of(World(), FakeSystem(), able=()).backend)


def test_no_faults_is_a_run_too(tmp_path: Path) -> None:
    finished = execute(tmp_path, World(), faults=(), time_limit_s=1.0)
    expect_verdict(finished.verdict.valid, True, finished.verdict.axes)


def test_an_operation_that_hangs_is_given_up_and_its_process_never_acts_again(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    world, abandon = World(), Worker.abandon

    def hang_until_a_write_is_given_up(worker: Worker, **given: float) -> bool:
        abandoned = abandon(worker, **given)
        if abandoned and worker.last is not None and worker.last.outcome == "info":
            world.hang.set()
        return abandoned

    monkeypatch.setattr(Worker, "abandon", hang_until_a_write_is_given_up)
    listener = ActsOnce(1.0, world.hang.clear)
    with load_lasts_until(lambda _: listener.has_acted and world.hang.is_set()):
        finished = execute(tmp_path, world, faults=(), time_limit_s=4.0, timeout_s=0.2, listener=listener)
    history = load_history(finished.folder / "history.jsonl")
    given_up = [op for op in history if op.error and "did not come back" in op.error]
    assert given_up
    for op in given_up:
        if op.outcome == "info":
            assert not [later for later in history if later.process == op.process and later.call > op.call]
    expect_verdict(finished.verdict.valid, True, finished.verdict.axes)


def test_a_full_disk_ends_the_run_with_one_line_and_keeps_what_was_recorded(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    world, lines = World(), itertools.count()
    write = Recorder._write

    def full(self: Recorder, line: bytes) -> None:
        if next(lines) > 100:
            self.failure = self.failure or StoreError(f"{self.path}: cannot write the history: the disk is full")
            raise self.failure
        write(self, line)

    monkeypatch.setattr(Recorder, "_write", full)
    with pytest.raises(StoreError, match=r"disk is full; capsize check .* checks what was recorded"):
        execute(tmp_path, world, time_limit_s=3_600.0, faults=("halves",))  # only the failure can end it
    assert world.destroyed
    assert wait_until(lambda: all(not thread.name.startswith("poll-") for thread in threading.enumerate()), 60)
    (folder,) = (tmp_path / "store" / "register").glob("2*")
    assert check_stored_run(folder).valid == "unknown"


def test_a_schedule_written_by_hand_is_followed(tmp_path: Path) -> None:
    path = tmp_path / "mine.json"
    path.write_text('{"steps": [{"at_s": 0.3, "duration_s": 0.5, "fault": {"fault": "kill", "target": "n4"}}]}')
    world = World()
    with load_lasts_until(lambda _: "kill n4" in world.orders):
        finished = execute(tmp_path, world, schedule=str(path))
    faults = finished.verdict.figures["health"]["faults"]
    assert faults == {"kill": {"intended": 1, "landed": 1, "skipped": 0, "failed": 0}}
    expect_verdict(finished.verdict.valid, True, finished.verdict.axes)


@pytest.mark.parametrize(
    ("settings", "told"),
    [
        ({"system": "rift"}, "unknown system 'rift'"),
        ({"system": "fake_cluster:Nothing"}, "has no class 'Nothing'"),
        ({"system": "no_such_module:It"}, "unknown module 'no_such_module'"),
        ({"workload": "regster"}, "did you mean 'register'"),
        ({"faults": ("partitoin",)}, "did you mean 'partition'"),
        ({"options": {"dpeth": "1"}}, "did you mean 'depth'"),
        ({"faults": ("ring",), "nodes": 3}, "ring needs 4 nodes or more; --nodes is 3"),
    ],
)
def test_a_word_that_stands_for_nothing_is_one_clear_line(settings: dict[str, Any], told: str) -> None:
    with pytest.raises((UsageError, Refused)) as error:
        plan_test(RunConfig(**{"seed": 1, "system": ADAPTER} | settings))
    assert told in str(error.value)
    assert FakeSystem.name == "fake"
