"""A hunt on real nodes also simulates their Raft library."""

import re
from pathlib import Path
from typing import Any

import pytest

from capsize.cli import invoke
from capsize.config import RunConfig
from capsize.errors import UsageError
from capsize.history import store
from capsize.hunt.session import Hunt
from capsize.hunt.supply import Limits, run_hunt
from capsize.nemesis.schedule import Schedule
from capsize.suite.testbeds.library import library_for_hunt, simulated_library
from capsize.suite.testbeds.testbed import Testbed
from capsize.suite.trial import Trial, TrialResult

SYSTEM = "fake_cluster:FakeWithLibrary"


def nodes(system: str = SYSTEM, **options: str) -> RunConfig:
    return RunConfig(seed=7, system=system, options=options, faults=("kill", "remove-member"))


class Stale(Testbed):
    """Real nodes on which every run shows the same anomaly."""

    about = "real nodes"
    faults = ("kill",)

    def __init__(self, root: Path) -> None:
        self.root = root

    def generate(self, seed: int) -> Trial:
        return Trial(seed, {"workload": "kv"}, Schedule((), seed))

    def execute(self, trial: Trial) -> TrialResult:
        (run := self.root / f"run-{trial.name}").mkdir(exist_ok=True)
        store.write_json(run / store.RUN, {"config": RunConfig(seed=trial.seed).to_json()})
        store.write_text(run / store.SCHEDULE, trial.schedule.to_text())
        return TrialResult(trial, False, ("stale-read",), evidence=run.name)

    def command(self, trial: Trial, folder: Path) -> str:
        return "capsize run"


@pytest.mark.slow
@pytest.mark.long
def test_findings_of_the_library_stand_beside_those_of_the_nodes(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("capsize.hunt.search.BATCH_SIZE", 6)
    real: Any = Stale(tmp_path / "hunt")
    library = simulated_library(SYSTEM, {"depth": "2"}, faults=["power-loss"], nodes=3)
    hunt = Hunt(tmp_path / "hunt", real, seed=7, asked={}, library=library)
    run_hunt(hunt, Limits(3600, runs=4))
    names = sorted(finding.folder.name for finding in hunt.confirmed)
    assert names == ["library-stale-read", "stale-read"]
    (found,) = (each for each in hunt.confirmed if each.finding.exact)
    assert hunt.triage.command(found) == f"capsize simulate --system {SYSTEM} --trial {found.folder / 'trial.json'}"
    assert (tmp_path / "hunt" / "library-stale-read" / "report.html").exists()
    again = Hunt(tmp_path / "hunt", real, seed=7, asked={}, library=library)
    assert again.runs == hunt.runs, "a trial that stands for several runs has its result after an interruption"
    assert invoke(["simulate", "--system", SYSTEM, "--trial", str(found.folder / "trial.json")]) == 1


def test_a_hunt_goes_on_without_a_library_that_cannot_be_built() -> None:
    lines: list[str] = []
    assert library_for_hunt(nodes(broken="yes"), {}, lines.append) is None
    (line,) = lines
    assert re.fullmatch(r"library .*not simulated.*this machine has no compiler", line), "the adapter's own error"
    assert library_for_hunt(nodes("fake_cluster:FakeSystem"), {}, lines.append) is None
    assert len(lines) == 1


@pytest.mark.slow
def test_named_faults_hold_for_the_library_too() -> None:
    lines: list[str] = []
    made = library_for_hunt(nodes(), {"faults": ("kill", "remove-member")}, lines.append)
    assert made.words == ("kill",)
    assert made.fixed == {"mistake": "no-sync"}


def test_a_system_without_a_library_is_refused() -> None:
    with pytest.raises(UsageError, match="has no Raft library to simulate; use --core"):
        simulated_library("fake_cluster:FakeSystem", {})
