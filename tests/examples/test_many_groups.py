"""Kafka and Hazelcast are built from Maven, and the commands of their READMEs give the stated verdicts."""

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


def run_example(name: str, folder: Path, exit_code: int, *words: str) -> str:
    argv = [sys.executable, "-m", "capsize", "run", "--system", str(EXAMPLES / name / f"{name}.toml"), "--seed", "1"]
    done = subprocess.run([*argv, *words], cwd=folder, capture_output=True, text=True, timeout=1200, check=False)
    expect_exit(done.returncode, exit_code, done.stdout + done.stderr)
    return done.stdout


@pytest.mark.fuse
def test_kafka_loses_writes_in_a_power_loss(tmp_path: Path) -> None:
    assert "power-loss:all" in run_example("kafka", tmp_path, 1, "-k", "random", "--backend", "local")


@pytest.mark.docker
def test_kafka_is_valid_with_fsync(tmp_path: Path) -> None:
    output = run_example("kafka", tmp_path, 0, "-k", "random", "--backend", "docker", "--opt", "flush=1")
    assert output.startswith("VALID")
    history = (tmp_path / "store" / "latest" / "history.jsonl").read_text()
    assert '"f":"power-loss:all"' in history


def test_hazelcast_is_valid(tmp_path: Path) -> None:
    assert run_example("hazelcast", tmp_path, 0, "--backend", "local").startswith("VALID")
