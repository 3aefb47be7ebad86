"""Whatever fails inside capsize, the logs are kept, and the sound part of the history gets a verdict."""

import json
from unittest.mock import Mock

import pytest
from by_hand import load_lasts_until
from fake_cluster import LOSSY_WRITES, World

from capsize.analysis.analyze import check_stored_run
from capsize.errors import AdapterError, HistoryError
from capsize.history import store
from capsize.history.clock import MonotonicClock
from capsize.history.operation import Invocation
from capsize.history.recorder import Recorder
from capsize.history.verdict import Axis
from capsize.test.phases.ending import Ending

from .test_runner import execute

WRITE, READ = Invocation("write", 1, 5), Invocation("read", 1)


@pytest.mark.slow
@pytest.mark.realtime
@pytest.mark.parametrize(
    "broken",
    [
        "capsize.nemesis.executor.Nemesis.start",
        "capsize.test.clients.pace.Pace.next_ns",
        "capsize.test.monitors.status_poller.StatusPoller.hear",
        "capsize.test.monitors.machine_watch.MachineWatch.measure",
        "capsize.test.liveness.liveness_mode.LivenessMode._check_for_stall",
        "capsize.test.phases.ending.Ending._await_leader",
        "capsize.test.phases.ending.Ending._has_proved_stall",
    ],
)
def test_a_run_in_which_capsize_fails_is_unknown_and_has_its_logs(tmp_path, monkeypatch, broken):
    monkeypatch.setattr(broken, Mock(side_effect=KeyError("oops")))
    finished = execute(tmp_path, World(), faults=("none",), time_limit_s=1.0)
    assert finished.verdict.valid == check_stored_run(finished.folder).valid == "unknown"
    assert any("KeyError: 'oops'" in reason for reason in finished.verdict.axes[Axis.HARNESS].because)
    assert store.read_json(finished.folder / store.RUN)["not_collected"] == []
    assert "Traceback" in (finished.folder / store.LOG).read_text()


@pytest.mark.slow
@pytest.mark.realtime
def test_an_anomaly_before_a_shared_process_id_is_reported(tmp_path, monkeypatch):
    def share_an_id(ending):
        ending._recorder.invoke(10**9, READ, "n1")
        ending._recorder.invoke(10**9, READ, "n1")
        ending._recorder.live.history()

    monkeypatch.setattr(Ending, "_compare", share_an_id)
    world = World()
    world.bugs = {"lossy"}
    with load_lasts_until(lambda session: world.writes >= LOSSY_WRITES):
        finished = execute(tmp_path, world, faults=("none",), time_limit_s=1.0)
    assert finished.verdict.valid is False
    assert finished.report.exists()
    run = store.read_json(finished.folder / store.RUN)
    assert run["not_collected"] == []
    assert run["waits_s"]["run"]["the load"] > 0


@pytest.mark.slow
@pytest.mark.realtime
def test_an_error_of_the_adapter_is_raised_after_the_logs_are_collected(tmp_path, monkeypatch):
    monkeypatch.setattr(Ending, "_await_leader", Mock(side_effect=AdapterError("broken")))
    with pytest.raises(AdapterError):
        execute(tmp_path, World(), faults=("none",), time_limit_s=1.0)
    assert store.read_json(tmp_path / "store" / "latest" / store.RUN)["not_collected"] == []


def record_shared_id(folder, before, after):
    (folder / store.RUN).write_text(json.dumps({"config": {"seed": 1, "workload": "register"}, "nodes": ["n1"]}))
    recorder = Recorder(folder / store.HISTORY, MonotonicClock())
    for op, result in ((WRITE, None), (READ, before)):
        recorder.invoke(0, op, "n1")
        recorder.complete(0, op, "n1", "ok", result=result)
    recorder.invoke(0, READ, "n1")
    recorder.invoke(0, READ, "n1")
    recorder.complete(0, READ, "n1", "ok", result=after)
    recorder.phase("done")
    recorder.close()


@pytest.mark.parametrize(("before", "after", "valid"), [(5, 5, "unknown"), (5, 6, "unknown"), (6, 5, False)])
def test_only_the_answers_before_a_wrong_line_count(tmp_path, before, after, valid):
    record_shared_id(tmp_path, before, after)
    verdict = check_stored_run(tmp_path)
    assert verdict.valid == valid
    assert "history.jsonl:7: process 0 invokes" in verdict.axes[Axis.HARNESS].because[0]


def test_files_of_nodes_are_not_held_against_a_history_that_breaks_off(tmp_path, monkeypatch):
    record_shared_id(tmp_path, 5, 5)
    monkeypatch.setattr("capsize.analysis.evidence.Evidence.log_files", log_files := Mock())
    check_stored_run(tmp_path)
    log_files.assert_not_called()


def test_a_damaged_file_is_still_refused(tmp_path):
    record_shared_id(tmp_path, 5, 5)
    with (tmp_path / store.HISTORY).open("a") as file:
        file.write("rubbish\n")
    with pytest.raises(HistoryError, match="no JSON"):
        check_stored_run(tmp_path)


@pytest.mark.parametrize(("part", "valid"), [("service", False), ("storage", "unknown")])
def test_a_wrong_answer_after_the_end_of_a_disk_accuses_no_server(tmp_path, part, valid):
    (tmp_path / store.RUN).write_text(json.dumps({"config": {"seed": 1, "workload": "register"}, "nodes": ["n1"]}))
    recorder = Recorder(tmp_path / store.HISTORY, MonotonicClock())
    recorder.nemesis("part-ended", {"part": part, "reason": "it has ended"})
    for op in (WRITE, READ):
        recorder.invoke(0, op, "n1")
        recorder.complete(0, op, "n1", "ok")
    recorder.close()
    assert check_stored_run(tmp_path).valid == valid
