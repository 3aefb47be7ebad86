"""Errors of `capsize bisect`."""

import re
from pathlib import Path

import pytest

from capsize.cli import invoke
from capsize.config import RunConfig
from capsize.finding.file import Finding
from capsize.finding.reproducer import RealReproducer
from capsize.nemesis.schedule import Schedule


def test_a_system_without_versions_gets_an_error_with_its_options(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    config = RunConfig(seed=1, system="maelstrom", options={"bin": "./raft-2"})
    Finding("lost-write", RealReproducer(config, Schedule((), 1)), tmp_path).write(path := tmp_path / "finding.json")
    assert invoke(["bisect", str(path), "--versions", "1,2", "--store", str(tmp_path)]) == 254
    assert re.search(r"--option: maelstrom .*\bno\b.*'version'.*bin, isolation", capsys.readouterr().err)
