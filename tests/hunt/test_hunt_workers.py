"""A hunt keeps many workers busy, and loses no result when they finish out of order."""

from collections.abc import Collection
from concurrent.futures import Future
from dataclasses import replace
from pathlib import Path

import pytest
from table import Table, hunt, showing, stalled

from capsize.errors import BackendError
from capsize.history import store
from capsize.history.suite_record import Result
from capsize.hunt.folder import HuntFolder
from capsize.hunt.state import HuntState
from capsize.hunt.supply import Limits, run_hunt
from capsize.run.generator.tried import Tried


class Sound(Table):
    def __init__(self, verdicts: tuple[object, ...] = ()) -> None:
        super().__init__()
        self.verdicts, self.seeds = list(verdicts), []

    def execute(self, test):
        verdict = self.verdicts.pop(0) if self.verdicts else True
        if isinstance(verdict, BaseException):
            raise verdict
        self.seeds.append(test.config.seed)
        result = showing(super().execute(test))
        if verdict == "stall":
            return stalled(result)
        return result if verdict is True else replace(result, result=Result.UNKNOWN, exit_code=2)


class Crowd:
    """Workers that finish one task whenever the hunt waits: the newest, or with `index` 0 the oldest."""

    def __init__(self, size: int, monkeypatch: pytest.MonkeyPatch, index: int = -1) -> None:
        self.size, self.index = size, index
        self.running: list[tuple[Future, Sound, object]] = []
        self.busy: list[int] = []
        monkeypatch.setattr("capsize.run.loop.wait", self.wait)

    def submit(self, task: Sound, test) -> Future:
        self.running.append((Future(), task, test))
        return self.running[-1][0]

    def wait(self, futures: Collection[object], *_: object) -> None:
        self.busy.append(len(futures))
        future, task, test = self.running.pop(self.index)
        try:
            future.set_result(task.execute(test))
        except BackendError as error:
            future.set_exception(error)


def test_no_worker_waits_for_the_end_of_a_generation(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    alone, crowded = hunt(tmp_path / "alone", Sound()), hunt(tmp_path / "crowded", Sound())
    run_hunt(alone, Limits(3600, runs=100))
    crowd = Crowd(64, monkeypatch)
    run_hunt(crowded, Limits(3600, runs=100), crowd)
    assert crowd.busy[:37] == [64] * 37
    assert (crowded.runs, crowded.search.situations) == (100, alone.search.situations)


def test_a_killed_hunt_keeps_real_runs_that_overtook_others(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    testbed = Sound((*[True] * 40, KeyboardInterrupt()))
    with pytest.raises(KeyboardInterrupt):
        run_hunt(hunt(tmp_path, testbed), Limits(3600), Crowd(4, monkeypatch))
    again = hunt(tmp_path, testbed)
    assert again.runs == 40
    run_hunt(again, Limits(3600, runs=64), Crowd(4, monkeypatch))
    assert (len(set(testbed.seeds)), len(testbed.seeds), again.search.learned) == (64, 64, 2)


def test_runs_that_fail_together_count_as_one_failure(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    made = hunt(tmp_path, Sound((BackendError("the engine restarts"),) * 8))
    run_hunt(made, Limits(3600, runs=9), Crowd(8, monkeypatch, index=0))
    assert (made.runs, made.state.failed) == (9, 8)


@pytest.mark.parametrize(("alone", "code"), [(["stall"], 1), ([True, "stall"], 1), ([True, True], 2)])
def test_a_stall_beside_other_tests_counts_only_if_it_reproduces_alone(tmp_path, monkeypatch, alone, code):
    table, crowd = Sound(("stall", True, True, *alone)), Crowd(3, monkeypatch, index=0)
    made = hunt(tmp_path, table)
    run_hunt(made, Limits(3600, runs=3), crowd)
    tries = slice(3, 3 + len(alone))
    assert (table.seeds[tries], crowd.busy[tries]) == ([table.seeds[0]] * len(alone), [1] * len(alone))
    assert (made.exit_code, made.runs, len(made.findings)) == (code, 3, code % 2)


def test_one_confirmed_stall_spares_the_others_their_tries_and_an_unknown_test_gets_none(tmp_path, monkeypatch):
    table = Sound(("stall", "stall", "unknown", "stall"))
    made = hunt(tmp_path, table)
    run_hunt(made, Limits(3600, runs=3), Crowd(3, monkeypatch, index=0))
    assert len(table.seeds) - made.state.tries == 4
    assert [finding.runs for finding in made.findings] == [2]


def test_a_hunt_that_is_killed_before_it_confirms_a_stall_is_unknown(tmp_path, monkeypatch):
    table = Sound(("stall", KeyboardInterrupt()))
    with pytest.raises(KeyboardInterrupt):
        run_hunt(hunt(tmp_path, table), Limits(3600), Crowd(2, monkeypatch, index=0))
    assert "no try alone has confirmed it" in hunt(tmp_path, table).state.open_stall


def test_a_stall_that_shrinking_meets_is_confirmed_alone_too(tmp_path, monkeypatch):
    class Shrunk(Table):
        def execute(self, test):
            result = super().execute(test)
            if test.is_extra:
                return showing(result, "lost-write")
            return stalled(result) if crowd.busy[-1] > 1 else showing(result)

    made, crowd = hunt(tmp_path, Shrunk()), Crowd(2, monkeypatch, index=0)
    run_hunt(made, Limits(3600, runs=4), crowd)
    assert [finding.name for finding in made.findings] == ["lost-write"]
    assert made.state.open_stall


@pytest.mark.parametrize(("starting", "schedules", "kept"), [(0, 0, "bcde"), (1, 0, "cde"), (1, 100, "de")])
def test_room_is_left_for_runs_under_way_and_for_schedules(tmp_path, starting, schedules, kept):
    folder = HuntFolder(tmp_path)
    for name in "abcde":
        folder.remove_old_runs(1000, keep=())  # the earlier ones are finished
        (tmp_path / name).mkdir()
        (tmp_path / name / store.RUN).write_text("{}".ljust(100))
    (tmp_path / "schedules").mkdir()
    (tmp_path / "schedules" / "a.json").write_text(" " * schedules)
    folder.remove_old_runs(400, keep=(), busy_since_s=0.0, starting=starting)
    assert "".join(sorted(path.name for path in tmp_path.glob("?"))) == kept


def test_runs_under_way_are_not_removed(tmp_path: Path) -> None:
    for name in "abc":
        (tmp_path / name).mkdir()
        (tmp_path / name / store.RUN).write_text("{}")
    folder = HuntFolder(tmp_path)
    folder.remove_old_runs(0, keep=(), busy_since_s=0.0)
    assert (tmp_path / "a").exists()
    folder.remove_old_runs(0, keep=())
    assert not (tmp_path / "a").exists()


@pytest.mark.parametrize(("unknown", "code"), [(2, 0), (3, 2)])
def test_a_hunt_is_unknown_if_most_runs_proved_nothing(tmp_path: Path, unknown: int, code: int) -> None:
    made = hunt(tmp_path, Sound(verdicts=("unknown",) * unknown))
    run_hunt(made, Limits(3600, runs=4))
    assert made.exit_code == code


def test_simulated_runs_do_not_make_up_for_real_ones() -> None:
    state = HuntState(7, {}, "", (), "", tried=Tried(unknown_runs=2))
    state.verdicts.update(true=9, unknown=2)
    state.tried.runs["register"] = 3
    assert state.proved_little
