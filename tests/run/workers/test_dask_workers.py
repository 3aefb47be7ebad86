"""Runs on Dask's workers reach the store whole, whatever becomes of a worker."""

import os
import signal
from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from types import SimpleNamespace

import pytest
from worker_tasks import Dies

from capsize.cluster.agent.polling import wait_until
from capsize.cluster.backends.cleanup import cleanup
from capsize.cluster.backends.run_manifest import run_manifests
from capsize.config import RunConfig
from capsize.errors import BackendError, StoreError, UsageError
from capsize.history.suite_record import Result
from capsize.history.verdict import Verdict
from capsize.run.in_order import in_order
from capsize.run.result import TestResult
from capsize.run.workers import InProcess, open_workers
from capsize.run.workers import dask_workers as workers
from capsize.run.workers.dask_workers import DaskWorkers, WorkerResult, pack, unpack
from capsize.test.interrupts import EndedEarly, interruptible
from capsize.test.runner import Finished

distributed = pytest.importorskip("distributed")


@dataclass(frozen=True)
class Leaves:
    """Leaves a run of the given name below its root; the first one there kills its worker, or finds no engine."""

    root: Path
    marks: Path
    harm: str = ""

    def execute(self, name: str) -> str:
        if self.harm:
            try:
                (self.marks / self.harm).mkdir()
            except FileExistsError:
                pass
            else:
                (self.marks / "pid").write_text(str(os.getpid()))
                if self.harm == "killed":
                    os.kill(os.getpid(), signal.SIGKILL)
        if self.harm == "no engine" and (self.marks / "pid").read_text() == str(os.getpid()):
            raise BackendError("no Docker engine answers")
        (self.root / "register" / name).mkdir(parents=True)
        (self.root / "register" / name / "run.json").write_text(f'{{"repeat": "--schedule {self.root}/s.json"}}')
        return name


@dataclass(frozen=True)
class Passes:
    root: Path

    def execute(self, name: str) -> TestResult:
        (folder := self.root / "register" / name).mkdir(parents=True)
        return TestResult(Result.PASSED, finished=Finished(RunConfig(seed=1), folder, Verdict("run", {}), None))


@pytest.fixture(scope="module")
def two(said: list[str]) -> Iterator[DaskWorkers]:
    import dask

    # A killed worker takes long to come back on a busy machine.
    settings = {"distributed.deploy.lost-worker-timeout": "5 minutes", "distributed.worker.profile.enabled": False}
    with (
        dask.config.set(settings),
        distributed.LocalCluster(
            n_workers=2, threads_per_worker=1, dashboard_address="127.0.0.1:0", silence_logs="CRITICAL"
        ) as cluster,
        open_workers(cluster.scheduler_address, said.append) as crew,
    ):
        assert isinstance(crew, DaskWorkers)
        yield crew


@pytest.fixture(scope="module")
def said() -> list[str]:
    return []


def wait_for_both(two: DaskWorkers) -> None:
    """Wait until both workers take tasks: one that a test has killed comes back."""

    def statuses() -> list[str]:
        return [worker["status"] for worker in two._client.scheduler_info(n_workers=-1)["workers"].values()]

    assert wait_until(lambda: statuses() == ["running"] * 2, 120.0)


@pytest.mark.slow
def test_a_run_goes_to_a_new_worker_if_all_others_are_replaced(two: DaskWorkers, tmp_path: Path) -> None:
    wait_for_both(two)
    for name in "ab":
        (tmp_path / name).touch()
    assert two.submit(Dies(), tmp_path).result(240) == "survived"


@pytest.mark.slow
@pytest.mark.parametrize(
    "harm", [pytest.param("", marks=pytest.mark.long), "killed", pytest.param("no engine", marks=pytest.mark.long)]
)
def test_nothing_is_lost_and_nothing_double(tmp_path: Path, two: DaskWorkers, said: list[str], harm: str) -> None:
    root, marks = tmp_path / "store", tmp_path / "marks"
    marks.mkdir()
    wait_for_both(two)
    names = [f"run-{number}" for number in range(8)]
    task = Leaves(root, marks, harm)
    assert [future.result(240) for future in [two.submit(task, name) for name in names]] == names
    assert sorted(path.name for path in (root / "register").iterdir()) == names
    assert str(root) in (root / "register" / "run-3" / "run.json").read_text()
    if harm == "killed":
        its = f"worker-{(marks / 'pid').read_text()}-"
        removed = cleanup([run.label for run in run_manifests() if run.label.startswith(its)]).removed
        assert [line.split()[0] for line in removed] == ["folder", "manifest"]
    if harm == "no engine":
        assert ["no Docker engine answers" in line for line in said if line.startswith("warning")] == [True]


