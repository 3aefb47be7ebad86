"""The driver of etcd's raft is built for the version that a server was built with."""

from pathlib import Path

import pytest

from capsize.cluster import simulated_libraries
from capsize.cluster.simulated_libraries import etcd_raft
from capsize.errors import AdapterError

USED = "\tdep\tgo.etcd.io/raft/v3\tv3.6.0\th1:5NtvbDVY="
OLD = "\tdep\tgo.etcd.io/etcd/raft/v3\tv3.5.1"


@pytest.fixture
def built(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return the file with what `go version -m` prints; drivers are described instead of built."""
    go, said = tmp_path / "go", tmp_path / "said"
    go.write_text(f"#!/bin/sh\ncat {said}\n")
    go.chmod(0o755)
    monkeypatch.setattr(simulated_libraries, "go_command", lambda: go)
    monkeypatch.setattr(simulated_libraries, "_etcd_raft", lambda release, other: f"{release} {other}".strip())
    return said


@pytest.mark.parametrize(
    ("said", "given", "driver"),
    [
        (USED, {}, "3.6.0"),
        (f"{USED}\n\t=>\texample.org/raft\tv3.6.1\th1:abc=", {}, "3.6.0 example.org/raft@v3.6.1"),
        (f"{OLD}\n\t=>\t../raft\t\t\n\tdep\tother\tv1", {"released": True}, "3.5.1"),
        (f"{USED}\n\t=>\t/home/me/raft\t(devel)\t", {"instead": "/home/me/raft"}, "3.6.0 /home/me/raft"),
        ("no module", {"instead": "3.5.9"}, "3.5.9"),
    ],
)
def test_a_server_says_which_raft_it_was_built_with(
    built: Path, said: str, given: dict[str, object], driver: str
) -> None:
    built.write_text(f"etcd: go1.26\n\tpath\tgo.etcd.io/etcd/server/v3\n{said}\n\tdep\tgo.uber.org/zap\tv1.27.0\th1:\n")
    assert etcd_raft(Path("etcd"), **given) == driver  # type: ignore[arg-type]


@pytest.mark.parametrize("start", ["absolute", "program", "working directory"])
def test_a_server_with_a_patched_raft_gets_a_driver_with_that_source(
    built: Path, start: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    source = tmp_path / "my raft"
    source.mkdir()
    (source / "go.mod").touch()
    (tmp_path / "bin").mkdir()
    named = str(source) if start == "absolute" else "../my raft"
    monkeypatch.chdir(tmp_path / "bin" if start == "working directory" else "/")
    server = tmp_path / "etcd" if start == "working directory" else tmp_path / "bin" / "etcd"
    built.write_text(f"{USED}\n\t=>\t{named}\t(devel)\t\n")
    assert etcd_raft(server) == f"3.6.0 {source}"


@pytest.mark.parametrize(
    ("said", "problem"),
    [
        (
            f"{USED}\n\t=>\t/home/me/raft\t(devel)\t",
            "etcd's raft in the folder /home/me/raft, which is gone; name its source with --opt raft=FOLDER",
        ),
        ("etcd: not a Go executable", "does not say which version of etcd's raft"),
    ],
)
def test_a_library_that_cannot_be_had_is_one_line(built: Path, said: str, problem: str) -> None:
    built.write_text(said)
    with pytest.raises(AdapterError, match=problem):
        etcd_raft(Path("etcd"))
