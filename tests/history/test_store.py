"""The store: a folder for each run, links, and one line for whatever cannot be written."""

import json
import resource
import subprocess
import sys
from datetime import UTC, datetime
from pathlib import Path

import pytest
from mentions import mentions_only

from capsize.errors import StoreError, UsageError
from capsize.history import load_history
from capsize.history.clock import MonotonicClock
from capsize.history.operation import Invocation, freeze
from capsize.history.recorder import Recorder
from capsize.history.store import link_latest, new_folder, read_given, read_json, run_folder, write_json
from capsize.history.versions import VERSIONS

NOON = datetime(2026, 11, 23, 10, 15, 2, tzinfo=UTC)


def test_a_run_is_named_by_its_own_folder_also_where_a_link_leads_to_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    folder = tmp_path / "store" / "kv" / "20261123T101502Z-s7"
    folder.mkdir(parents=True)
    (folder / "run.json").write_text("{}")
    link_latest(folder)
    assert run_folder(tmp_path / "store" / "latest") == folder.resolve()
    monkeypatch.chdir(tmp_path)
    assert run_folder(Path("store/kv/latest")) == Path("store/kv/20261123T101502Z-s7")


def test_what_is_no_run_is_refused_in_one_line(tmp_path: Path) -> None:
    roll = tmp_path / "campaigns" / "20261123T101502Z-s7.json"
    roll.parent.mkdir()
    roll.write_text("{}")
    for path, told in ((tmp_path, "no run.json"), (tmp_path / "none", "no such run"), (roll, "file of a campaign")):
        with pytest.raises(UsageError, match=told):
            run_folder(path)


def test_two_runs_never_share_a_folder(tmp_path: Path) -> None:
    one, two = new_folder(tmp_path, "register", 7, NOON), new_folder(tmp_path, "register", 7, NOON)
    assert one.name == "20261123T101502Z-s7"
    assert two.name == "20261123T101502Z-s7-2"


def test_links_point_to_the_latest_run_of_the_name_and_of_all(tmp_path: Path) -> None:
    for name in ("register", "kv", "register"):
        folder = new_folder(tmp_path, name, 7, NOON)
        link_latest(folder)
    assert (tmp_path / "latest").resolve() == folder.resolve()
    assert (tmp_path / "kv" / "latest").resolve().parent.name == "kv"
    assert (tmp_path / "register" / "latest").readlink() == Path(folder.name)


def test_a_file_where_the_store_should_be_is_told_with_advice(tmp_path: Path) -> None:
    (tmp_path / "store").write_text("")
    with pytest.raises(StoreError, match=r"--store"):
        new_folder(tmp_path / "store", "register", 7, NOON)


def test_json_is_written_as_a_whole_or_not_at_all(tmp_path: Path) -> None:
    path = tmp_path / "run.json"
    write_json(path, {"a": 1})
    with pytest.raises(TypeError):
        write_json(path, {("no", "key"): 1})  # type: ignore[dict-item]
    assert read_json(path) == {"a": 1}
    assert [item.name for item in tmp_path.iterdir()] == ["run.json"]


@pytest.mark.parametrize(("text", "told"), [("{", "not JSON"), ("[]", "expected a JSON object")])
def test_a_json_file_that_is_none_is_told(tmp_path: Path, text: str, told: str) -> None:
    (tmp_path / "run.json").write_text(text)
    with pytest.raises(StoreError, match=told):
        read_json(tmp_path / "run.json")


