from pathlib import Path

import pytest

from capsize.analysis.ignoring import Ignored
from capsize.checker.cluster.expectations import check_expectations
from capsize.cli import invoke
from capsize.history.cluster.timeline import Timeline
from capsize.suite.playing import failure_of


@pytest.mark.parametrize("in_time", [False, True])
def test_only_an_expectation_that_has_waited_is_treated_like_a_stall(in_time):
    value = {"file": "mine.py", "line": 3, "message": "no leader", "in_time": in_time}
    line = {"process": "nemesis", "type": "info", "f": "expectation", "value": value, "time_ns": 1}
    (verdict,) = check_expectations(Timeline([line]))
    played = failure_of(verdict, Ignored.of(verdict, ()))
    assert (played.exit_code, played.is_stall) == (1, in_time)


@pytest.mark.slow
@pytest.mark.realtime
def test_a_test_is_skipped_if_the_server_does_not_take_its_workload(tmp_path, capsys):
    pebble = Path(__file__).parents[2] / "examples" / "pebble" / "pebble.toml"
    invoke(["run", "--system", str(pebble), "--backend", "local", "-k", "large-snapshot", "--store", str(tmp_path)])
    assert "needs the workload large" in "".join(capsys.readouterr())


@pytest.mark.slow
@pytest.mark.realtime
def test_a_test_that_only_prefers_a_workload_is_played_with_the_usual_one(tmp_path, capsys):
    pebble = Path(__file__).parents[2] / "examples" / "pebble" / "pebble.toml"
    invoke(["run", "--system", str(pebble), "--backend", "local", "-k", "restart:alone", "--store", str(tmp_path)])
    assert "passed  restart:alone" in "".join(capsys.readouterr())
