"""A finding's file works from any folder of another checkout, however it was saved."""

import json
import shutil
import sys
from dataclasses import replace
from pathlib import Path

import pytest

from capsize.class_loader import load_class
from capsize.config import RunConfig
from capsize.errors import CapsizeError
from capsize.finding.file import Finding
from capsize.finding.rate import Tally
from capsize.finding.replay import with_changes
from capsize.finding.reproducer import RealReproducer
from capsize.finding.shrink.destination import Destination
from capsize.finding.sources import finding_files, read_finding
from capsize.nemesis.faults.process import Kill
from capsize.nemesis.schedule import Schedule, Step

TOP = Path(__file__).parents[2]


@pytest.fixture
def finding(tmp_path):
    shutil.copytree(TOP / "examples" / "pebble", tmp_path / "checkout" / "server")
    config = RunConfig(seed=7, system="checkout/server/pebble.toml", faults=(), nodes=3, recovery_timeout_s=9.0)
    reproducer = RealReproducer(config, Schedule((Step(1.0, 1.0, "kill", 0, Kill("leader")),), 8), 2.0)
    return Finding("stale-read", reproducer, tmp_path, "abc", Tally(9, 10), 8.0, 2, 50, {"kill": Tally(0, 3)}, ("x",))


@pytest.fixture
def path(finding, tmp_path):
    finding.write(tmp_path / "checkout" / "tests" / "bug.json")
    return tmp_path / "checkout" / "tests" / "bug.json"


def test_it_finds_its_system_in_another_checkout(finding, path, tmp_path):
    moved = (tmp_path / "checkout").rename(tmp_path / "other")
    expected = replace(finding, directory=moved / "server", reproducer=finding.reproducer.changed("pebble.toml", {}))
    assert read_finding(moved / "tests" / path.name) == expected


def test_spelling_out_a_default_changes_no_setting(finding):
    with finding.in_directory():
        assert finding.reproducer.has_settings({"reads": "leader"})
        assert not finding.reproducer.has_settings({"reads": "quorum"})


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
        ({"version": 9}, "newer"),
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


def test_the_class_of_its_workload_moves_with_the_checkout(finding, tmp_path, monkeypatch):
    config = replace(finding.reproducer.config, workload=f"{tmp_path}/checkout/tests/jobs.py:Jobs")
    replace(finding, reproducer=replace(finding.reproducer, config=config)).write(tmp_path / "checkout" / "bug.json")
    moved = read_finding((tmp_path / "checkout").rename(tmp_path / "other") / "bug.json")
    assert (moved.directory.name, moved.reproducer.config.workload) == ("server", "../tests/jobs.py:Jobs")
    monkeypatch.chdir(tmp_path)
    changed = with_changes(moved, "other/server/pebble.toml", {}, None)
    assert changed.reproducer.config.workload == "other/tests/jobs.py:Jobs"


def test_each_finding_loads_its_own_module_of_a_common_name(finding, tmp_path, monkeypatch):
    monkeypatch.setattr(sys, "path", list(sys.path))
    for name in "aba":
        (tmp_path / name).mkdir(exist_ok=True)
        (tmp_path / name / "twin_adapter.py").write_text(f"class Adapter: name = {name!r}")
        with replace(finding, directory=tmp_path / name).in_directory():
            assert load_class("twin_adapter:Adapter", flag="--system", what="adapter").name == name


@pytest.mark.parametrize(
    ("change", "replaces"),
    [
        ({"tally": Tally(10, 10), "fingerprint": "rebuilt"}, True),
        ({"tally": Tally(9, 20)}, True),
        ({"tally": Tally(9, 20), "fingerprint": "half fixed"}, False),
        ({"tally": Tally(2, 2)}, False),
        ({"tally": Tally()}, False),
        ({"tally": Tally(0, 10)}, False),
    ],
)
def test_shrink_replaces_a_finding_only_by_a_better_one_or_by_more_tries(finding, path, change, replaces):
    new = replace(finding, **change)
    Destination.choose(path, finding).offer(new)
    assert read_finding(path).tally == (new if replaces else finding).tally


@pytest.mark.parametrize("change", [{"origin": "second run"}, {"anomaly": "node-stalled"}])
def test_the_finding_of_another_failure_gets_a_file_of_its_own(finding, path, change):
    first = replace(finding, origin="first run")
    first.write(path)
    before, second = path.read_text(), replace(first, tally=Tally(10, 10), **change)
    for _ in range(2):
        Destination.choose(path, second).offer(second)
    assert path.read_text() == before
    assert {file.name for file in path.parent.iterdir()} == {"bug.json", "bug-2.json"}


@pytest.mark.parametrize(("text", "name"), [("", "bug.json"), ('{"capsize": "finding", "version": 9}', "bug-2.json")])
def test_an_unreadable_finding_is_not_overwritten_but_an_empty_file_is(finding, path, text, name):
    path.write_text(text)
    assert Destination.choose(path, finding).path.name == name
