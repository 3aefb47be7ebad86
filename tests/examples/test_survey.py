"""Each server of the survey that a registry serves is built and run by the test of one of its known bugs."""

import json
import tomllib
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
SURVEY = ROOT / "examples" / "survey"
SERVERS = tomllib.loads((SURVEY / "servers.toml").read_text())
FINDINGS = json.loads((ROOT / "findings" / "commands.json").read_text())
BUILT_FOR_A_BUG = {ROOT / item["folder"] for item in FINDINGS if "build" in item}


@pytest.mark.parametrize("name", [name for name, about in SERVERS.items() if about["group"] != "reserve"])
def test_a_listed_server_has_a_description(name):
    assert tomllib.loads((SURVEY / name / "system.toml").read_text())["name"] == name
    if "registry" in SERVERS[name]:
        assert SERVERS[name]["version"] in (SURVEY / name / "build.sh").read_text()


def test_each_server_from_a_registry_is_built_by_the_test_of_a_known_bug():
    assert {SURVEY / name for name, about in SERVERS.items() if "registry" in about} <= BUILT_FOR_A_BUG
