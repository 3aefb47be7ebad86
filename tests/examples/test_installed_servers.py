"""Consul and MongoDB need only a short TOML file and a short client; the runs need `consul` or `mongod` on the PATH."""

import shutil
from pathlib import Path

import pytest
from retry import expect_exit

from capsize.cli import invoke
from capsize.cluster.loading.find import make

EXAMPLES = Path(__file__).resolve().parents[2] / "examples"


@pytest.mark.parametrize("name", ["consul", "mongodb"])
def test_an_example_is_short_and_allows_link_faults_and_changes_of_members(name: str) -> None:
    description, client = EXAMPLES / name / f"{name}.toml", EXAMPLES / name / "client.py"
    assert len(description.read_text().splitlines()) <= 50
    assert len(client.read_text().splitlines()) <= 130
    system = make(str(description), {})
    assert {"status", "members", "add_member", "remove_member"} <= system.capabilities()
    assert "network" not in system.refuses("local")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "program", "weaker"),
    [("consul", "consul", ["--opt", "reads=stale"]), ("mongodb", "mongod", ["--opt", "w=1", "--opt", "reads=local"])],
)
@pytest.mark.realtime
@pytest.mark.long
def test_a_weakened_setting_is_invalid(name: str, program: str, weaker: list[str], tmp_path: Path) -> None:
    if shutil.which(program) is None:
        pytest.skip(f"{program} is not installed")
    if name == "mongodb":
        pytest.importorskip("pymongo")
    words = ["--nodes", "3", "--faults", "isolate-leader", "-t", "12", "--seed", "1", "--store", str(tmp_path)]
    expect_exit(invoke(["run", "--system", str(EXAMPLES / name / f"{name}.toml"), *weaker, *words]), 1)
