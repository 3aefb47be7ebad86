"""How a run is shown while it goes on: renewed in place on a terminal, plain lines everywhere else."""

import io
import os
import pty
import subprocess
import sys
from pathlib import Path

import pytest
from rich.console import Console

from capsize.cli.progress import Progress, line
from capsize.test.output.progress_listener import Phase, RunProgress
from capsize.text.progress_lines import backend_line, warning

PROGRAM = """
from capsize.cli.progress import Progress
from capsize.test.output.progress_listener import RunProgress
from capsize.text.progress_lines import backend_line
with Progress() as progress:
    progress.log(backend_line("[bold]here[/bold]"))
    for second in range(13):
        outcomes = {"ok": second * 100, "fail": second, "info": 1}
        progress.show(RunProgress(second, 12, "load", outcomes, "n2", 4, ("partition",) if second > 6 else ()))
    progress.show(RunProgress(12.5, 12, "checking", {}, None, None, ()))
print("VALID")
"""


def on_a_terminal(**environment: str) -> str:
    """Return what a terminal of 100 columns is sent."""
    leader, follower = pty.openpty()
    kept = {name: value for name, value in os.environ.items() if name not in ("CI", "TERM", "NO_COLOR")}
    process = subprocess.Popen(
        [sys.executable, "-c", PROGRAM], stdout=subprocess.DEVNULL, stderr=follower, cwd=Path(__file__).parents[2],
        env={**kept, "COLUMNS": "100", **environment},
    )  # fmt: skip
    os.close(follower)
    seen = b""
    while True:
        try:
            data = os.read(leader, 65536)
        except OSError:
            break
        if not data:
            break
        seen += data
    os.close(leader)
    assert process.wait(timeout=20) == 0
    return seen.decode()


@pytest.mark.slow
def test_on_a_terminal_a_bar_and_a_table_are_renewed_in_place() -> None:
    seen = on_a_terminal(TERM="xterm-256color")
    assert "\x1b[" in seen
    for word in ("refused", "unanswered", "faults now", "partition", "n2, term 4", "1,200", "100", "12/12 s", "━"):
        assert word in seen, word
    assert "[bold]here[/bold]" in seen
    assert "1,200 ok" not in seen


@pytest.mark.slow
@pytest.mark.parametrize("environment", [{"CI": "true", "TERM": "xterm"}, {"TERM": "dumb"}, {}])
def test_where_lines_cannot_be_renewed_plain_ones_are_printed(environment: dict[str, str]) -> None:
    seen = on_a_terminal(**environment)
    assert "\x1b" not in seen
    lines = seen.splitlines()
    assert lines[0] == "backend   [bold]here[/bold]"
    assert [line.split(" · ")[0].strip() for line in lines[1:]] == ["testing", "testing", "checking the history"]
    assert "1,000 ok, 10 refused, 1 unanswered · leader n2 term 4 · faults: partition" in lines[2]


def test_quiet_leaves_warnings_alone(capsys: pytest.CaptureFixture[str]) -> None:
    with Progress(quiet=True) as progress:
        progress.log(backend_line("here"))
        progress.log(warning("no disk"))
        progress.show(RunProgress(30, 12, "load", {"ok": 1}, None, None, ()))
    assert capsys.readouterr().err == "warning   no disk\n"


@pytest.mark.parametrize(("elapsed_s", "shown"), [(12.4, "12/30 s"), (30.7, "30/30 s"), (41.2, "41 s")])
def test_the_time_of_the_load_never_passes_its_limit(elapsed_s: float, shown: str) -> None:
    assert line(RunProgress(elapsed_s, 30, "load", {}, None, None, ())) == f"testing · {shown}"


def test_the_phases_after_the_recovery_are_one_stage_with_one_line(capsys: pytest.CaptureFixture[str]) -> None:
    with Progress() as progress:
        for phase in (Phase.RECOVERY, Phase.FINAL_READS, Phase.FINAL_REQUESTS, Phase.CHECKING):
            progress.show(RunProgress(31, 30, phase, {}, None, None, ()))
    assert capsys.readouterr().err.split("\n")[:-1] == [
        f"          {stage}" for stage in ("recovering", "final requests", "checking the history")
    ]


@pytest.mark.parametrize("awaited", ["timers", "events"])
def test_a_wait_for_timers_or_events_is_named(awaited: str) -> None:
    assert awaited in line(RunProgress(31, 30, Phase(awaited), {}, None, None, ()))


def test_the_bar_of_a_later_phase_shows_no_time() -> None:
    console = Console(file=io.StringIO(), width=100)
    console.print(Progress()._table(RunProgress(31, 30, "checking", {}, None, None, ())))
    assert "31" not in console.file.getvalue()
