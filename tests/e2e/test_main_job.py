"""The main job on real nodes, through the command line: valid when the Raft is right, invalid when it is not,
and nothing left behind when the tool is killed."""

import json
import os
import signal
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

import pytest
from retry import expect_exit

from capsize.cluster.backends.run_manifest import ProcessIdentity, run_manifests
from capsize.config import DEFAULT, DEFAULT_RUNS
from capsize.nemesis.condition_tests import DEFAULT_TESTS
from capsize.nemesis.scenario import SCENARIOS

pytestmark = pytest.mark.realtime
CAPSIZE = [sys.executable, "-m", "capsize"]
BACKENDS = [
    pytest.param("local", marks=[pytest.mark.root, pytest.mark.slow, pytest.mark.long]),
    pytest.param("docker", marks=[pytest.mark.docker, pytest.mark.slow]),
]


def capsize(*words: str | Path, within_s: float = 240) -> subprocess.CompletedProcess[str]:
    command = [*CAPSIZE, *map(str, words)]
    try:
        return subprocess.run(command, capture_output=True, text=True, timeout=within_s, check=False)
    except subprocess.TimeoutExpired as error:  # its progress tells a hang from a slow machine
        error.add_note((error.stderr or b"").decode(errors="replace"))
        raise


def run(backend: str, store: Path, *words: str, expect: int) -> tuple[dict[str, Any], str]:
    """Make a run that must end with the exit code `expect`; return its JSON result and its stderr."""
    done = capsize("run", "--backend", backend, "--store", store, "--json", *words, within_s=1500)
    result = json.loads(done.stdout or "{}")
    expect_exit(done.returncode, expect, f"{result.get('axes')}\n{done.stderr}")
    return result, done.stderr


def rows_in(store):
    return {
        test["name"]: test for path in store.glob("suites/*.json") for test in json.loads(path.read_text())["tests"]
    }


def leftovers(store):
    """Return the manifests, processes and mounts that the tests of a store still have."""
    labels = {json.loads(path.read_text())["label"] for path in store.glob("*/2*/run.json")}
    found = [manifest.label for manifest in run_manifests() if manifest.label in labels]
    found += [pid.name for pid in Path("/proc").glob("[0-9]*") if any(of_run(pid, label) for label in labels)]
    return found + [label for label in labels if label in Path("/proc/mounts").read_text()]


@pytest.mark.alone
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("backend", BACKENDS)
def test_the_clean_raft_is_valid_and_every_test_has_its_turn(backend: str, tmp_path: Path) -> None:
    """On a busy machine, the load can end before the last faults have their turn; the verdict must then say so."""
    result, progress = run(backend, tmp_path, "--seed", "7", expect=0)
    assert result["valid"] is True
    tests = rows_in(tmp_path)
    assert {name.partition("#")[0] for name in tests} == {*SCENARIOS, *DEFAULT_TESTS, "random", "aged"}
    assert {test["result"] for test in tests.values()} <= {"passed", "played", "missed", "skipped"}
    folders = [test["folder"] for test in tests.values() if test["folder"]]
    assert len(set(folders)) == len(folders)
    folder = tmp_path / tests["random"]["folder"]
    record = json.loads((folder / "run.json").read_text())
    faults = json.loads((folder / "verdict.json").read_text())["figures"]["health"]["faults"]
    default = DEFAULT_RUNS[DEFAULT]
    steps = json.loads((folder / "schedule.json").read_text())["steps"]
    required = {step["kind"] for step in steps if not step.get("optional")}
    planned = {usual[0] for usual in (*default.faults, default.outage)}
    assert {step["kind"] for step in steps} == planned
    assert required == planned - {"crash-point"} <= set(faults)
    faults = {kind: count for kind, count in faults.items() if kind in planned}
    had_turn = record["kinds"]
    assert len(had_turn) >= len(faults) / 2
    for kind, count in faults.items():
        if kind in required:
            assert count["landed" if kind in had_turn else "skipped"] >= 1, (kind, count)
        assert not count["failed"], (kind, count)
    assert result["figures"]["raft-invariants"]
    assert progress.splitlines()[0].startswith(f"backend   {backend}: ")
    assert Path(result["report"]).read_text().lstrip().startswith("<!doctype html>")
    assert (folder / "nodes" / "n1" / "node.log").exists()
    assert leftovers(tmp_path) == []


