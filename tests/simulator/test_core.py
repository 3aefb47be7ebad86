"""Drivers: programs that speak the protocol, and what is said about those that do not."""

import re
import shlex
import sys
from contextlib import closing
from functools import partial
from pathlib import Path

import pytest

from capsize.errors import AdapterError, UsageError
from capsize.simulator.batch import SideBySide, Start
from capsize.simulator.checks.checkers import check_simulation
from capsize.simulator.determinism import execute_twice
from capsize.simulator.drivers.core import Driver, about_from
from capsize.simulator.run import Run
from capsize.simulator.settings import Load, Settings

PROGRAM = shlex.join([sys.executable, str(Path(__file__).parents[1] / "fakes" / "primary_core.py")])


def starts(mistakes: list[str]) -> list[Start]:
    """Return short runs, each with its mistake."""
    with closing(Driver(PROGRAM)) as core:
        about = core.about

    def start(seed: int, mistake: str) -> Start:
        settings = Settings(seed, 3, 1.0, {"mistake": mistake}, Load(5, 100.0))
        return lambda handle: Run(settings, about, handle=handle)

    return [start(seed, mistake) for seed, mistake in enumerate(mistakes)]


@pytest.mark.slow
def test_a_program_that_dies_ends_only_the_run_that_killed_it() -> None:
    side = SideBySide(partial(Driver, PROGRAM))
    runs = {run.seed: check_simulation(run) for run in side.execute(starts(["", "exit", ""]))}
    side.core.close()
    assert [runs[seed].valid for seed in range(3)] == [True, False, True]
    assert re.search(r"exit code 1\b.*the disk is full of bees", runs[1].anomalies[0].because[0])


@pytest.mark.slow
def test_a_core_that_reads_a_clock_is_refused_with_the_first_difference() -> None:
    assert execute_twice(partial(Driver, PROGRAM), starts(["", ""])) is None
    difference = execute_twice(partial(Driver, PROGRAM), starts(["", "clock"]))
    assert difference.startswith("seed 1 gives two different runs. At 0.")
    assert '"time" was ' in difference


def test_a_program_that_dies_is_left_to_the_runs_that_follow() -> None:
    assert execute_twice(partial(Driver, PROGRAM), starts(["", "exit"])) is None


@pytest.mark.parametrize(
    ("command", "problem"),
    [
        ("./missing-driver", "cannot be started: No such file"),
        ("", "cannot be started"),
        ("true", "did not answer to 'hello': The process ended with exit code 0"),
        ("sh -c 'read line; echo hello'", "its answer is not JSON"),
        ("sh -c 'read line; echo []'", "expected an array of 1 answers"),
        ("sh -c 'read line; echo [{}]'", 'must have "protocol": 1'),
    ],
)
def test_a_program_that_does_not_speak_the_protocol_is_refused_in_one_line(command: str, problem: str) -> None:
    with pytest.raises((AdapterError, UsageError), match=r"^--core: ") as error:
        Driver(command)
    assert problem in str(error.value)


@pytest.mark.parametrize(
    ("answer", "problem"),
    [
        ({"requests": ["read"]}, "at least read and write"),
        ({"requests": ["read", "write", "swap"]}, "requests names 'swap'; expected some of"),
        ({"settings": {"pre_vote": True}}, "a list of values"),
        ({"accepts": ["everything"]}, "accepts names 'everything'"),
    ],
)
def test_a_wrong_answer_to_hello_is_explained(answer: dict[str, object], problem: str) -> None:
    with pytest.raises(AdapterError, match=problem):
        about_from({"protocol": 1, **answer})
