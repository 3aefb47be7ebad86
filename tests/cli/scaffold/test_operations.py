"""`capsize init --spec` writes a class, and a client in each language that sends its operations."""

from pathlib import Path

import pytest

from capsize.cli import invoke
from capsize.cli.scaffold.clients import CLIENTS


@pytest.fixture(autouse=True)
def empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/no.sock")  # init would use the containers of other tests


@pytest.mark.parametrize("language", CLIENTS)
@pytest.mark.parametrize("spec", [False, True])
def test_the_files_have_only_the_chosen_side_of_their_templates(language, spec):
    assert invoke(["init", "--lang", language, *(["--spec"] if spec else [])]) == 0
    text = "".join(path.read_text() for path in Path("capsize-tests").iterdir())
    assert "@ELSE@" not in text
    assert ("spec.py" in text) is spec
    assert ("/kv/" in text or "lacks" in text) is not spec