@pytest.mark.root
@pytest.mark.slow
def test_a_majority_counted_as_two_of_five_is_caught(tmp_path: Path) -> None:
    """The leader is cut off with one follower, so it must commit with two of five."""
    schedule = tmp_path / "partition.json"
    step = {"at_s": 1, "duration_s": 3, "fault": {"fault": "partition", "target": "leader-minority"}}
    schedule.write_text(json.dumps({"steps": [step]}))
    words = ("--opt", "mutant=quorum.minority", "--schedule", str(schedule), "--time-limit", "5", "--seed", "11")
    result, _ = run("local", tmp_path, *words, expect=1)
    assert "committed-without-a-majority" in {anomaly["name"] for anomaly in result["anomalies"]}


@pytest.mark.slow
@pytest.mark.parametrize(("disk", "code"), [pytest.param("plain", 0, marks=pytest.mark.long), ("fuse", 1)])
def test_a_node_without_fsync_survives_kill_leader_and_only_a_disk_that_sees_each_fsync_tells(
    disk: str, code: int, tmp_path: Path
) -> None:
    words = ["--opt", "fsync=off", "--faults", "kill-leader", "--time-limit", "6", "--seed", "7", "--disk", disk]
    run("local", tmp_path, *words, expect=code)


@pytest.mark.root
@pytest.mark.slow
@pytest.mark.parametrize(("fsync", "code"), [pytest.param("on", 0, marks=pytest.mark.long), ("off", 1)])
def test_losing_power_everywhere_is_survived_with_fsync_and_caught_without(
    fsync: str, code: int, tmp_path: Path
) -> None:
    schedule = tmp_path / "power.json"
    step = {"at_s": 3, "duration_s": 1, "fault": {"fault": "power-loss", "target": "all"}}
    schedule.write_text(json.dumps({"steps": [step]}))
    words = ("--schedule", str(schedule), "--opt", f"fsync={fsync}", "--time-limit", "6", "--seed", "7")
    result, _ = run("local", tmp_path, *words, expect=code)
    assert result["figures"]["health"]["faults"]["power-loss"]["landed"] == 1


@pytest.mark.long
@pytest.mark.slow
def test_a_short_run_of_the_map_workload_is_valid_too(tmp_path: Path) -> None:
    """The whole way from the command line to the verdict, for any user."""
    words = "--workload kv --nodes 3 --faults kill-leader,partition --time-limit 3 --seed 7"
    result, _ = run("local", tmp_path, *words.split(), expect=0)
    assert all(by["landed"] >= 1 for by in result["figures"]["health"]["faults"].values())