NO_WORKERS = SimpleNamespace(scheduler_info=lambda n_workers: {"workers": {}})


def test_all_runs_share_one_wait_for_a_new_worker(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(workers, "REPLACE_S", 0.3)
    lines = []
    with closing(DaskWorkers(NO_WORKERS, lines.append)) as crew:
        for _ in range(3):
            assert "no usable worker is left" in str(crew.submit(Dies(), None).exception())
    assert lines == ["waiting   up to 0.3 s for a new worker"]


def test_a_signal_ends_the_wait_for_a_new_worker() -> None:
    client = SimpleNamespace(scheduler_info=NO_WORKERS.scheduler_info, run=lambda *_, on_error: None)
    with closing(DaskWorkers(client, lambda _: crew.end("SIGINT"))) as crew:
        assert isinstance(crew.submit(Dies(), None).exception(), EndedEarly)


@pytest.mark.slow
def test_a_result_names_the_folder_in_the_users_store(two: DaskWorkers, tmp_path: Path) -> None:
    folder = two.submit(Passes(tmp_path), "one").result(timeout=120).finished.folder
    assert (folder, folder.is_dir()) == (tmp_path / "register" / "one", True)


def test_files_of_a_worker_cannot_lead_out_of_the_store(tmp_path: Path) -> None:
    away, home = tmp_path / "away", tmp_path / "home"
    (away / "register").mkdir(parents=True)
    (away / "register" / "latest").symlink_to("/etc")
    (away / "register" / "history.jsonl").write_text("x")
    error = BackendError(f"not ready; the logs are in {away}/register")
    unpack(WorkerResult("w", error=error, files=pack(away), root=str(away)), home)
    assert str(error) == f"not ready; the logs are in {home}/register"
    assert [path.name for path in (home / "register").iterdir()] == ["history.jsonl"]
    (tmp_path / "file").write_text("")
    with pytest.raises(StoreError, match="cannot write the files of a worker"):
        unpack(WorkerResult("w", files=pack(away), root=str(away)), tmp_path / "file")


def test_the_option_is_a_number_or_an_address(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(workers, "CONNECT_S", 0.5)
    with open_workers("1") as crew:
        assert isinstance(crew, InProcess)
    for words, error, answer in (
        ("many", UsageError, "neither a number of workers nor a scheduler's address"),
        ("0", UsageError, "neither"),
        ("tcp://127.0.0.1:9", BackendError, "cannot be reached"),
    ):
        with pytest.raises(error, match=answer), open_workers(words):
            pass


def test_what_is_under_way_comes_in_order_and_nothing_more_is_begun(tmp_path: Path) -> None:
    names = ["a", "b", "c"]
    asked: list[str] = []
    ways = in_order(Leaves(tmp_path, tmp_path), (asked.append(name) or name for name in names), InProcess())
    assert next(ways) == "a"
    ways.close()
    assert asked == ["a"]


@dataclass(frozen=True)
class Waits:
    """Makes a file when it has begun, and returns by which signal it was ended."""

    def execute(self, begun: Path) -> str:
        with interruptible() as interruption:
            begun.touch()
            interruption.wait(240)
            return interruption.by


@pytest.mark.slow
@pytest.mark.realtime
def test_a_signal_ends_what_is_under_way_and_what_waits_does_not_begin(two: DaskWorkers, tmp_path: Path) -> None:
    crew, other = DaskWorkers(two._client, print), DaskWorkers(two._client, print)
    wait_for_both(two)
    first = crew.submit(Waits(), tmp_path / "first")
    assert wait_until((tmp_path / "first").exists, 60.0)
    beside = other.submit(Waits(), tmp_path / "beside")
    assert wait_until((tmp_path / "beside").exists, 60.0)
    waits = [crew.submit(Waits(), tmp_path / "waits") for _ in range(4)]
    crew.end("SIGTERM")
    assert first.result(60) == "SIGTERM"
    owner = crew._name
    assert wait_until(lambda: all(two._client.run(lambda: owner in workers.ended).values()), 60.0)
    assert not beside.done()
    other.end("SIGINT")
    assert beside.result(60) == "SIGINT"
    assert all(isinstance(future.exception(60), EndedEarly) for future in waits)
    crew.close()
    other.close()
