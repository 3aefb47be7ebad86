"""Which command `next` offers after a valid run that had no time for some scenarios."""

from dataclasses import replace
from pathlib import Path

import pytest

from capsize.cli.commands.run import _continue_command
from capsize.config import RunConfig
from capsize.history.verdict import Verdict
from capsize.run.runner import Finished


def next_command(asked, left):
    generated = replace(asked, options={"snapshot_every": "20"})
    verdict = Verdict("run", {}, figures={"scenarios": {"left": left}})
    return _continue_command(Finished(generated, Path(), verdict, None), asked, ())


def test_a_run_with_a_time_limit_is_followed_by_the_whole_default_run():
    assert next_command(RunConfig(seed=1, time_limit_s=20), ["lost-tail"]) == RunConfig(seed=1).command()


@pytest.mark.parametrize("words", ["--faults join,failing-disk", "--opt snapshot_every=20"])
def test_a_whole_default_run_is_followed_by_the_scenarios_that_are_left(words):
    assert words in next_command(RunConfig(seed=1), ["join", "failing-disk"])


def test_a_run_that_had_time_for_all_needs_no_continuation():
    assert next_command(RunConfig(seed=1), []) is None
