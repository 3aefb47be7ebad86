"""The drivers of capsize and of examples/cores are built, and their libraries are valid in virtual time."""

import json
import subprocess
from pathlib import Path
from typing import Any

import pytest

from capsize.cli import invoke
from capsize.cluster.simulated_libraries import DRIVERS

ROOT = Path(__file__).resolve().parents[2]
CORES = ROOT / "examples" / "cores"
FINDINGS = ROOT / "findings"
BUGS = {bug["name"]: bug for bug in json.loads((FINDINGS / "commands.json").read_text(encoding="utf-8"))}
BUILT = {
    "etcd-raft": ("go build -o {to}/driver .", "{to}/driver"),
    "raft-rs": ("cargo build --release --target-dir {to}", "{to}/release/driver"),
    "canonical-raft": ("make -s LIBRARY={to}/library DRIVER={to}/driver", "{to}/driver"),
    "microraft": ("mvn -q package -Dtarget={to}", "java -jar {to}/driver.jar"),
}
"""Folder -> the command that builds the driver, and the command that starts it."""
pytestmark = [
    pytest.mark.slow,
    pytest.mark.timeout(1000),
    pytest.mark.download,
    pytest.mark.usefixtures("shared_go_builds"),
]


def folder_of(name: str) -> Path:
    return DRIVERS / name if (DRIVERS / name).is_dir() else CORES / name


def reported_bug(output: str, bug: dict[str, Any]) -> bool:
    """Return whether the JSON of `capsize simulate` has one of the bug's anomalies. A crash's name has a suffix."""
    names = {name for run in json.loads(output)["found"] for name in run["alarms"]}
    return any(name == kind or name.startswith(f"{kind}-") for name in names for kind in bug["finds"])


def build(name: str, command: str, to: Path) -> None:
    subprocess.run(command.format(to=to), shell=True, cwd=folder_of(name), check=True, timeout=900)


