import pytest


@pytest.fixture
def in_project(tmp_path, monkeypatch):
    """An empty project named kv as the current folder. Other tests have containers, so it sees no engine."""
    (tmp_path / "kv").mkdir()
    monkeypatch.chdir(tmp_path / "kv")
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/no.sock")
