"""capsize finds its origin and its commit also in the checkout of another user."""

import json
import os
import subprocess
from pathlib import Path
from types import SimpleNamespace

import pytest

from capsize.cli.commands.init import _source
from capsize.run.checkout import ask_git

ORIGIN = "https://example.invalid/capsize"


@pytest.mark.program("git")
@pytest.mark.parametrize("is_foreign", [False, True])
def test_init_installs_from_the_origin(is_foreign: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    checkout = tmp_path / "my checkout"
    monkeypatch.setenv("GIT_CONFIG_GLOBAL", os.devnull)
    monkeypatch.setenv("GIT_CONFIG_NOSYSTEM", "1")
    subprocess.run(["git", "init", "-q", checkout], check=True, capture_output=True)
    subprocess.run(["git", "-C", checkout, "remote", "add", "origin", ORIGIN], check=True)
    if is_foreign and os.geteuid() == 0:
        monkeypatch.delenv("SUDO_UID", raising=False)
        os.chown(checkout, 65534, 65534)
    elif is_foreign:
        monkeypatch.setenv("GIT_TEST_ASSUME_DIFFERENT_OWNER", "1")
    assert bool(subprocess.run(["git", "-C", checkout, "status"], capture_output=True).returncode) == is_foreign
    installed = SimpleNamespace(read_text=lambda _: json.dumps({"url": checkout.as_uri()}))
    monkeypatch.setattr("importlib.metadata.distribution", lambda _: installed)
    assert _source() == f"capsize @ git+{ORIGIN}"


def test_without_git_there_is_no_answer(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    assert ask_git(tmp_path, "--version") is None