@pytest.mark.parametrize(
    "name",
    [
        pytest.param("etcd-raft", marks=pytest.mark.program("go")),
        pytest.param("canonical-raft", marks=[pytest.mark.program("cc"), pytest.mark.long]),
        pytest.param("raft-rs", marks=[pytest.mark.program("cargo"), pytest.mark.long]),
        pytest.param("microraft", marks=[pytest.mark.program("mvn"), pytest.mark.long]),
    ],
)
def test_a_core_repeats_its_runs_and_is_valid(
    name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    command, start = BUILT[name]
    build(name, command, tmp_path)
    monkeypatch.chdir(folder_of(name))
    assert invoke(["simulate", "--core", start.format(to=tmp_path), "--seed", "1", "--runs", "2"]) == 0
    assert "all valid" in capsys.readouterr().out


@pytest.mark.program("go")
@pytest.mark.long
def test_mistakes_in_using_etcds_raft_are_found(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    build("etcd-raft", "go build -tags mistakes -o {to}/mistaken .", tmp_path)
    for mistake in ("send-early", "local-reads", "forget-members", "apply-twice", "doubled-proposals"):
        words = ["simulate", "--core", f"{tmp_path}/mistaken", "--opt", f"mistake={mistake}", "--seed", "1"]
        if mistake == "send-early":  # it reorders blocking writes, and shows only if these are lost
            words += ["--opt", "async_writes=false", "--faults", "power-loss"]
        assert invoke([*words, "--runs", "16"]) == 1, mistake


@pytest.mark.program("go")
@pytest.mark.parametrize("name", ["etcd-raft-commits-unsynced", "etcd-raft-old-heartbeats"])
@pytest.mark.long
def test_a_published_bug_is_found_again(
    name: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    bug = BUGS[name]
    monkeypatch.chdir(DRIVERS)
    assert invoke(["simulate", *bug["command"], *bug["broken"], "--seed", "1", "--runs", "120", "--json"]) == 1
    assert reported_bug(capsys.readouterr().out, bug)
    assert invoke(["simulate", *bug["command"], *bug["sound"], "--seed", "1", "--runs", "20"]) == 0


@pytest.fixture(scope="module")
def openraft(tmp_path_factory: pytest.TempPathFactory) -> str:
    """Return the driver, built once and without optimisation: that takes half the time."""
    to = tmp_path_factory.mktemp("openraft")
    build("openraft", "CARGO_PROFILE_DEV_DEBUG=false cargo build --locked --target-dir {to}", to)
    return f"{to}/debug/driver"


@pytest.mark.program("cargo")
@pytest.mark.long
def test_openraft_repeats_its_runs_and_is_valid(openraft: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert invoke(["simulate", "--core", openraft, "--seed", "1", "--runs", "4", "--twice"]) == 0
    assert "all valid" in capsys.readouterr().out


@pytest.mark.program("cargo")
@pytest.mark.parametrize(("name", "runs"), [("openraft-restored-leader", 2), ("openraft-endless-transfer", 8)])
@pytest.mark.long
def test_a_bug_of_openraft_is_found_again_and_its_control_is_valid(
    name: str, runs: int, openraft: str, capsys: pytest.CaptureFixture[str]
) -> None:
    bug = BUGS[name]
    options = [word.format(here=FINDINGS) for word in bug["command"][2:]]  # all but its own --core
    words = ["simulate", "--core", openraft, *options, "--seed", "100", "--runs", str(runs), "--json"]
    assert invoke([*words, *bug["broken"]]) == 1
    assert reported_bug(capsys.readouterr().out, bug)
    assert invoke([*words, *bug["sound"]]) == 0


@pytest.mark.program("cargo")
@pytest.mark.long
def test_openraft_hangs_with_room_for_one_notification(openraft: str) -> None:
    words = ["simulate", "--core", openraft, "--seed", "1", "--faults", "none", "--nodes", "3", "--operations", "50"]
    assert invoke([*words, "--opt", "notification_queue=1"]) == 1
    assert invoke(words) == 0


@pytest.fixture(scope="module")
def hashicorp(tmp_path_factory: pytest.TempPathFactory) -> str:
    to = tmp_path_factory.mktemp("hashicorp-raft")
    build("hashicorp-raft", "make -s DRIVER={to}/driver.wasm", to)
    return f"{to}/driver.wasm"


@pytest.mark.program("go")
@pytest.mark.long
def test_hashicorps_raft_repeats_its_runs_and_is_valid(hashicorp: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert invoke(["simulate", "--core", hashicorp, "--seed", "3", "--runs", "4", "--twice"]) == 0
    assert "4 simulated runs of hashicorp/raft 1.8.0" in capsys.readouterr().out


@pytest.mark.program("go")
@pytest.mark.parametrize(
    ("name", "runs"), [("stale-reads", 10), ("snapshot-folder", 2), ("no-leader-after-removal", 2)]
)
@pytest.mark.long
def test_a_bug_of_hashicorps_raft_is_found_again_and_not_in_its_control(
    name: str, runs: int, hashicorp: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    bug = BUGS[f"hashicorp-raft-{name}"]
    monkeypatch.chdir(CORES / "hashicorp-raft")
    words = ["simulate", "--core", hashicorp, *bug["command"][2:], "--seed", "10", "--json"]
    assert invoke([*words, *bug["broken"], "--runs", str(runs)]) == 1
    assert reported_bug(capsys.readouterr().out, bug)
    code = invoke([*words, *bug["sound"], "--runs", "2"])
    control = capsys.readouterr().out
    assert not reported_bug(control, bug)
    # No setting avoids that bug: a restarted follower can get an old snapshot again.
    assert code == 0 or reported_bug(control, BUGS["hashicorp-raft-late-snapshot"])


@pytest.mark.program("go")
@pytest.mark.long
def test_hashicorps_raft_forgets_its_members_if_it_restores_committed_logs(hashicorp: str) -> None:
    script = CORES / "hashicorp-raft" / "all-restart.txt"
    words = ["simulate", "--core", hashicorp, "--scripts", str(script), "--runs", "1", "--opt", "snapshot_every=0"]
    assert invoke([*words, "--opt", "log_store=commit-tracking"]) == 1
    assert invoke([*words, "--opt", "log_store=plain"]) == 0


@pytest.mark.program("go")
@pytest.mark.parametrize("name", ["preempted-leader", "same-snapshot-again"])
@pytest.mark.long
def test_a_stored_trial_of_hashicorps_raft_stays_invalid(name: str, hashicorp: str) -> None:
    assert invoke(["simulate", "--core", hashicorp, "--trial", str(CORES / "hashicorp-raft" / f"{name}.json")]) == 1
