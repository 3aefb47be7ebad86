"""One command finds each known bug of a released version, and its control stays valid.

The commands are in findings/commands.json, the results in docs/findings.md. Both sides run at the same
time. Most pairs take half a minute or more, and are left to `make test-long`.
"""

import contextlib
import hashlib
import json
import re
import runpy
import shutil
import subprocess
import sys
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from itertools import pairwise
from pathlib import Path
from typing import Any

import pytest
from retry import expect_exit, expect_verdict

from capsize.checker.budget import Budget
from capsize.checker.linearizability.outcome import Illegal
from capsize.checker.linearizability.wgl import decide_wgl
from capsize.checker.models import MODELS
from capsize.cluster.systems.etcd import Etcd
from capsize.cluster.systems.nats import Nats
from capsize.history import load_history
from capsize.history.columns import History
from capsize.history.operation import Operation
from capsize.nemesis.scenario import built_in_scenario
from capsize.workloads.framework import loading

pytestmark = pytest.mark.known_bug

ROOT = Path(__file__).resolve().parents[2]
HERE = ROOT / "findings"
FINDINGS: list[dict[str, Any]] = json.loads((HERE / "commands.json").read_text())
COMMANDS = {item["name"]: item for item in FINDINGS if not item.get("withheld")}
SCRIPT = ROOT / "bench" / "rediscoveries.py"
BUILD_AND_RUN_S = 1200
MAX_RUNS = 50
SEARCH_S = 1800
"""The limits of the search for one bug. A seed does not repeat a real cluster's timing, and the recorded figures have
too few runs to say how many a race needs. The search ends at the first find, so wide limits cost little."""
INSTALLABLE = [
    name for name, item in COMMANDS.items() if "program" not in item and ("needs" not in item or "build" in item)
]
"""The bugs of real servers, without those whose server the user must supply."""


def load_installer() -> Any:
    with pytest.MonkeyPatch.context() as patch:
        patch.syspath_prepend(SCRIPT.parent)
        return runpy.run_path(str(SCRIPT))["install"]


def execute(item: dict[str, Any], side: str, seed: int, store: Path, *more: str) -> dict[str, Any]:
    words = [str(word).replace("{here}", str(HERE)) for word in (*item["command"], *item[side], *more)]
    argv = [sys.executable, "-m", "capsize", "run", *words, "--seed", str(seed), "--store", str(store / side), "--json"]
    folder = ROOT / item.get("folder", ".")
    done = subprocess.run(argv, cwd=folder, capture_output=True, text=True, timeout=BUILD_AND_RUN_S, check=False)
    if done.returncode == 255 and "cannot fetch" in done.stderr:
        pytest.skip(done.stderr.strip().splitlines()[-1])
    if done.returncode not in (0, 1, 2):
        expect_exit(done.returncode, 1 if side == "broken" else 0, done.stderr)
    result: dict[str, Any] = json.loads(done.stdout)
    return result


