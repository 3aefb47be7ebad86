"""A finding's file works from any folder of another checkout, however it was saved."""

import json
import shutil
from dataclasses import replace
from pathlib import Path

import pytest

from capsize.campaign.finding.file import Finding
from capsize.campaign.finding.rate import Tally
from capsize.campaign.finding.scenario import RealScenario
from capsize.campaign.finding.sources import finding_files, read_finding
from capsize.config import RunConfig
from capsize.errors import CapsizeError
from capsize.nemesis.faults.process import Kill
from capsize.nemesis.schedule import Schedule, Step

TOP = Path(__file__).parents[3]


@pytest.fixture
def finding(tmp_path):
    shutil.copytree(TOP / "examples" / "pebble", tmp_path / "checkout" / "server")
    config = RunConfig(seed=7, system="checkout/server/pebble.toml", faults=(), nodes=3, recovery_timeout_s=9.0)
    scenario = RealScenario(config, Schedule((Step(1.0, 1.0, "kill", 0, Kill("leader")),), 8), 2.0)
    return Finding("stale-read", scenario, tmp_path, "abc", Tally(9, 10), 8.0, 2, 50, {"kill": Tally(0, 3)}, ("x",))


@pytest.fixture
def path(finding, tmp_path):
    finding.write(tmp_path / "checkout" / "tests" / "bug.json")
    return tmp_path / "checkout" / "tests" / "bug.json"


def test_it_finds_its_system_in_another_checkout(finding, path, tmp_path):
    moved = (tmp_path / "checkout").rename(tmp_path / "other")
    expected = replace(finding, directory=moved / "server", scenario=finding.scenario.changed("pebble.toml", {}))
    assert read_finding(moved / "tests" / path.name) == expected


def test_spelling_out_a_default_changes_no_setting(finding):
    with finding.in_directory():
        assert finding.scenario.has_settings({"reads": "leader"})
        assert not finding.scenario.has_settings({"reads": "quorum"})


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_it_survives_an_editor(path, encoding):
    saved = path.with_name("SAVED.JSON")
    saved.write_text(json.dumps(json.loads(path.read_text()), indent=4, sort_keys=True), encoding, newline="\r\n")
    assert read_finding(saved) == read_finding(path)
    assert saved in finding_files(path.parent)


def test_a_folder_lists_its_damaged_findings_but_no_other_files(path):
    path.write_text(path.read_text()[:-20])
    path.with_name("package.json").write_text("{}")
    assert finding_files(path.parent.parent) == [path]


@pytest.mark.parametrize(
    ("change", "message"),
    [
        ({"version": 2}, "newer"),
        ({"came_back": 11}, "11 of 10"),
        ({"every_s": 0}, "every_s"),
        ({"nodes": 0}, "nodes"),
        ({"faults": [{"duration_s": 1, "at_s": 1, "fault": {"fault": "kil"}}]}, "kil"),
        ({"capsize": None}, "not a finding"),
    ],
)
def test_a_wrong_value_is_refused_with_the_name_of_the_file(path, change, message):
    path.write_text(json.dumps(json.loads(path.read_text()) | change))
    with pytest.raises(CapsizeError, match=f"bug.json.*{message}"):
        read_finding(path)


def test_the_findings_of_hunts_of_every_release_open():
    findings = [read_finding(path) for path in (TOP / "tests" / "compat").rglob("findings/*/finding.json")]
    assert {finding.exact for finding in findings} == {True, False}
