"""A system is tested in the release that was asked for, or the run is refused in one line."""

from pathlib import Path
from typing import Any

import pytest

from capsize.cluster.fetch import debian
from capsize.cluster.loading.find import make
from capsize.cluster.systems import dqlite, ovsdb
from capsize.cluster.systems.etcd import Etcd
from capsize.errors import UsageError
from capsize.finding.sources import config_of


def cached_from_debian(cache: Path, package: str, version: str, program: str) -> None:
    folder = cache / debian.cache_name(package)
    (folder / program).parent.mkdir(parents=True)
    (folder / program).touch()
    (folder / f"{package}_{version}_amd64.deb").touch()


@pytest.mark.parametrize(
    ("asked", "has", "fits"),
    [
        ("3.4.30", "3.4.23", False),
        ("3.4.2", "3.4.23", False),
        ("3.4", "3.5.16", False),  # Debian 13
        ("3.4", "3.4.23", True),
        ("3.4.23", "3.4.23", True),
    ],
)
def test_a_package_that_holds_another_release_than_the_one_asked_for_is_refused(
    own_cache: Path, asked: str, has: str, fits: bool
) -> None:
    cached_from_debian(own_cache, "etcd-server", f"{has}-4+b4", "bin/etcd")
    etcd = Etcd(version=asked)
    if fits:
        etcd.prepare()
        assert etcd.provenance is not None
        assert (etcd.provenance.source, etcd.provenance.release) == ("Debian's etcd-server", has)
        return
    with pytest.raises(UsageError, match=f"^--opt version={asked}: .* is {has} here; use version={has}[^\\n]*$"):
        etcd.prepare()


@pytest.mark.parametrize(
    ("name", "module", "package", "program"),
    [("ovsdb", ovsdb, "openvswitch-common", "sbin/ovsdb-server"), ("dqlite", dqlite, "go-dqlite", "bin/dqlite-demo")],
)
def test_a_system_that_only_debian_has_is_tested_in_debians_release_or_not_at_all(
    monkeypatch: pytest.MonkeyPatch, own_cache: Path, name: str, module: Any, package: str, program: str
) -> None:
    cached_from_debian(own_cache, package, "3.1.0-2+deb12u1", program)
    for fetch in ("from_debian", "libraries_from_debian"):
        monkeypatch.setattr(module, fetch, lambda *_: own_cache)
    for options in ({}, {"version": "3.1"}, {"version": "3.1.0"}):
        make(name, options).prepare()
    with pytest.raises(UsageError, match=r"version=3\.7: Debian's .* is 3\.1\.0 here; use version=3\.1\.0"):
        make(name, {"version": "3.7"}).prepare()


@pytest.mark.parametrize(
    "name", ["antietcd", "dqlite", "etcd", "nats", "openbao", "ovsdb", "pysyncobj", "rabbitmq", "zookeeper"]
)
def test_a_release_may_be_spelled_as_its_tag(name: str) -> None:
    assert vars(make(name, {"version": "v3.6.17"}))["version"] == "3.6.17"


def test_a_series_of_etcd_is_no_release() -> None:
    with pytest.raises(UsageError, match=r"version=3\.6: this is a series of releases; name one"):
        Etcd(version="3.6").prepare()


@pytest.mark.parametrize(
    ("system", "tested", "options", "replayed"),
    [
        ("etcd", "etcd 3.5.1", {}, {"version": "3.5.1"}),
        ("etcd", "etcd 3.5.1", {"version": "v3.5.1"}, {"version": "v3.5.1"}),
        ("mine:Etcd", "etcd 3.5.1", {}, {}),
        ("ovsdb", "ovsdb", {}, {}),
    ],
)
def test_a_replay_tests_the_release_that_was_the_default_then(
    system: str, tested: str, options: dict[str, str], replayed: dict[str, str]
) -> None:
    run = {"tested": tested, "config": {"seed": 1, "system": system, "options": options}}
    assert config_of(run).options == replayed
