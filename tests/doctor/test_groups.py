"""The doctor verifies where the keys of a sharded server are."""

from pathlib import Path

import pytest

from capsize.cli import invoke

SHARDS = str(Path(__file__).parents[1] / "fakes" / "shards" / "shards.toml")


@pytest.mark.slow
@pytest.mark.realtime
@pytest.mark.parametrize(
    ("bug", "nodes", "code", "message"),
    [
        ("none", 5, 0, "a quorum alone takes the writes"),
        ("wrong-group", 5, 1, "correct group_of"),
        ("wrong-group", 3, 0, "verified only with more --nodes"),
    ],
)
def test_a_key_must_be_in_the_group_that_the_adapter_names(bug, nodes, code, message, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    options = ["--backend", "local", "--nodes", str(nodes), "--only", "groups", "--opt", f"bug={bug}", "--json"]
    assert invoke(["doctor", SHARDS, *options]) == code
    assert message in capsys.readouterr().out
