"""examples/cores/student: a student's files compile unchanged, and each planted mistake is named as its rule."""

import importlib
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from types import ModuleType
from typing import Any

import pytest

from capsize.run.testbeds.simulated import SimulatedCore, close, simulated_testbed
from capsize.run.trial import TrialResult
from capsize.simulator.nemesis.supported import load

EXAMPLE = Path(__file__).resolve().parents[2] / "examples" / "cores" / "student"
MODULES = ("build", "simulation", "explain", "check")
MISTAKES = {
    "election-restriction": ("", "election-restriction", "answered success for entry"),
    "persist-after-reply": ("", "persist", "saved nothing before it replied"),
    "stale-replies": ("late", "majority", "A late vote"),
    "apply-under-lock": ("", "deadlock", "has not returned from"),
    "timer-reset": ("nagging", "timer", "candidates that it refused"),
    "figure-8": ("", "figure-8", "before a majority had answered success for an entry of term"),
    "success-without-entries": ("", "success", "lacks the command of that entry"),
    "always-cut": ("late", "keep-entries", "its saved state lacks that entry"),
    "candidate-forgets-vote": ("late", "one-vote", "voted for"),
}
"""Mistake -> the schedule that shows it, the rule, and words of what was seen."""
OLD_EDITION = """package raft

import (
	"../labrpc"
	// "6.824/labgob"
	"6.824/logger"
)

type Command interface{}
type ApplyMsg struct{ CommandValid bool }
type Raft struct{ persister *Persister }

func (rf *Raft) GetState() (int, bool)              { return logger.Level, false }
func (rf *Raft) Start(Command) (int, int, bool)     { return len(clone(rf.persister.raftstate)), 0, false }
func (rf *Raft) persist() {
	// rf.persister.SaveRaftState(nil)
}
func Make(peers []*labrpc.ClientEnd, me int, persister *Persister, applyCh chan ApplyMsg) *Raft { return &Raft{} }
"""


@pytest.fixture(scope="module")
def check(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ModuleType]:
    """check.py of a copy of the example."""
    copy = tmp_path_factory.mktemp("student") / "student"
    shutil.copytree(EXAMPLE, copy, ignore=shutil.ignore_patterns("build"))
    with pytest.MonkeyPatch.context() as patch:
        patch.syspath_prepend(copy)
        for name in MODULES:
            patch.delitem(sys.modules, name, raising=False)
        yield importlib.import_module("check")
        for name in MODULES:
            del sys.modules[name]


@pytest.fixture(scope="module")
def stand_in(check: ModuleType) -> Iterator[SimulatedCore]:
    driver = str(shutil.copy(check.build(check.HERE / "raft"), check.HERE / "raft.wasm"))
    yield simulated_testbed(
        driver, faults=f"{check.NETWORK},{check.CRASHES}".split(","), operations=int(check.OPERATIONS)
    )
    close(driver)


def results(core: SimulatedCore, schedule: str, runs: int, **settings: str) -> Iterator[TrialResult]:
    core = replace(core, fixed=settings, nodes=3 if schedule else None)
    for seed in range(1, runs + 1):
        trial = core.generate(seed)
        if schedule:
            trial = replace(trial, schedule=load(EXAMPLE / "schedules" / f"{schedule}.json", ["n1", "n2", "n3"], ()))
        yield core.execute(trial)


def run(check: ModuleType, *words: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "check.py", "--jobs", "1", *words]
    return subprocess.run(command, cwd=check.HERE, capture_output=True, text=True, timeout=600, check=False)


def again(done: subprocess.CompletedProcess[str], folder: Path, **variables: str) -> subprocess.CompletedProcess[str]:
    script = re.findall(r"^prints .*sh (\S+)", done.stdout, re.MULTILINE)[0]
    env = os.environ | variables
    return subprocess.run(["sh", script], cwd=folder, env=env, capture_output=True, text=True, timeout=600, check=False)


def explained(check: ModuleType, summary: dict[str, Any], *notes: dict[str, Any]) -> dict[str, str]:
    return dict(check.explain(check.finding_of(summary), check.Simulation({}, [], list(notes))))


def changed_stand_in(top: Path, changes: dict[str, str]) -> Path:
    shutil.copytree(EXAMPLE / "planted", top / "planted")
    raft = shutil.copytree(EXAMPLE / "raft", top / "raft")
    for file in raft.iterdir():
        code = file.read_text(encoding="utf-8")
        for old, new in changes.items():
            code = code.replace(old, new)
        file.write_text(code, encoding="utf-8")
    return raft


