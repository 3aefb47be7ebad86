"""What a hunt in a core does about requests that never succeed, corrected drivers, and signals."""

import json
import os
import re
import shlex
import signal
import sys
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from capsize.cli import invoke
from capsize.cli.commands.hunt import as_text
from capsize.hunt.never_succeeded import MIN_RUNS, NeverSucceeded
from capsize.hunt.session import Hunt
from capsize.hunt.supply import Limits, run_hunt
from capsize.nemesis.schedule import Schedule
from capsize.run.testbeds.fingerprint import GONE, fingerprint_of, why_gone
from capsize.run.testbeds.simulated import close, simulated_testbed
from capsize.run.trial import Trial, TrialResult

PRIMARY = (Path(__file__).parents[1] / "fakes" / "primary_core.py").read_text()
READ = '        if f == "read":\n'
RESULT = TrialResult(Trial(1, {}, Schedule((), 1)), "unknown")
SMALL = ["--faults", "kill", "--nodes", "1", "--seed", "1"]


class Core:
    """A copy of the core for tests, in which a test changes lines."""

    def __init__(self, path: Path) -> None:
        self.path, self.command = path, shlex.join([sys.executable, str(path)])

    def write(self, old: str = "", new: str = "") -> None:
        close(self.command)
        assert old in PRIMARY
        self.path.write_text(PRIMARY.replace(old, new).replace('["", "no-sync", "clock", "panic", "exit"]', '[""]'))


@pytest.fixture
def core(tmp_path: Path) -> Iterator[Core]:
    made = Core(tmp_path / "core.py")
    yield made
    close(made.command)


def test_a_kind_of_request_is_a_finding_after_several_runs_and_only_if_no_run_had_a_success() -> None:
    vain, counted = replace(RESULT, never_succeeded=("cas", "members")), NeverSucceeded()
    counted.add(replace(RESULT, succeeded=("cas",)))
    for _ in range(MIN_RUNS):
        assert counted.as_invalid(vain) is None
        counted.add(vain)
    invalid = counted.as_invalid(vain)
    assert invalid is not None
    assert invalid.alarms == ("never-succeeded-members",)


@pytest.mark.slow
def test_a_hunt_asks_why_a_kind_of_request_never_succeeds(
    core: Core, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    line = '        if node.name != 1:\n            return [["send"'
    core.write(
        line,
        f'        if request[1] == "incr":\n            return [["reply", request[0], "fail", "not built"]]\n{line}',
    )
    assert invoke(["simulate", "--core", core.command, *SMALL, "--runs", "6"]) == 2
    assert re.search(r"\bno incr\b.*succeeded\D*6 runs", capsys.readouterr().out)
    assert invoke(["hunt", "--core", core.command, *SMALL, "--runs", "6", "--store", str(tmp_path), "--json"]) == 1
    (finding,) = json.loads(capsys.readouterr().out)["findings"]
    assert finding["name"] == "never-succeeded-incr"
    folder = Path(finding["folder"])
    assert "not built" in (folder / "issue.md").read_text()
    assert json.loads((folder / "trial.json").read_text())["schedule"]["steps"] == [], "it takes no fault"
    assert invoke(shlex.split(finding["repeat"])[1:]) == 1


@pytest.mark.slow
def test_a_finding_that_a_corrected_driver_does_not_show_is_gone(
    core: Core, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    hunt = ["hunt", "--core", core.command, *SMALL, "--store", str(tmp_path)]
    core.write(READ, f'        if f == "incr":\n            raise ValueError("no counters")\n{READ}')
    assert invoke([*hunt, "--runs", "1", "--json"]) == 1
    (finding,) = json.loads(capsys.readouterr().out)["findings"]
    core.write()
    assert invoke(shlex.split(finding["repeat"])[1:]) == 0
    assert "  note    crashed-counters is gone since the driver changed" in capsys.readouterr().out
    folder = Path(finding["folder"])

    def resume() -> Hunt:
        again = Hunt(folder.parents[1], simulated_testbed(core.command, faults=["kill"], nodes=1), seed=1, asked={})
        run_hunt(again, Limits(600, runs=again.runs + 1))
        return again

    corrected = resume()
    assert corrected.exit_code == 0
    assert f"  note    crashed-counters is {GONE}" in as_text(corrected, "", 1.0, "")
    assert GONE in (folder / "issue.md").read_text()
    core.write(READ, f'        if f == "incr":\n            raise ValueError("no counters")\n{READ}')
    assert [one.status for one in resume().confirmed] == ["reproduces each time"]


def test_the_driver_is_blamed_only_if_it_changed_or_capsize_did_not(tmp_path: Path) -> None:
    module = tmp_path / "driver.wasm"
    module.write_bytes(b"one")
    then = fingerprint_of(str(module))
    older = {**then, "capsize": "earlier"}
    assert why_gone("stale-read", RESULT, older, then) == "gone since capsize or the driver changed"
    assert why_gone("stale-read", replace(RESULT, alarms=("stale-read",)), then, then) is None
    module.write_bytes(b"two")
    assert why_gone("stale-read", RESULT, older, fingerprint_of(str(module))) == GONE


@pytest.mark.slow
@pytest.mark.long
def test_a_signal_ends_a_hunt_whose_driver_computes_without_end(core: Core, tmp_path: Path) -> None:
    hang = tmp_path / "hang"
    signals = f"os.kill({os.getpid()}, {signal.SIGTERM:d}), time.sleep(600)"
    core.write(READ, f"        import os\n        if os.path.exists({str(hang)!r}):\n            {signals}\n{READ}")
    testbed = simulated_testbed(core.command, faults=["kill"])
    hang.touch()
    hunt = Hunt(tmp_path / "hunt", testbed, seed=1, asked={})
    assert run_hunt(hunt, Limits(600)) == "SIGTERM"
    assert (hunt.runs, hunt.findings) == (0, []), "it did not wait until the driver counts as hung"
    hang.unlink()
    hunt = Hunt(tmp_path / "hunt", testbed, seed=1, asked={})
    assert run_hunt(hunt, Limits(600, runs=1)) == "all tests done"
    assert (hunt.runs, hunt.findings) == (1, [])


@pytest.mark.slow
@pytest.mark.long
def test_a_signal_does_not_wait_for_a_report_and_the_next_session_writes_it(core: Core, tmp_path: Path) -> None:
    hang = tmp_path / "hang"
    signals = f"os.kill({os.getpid()}, {signal.SIGTERM:d}), time.sleep(600)"
    hangs = f"        import os\n        if os.path.exists({str(hang)!r}):\n            {signals}\n"
    core.write(READ, f"{hangs}{READ}            raise KeyError(f)\n")
    testbed = simulated_testbed(core.command, faults=["kill"])
    hunt = Hunt(tmp_path / "hunt", testbed, seed=1, asked={}, log=lambda line: "found" in line and hang.touch())
    assert run_hunt(hunt, Limits(600)) == "SIGTERM"
    (finding,) = hunt.findings
    assert not (finding.run(finding.best) / "report.html").exists()
    assert as_text(hunt, "SIGTERM", 1.0, "").startswith("FOUND")
    hang.unlink()
    hunt = Hunt(tmp_path / "hunt", testbed, seed=1, asked={})
    run_hunt(hunt, Limits(600, runs=1))
    assert [one.name for one in hunt.confirmed] == [finding.name]
    assert (finding.run(hunt.findings[0].best) / "report.html").exists()