def errors_in_witnesses(folder: Path) -> list[str]:
    """Return what is wrong with the proofs of a run that clients could see: size, possibility, nodes and moments."""
    run = json.loads((folder / "run.json").read_text())
    history = load_history(folder / "history.jsonl", strict=False)
    happened = {(op.process, op.call_ns): op for op in history}
    wrong: list[str] = []
    for anomaly in json.loads((folder / "verdict.json").read_text())["anomalies"]:
        name = anomaly["name"]
        if not anomaly["operations"] or name == "acknowledged-before-durable":  # its proof is on the disks
            continue
        witness = [happened[one["process"], one["call_ns"]] for one in anomaly["operations"]]
        model = anomaly["details"].get("model", run["model"])
        # In a finding's own model, such as a counter with resets, each answer may depend on all earlier operations.
        if len(witness) > 12 and (model in MODELS or name != "not-linearizable"):
            wrong.append(f"{name} shows {len(witness)} operations")
        if not impossible(witness, name, model, run):
            wrong.append(f"{name}: what is shown is possible: {witness}")
        reasons = [reason for reason in anomaly["because"] if not reason.startswith("Active faults")]
        moments = {f"{ns / 1e9:.3f} s" for op in history for ns in (op.call_ns, op.return_ns) if ns is not None}
        where = {(f"p{op.process}", op.node) for op in history}
        named = [one for reason in reasons for one in re.findall(r"(p\d+)(?: on (n\d+))", reason)]
        when = [one for reason in reasons for one in re.findall(r"(?:at|watched until|\() ?(\d+\.\d{3} s)", reason)]
        if not when or not (named or run["attributes"].get("client_routes")):  # then no request has a known node
            wrong.append(f"{name} names no client on a node, or no moment: {reasons}")
        wrong += [f"{name}: {who} never was on {node}" for who, node in named if (who, node) not in where]
        wrong += [f"{name}: nothing was asked or answered at {at}" for at in when if at not in moments]
    return wrong


def impossible(witness: Sequence[Operation], name: str, model: str | None, run: dict[str, Any]) -> bool:
    """Whether these operations alone are wrong: by the slow oracle for a built-in model, else by the workload."""
    if model in MODELS:
        return isinstance(decide_wgl(History.of(witness), MODELS[model](), Budget()), Illegal)
    judges = loading.of_run(run, flag="").judges()
    return name in {
        anomaly.name for judge in judges for anomaly in judge.check(History.of(witness), Budget()).anomalies
    }


def found(result: dict[str, Any]) -> set[str]:
    silent = {"liveness"} if result["axes"]["liveness"]["valid"] is False else set()
    return silent | {anomaly["name"] for anomaly in result["anomalies"]}


def errors_in_control(control: dict[str, Any], finds: Sequence[str]) -> list[Any]:
    """Return what a control must not show. It is a real release, so it may show another bug that its adapter knows."""
    if not control["anomalies"]:
        return [axis for axis in control["axes"].values() if axis["valid"] is False]
    wrong = [one for one in control["anomalies"] if one["name"] in finds or not one.get("known_bug")]
    if "liveness" in finds and "liveness" in found(control):
        wrong.append(control["axes"]["liveness"])
    return wrong


def with_release(item: dict[str, Any], release: str) -> dict[str, Any]:
    """Return a finding whose commands name another release: one that other tests build anyway."""
    return dict(json.loads(re.sub(r'"version=[^"]*"', f'"version={release}"', json.dumps(item))))


def check_pair(name: str, store: Path, *more: str, release: str | None = None) -> None:
    """The broken side shows one of its anomalies in some run; the sound side, if any, shows nothing new."""
    item = COMMANDS[name] if release is None else with_release(COMMANDS[name], release)
    with ThreadPoolExecutor(1) as pool:
        sound = pool.submit(execute, item, "sound", 1, store, *more) if item["sound"] else None
        deadline = time.monotonic() + SEARCH_S
        for seed in range(1, MAX_RUNS + 1):
            result = execute(item, "broken", seed, store, *more)
            if found(result) & set(item["finds"]) or time.monotonic() > deadline:
                break
    if sound is not None:
        assert errors_in_control(sound.result(), item["finds"]) == []
    expect_verdict(result["valid"], False, result["axes"])
    assert found(result) & set(item["finds"]), found(result)
    assert Path(result["report"]).is_file()
    with contextlib.chdir(ROOT / item.get("folder", ".")):  # the workload's module may be there
        assert errors_in_witnesses(Path(result["report"]).parent) == []


@pytest.mark.root
@pytest.mark.slow
@pytest.mark.realtime
@pytest.mark.long
def test_jetstream_loses_acknowledged_writes_with_the_default_sync_interval_and_none_with_always(
    tmp_path: Path,
) -> None:
    early = tmp_path / "power-loss.json"
    early.write_text('{"steps": [{"at_s": 3, "duration_s": 1, "fault": {"fault": "power-loss", "target": "all"}}]}')
    more = ("--backend", "local", "--schedule", str(early), "--time-limit", "7", "--rate", "100")
    check_pair("jetstream-default-sync", tmp_path, *more, release=Nats().version)


