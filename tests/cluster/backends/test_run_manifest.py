"""Whose a run is: an owner is known by pid, start, boot and namespace, and only a folder of ours is believed."""

import json
import os
import re
import subprocess
import tempfile
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from capsize.cluster.backends.cleanup import cleanup
from capsize.cluster.backends.run_manifest import ProcessIdentity, RunManifest, run_manifests, runtime_dir
from capsize.errors import BackendError

USER, SOMEBODY_ELSE = 23456, 23457


def as_user(number: int, ask: Callable[[], object]) -> object:
    """Return what `ask` answers, or the text of the error that it raises, in a process of that user."""
    out, into = os.pipe()
    child = os.fork()
    if child == 0:
        try:
            os.setgroups([])
            os.setresgid(number, number, number)
            os.setresuid(number, number, number)
            answer = ask()
        except BaseException as error:
            answer = f"{type(error).__name__}: {error}"
        os.write(into, json.dumps(answer).encode())
        os._exit(0)
    os.close(into)
    with os.fdopen(out) as answers:
        answer = json.load(answers)
    os.waitpid(child, 0)
    return answer


@pytest.fixture
def shared(monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """A temporary folder for everybody, as /tmp is, and no runtime folder of the user's own (cron, su, CI)."""
    with tempfile.TemporaryDirectory() as folder:
        Path(folder).chmod(0o1777)
        monkeypatch.delenv("XDG_RUNTIME_DIR", raising=False)
        monkeypatch.setenv("HOME", "/nonexistent")
        monkeypatch.setattr(tempfile, "tempdir", folder)
        yield Path(folder)


@given(st.one_of(st.none(), st.lists(st.text(max_size=4), min_size=3, max_size=5).map("/".join)))
@pytest.mark.slow
def test_whatever_names_an_owner_is_read_without_an_error(text: object) -> None:
    owner = ProcessIdentity.parse(text)
    assert owner is None or not (owner.alive() or owner.dead())


@pytest.mark.parametrize("text", ["²/1/x/y", "9" * 5000 + "/1/x/y", "-1/1/x/y", "1/1/x", "", {}])
def test_what_is_no_owner_is_none(text: object) -> None:
    assert ProcessIdentity.parse(text) is None


def test_an_owner_elsewhere_is_neither_alive_nor_dead() -> None:
    this = ProcessIdentity.this()
    assert ProcessIdentity.parse(str(this)) == this
    assert (this.alive(), this.dead()) == (True, False)
    assert replace(this, start="1").dead()
    for elsewhere in (replace(this, namespace="1"), replace(this, boot="another")):
        assert (elsewhere.alive(), elsewhere.dead()) == (False, False)


@pytest.mark.root
def test_a_manifest_that_somebody_else_wrote_ends_no_process(shared: Path) -> None:
    folder = shared / f"capsize-user-{USER}"
    folder.mkdir()
    victim = subprocess.Popen(["sleep", "600"], user=USER)
    try:
        forged = RunManifest("forged", replace(ProcessIdentity.this(), start="1"), folder=folder)
        forged.record_process(victim.pid)
        os.chown(folder, SOMEBODY_ELSE, SOMEBODY_ELSE)
        assert as_user(USER, lambda: cleanup().removed) == []
        assert victim.poll() is None
    finally:
        victim.kill()
        victim.wait()


@pytest.mark.root
def test_a_folder_that_others_may_write_to_is_passed_over_or_refused(
    shared: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    usual = shared / f"capsize-user-{USER}"
    assert as_user(USER, lambda: str(runtime_dir())) == str(usual)
    usual.chmod(0o777)
    output = as_user(USER, lambda: str(runtime_dir()))
    assert output.startswith(f"{BackendError.__name__}: ")
    assert re.search(rf"manifests.*other users.*{re.escape(str(usual))}[^/].*XDG_RUNTIME_DIR.*chmod 700", output)
    home = shared / "home"
    home.mkdir()
    os.chown(home, USER, USER)
    monkeypatch.setenv("HOME", str(home))
    assert as_user(USER, lambda: str(runtime_dir())) == f"{home}/.capsize"


def test_manifests_are_found_also_where_an_earlier_environment_put_them(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_RUNTIME_DIR", str(tmp_path))
    manifest = RunManifest.open("found")
    assert manifest.path.parent == tmp_path / "capsize"
    assert "found" in {each.label for each in run_manifests()}
    manifest.close()
    assert "found" not in {each.label for each in run_manifests()}
