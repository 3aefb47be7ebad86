"""A regression suite: stored runs of real bugs in public servers. capsize was tuned on them."""

import tarfile
from pathlib import Path

import pytest

from capsize.cli import invoke
from capsize.cluster.fetch.unpacking import unpack

FOLDER = Path(__file__).with_name("stored_runs")
EXPECTED = {
    "rqlite-write-twice": ["applied twice", "n2, n5 lose-replies"],
    "rqlite-cas-twice": ["cas 5176 to 5191 → no match", "n1, n3 lose-replies"],
    "rqlite-snapshot-not-restored": ["kill-again", "n1 has a state of its own"],
    "redisraft-empty-log-unknown": ["n4 and n5", "kill-catching-up", "NOCLUSTER", "Failed to read log file header"],
    "redisraft-empty-log-invalid": [
        "kill-catching-up",
        "at index 0 since 15.995 s",
        "n3 4 × ",
        "Failed to read log file header",
    ],
    "toydb-replicas-diverge": ["cas 5990 to 6005", "new leader", "read → 5990"],
    "toydb-follower-panics": ["kill-catching-up", "12.182 s", "panicked at src/raft/node.rs:469", "430 × [ERROR]"],
}


@pytest.mark.slow
@pytest.mark.parametrize("name", EXPECTED)
def test_the_first_screen_has_the_facts_that_lead_to_the_bug(name, tmp_path, monkeypatch, capsys):
    with tarfile.open(Path(FOLDER, f"{name}.tar.xz")) as archive:
        unpack(archive, tmp_path)
    if name != "toydb-follower-panics":  # its stall needs evidence that the run lacks, so the stored verdict is shown
        monkeypatch.setattr("capsize.analysis.analyze.missing_evidence", lambda run, folder: None)
    code, output = invoke(["check", str(tmp_path / name)]), capsys.readouterr().out
    screen = " ".join(output.split())
    assert code in (1, 2)
    assert len(output.splitlines()) <= 15
    assert [part for part in EXPECTED[name] if part not in screen] == [], output