@pytest.mark.slow
def test_a_history_that_meets_a_full_disk_ends_with_a_whole_line(tmp_path: Path) -> None:
    """A limit on the size of files stands in for the full disk: the last write takes only the beginning of a line."""
    path = tmp_path / "history.jsonl"
    limit = 1000
    script = f"""
import signal, resource
signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
resource.setrlimit(resource.RLIMIT_FSIZE, ({limit}, {limit}))
from pathlib import Path
from capsize.history.clock import MonotonicClock
from capsize.errors import StoreError
from capsize.history import load_history
from capsize.history.operation import Invocation
from capsize.history.recorder import Recorder
recorder = Recorder(Path({str(path)!r}), MonotonicClock())
try:
    while True:
        recorder.invoke(1, Invocation("read", 1), "n1")
except StoreError as error:
    print(error)
"""
    # -B: the limit cuts off bytecode, too, and what is left of it would break capsize in this folder for good
    done = subprocess.run([sys.executable, "-B", "-c", script], capture_output=True, text=True, timeout=60, check=True)
    assert "cannot write the history" in done.stdout
    text = path.read_text()
    assert text.endswith("}\n")
    assert len(text) <= limit
    assert resource.getrlimit(resource.RLIMIT_FSIZE)[0] != limit


def test_a_recorder_keeps_huge_numbers_and_look_alike_keys_apart(tmp_path: Path) -> None:
    recorder = Recorder(tmp_path / "history.jsonl", MonotonicClock())
    for process, key in enumerate((1, True, (1,), (True,), 1)):
        recorder.invoke(process, Invocation("write", key, 2**64 + process), "n1")
    recorder.close()
    assert list(map(repr, recorder.keys.values())) == ["1", "True", "(1,)", "(True,)"]
    assert [op.value for op in load_history(recorder.path)] == [2**64 + process for process in range(5)]


def test_a_recorder_keeps_an_answer_that_is_an_object(tmp_path: Path) -> None:
    recorder = Recorder(tmp_path / "history.jsonl", MonotonicClock())
    delete, answer = Invocation("delete", 1), freeze({"previous": {"a": 1}})
    recorder.invoke(0, delete, "n1")
    recorder.complete(0, delete, "n1", "ok", result=answer)
    recorder.close()
    assert load_history(recorder.path)[0].result == answer


def test_no_two_events_of_a_recording_share_a_nanosecond(tmp_path: Path) -> None:
    class Coarse(MonotonicClock):
        def now_ns(self) -> int:
            return super().now_ns() // 10**9

    recorder = Recorder(tmp_path / "history.jsonl", Coarse())
    for process in range(3):
        recorder.invoke(process, Invocation("read", 1), "n1")
    times = [op.call_ns for op in load_history(tmp_path / "history.jsonl")]
    assert times == list(range(times[0], times[0] + 3))


def test_a_recorder_never_writes_into_another_runs_history(tmp_path: Path) -> None:
    path = tmp_path / "history.jsonl"
    Recorder(path, MonotonicClock()).invoke(1, Invocation("read", 1), "n1")
    with pytest.raises(StoreError):
        Recorder(path, MonotonicClock())


def test_a_file_without_a_version_is_of_version_1(tmp_path: Path) -> None:
    for text in ("{}", '{"version": 1}'):
        (tmp_path / "run.json").write_text(text)
        assert read_json(tmp_path / "run.json") == json.loads(text)


@pytest.mark.parametrize("name", ["run.json", "verdict.json", "hunt.json", "trial.json"])
def test_a_file_of_a_newer_capsize_is_refused_with_its_version(name: str, tmp_path: Path) -> None:
    (tmp_path / name).write_text('{"version": 9, "more": []}')
    with pytest.raises(StoreError) as refused:
        read_json(tmp_path / name)
    newest = str(VERSIONS.get(name, 1))
    assert mentions_only(str(refused.value), f"{tmp_path / name}:", "version 9", "newer", newest, "install")


@pytest.mark.parametrize("version", ["0", "-1", '"1"', "true", "1.5", "null"])
def test_what_is_no_version_is_refused(version: str, tmp_path: Path) -> None:
    (tmp_path / "run.json").write_text(f'{{"version": {version}}}')
    with pytest.raises(StoreError, match="expected a whole number from 1 to 2"):
        read_json(tmp_path / "run.json")


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_named_file_is_read_whatever_windows_put_before_it(encoding: str, tmp_path: Path) -> None:
    (tmp_path / "nodes").write_bytes("é\r\nn2\n".encode(encoding))
    assert read_given(tmp_path / "nodes", "--nodes-file").splitlines() == ["é", "n2"]
