"""capsize finds its origin and its commit also in the checkout of another user."""

import json
import os
import subprocess
from pathlib import Path
from types import SimpleNamespace

import pytest

from capsize.cli.scaffold.requirement import FILL_IN, requirement
from capsize.test.origin.checkout import ask_git

ORIGIN = "https://example.invalid/capsize"


@pytest.mark.program("git")
@pytest.mark.parametrize("is_foreign", [False, True])
def test_init_installs_from_the_origin(is_foreign: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    checkout = tmp_path / "my checkout"
    monkeypatch.setenv("GIT_CONFIG_GLOBAL", os.devnull)
    monkeypatch.setenv("GIT_CONFIG_NOSYSTEM", "1")
    subprocess.run(["git", "init", "-q", checkout], check=True, capture_output=True)
    subprocess.run(["git", "-C", checkout, "remote", "add", "origin", ORIGIN.replace("//", "//me:secret@")], check=True)
    author = ["-c", "user.name=test", "-c", "user.email=test@example.invalid"]
    subprocess.run(["git", "-C", checkout, *author, "commit", "-q", "--allow-empty", "-m", "first"], check=True)
    commit = subprocess.check_output(["git", "-C", checkout, "rev-parse", "HEAD"], text=True).strip()
    if is_foreign and os.geteuid() == 0:
        monkeypatch.delenv("SUDO_UID", raising=False)
        os.chown(checkout, 65534, 65534)
    elif is_foreign:
        monkeypatch.setenv("GIT_TEST_ASSUME_DIFFERENT_OWNER", "1")
    assert bool(subprocess.run(["git", "-C", checkout, "status"], capture_output=True).returncode) == is_foreign
    installed = SimpleNamespace(read_text=lambda _: json.dumps({"url": checkout.as_uri()}))
    monkeypatch.setattr("importlib.metadata.distribution", lambda _: installed)
    assert requirement() == f"capsize @ git+{ORIGIN}@{commit}"


@pytest.mark.parametrize(
    ("url", "commit", "expected"),
    [
        ("https://token@example.invalid/capsize", "abc", f"{ORIGIN}@abc"),
        ("https://me:p@ss@example.invalid/capsize?token=1", "abc", f"{ORIGIN}@abc"),
        ("ssh://git@example.invalid/capsize", "abc", "ssh://git@example.invalid/capsize@abc"),
        ("https://example.invalid/capsize.whl", None, f"{FILL_IN}@COMMIT"),
    ],
)
def test_init_pins_the_commit_that_pip_installed_and_copies_no_credentials(url, commit, expected, monkeypatch):
    record = {"url": url, "vcs_info": {"commit_id": commit}} if commit else {"url": url}
    installed = SimpleNamespace(read_text=lambda _: json.dumps(record))
    monkeypatch.setattr("importlib.metadata.distribution", lambda _: installed)
    assert requirement() == f"capsize @ git+{expected}"


def test_without_git_there_is_no_answer(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    assert ask_git(tmp_path, "--version") is None
