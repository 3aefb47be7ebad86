"""The servers around Raft libraries are built, and valid when their leader is killed."""

import subprocess
import sys
from pathlib import Path

import pytest
from retry import expect_exit

SERVERS = Path(__file__).resolve().parents[2] / "examples" / "servers"


@pytest.mark.slow
@pytest.mark.download
@pytest.mark.parametrize(
    "name",
    [
        pytest.param("hashicorp-raft", marks=pytest.mark.program("go")),
        pytest.param("aeron", marks=pytest.mark.program("jlink", "mvn")),
    ],
)
@pytest.mark.realtime
@pytest.mark.long
def test_a_library_is_valid(name: str, tmp_path: Path) -> None:
    words = ["--backend", "local", "--nodes", "3", "--faults", "kill-leader", "--time-limit", "8", "--seed", "1"]
    argv = [sys.executable, "-m", "capsize", "run", "--system", str(SERVERS / name / f"{name}.toml"), *words]
    done = subprocess.run(argv, cwd=tmp_path, capture_output=True, text=True, timeout=280, check=False)
    expect_exit(done.returncode, 0, done.stdout + done.stderr)
    assert done.stdout.split()[:1] == ["VALID"], done.stdout + done.stderr
    if name == "hashicorp-raft":  # without an address for each candidate, nodes vote twice
        logs = "".join(path.read_text() for path in tmp_path.glob("store/latest/nodes/*/node.log"))
        assert "last-leader-addr=n" in logs
