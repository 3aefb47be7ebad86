"""What each place cannot do is told before anything is made, with the reason where it cannot."""

import json
import re

import pytest

from capsize.cli import invoke
from capsize.cluster.backends.backend import CAPABILITIES
from capsize.cluster.backends.choose import missing_here
from capsize.nemesis.faults import FAULTS
from capsize.nemesis.scenario import SCENARIOS


def test_every_capability_that_a_word_needs_is_known() -> None:
    assert set().union(*(kind.needs for kind in FAULTS.values())) <= set(CAPABILITIES)


def test_local_cuts_every_link_for_any_user() -> None:
    assert not {"clients", "network", "shape"} & missing_here()["local"].keys()


def test_without_an_engine_docker_can_do_nothing_and_says_why(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("DOCKER_HOST", "unix:///nowhere/docker.sock")
    found = missing_here()["docker"]
    assert set(found) == set(CAPABILITIES)
    assert all("no Docker engine answers at unix:///nowhere/docker.sock" in why for why in found.values())


def test_without_root_and_fuse_local_has_no_limits_and_no_disks(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("os.geteuid", lambda: 1000)
    monkeypatch.setattr("capsize.cluster.backends.local.why_no_fuse", lambda: "no fusermount3")
    found = missing_here()["local"]
    assert "root" in found["pressure"]
    assert "root" in found["disks"]
    assert "no fusermount3" in found["disks"]


@pytest.mark.parametrize(
    ("why_no_vdso", "missing"), [("", {"monotonic"}), ("no ptrace", {"clock", "monotonic", "skip"})]
)
def test_without_the_library_wall_clocks_need_the_vdso(
    monkeypatch: pytest.MonkeyPatch, why_no_vdso: str, missing: set[str]
) -> None:
    monkeypatch.setattr("capsize.cluster.agent.clocks.faketime.FaketimeClock.LIBRARY_FOLDERS", ("/nowhere",))
    monkeypatch.setattr("capsize.cluster.agent.clocks.vdso_clock.why_not", lambda: why_no_vdso)
    reasons = missing_here()["local"]
    assert reasons.keys() & {"clock", "monotonic", "skip"} == missing
    assert all("apt-get install libfaketime" in reasons[need] for need in missing - {"skip"})
    assert all("no ptrace" in reasons[need] for need in missing - {"monotonic"})


def test_the_list_names_every_word_what_it_needs_and_where_it_is_refused(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("DOCKER_HOST", "unix:///nowhere/docker.sock")
    assert invoke(["list", "faults", "--json"]) == 0
    rows = {row["name"]: row for row in json.loads(capsys.readouterr().out)["faults"]}
    assert set(rows) == {*FAULTS, *SCENARIOS}
    assert rows["cut-clients"]["needs"] == ["clients"]
    assert set(rows["cut-clients"]["refused"]) == {"docker"}
    assert invoke(["list", "faults"]) == 0
    shown = capsys.readouterr().out
    assert shown.count("no Docker engine answers") == 1
    assert re.search(r"docker cannot\b.*any fault.*no Docker engine", shown)
    assert "not on docker" not in shown


@pytest.mark.parametrize("backend", ["local", "auto"])
def test_the_list_for_one_backend_marks_its_impossible_faults_and_gives_each_reason_once(
    backend: str, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("DOCKER_HOST", "unix:///nowhere/docker.sock")
    monkeypatch.setattr("capsize.cluster.backends.local._why_no_clock", lambda: "no libfaketime")
    monkeypatch.setattr("capsize.cluster.agent.clocks.vdso_clock.why_not", lambda: "no ptrace")
    assert invoke(["list", "faults", "--backend", backend]) == 0
    shown = capsys.readouterr().out
    assert "no Docker engine" not in shown
    assert shown.count("not on local") > 1
    assert shown.count("no libfaketime;") == 1
    assert re.search(r"^local cannot inject .*clock.*: no libfaketime; .*no ptrace$", shown, re.MULTILINE)


@pytest.mark.parametrize(
    ("words", "problem"),
    [(["faults", "--backend", "dokcer"], "did you mean 'docker'"), (["models", "--backend", "ssh"], "only `capsize")],
)
def test_a_backend_that_is_unknown_or_changes_nothing_is_refused(
    words: list[str], problem: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert invoke(["list", *words]) != 0
    assert problem in capsys.readouterr().err
