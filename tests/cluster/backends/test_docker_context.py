"""capsize and the docker command choose the same engine. Nothing connects to one."""

import subprocess
from pathlib import Path

import pytest

from capsize.cluster.backends.docker_context import context_address
from capsize.cluster.backends.docker_engine import engine_address, engine_answers


def docker_context(*words: str) -> str:
    return subprocess.run(["docker", "context", *words], check=True, capture_output=True, text=True).stdout.strip()


@pytest.fixture(autouse=True)
def empty_configuration(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    monkeypatch.delenv("DOCKER_HOST", raising=False)
    monkeypatch.delenv("DOCKER_CONTEXT", raising=False)


@pytest.mark.program("docker")
def test_the_engine_is_that_of_the_docker_command(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def both_use(name: str) -> None:
        address = f"unix://{tmp_path}/{name}.sock"
        assert docker_context("inspect", "--format", "{{.Endpoints.docker.Host}}") == address
        assert engine_address() == address

    for name in ("usual", "chosen"):
        docker_context("create", name, "--docker", f"host=unix://{tmp_path}/{name}.sock")
    monkeypatch.setenv("DOCKER_CONTEXT", "chosen")
    both_use("chosen")  # there is no config.json yet
    monkeypatch.delenv("DOCKER_CONTEXT")
    docker_context("use", "usual")
    both_use("usual")
    monkeypatch.setenv("DOCKER_CONTEXT", "default")
    assert context_address() is None
    monkeypatch.setenv("DOCKER_CONTEXT", "chosen")
    both_use("chosen")
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/host.sock")
    both_use("host")


def test_an_unknown_context_is_not_replaced_by_another_engine(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("DOCKER_CONTEXT", "gone")
    answers, why = engine_answers()
    assert not answers
    assert "DOCKER_CONTEXT" in why


@pytest.mark.parametrize("text", ["{", "[]", '{"currentContext": 7}', '{"currentContext": "gone"}'])
def test_a_broken_configuration_is_ignored(text: str, tmp_path: Path) -> None:
    (tmp_path / "config.json").write_text(text)
    assert context_address() is None