def start_run(backend: str, store: Path) -> tuple[subprocess.Popen[str], Path]:
    """Start a run and return it with its folder, once its load has begun."""
    words = ["run", "--backend", backend, "--store", str(store), "--time-limit", "60", "--seed", "9"]
    running = subprocess.Popen([*CAPSIZE, *words], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
    deadline = time.monotonic() + 60
    while time.monotonic() < deadline:
        for history in store.glob("register/2*/history.jsonl"):
            if '"phase":"probe"' in history.read_text():  # a fault is active
                return running, history.parent
        if running.poll() is not None:
            output = "".join(running.communicate())
            expect_exit(running.returncode, 0, output)
            pytest.fail(f"the run ended before a fault landed: {output}")
        time.sleep(0.1)
    running.kill()
    raise AssertionError(f"no fault landed within 60 s: {running.communicate()}")


@pytest.mark.parametrize("backend", BACKENDS)
def test_after_a_kill_of_the_tool_cleanup_leaves_nothing_and_check_judges_what_there_is(
    backend: str, tmp_path: Path
) -> None:
    running, folder = start_run(backend, tmp_path)
    running.kill()
    running.communicate()
    label = json.loads((folder / "run.json").read_text())["label"]
    done = capsize("cleanup", "--label", label)
    assert done.returncode == 0, done.stderr
    again = capsize("cleanup", "--label", label)
    assert again.stdout == "nothing to clean up\n"
    assert not [pid for pid in Path("/proc").glob("[0-9]*") if of_run(pid, label)]
    assert label not in Path("/proc/mounts").read_text()
    loops = [path.read_text() for path in Path("/sys/block").glob("loop*/loop/backing_file")]
    assert not any(label in text for text in loops)
    checked = capsize("check", folder)
    assert checked.returncode == 2, checked.stderr
    assert checked.stdout.startswith("UNKNOWN")


def of_run(process: Path, label: str) -> bool:
    try:
        return f"CAPSIZE_RUN={label}\0".encode() in (process / "environ").read_bytes()
    except OSError:
        return False


@pytest.mark.slow
@pytest.mark.parametrize("number", [signal.SIGINT, pytest.param(signal.SIGTERM, marks=pytest.mark.long)])
def test_a_signal_heals_judges_and_cleans_up(number: signal.Signals, tmp_path: Path) -> None:
    if os.geteuid() != 0:
        pytest.skip("pauses disks")
    running, folder = start_run("local", tmp_path)
    running.send_signal(number)
    out, err = running.communicate(timeout=180)
    assert running.returncode == 2, err
    assert out.startswith("UNKNOWN")
    assert f"interrupted by {number.name}" in out
    assert (folder / "report.html").exists()
    label = json.loads((folder / "run.json").read_text())["label"]
    assert not [pid for pid in Path("/proc").glob("[0-9]*") if of_run(pid, label)]


def wait_until(condition, within_s):
    deadline = time.monotonic() + within_s
    while not (found := condition()) and time.monotonic() < deadline:
        time.sleep(0.1)
    return found


@pytest.mark.slow
@pytest.mark.parametrize("backend", ["local", pytest.param("docker", marks=[pytest.mark.docker, pytest.mark.long])])
@pytest.mark.parametrize("event", ["Ctrl-C", "kill of capsize", "kill of a worker"])
def test_with_several_workers_no_finished_test_is_lost_and_nothing_is_left(event, backend, tmp_path):
    names = ["restart", "new-leader", "old-leader:deaf", "old-leader:paused", "old-leader:cut-off"]
    words = ["run", "--backend", backend, "--store", str(tmp_path), "--workers", "2", "--seed", "9"]
    words += [word for name in names for word in ("-k", name)]

    def busy_workers():
        unfinished = [path for path in tmp_path.glob("*/2*/run.json") if not path.with_name("verdict.json").exists()]
        owners = {ProcessIdentity.parse(json.loads(path.read_text())["owner"]).pid for path in unfinished}
        return len(owners - {running.pid}) == 2 and owners

    with subprocess.Popen([*CAPSIZE, *words], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as running:
        workers = wait_until(busy_workers, 120)
        finished = {name: test for name, test in rows_in(tmp_path).items() if test["result"] == "passed"}
        if workers and event == "kill of a worker":
            os.kill(min(workers), signal.SIGKILL)
        else:
            running.send_signal(signal.SIGINT if event == "Ctrl-C" else signal.SIGKILL)
        output, _ = running.communicate(timeout=240)
    assert workers, output
    assert finished, output
    assert {name: rows_in(tmp_path)[name] for name in finished} == finished
    assert wait_until(lambda: not leftovers(tmp_path), 60), leftovers(tmp_path)
    expect_exit(running.returncode, {"Ctrl-C": 2, "kill of capsize": -9, "kill of a worker": 0}[event], output)


@pytest.mark.root
@pytest.mark.slow
def test_a_full_store_is_one_line_and_keeps_what_was_recorded(tmp_path: Path) -> None:
    store = tmp_path / "tiny"
    store.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=300k", "tmpfs", str(store)], check=True)
    try:
        done = capsize("run", "--backend", "local", "--store", store, "--time-limit", "30", "--seed", "3")
        assert done.returncode == 255
        assert "Traceback" not in done.stderr
        assert "the disk is full" in done.stderr.splitlines()[-1]
        (history,) = store.glob("register/2*/history.jsonl")
        assert history.read_text().endswith("}\n")
        assert capsize("check", history.parent).returncode == 2
    finally:
        subprocess.run(["umount", str(store)], check=True)
