"""Kafka and Hazelcast are built from Maven, and a default run gives the verdict that their READMEs state."""

import subprocess
import sys
from pathlib import Path

import pytest
from retry import expect_exit

EXAMPLES = Path(__file__).resolve().parents[2] / "examples"

pytestmark = [
    pytest.mark.slow,
    pytest.mark.long,
    pytest.mark.realtime,
    pytest.mark.download,
    pytest.mark.program("jlink", "mvn"),
    pytest.mark.timeout(1300),
]


def default_run(name: str, folder: Path, exit_code: int, *words: str) -> str:
    argv = [sys.executable, "-m", "capsize", "run", "--system", str(EXAMPLES / name / f"{name}.toml"), "--seed", "1"]
    done = subprocess.run([*argv, *words], cwd=folder, capture_output=True, text=True, timeout=1200, check=False)
    expect_exit(done.returncode, exit_code, done.stdout + done.stderr)
    return done.stdout


@pytest.mark.fuse
def test_kafka_loses_writes_in_a_power_loss(tmp_path: Path) -> None:
    assert "power-loss:all" in default_run("kafka", tmp_path, 1, "--backend", "local")


@pytest.mark.docker
def test_kafka_is_valid_with_fsync(tmp_path: Path) -> None:
    assert default_run("kafka", tmp_path, 0, "--backend", "docker", "--opt", "flush=1").startswith("VALID")


def test_hazelcast_is_valid(tmp_path: Path) -> None:
    assert default_run("hazelcast", tmp_path, 0, "--backend", "local").startswith("VALID")
