"""Errors of `capsize bisect`."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from capsize.campaign.finding.rate import Tally
from capsize.campaign.hunt.finding import HuntFinding
from capsize.campaign.trial import Trial, TrialResult
from capsize.cli import invoke
from capsize.config import RunConfig
from capsize.history import store
from capsize.nemesis.schedule import Schedule


def test_a_system_without_versions_gets_an_error_with_its_options(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    folder, run = tmp_path / "hunt" / "findings" / "lost-write", tmp_path / "hunt" / "run"
    folder.mkdir(parents=True)
    run.mkdir()
    config = RunConfig(seed=1, system="maelstrom", options={"bin": "./raft-2"})
    store.write_json(run / store.RUN, {"version": 1, "config": config.to_json()})
    store.write_text(run / store.SCHEDULE, Schedule((), 1).to_text())
    result = TrialResult(Trial(1, {}, Schedule((), 1)), False, ("lost-write",), evidence="run")
    HuntFinding(folder, result, confirmed=Tally(5, 5)).write()
    assert invoke(["bisect", str(folder), "--versions", "1,2", "--store", str(tmp_path)]) == 254
    assert re.search(r"--option: maelstrom .*\bno\b.*'version'.*bin, isolation", capsys.readouterr().err)
