"""One command finds each known fault of a released version, and its control stays valid.

The commands are in findings/commands.json, the results in docs/findings.md. Both sides run at the same
time. Pairs of half a minute or more run only if CAPSIZE_LONG=1.
"""

from __future__ import annotations

import hashlib
import json
import os
import re
import runpy
import subprocess
import sys
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

from capsize.checker.budget import Budget
from capsize.checker.linearizability.outcome import Illegal
from capsize.checker.linearizability.wgl import decide_wgl
from capsize.checker.models import MODELS
from capsize.cluster.systems.etcd import Etcd
from capsize.cluster.systems.nats import Nats
from capsize.history import load_history
from capsize.history.columns import History
from capsize.history.operation import Operation
from capsize.workloads.framework import loading

ROOT = Path(__file__).resolve().parents[2]
HERE = ROOT / "findings"
FINDINGS: list[dict[str, Any]] = json.loads((HERE / "commands.json").read_text())
COMMANDS = {item["name"]: item for item in FINDINGS if not item.get("withheld")}
LONG = pytest.mark.skipif(os.environ.get("CAPSIZE_LONG") != "1", reason="takes minutes: CAPSIZE_LONG=1 runs it")
SEEDS = (1, 2, 3)


def execute(item: dict[str, Any], side: str, seed: int, store: Path, *more: str) -> dict[str, Any]:
    words = [str(word).replace("{here}", str(HERE)) for word in (*item["command"], *item[side], *more)]
    argv = [sys.executable, "-m", "capsize", "run", *words, "--seed", str(seed), "--store", str(store / side), "--json"]
    folder = ROOT / item.get("folder", ".")
    done = subprocess.run(argv, cwd=folder, capture_output=True, text=True, timeout=240, check=False)
    if done.returncode == 255 and "cannot fetch" in done.stderr:
        pytest.skip(done.stderr.strip().splitlines()[-1])
    assert done.stdout, done.stderr
    told: dict[str, Any] = json.loads(done.stdout)
    return told


def argued_wrongly(folder: Path) -> list[str]:
    """Return what is wrong with the proofs of a run that clients could see: size, possibility, nodes and moments."""
    run = json.loads((folder / "run.json").read_text())
    history = load_history(folder / "history.jsonl", strict=False)
    happened = {(op.process, op.call_ns): op for op in history}
    wrong: list[str] = []
    for anomaly in json.loads((folder / "verdict.json").read_text())["anomalies"]:
        if not anomaly["operations"]:
            continue
        name = anomaly["name"]
        witness = [happened[one["process"], one["call_ns"]] for one in anomaly["operations"]]
        if len(witness) > 12:
            wrong.append(f"{name} shows {len(witness)} operations")
        if not impossible(witness, name, anomaly["details"].get("model", run["model"]), run):
            wrong.append(f"{name}: what is shown is possible: {witness}")
        told = [reason for reason in anomaly["because"] if not reason.startswith("Active faults")]
        moments = {f"{ns / 1e9:.3f} s" for op in history for ns in (op.call_ns, op.return_ns) if ns is not None}
        where = {(f"p{op.process}", op.node) for op in history}
        named = [one for reason in told for one in re.findall(r"(p\d+)(?: on (n\d+))", reason)]
        when = [one for reason in told for one in re.findall(r"(?:at|\() ?(\d+\.\d{3} s)", reason)]
        if not named or not when:
            wrong.append(f"{name} names no client on a node, or no moment: {told}")
        wrong += [f"{name}: {who} never was on {node}" for who, node in named if (who, node) not in where]
        wrong += [f"{name}: nothing was asked or answered at {at}" for at in when if at not in moments]
    return wrong


def impossible(witness: Sequence[Operation], name: str, model: str | None, run: dict[str, Any]) -> bool:
    """Whether these operations by themselves are wrong: by the slow oracle, or, without a model, by the workload."""
    if model is not None:
        return isinstance(decide_wgl(History.of(witness), MODELS[model](), Budget()), Illegal)
    judges = loading.of_run(run, flag="").judges()
    return name in {
        anomaly.name for judge in judges for anomaly in judge.check(History.of(witness), Budget()).anomalies
    }


def found(told: dict[str, Any]) -> set[str]:
    silent = {"liveness"} if told["axes"]["liveness"]["valid"] is False else set()
    return silent | {anomaly["name"] for anomaly in told["anomalies"]}


def with_release(item: dict[str, Any], release: str) -> dict[str, Any]:
    """Return a finding whose commands name another release: one that other tests build anyway."""
    return dict(json.loads(re.sub(r'"version=[^"]*"', f'"version={release}"', json.dumps(item))))


def check_pair(name: str, store: Path, *more: str, release: str | None = None) -> None:
    """The broken side is invalid with one of its anomalies within three seeds; the sound side, if any, never is."""
    item = COMMANDS[name] if release is None else with_release(COMMANDS[name], release)
    for seed in SEEDS:
        with ThreadPoolExecutor(2) as pool:
            broken = pool.submit(execute, item, "broken", seed, store, *more)
            sound = pool.submit(execute, item, "sound", seed, store, *more) if item["sound"] else None
        if sound is not None:
            told = sound.result()
            assert not found(told), told["anomalies"]
            assert told["valid"] is not False, told["axes"]
        caught = broken.result()
        if found(caught) & set(item["finds"]):
            assert caught["valid"] is False
            assert Path(caught["report"]).is_file()
            assert argued_wrongly(Path(caught["report"]).parent) == []
            return
    pytest.fail(f"{name}: nothing was found with the seeds {SEEDS}")


