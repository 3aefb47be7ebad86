"""`capsize check` on pipes, and with a time limit."""

import os
import re
import subprocess
import sys
import threading
from collections.abc import Callable
from pathlib import Path

import pytest

from capsize.api.checking.time_limit import FIRST_STEPS, check_with_time_limit
from capsize.checker.budget import Budget
from capsize.cli import invoke
from capsize.errors import CapsizeError, HistoryError
from capsize.history.verdict import Axis, Finding, Verdict

STALE = "op,value,start,end\nwrite,1,1,2\nwrite,2,3,4\nread,1,5,6\n"
Take = Callable[[Verdict], None]


@pytest.mark.slow
def test_stdin_is_read_like_a_file(tmp_path: Path) -> None:
    command = [sys.executable, "-m", "capsize", "check", "-", "--report", str(tmp_path / "page.html")]
    command.append("--quiet")  # on a busy machine, progress would be printed to stderr
    done = subprocess.run(command, input=STALE, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr) == (1, "")
    assert done.stdout.startswith("INVALID  - · register")
    assert "stale" in (tmp_path / "page.html").read_text()


def test_an_error_names_the_pipe_and_its_line(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    pipe = tmp_path / "pipe"
    os.mkfifo(pipe)
    threading.Thread(target=pipe.write_text, args=[STALE.replace("5,6", "6,5")], daemon=True).start()
    assert invoke(["check", str(pipe)]) == 255
    assert f"{pipe}:4: ends at 5" in capsys.readouterr().err


def test_a_verdict_in_time_is_the_usual_one(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    (tmp_path / "log").write_text(STALE)
    assert invoke(["check", str(tmp_path / "log"), "--time-limit", "5m"]) == 1
    assert "stale-read" in capsys.readouterr().out
    assert invoke(["check", str(tmp_path / "log"), "--time-limit", "soon"]) == 254


def stop_now() -> Verdict:
    """Let the time limit end at once."""
    import signal

    signal.raise_signal(signal.SIGALRM)
    raise AssertionError("the alarm ends the process")


def test_the_limit_gives_what_the_last_round_knew() -> None:
    def judge(budget: Budget, take: Take) -> Verdict:
        if budget.steps != FIRST_STEPS:
            return stop_now()
        hard = {"key": "b", "what": "steps", "window": [4, 90], "open": 30, "pending": 12}
        take(verdict := Verdict("x", {Axis.SAFETY: Finding("unknown")}, (), {"keys": 3, "unknown": [hard]}))
        return verdict

    verdict = check_with_time_limit(judge, None, 600)
    assert verdict.valid == "unknown"
    limit, hard_key = verdict.axes[Axis.SAFETY].because
    assert re.search(r"--time-limit\D*600 s\b.*no anomaly\D*2 of 3 keys\b.*\bvalid", limit)
    assert re.match(r"key b: undecided\D*4\D+90\D+30\D*open\D*12\D*never returned", hard_key)


def test_an_anomaly_stands_if_only_its_explanation_is_late() -> None:
    def judge(_: Budget, take: Take) -> Verdict:
        take(Verdict("x", {Axis.SAFETY: Finding(False)}))
        return stop_now()

    assert check_with_time_limit(judge, None, 600).valid is False


def test_the_clock_ends_a_search_that_never_returns() -> None:
    def judge(_: Budget, __: Take) -> Verdict:
        threading.Event().wait(60)
        return Verdict("x", {Axis.SAFETY: Finding(True)})

    assert check_with_time_limit(judge, None, 0.05).valid == "unknown"


def test_errors_of_the_search_reach_the_command() -> None:
    def refuses(_: Budget, __: Take) -> Verdict:
        raise HistoryError("odd", where="log:3")

    with pytest.raises(HistoryError, match=r"^log:3: odd$"):
        check_with_time_limit(refuses, None, 600)
    with pytest.raises(CapsizeError, match="without a verdict"):
        check_with_time_limit(lambda *_: os._exit(9), None, 600)