@pytest.mark.slow
@pytest.mark.realtime
@pytest.mark.long
def test_etcd_applies_what_it_refused(tmp_path: Path) -> None:
    item = with_release(COMMANDS["etcd-refused-writes"], "3.5.7")
    result = execute(item, "broken", 1, tmp_path)
    expect_verdict(result["valid"], False, result["axes"])
    assert "dirty-read" in found(result)
    assert errors_in_witnesses(Path(result["report"]).parent) == []


@pytest.mark.long
@pytest.mark.docker
@pytest.mark.slow
@pytest.mark.realtime
def test_watches_of_etcd_are_whole_under_kills_partitions_and_compactions(tmp_path: Path) -> None:
    command = ["--system", "etcd", "--workload", "watch", "--faults", "kill-leader,partition,snapshot", "--nodes", "3",
               "--time-limit", "15", "--recovery-timeout", "60", "--backend", "docker"]  # fmt: skip
    item = {"command": command, "sound": []}
    result = execute(item, "sound", 1, tmp_path)
    assert not found(result), result["anomalies"]
    assert result["valid"] is not False
    run = json.loads(Path(result["report"]).with_name("run.json").read_text())
    assert run["program"]["sha256"] == hashlib.sha256(Etcd().binary().read_bytes()).hexdigest()
    assert run["program"]["release"] == run["release"] == Etcd().version
    assert run["program"]["source"]


@pytest.mark.long
@pytest.mark.docker
@pytest.mark.slow
@pytest.mark.parametrize("name", INSTALLABLE)
@pytest.mark.realtime
def test_the_documented_command_finds_it_and_the_sound_side_stays_green(name: str, tmp_path: Path) -> None:
    assert load_installer()(COMMANDS[name])
    check_pair(name, tmp_path)


@pytest.mark.parametrize(
    ("anomalies", "invalid", "finds", "passes"),
    [
        ([], None, "stale-read", True),
        ([], "liveness", "stale-read", False),
        ([{"name": "crashed"}], "safety", "stale-read", False),
        ([{"name": "crashed", "known_bug": {"name": "other"}}], "safety", "stale-read", True),
        ([{"name": "crashed", "known_bug": {"name": "other"}}], "safety", "crashed", False),
        ([{"name": "crashed", "known_bug": {"name": "other"}}], "liveness", "liveness", False),
        ([{"name": "crashed", "known_bug": {"name": "other"}}, {"name": "dirty-read"}], "safety", "stale-read", False),
    ],
)
def test_a_control_may_show_only_another_known_bug(
    anomalies: list[dict[str, Any]], invalid: str | None, finds: str, passes: bool
) -> None:
    axes = {name: {"valid": name != invalid} for name in ("safety", "liveness")}
    assert (errors_in_control({"anomalies": anomalies, "axes": axes}, [finds]) == []) is passes


def test_every_command_names_its_sides_and_what_it_finds() -> None:
    optional = {"searched", "informed", "folder", "program", "build", "needs", "runs"}
    for item in COMMANDS.values():
        assert set(item) - optional == {"name", "says", "reported", "command", "broken", "sound", "finds"}
        assert item["broken"] != item["sound"]
        assert "--seed" not in item["command"], "each run gets a seed of its own"


def test_every_command_plays_one_test() -> None:
    """The answer of a run describes only its first failure, which could be another bug."""
    for item in (item for item in COMMANDS.values() if "program" not in item):
        flags = dict(pairwise((*item["command"], *item["broken"])))
        faults = flags.get("--faults", "default").split(",")
        is_suite = faults[0].startswith("default") or (len(faults) > 1 and any(map(built_in_scenario, faults)))
        assert "--schedule" in flags or "-k" in flags or not is_suite, item["name"]