@pytest.mark.root
@pytest.mark.slow
def test_pysyncobj_0_3_14_forgets_its_term_and_0_3_17_does_not(tmp_path: Path) -> None:
    once = tmp_path / "kill-all-once.json"
    once.write_text('{"steps": [{"at_s": 3, "duration_s": 1, "fault": {"fault": "kill", "target": "all"}}]}')
    more = ("--backend", "local", "--schedule", str(once), "--time-limit", "7", "--rate", "60",
            "--disk", "plain")  # fmt: skip  # it never syncs its journal, which another disk would show
    check_pair("pysyncobj-forgets-its-term", tmp_path, *more)


@pytest.mark.root
@pytest.mark.slow
def test_jetstream_loses_acknowledged_writes_with_the_default_sync_interval_and_none_with_always(
    tmp_path: Path,
) -> None:
    early = tmp_path / "power-loss.json"
    early.write_text('{"steps": [{"at_s": 3, "duration_s": 1, "fault": {"fault": "power-loss", "target": "all"}}]}')
    more = ("--backend", "local", "--schedule", str(early), "--time-limit", "7", "--rate", "100")
    check_pair("jetstream-default-sync", tmp_path, *more, release=Nats().version)


@pytest.mark.slow
def test_etcd_carries_out_what_it_refused(tmp_path: Path) -> None:
    item = with_release(COMMANDS["etcd-refused-writes"], "3.5.7")
    for seed in SEEDS:
        told = execute(item, "broken", seed, tmp_path)
        if "dirty-read" in found(told):
            assert argued_wrongly(Path(told["report"]).parent) == []
            return
    pytest.fail(f"nothing was found with the seeds {SEEDS}")


@pytest.mark.slow
def test_etcd_says_that_a_watch_is_complete_before_it_is(tmp_path: Path) -> None:
    check_pair("etcd-watch-ahead-of-itself", tmp_path)


@pytest.mark.docker
@pytest.mark.slow
def test_watches_of_etcd_are_whole_under_kills_partitions_and_compactions(tmp_path: Path) -> None:
    command = ["--system", "etcd", "--workload", "watch", "--faults", "kill-leader,partition,snapshot", "--nodes", "3",
               "--time-limit", "15", "--recovery-timeout", "60", "--backend", "docker"]  # fmt: skip
    item = {"command": command, "sound": []}
    told = execute(item, "sound", 1, tmp_path)
    assert not found(told), told["anomalies"]
    assert told["valid"] is not False
    run = json.loads(Path(told["report"]).with_name("run.json").read_text())
    assert run["program"]["sha256"] == hashlib.sha256(Etcd().binary().read_bytes()).hexdigest()
    assert run["program"]["release"] == run["release"] == Etcd().version
    assert run["program"]["source"]


@LONG
@pytest.mark.docker
@pytest.mark.slow
@pytest.mark.parametrize("name", sorted(name for name, item in COMMANDS.items() if "program" not in item))
def test_the_documented_command_finds_it_and_the_sound_side_stays_green(name: str, tmp_path: Path) -> None:
    check_pair(name, tmp_path)


def test_every_command_names_its_sides_and_what_it_finds() -> None:
    optional = {"searched", "informed", "folder", "program", "build", "runs"}
    for item in COMMANDS.values():
        assert set(item) - optional == {"name", "says", "reported", "command", "broken", "sound", "finds"}
        schedules = [str(word) for word in item["command"] if "{here}" in str(word)]
        assert all(Path(word.replace("{here}", str(HERE))).is_file() for word in schedules)
        assert item["broken"] != item["sound"]


def test_the_status_of_a_fault_is_a_link_to_a_public_report_or_two_searches_with_a_date() -> None:
    linked = runpy.run_path(str(ROOT / "tools" / "findings_pages.py"))["linked"]
    for item in FINDINGS:
        if "searched" in item:
            assert len(item["searched"]) == 3
            assert all(item["searched"])
        else:
            assert "](https://" in linked(item["reported"]), item["name"]


def test_a_withheld_fault_has_no_command() -> None:
    for item in FINDINGS:
        if item.get("withheld"):
            assert set(item) == {"name", "says", "reported", "finds", "searched", "withheld"}


def test_the_pages_of_findings_show_the_measured_figures_and_commands() -> None:
    render_pages = runpy.run_path(str(ROOT / "tools" / "findings_pages.py"))["render_pages"]
    for page, text in render_pages(FINDINGS).items():
        assert page.read_text() == text, f"{page}: run make pages"


def test_a_page_shows_no_command_of_a_withheld_fault() -> None:
    pages = [*(ROOT / "docs").rglob("*.md")]
    shown = {name for page in pages for name in re.findall(r"rediscoveries\.py --only ([\w-]+)", page.read_text())}
    assert shown
    assert shown <= set(COMMANDS)


def test_a_fault_is_repeated_by_its_name_and_the_plain_commands_are_printed() -> None:
    script = ROOT / "bench" / "rediscoveries.py"
    argv = [sys.executable, str(script), "--runs", "0", "--only", "etcd-two-majorities"]
    done = subprocess.run(argv, capture_output=True, text=True, timeout=60, check=True)
    faulty, control = done.stdout.splitlines()
    assert faulty.startswith("cd findings/etcd; capsize run --system grown_etcd:GrownEtcd ")
    assert faulty.endswith(" --opt snapshot_count=100")
    assert control.endswith(" --opt snapshot_count=10000")
