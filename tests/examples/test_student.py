"""examples/cores/student: a student's files compile unchanged, and each planted mistake is named as its rule."""

from __future__ import annotations

import importlib
import shutil
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from types import ModuleType

import pytest

from capsize.campaign.testbeds.simulated import SimulatedCore, close, simulated_testbed
from capsize.campaign.trial import TrialResult
from capsize.simulator.nemesis import load

EXAMPLE = Path(__file__).resolve().parents[2] / "examples" / "cores" / "student"
MISTAKES = {
    "election-restriction": ("", "at least as up-to-date", "already had entry"),
    "persist-after-reply": ("", "before responding to RPCs", "saved nothing before it replied"),
    "stale-replies": ("late", "votes from a majority", "A late vote of"),
    "apply-under-lock": ("", "Deadlock", "sends on a channel: applier (raft.go:"),
    "timer-reset": ("nagging", "start an election after a timeout", "candidates that it refused"),
    "figure-8": ("", "log[N].term == currentTerm", "before a majority had an entry of term"),
}
"""Mistake -> the schedule that shows it, words of the rule, and words of what happened."""
OLD_EDITION = """package raft

import (
	"../labrpc"
	// "6.824/labgob"
	"6.824/logger"
)

type ApplyMsg struct{ CommandValid bool }
type Raft struct{ persister *Persister }

func (rf *Raft) GetState() (int, bool)              { return logger.Level, false }
func (rf *Raft) Start(interface{}) (int, int, bool) { return 0, 0, false }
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
        for name in ("build", "check"):
            patch.delitem(sys.modules, name, raising=False)
        yield importlib.import_module("check")
        del sys.modules["build"], sys.modules["check"]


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
        trial = core.draw(seed)
        if schedule:
            trial = replace(trial, schedule=load(EXAMPLE / "schedules" / f"{schedule}.json", ["n1", "n2", "n3"], ()))
        yield core.execute(trial)


def run(check: ModuleType, *words: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "check.py", "--jobs", "1", *words]
    return subprocess.run(command, cwd=check.HERE, capture_output=True, text=True, timeout=600, check=False)


def old_edition(top: Path, code: str = OLD_EDITION) -> Path:
    files = {
        "go.mod": "module 6.824\n\ngo 1.15\n",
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
        found = next(
            one for one in results(stand_in, schedule, 16, mistake=mistake) if "broken rule" in str(one.because)
        )
        lines = dict(check.explained(found.summary))
        assert rule in lines["BROKEN"]
        assert what in lines["what"]

    @pytest.mark.parametrize("schedule", ["", "late", "nagging"])
    def test_the_sound_stand_in_breaks_no_rule(self, stand_in: SimulatedCore, schedule: str) -> None:
        verdicts = [result.valid for result in results(stand_in, schedule, 2 if schedule else 6)]
        assert True in verdicts
        assert False not in verdicts

    def test_without_its_rule_a_mistake_breaks_a_property_of_figure_3(
        self, check: ModuleType, stand_in: SimulatedCore
    ) -> None:
        settings = {"mistake": "election-restriction", "skip": "election-restriction,keep-entries,apply-order,persist"}
        found = next(one for one in results(stand_in, "", 24, **settings) if "I10" in one.alarms)
        assert "State Machine Safety" in dict(check.explained(found.summary))["BROKEN"]

    def test_part_a_needs_no_log(self, stand_in: SimulatedCore) -> None:
        (result,) = results(stand_in, "nagging", 1, part="A")
        assert (result.alarms, result.succeeded) == ((), ("write",))

    def test_one_command_names_the_rule_and_repeats_the_run(self, check: ModuleType) -> None:
        done = run(check, "--mistake", "persist-after-reply")
        assert done.returncode == 1, done.stderr
        assert "BROKEN   Figure 2, Persistent state" in done.stdout
        assert "did not understand" not in done.stdout
        again = subprocess.run(["sh", check.BUILD / "again"], capture_output=True, text=True, timeout=300, check=False)
        assert "saved nothing before it replied" in again.stdout

    def test_an_old_edition_compiles_unchanged(self, check: ModuleType, tmp_path: Path) -> None:
        assert check.build(check.raft_in(old_edition(tmp_path))).read_bytes().startswith(b"\0asm")

    def test_an_error_of_the_compiler_names_the_students_own_line(self, check: ModuleType, tmp_path: Path) -> None:
        done = run(check, str(old_edition(tmp_path, OLD_EDITION.replace("logger.Level", "logger.Typo"))))
        assert done.returncode == 2
        assert "/src/raft/raft.go:12: undefined: logger.Typo" in done.stderr
