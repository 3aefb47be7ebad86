"""Each server of the survey that a registry serves is built and run: here, or by the test of one of its known bugs."""

from __future__ import annotations

import json
import subprocess
import tomllib
from pathlib import Path

import pytest
from retry import expect_exit

from capsize.cli import invoke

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


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.realtime
@pytest.mark.download
@pytest.mark.parametrize(
    "name", [name for name, about in SERVERS.items() if "registry" in about and SURVEY / name not in BUILT_FOR_A_BUG]
)
def test_a_default_run_of_a_server_without_a_known_bug_is_valid(name, tmp_path):
    subprocess.run([SURVEY / name / "build.sh"], check=True)
    words = ["--backend", "local", "--seed", "1", "--store", str(tmp_path)]
    expect_exit(invoke(["run", "--system", str(SURVEY / name / "system.toml"), *words]), 0)
