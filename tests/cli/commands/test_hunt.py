"""`capsize hunt` on the simulator: output, errors and exit codes."""

import json
import os
import shlex
import signal
import sys
from dataclasses import replace
from pathlib import Path
from typing import NoReturn

import pytest

from capsize.cli import invoke
from capsize.cluster.backends.run_manifest import ProcessIdentity, RunManifest
from capsize.config import RunConfig
from capsize.errors import UsageError
from capsize.run.workers.processes import Processes

SIMULATED = ["hunt", "--backend", "simulator", "--seed", "5"]


@pytest.mark.slow
def test_a_hunt_without_findings_ends_with_the_command_that_repeats_it(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    words = [*SIMULATED, "--runs", "1", "--store", str(tmp_path)]
    monkeypatch.setattr(sys, "argv", ["capsize", *words])
    assert invoke(words) == 0
    first, *_, last = capsys.readouterr().out.splitlines()
    assert first.startswith("NOTHING  1 test · 0 findings · ")
    assert first.endswith("all tests done")
    assert last == f"  repeat  {shlex.join(['capsize', *words])}"


@pytest.mark.slow
def test_a_continued_hunt_removes_what_a_killed_worker_left(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    # The hunt cleans up after every dead process that has a manifest; tests in other workers need theirs.
    monkeypatch.setattr("capsize.cluster.backends.run_manifest._manifest_folders", lambda: [tmp_path / "manifests"])
    words = [*SIMULATED, "--runs", "2", "--store", str(tmp_path)]
    assert invoke([*words[:-3], "1", *words[-2:]]) == 0
    left = tmp_path / "left"
    left.mkdir()
    dead = replace(ProcessIdentity.this(), start="1")
    manifest = RunManifest(f"worker-{os.getpid()}-test", dead)
    manifest.record("folder", path=str(left))
    data = json.loads((tmp_path / "hunt-simulator" / "hunt.json").read_text())
    (tmp_path / "hunt-simulator" / "hunt.json").write_text(json.dumps(data | {"owner": ""}))
    assert invoke(words) == 0
    assert not manifest.path.exists()


@pytest.mark.slow
def test_a_planted_bug_is_found_made_small_written_up_and_repeated(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("capsize.run.testbeds.simulated_shrinker.MAX_TRIES", 10)
    words = ["hunt", "--backend", "simulator", "--opt", "mutant=quorum.minority", "--runs", "2", "--json"]
    for seed in range(5, 15):  # most runs show this bug
        code = invoke([*words, "--seed", str(seed), "--store", f"store-{seed}"])
        hunt = capsys.readouterr()
        if code == 1:
            break
    assert code == 1
    finding, *_ = json.loads(hunt.out)["findings"]
    found, confirm = hunt.err.index(f"found     {finding['name']}"), hunt.err.index(f"confirm   {finding['name']}")
    assert found < confirm, "what takes a minute is announced"
    folder = Path(finding["folder"])
    issue = (folder / "issue.md").read_text()
    assert 'mutant="quorum.minority"' in issue
    assert "capsize replay finding.json" in issue
    assert (folder.parents[1] / finding["name"] / "report.html").exists()
    assert f"hunt-simulator/{finding['name']}/report.html" in (folder.parents[2] / "index.html").read_text()
    monkeypatch.chdir(folder)
    assert invoke(["simulate", "--trial", "trial.json"]) == 1
    shown = capsys.readouterr().out
    assert any(name in shown for name in (finding["name"], "lost-write"))  # with fewer requests, it can get this name


@pytest.mark.parametrize(
    ("words", "answer"),
    [
        (["--for", "night"], "--for: 'night' is not a duration; use 8h"),
        (["--keep", "10"], "--keep: '10' is not a size"),
        (["--workload", "queue"], "--workload: the simulator generates this itself"),
        (["--system", "etcd"], "tests only --system raft"),
        (["--opt", "mutant=vote.twic"], "did you mean 'vote.twice'"),
    ],
)
def test_an_impossible_hunt_is_refused_in_one_line(
    words: list[str], answer: str, capsys: pytest.CaptureFixture[str], tmp_path: Path
) -> None:
    assert invoke([*SIMULATED, "--store", str(tmp_path), *words]) == 254
    assert answer in capsys.readouterr().err
    assert not list(tmp_path.iterdir())


def test_a_hunt_in_a_described_system_and_its_runs_share_a_folder_under_that_systems_name(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    described = tmp_path / "capsize-tests" / "system.toml"
    described.parent.mkdir()
    described.write_text('name = "My Raft"\n[node]\ncommand = ["x"]\n[client]\ncommand = ["x"]\n')
    names: list[str] = []

    def testbed(config: RunConfig, *_: object) -> NoReturn:
        names.append(config.name)
        raise UsageError("enough")

    monkeypatch.setattr("capsize.cli.commands.hunt._generator", testbed)
    assert invoke(["hunt", "--system", str(described), "--store", str(tmp_path / "store")]) == 254
    assert names == ["hunt-my-raft"]


@pytest.mark.slow
def test_a_signal_while_the_workers_close_does_not_cost_the_result(tmp_path, capsys, monkeypatch):
    close = Processes.close

    def close_with_signal(workers):
        close(workers)
        signal.raise_signal(signal.SIGINT)

    monkeypatch.setattr(Processes, "close", close_with_signal)
    before = signal.signal(signal.SIGINT, signal.default_int_handler)  # a background job ignores it
    try:
        assert invoke([*SIMULATED, "--runs", "1", "--workers", "2", "--json", "--store", str(tmp_path)]) == 0
        assert signal.getsignal(signal.SIGINT) is signal.default_int_handler
    finally:
        signal.signal(signal.SIGINT, before)
    assert json.loads(capsys.readouterr().out)["runs"] == 1
