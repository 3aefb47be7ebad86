"""The doctor verifies where the keys of a sharded server are."""

from pathlib import Path

import pytest

from capsize.cli import invoke
from capsize.cluster.system import GroupStatus
from capsize.doctor.groups import unknown_needs

SHARDS = str(Path(__file__).parents[1] / "fakes" / "shards" / "shards.toml")


@pytest.mark.slow
@pytest.mark.realtime
@pytest.mark.parametrize(
    ("bug", "nodes", "code", "message"),
    [
        pytest.param("none", 5, 0, "a quorum alone takes the writes", marks=pytest.mark.long),
        pytest.param("wrong-group", 5, 1, "correct group_of", marks=pytest.mark.long),
        ("wrong-group", 3, 1, "its writes went into the log of"),
        ("none", 3, 0, "writes go into the logs that group_of names"),
    ],
)
def test_a_key_must_be_in_the_group_that_the_adapter_names(bug, nodes, code, message, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    options = ["--backend", "local", "--nodes", str(nodes), "--only", "groups", "--opt", f"bug={bug}", "--json"]
    assert invoke(["doctor", SHARDS, *options]) == code
    assert message in capsys.readouterr().out


def test_a_group_can_need_only_groups_that_exist():
    replicas = [{"g1": GroupStatus("n1", needs=["meta"])}]
    assert unknown_needs(replicas, ["g1", "meta"]) is None
    assert all(word in unknown_needs(replicas, ["g1", "metadata"]) for word in ("g1", "'meta'", "metadata"))