def old_edition(top: Path, code: str = OLD_EDITION) -> Path:
    files = {
        "go.mod": 'module "6.824" // quoted\n\ngo 1.15\n',
        "logger/logger.go": "package logger\n\nconst Level = 1\n",
        "raft/raft.go": code,
        "raft/config.go": 'package raft\n\nimport "testing"\n\nvar t *testing.T = missing\n',
        "raft/persister.go": "package raft\n\ntype Persister struct{}\n",
    }
    for name, text in files.items():
        (top / "src" / name).parent.mkdir(parents=True, exist_ok=True)
        (top / "src" / name).write_text(text, encoding="utf-8")
    return top


def test_the_part_of_the_lab_follows_from_the_code_without_its_comments(check: ModuleType, tmp_path: Path) -> None:
    raft = check.raft_in(old_edition(tmp_path))
    assert [file.name for file in check.sources(raft)] == ["raft.go"]
    assert check.part_of(raft) == "A"
    for part, code in (("B", "ApplyMsg{CommandValid: true}"), ("C", "p.Save(a, nil)"), ("D", "m.SnapshotValid = true")):
        (raft / f"{part}.go").write_text(code, encoding="utf-8")
        assert check.part_of(raft) == part


def test_a_folder_without_a_raft_is_refused_with_an_example(check: ModuleType, tmp_path: Path) -> None:
    done = run(check, str(tmp_path))
    assert done.returncode == 2
    assert "Name the folder with your raft.go" in done.stderr


@pytest.mark.parametrize(("returned", "nothing"), [("ps.snapshot", "[]byte(nil)"), ("clone(ps.snapshot)", "[]byte{}")])
def test_an_empty_persister_returns_what_its_edition_does(
    check: ModuleType, tmp_path: Path, returned: str, nothing: str
) -> None:
    raft = check.raft_in(old_edition(tmp_path))
    with (raft / "persister.go").open("a", encoding="utf-8") as file:
        file.write(f"func (ps *Persister) ReadSnapshot() []byte {{ return {returned} }}\n")
    sys.modules["build"].add_old_persister(raft, tmp_path)
    assert f"append({nothing}, p.snapshot...)" in (tmp_path / "course_persister.go").read_text(encoding="utf-8")


def test_the_earliest_cause_is_the_finding(check: ModuleType) -> None:
    reported = {"name": "violation-commit", "invariant": None, "rule": "commit", "time_ns": 5}
    voted = {"name": "voted-twice", "invariant": "I2", "kind": "voted-twice", "time_ns": 5}
    crashed = {"name": "crashed-x", "invariant": None, "kind": "crashed", "time_ns": 4}
    two_leaders = {"name": "two-leaders-in-a-term", "invariant": "I1", "time_ns": 1}
    stalled = {"name": "replica-left-behind", "invariant": None}
    anomalies: list[dict[str, Any]] = []
    names: list[str] = []
    for anomaly in (stalled, two_leaders, reported, voted, crashed):
        anomalies.append(anomaly)
        names.append(check.finding_of({"anomalies": anomalies}).name)
    assert names == ["progress", "two-leaders-in-a-term", "commit", "one-vote", "crashed"]


def test_each_rule_of_the_driver_has_a_text(check: ModuleType) -> None:
    code = "".join(file.read_text(encoding="utf-8") for file in (EXAMPLE / "rules").glob("*.go"))
    reported = set(re.findall(r'w\.(?:broke|hangs)\("([\w-]+)"', code))
    assert reported | {name for name, _ in sys.modules["explain"].INVARIANTS.values()} == set(check.RULES)


def test_each_finding_keeps_its_own_again(check: ModuleType) -> None:
    check.BUILD.mkdir(exist_ok=True)
    scripts = {check.write_again(Path("raft"), "commit", ["--seed", seed]) for seed in "121"}
    assert len(scripts) == len(list(check.BUILD.glob("again-commit-*"))) == 2


