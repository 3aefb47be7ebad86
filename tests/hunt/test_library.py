"""A hunt on real nodes also simulates their Raft library."""

import re
from pathlib import Path

import pytest
from table import Table, showing
from table import hunt as table_hunt

from capsize.cli import invoke
from capsize.config import RunConfig
from capsize.errors import UsageError
from capsize.hunt.supply import Limits, run_hunt
from capsize.run.testbeds.library import library_for_hunt, simulated_library

SYSTEM = "fake_cluster:FakeWithLibrary"


def nodes(system: str = SYSTEM, **options: str) -> RunConfig:
    return RunConfig(seed=7, system=system, options=options, faults=("kill", "remove-member"))


class Stale(Table):
    def execute(self, test):
        return showing(super().execute(test), "stale-read")


@pytest.mark.slow
@pytest.mark.long
def test_findings_of_the_library_stand_beside_those_of_the_nodes(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("capsize.hunt.search.BATCH_SIZE", 6)
    real = Stale()
    library = simulated_library(SYSTEM, {"depth": "2"}, faults=["power-loss"], nodes=3)
    hunt = table_hunt(tmp_path / "hunt", real, library=library)
    run_hunt(hunt, Limits(3600, runs=4))
    names = sorted(finding.folder.name for finding in hunt.confirmed)
    assert names == ["library-stale-read", "stale-read"]
    (found,) = (each for each in hunt.confirmed if each.finding.exact)
    assert hunt.triage.command(found) == f"capsize simulate --system {SYSTEM} --trial {found.folder / 'trial.json'}"
    assert (tmp_path / "hunt" / "library-stale-read" / "report.html").exists()
    again = table_hunt(tmp_path / "hunt", real, library=library)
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