def test_every_file_and_module_that_a_command_names_exists() -> None:
    for item in COMMANDS.values():
        folder = ROOT / item.get("folder", ".")
        for word in map(str, (*item["command"], *item["broken"], *(item["sound"] or ()))):
            if word.endswith((".json", ".toml", ".txt")):
                assert (folder / word.replace("{here}", str(HERE))).is_file(), (item["name"], word)
            elif module := re.fullmatch(r"([\w.]+):[A-Z]\w+", word):
                assert (folder / f"{module[1].replace('.', '/')}.py").is_file(), (item["name"], word)
            elif program := re.fullmatch(r"(\S+/release) \S+", word):
                assert (folder / program[1]).is_file(), (item["name"], word)


def test_the_status_of_a_bug_is_a_link_to_a_public_report_or_two_searches_with_a_date() -> None:
    linked = runpy.run_path(str(ROOT / "tools" / "findings_pages.py"))["linked"]
    for item in FINDINGS:
        if "searched" in item:
            assert len(item["searched"]) == 3
            assert all(item["searched"])
        else:
            assert "](https://" in linked(item["reported"]), item["name"]


def test_a_withheld_bug_has_no_command() -> None:
    for item in FINDINGS:
        if item.get("withheld"):
            assert set(item) == {"name", "says", "reported", "finds", "searched", "withheld"}


def test_the_pages_of_findings_show_the_measured_figures_and_commands() -> None:
    render_pages = runpy.run_path(str(ROOT / "tools" / "findings_pages.py"))["render_pages"]
    for page, text in render_pages(FINDINGS).items():
        assert page.read_text() == text, f"{page}: run make pages"


def test_a_page_shows_no_command_of_a_withheld_bug() -> None:
    pages = [*(ROOT / "docs").rglob("*.md")]
    shown = {name for page in pages for name in re.findall(r"rediscoveries\.py --only ([\w-]+)", page.read_text())}
    assert shown
    assert shown <= set(COMMANDS)


def test_a_bug_is_repeated_by_its_name_and_the_plain_commands_are_printed() -> None:
    argv = [sys.executable, str(SCRIPT), "--runs", "0", "--only", "etcd-two-majorities"]
    done = subprocess.run(argv, capture_output=True, text=True, timeout=60, check=True)
    faulty, control = done.stdout.splitlines()
    assert faulty.startswith("cd findings/etcd; capsize run --system etcd ")
    assert faulty.endswith(" --then snapshot_count=230")
    assert control.endswith(" --then snapshot_count=10000")


def test_a_missing_server_is_built_once_if_it_has_a_build_command(tmp_path: Path) -> None:
    install = load_installer()
    item = {"folder": str(tmp_path), "needs": "server", "build": "echo built >> server"}
    assert install(item)
    assert install(item)
    assert (tmp_path / "server").read_text() == "built\n"


def test_a_bug_is_skipped_if_its_server_is_missing_and_has_no_build_command(tmp_path: Path) -> None:
    for folder in ("bench", "findings"):
        (tmp_path / folder).mkdir()
    script = shutil.copy(SCRIPT, tmp_path / "bench")
    shutil.copy(SCRIPT.with_name("other_load.py"), tmp_path / "bench")
    shutil.copy(HERE / "commands.json", tmp_path / "findings")
    argv = [sys.executable, script, "--runs", "1", "--only", "uhaha-forgets-term"]
    done = subprocess.run(argv, capture_output=True, text=True, timeout=60, check=True)
    assert "uhaha-forgets-term skipped: examples/survey/uhaha/bin/kvdb is missing" in done.stdout
    assert not (tmp_path / "findings" / "figures.json").exists()
    assert "uhaha-forgets-term" not in INSTALLABLE