@pytest.mark.slow
@pytest.mark.timeout(900)
@pytest.mark.program("go")
@pytest.mark.long
class TestWithGo:
    @pytest.mark.parametrize("mistake", MISTAKES)
    def test_a_planted_mistake_is_named_as_the_rule_that_it_breaks(
        self, check: ModuleType, stand_in: SimulatedCore, mistake: str
    ) -> None:
        schedule, rule, what = MISTAKES[mistake]
        found = next(one for one in results(stand_in, schedule, 16, mistake=mistake) if one.valid is False)
        assert check.finding_of(found.summary).name == rule
        assert what in explained(check, found.summary)["what"]

    @pytest.mark.parametrize("schedule", ["", "late", "nagging"])
    def test_the_sound_stand_in_breaks_no_rule(self, stand_in: SimulatedCore, schedule: str) -> None:
        verdicts = [result.valid for result in results(stand_in, schedule, 2 if schedule else 6)]
        assert True in verdicts
        assert False not in verdicts

    def test_without_its_rule_a_mistake_breaks_a_property_of_figure_3(
        self, check: ModuleType, stand_in: SimulatedCore
    ) -> None:
        settings = {"mistake": "election-restriction", "skip": ",".join(check.RULES)}
        found = next(one for one in results(stand_in, "", 24, **settings) if "I10" in one.alarms)
        anomalies = [anomaly for anomaly in found.summary["anomalies"] if anomaly["invariant"] == "I10"]
        assert "State Machine Safety" in explained(check, {"anomalies": anomalies})["BROKEN"]

    def test_part_a_needs_no_log(self, stand_in: SimulatedCore) -> None:
        (result,) = results(stand_in, "nagging", 1, part="A")
        assert (result.alarms, result.succeeded) == ((), ("write",))

    def test_one_command_names_the_rule_and_shows_the_goroutines(self, check: ModuleType) -> None:
        done = run(check, "--mistake", "apply-under-lock")
        assert done.returncode == 1, done.stderr
        assert "BROKEN   Deadlock" in done.stdout
        assert "sends on a channel: applier (raft.go:" in done.stdout
        assert "The rules" not in done.stdout
        assert "Your Raft printed nothing" in again(done, check.HERE).stdout

    def test_again_passes_variables_on_and_stops_at_the_finding(self, check: ModuleType, tmp_path: Path) -> None:
        changes = {
            '"math/rand"': '"math/rand"\n"os"',
            "type entry struct": 'var verbose = os.Getenv("VERBOSE") != ""\ntype entry struct',
            "rf.campaign()": 'rf.campaign()\nif verbose { println("campaigns") }',
            "rf.committed.Signal()": 'if verbose { println("commits") }\nif index > 5 { panic("six") }',
        }
        done = run(check, str(changed_stand_in(tmp_path, changes)))
        assert "VERBOSE=1 sh " in done.stdout
        output = again(done, check.HERE, VERBOSE="1").stdout
        assert "campaigns" in output
        assert "in commitUpTo (raft.go:" in output
        (ended_s,) = re.findall(r"CRASHED .* at ([\d.]+) s", output)
        assert re.findall(r"^ *([\d.]+) s n", output, re.MULTILINE)[-1] == ended_s

    def test_fields_are_guessed_or_named_with_their_candidates(self, check: ModuleType, tmp_path: Path) -> None:
        changes = {"PrevLogTerm": "Before", "LeaderCommit": "Safe", "Success": "Fine", "LastLogIndex": "LogPos"}
        done = run(check, str(changed_stand_in(tmp_path, changes)), "--runs", "1")
        output = " ".join(done.stdout.split())
        assert done.returncode == 2, done.stdout
        assert "AppendEntriesReply.Fine for Success" in output
        assert "RequestVoteArgs.LogPos for LastLogIndex" in output
        assert "no PrevLogTerm in AppendEntriesArgs. Candidates: Before, Safe. Add --field PrevLogTerm=Before" in output
        assert "--field LeaderCommit=Safe" in output
        options = ["--opt", "calm=true", "--opt", "fields=PrevLogTerm=Before", "--faults", "none", "--seed", "1"]
        assert check.not_understood(check.simulate(check.BUILD / "raft.wasm", options), "D") == []

    def test_no_progress_shows_the_states_and_what_repeats(self, check: ModuleType, tmp_path: Path) -> None:
        done = run(check, str(changed_stand_in(tmp_path, {"args.Snapshot = rf.snapshot": ""})))
        labels = {line[:9].strip() for line in done.stdout.splitlines()}
        assert "BROKEN   Progress" in done.stdout
        assert {"states", "repeats", "fields", "check"} <= labels
        assert "Success=false" in done.stdout

    def test_a_port_that_opens_at_the_start_is_a_crash(self, check: ModuleType, tmp_path: Path) -> None:
        code = OLD_EDITION.replace('"../labrpc"', '"../labrpc"\n"net"')
        code += 'func init() { l, _ := net.Listen("tcp", "127.0.0.1:6060"); l.Accept() }\n'
        done = run(check, str(old_edition(tmp_path, code)))
        assert done.returncode == 1, done.stderr
        assert "CRASHED" in done.stdout
        assert "no sockets" in done.stdout

    def test_an_old_edition_compiles_unchanged(self, check: ModuleType, tmp_path: Path) -> None:
        assert check.build(check.raft_in(old_edition(tmp_path))).read_bytes().startswith(b"\0asm")

    def test_an_error_of_the_compiler_names_the_students_own_line(self, check: ModuleType, tmp_path: Path) -> None:
        done = run(check, str(old_edition(tmp_path, OLD_EDITION.replace("logger.Level", "logger.Typo"))))
        assert done.returncode == 2
        assert "/src/raft/raft.go:13: undefined: logger.Typo" in done.stderr
