"""Local workers return results and errors, survive a lost process, and end with the command."""

import json
import os
import subprocess
import sys
from concurrent.futures import Future
from pathlib import Path

import psutil
import pytest
import worker_tasks
from worker_tasks import Dies, DiesWithEvidence, Endless, Pid, WaitsForSignal

from capsize.cli import invoke
from capsize.cluster.agent.polling import wait_until
from capsize.cluster.agent.process_table import runs
from capsize.errors import BackendError, UsageError
from capsize.run.in_order import in_groups, in_order
from capsize.run.workers import open_workers
from capsize.test.interrupts import EndedEarly


def test_a_worker_outlasts_errors_and_ends_with_the_command() -> None:
    with open_workers("2") as workers:
        pid = workers.submit(Pid(), None).result(60)
        assert os.getpgid(pid) != os.getpgrp(), "Ctrl-C reaches only the main process"
        assert isinstance(workers.submit(Pid(), UsageError("no")).exception(60), UsageError)
        assert "SystemExit" in str(workers.submit(Pid(), SystemExit(1)).exception(60))
        assert workers.submit(Pid(), None).result(60) == pid
    assert not psutil.pid_exists(pid)


@pytest.mark.slow
def test_workers_descend_from_one_parent_which_is_replaced_if_it_is_lost(tmp_path: Path) -> None:
    def parent_of(pid: int) -> psutil.Process:
        return next(each for each in psutil.Process(pid).parents() if each.ppid() == os.getpid())

    with open_workers("3") as workers:
        parents = []
        for name in "abc":
            parents.append(parent_of(workers.submit(Pid(), None).result(60)))
            workers.submit(WaitsForSignal(), tmp_path / name)  # so that the next task needs a new worker
            assert wait_until((tmp_path / name).exists, 60.0)
            if name == "b":
                parents[-1].kill()
                assert wait_until(lambda: not runs(parents[-1].pid), 60.0)
    assert parents[0] == parents[1] != parents[2]
    assert not parents[2].is_running()


@pytest.mark.slow
def test_the_task_of_a_lost_worker_runs_once_more_and_a_signal_ends_the_others(tmp_path: Path) -> None:
    deaths = tmp_path / "deaths"
    deaths.mkdir()
    for name in "abc":
        (deaths / name).touch()
    with open_workers("2") as workers:
        first = workers.submit(WaitsForSignal(), tmp_path / "first")
        assert isinstance(workers.submit(Dies(), deaths).exception(120), BackendError)
        assert workers.submit(Dies(), deaths).result(120) == "survived"
        second, third = (workers.submit(WaitsForSignal(), tmp_path / name) for name in ("second", "third"))
        assert wait_until(lambda: (tmp_path / "first").exists() and (tmp_path / "second").exists(), 60.0)
        workers.end("SIGHUP")
        assert [first.result(60), second.result(60)] == ["SIGHUP", "SIGHUP"]
        assert isinstance(third.exception(60), EndedEarly)


def test_a_task_that_stores_evidence_is_not_repeated_behind_the_back_of_its_run(tmp_path: Path) -> None:
    (tmp_path / "a").touch()
    with open_workers("2") as workers:
        assert "worker was lost (exit code -9)" in workers.submit(DiesWithEvidence(), tmp_path).result(120)


def test_a_number_of_workers_with_thousands_of_digits_is_refused() -> None:
    with pytest.raises(UsageError, match="--workers"), open_workers("9" * 5000):
        pass


def test_a_task_also_ends_for_a_reason_that_is_no_signal(tmp_path: Path) -> None:
    with open_workers("2") as workers:
        waiting = workers.submit(WaitsForSignal(), tmp_path / "begun")
        assert wait_until((tmp_path / "begun").exists, 60.0)
        workers.end("the time limit")
        assert waiting.result(60) == "SIGTERM"


def test_a_worker_ends_its_task_if_the_command_is_killed(tmp_path: Path) -> None:
    file = tmp_path / "signal"
    program = (
        "import pathlib, sys, worker_tasks; from capsize.run.workers.processes import Processes; "
        "Processes(1).submit(worker_tasks.WaitsForSignal(), pathlib.Path(sys.argv[1])).result()"
    )
    with subprocess.Popen([sys.executable, "-c", program, file], cwd=Path(worker_tasks.__file__).parent) as command:
        wait_until(file.exists, 60.0)
        command.kill()
    assert wait_until(lambda: file.read_text() == "SIGTERM", 60.0)


@pytest.mark.slow
def test_simulations_under_way_end_with_the_command() -> None:
    with open_workers("2") as workers:
        results = in_groups(Endless().execute_all, range(8), 2, workers, waits=False)
        assert next(results) == 0
        results.close()
        assert isinstance(workers.submit(Pid(), None).exception(60), EndedEarly)


def test_a_slow_task_keeps_no_other_worker_waiting() -> None:
    first: Future[int] = Future()

    class FirstEndsLast:
        size = 2

        def submit(self, task: object, number: int) -> Future[int]:
            if number == 0:
                return first
            if number == 9:
                first.set_result(0)
            future: Future[int] = Future()
            future.set_result(number)
            return future

    assert list(in_order(Pid(), range(10), FirstEndsLast())) == list(range(10))


@pytest.mark.slow
def test_simulations_give_the_same_results_with_any_number_of_workers(capsys: pytest.CaptureFixture[str]) -> None:
    command = "simulate --runs 5 --seed 0 --nodes 3 --operations 60 --faults kill --json --workers"
    answers = []
    for workers in ("1", "2"):
        invoke([*command.split(), workers])
        answers.append(json.loads(capsys.readouterr().out) | {"seconds": None})
    assert answers[0] == answers[1]
    assert answers[0]["runs"] == 5
