"""What the built-in adapters can do depends on the release, and on its settings."""

import tarfile
from pathlib import Path

import pytest

from capsize.cluster.loading.find import make
from capsize.config import RunConfig
from capsize.errors import AdapterError, Refused, UsageError
from capsize.test.plan.facts import supports_workload
from capsize.test.plan.planner import plan_test
from capsize.test.plan.settings import generate_settings


@pytest.mark.parametrize(
    ("name", "options", "least_s"),
    [
        ("etcd", {"election_ms": "20000"}, 40),
        ("rabbitmq", {"tick_s": "60"}, 75),
        ("zookeeper", {"tick_ms": "2000"}, 20),
    ],
)
def test_longer_timeouts_make_longer_elections(name: str, options: dict[str, str], least_s: float) -> None:
    assert make(name, {}).election_s < least_s <= make(name, options).election_s


def test_slow_elections_get_brisk_faults_only_if_the_run_may_last() -> None:
    slow = {"seed": 1, "system": "etcd", "options": {"election_ms": "20000"}}
    assert plan_test(RunConfig(**slow)).config.pattern.mix == "brisk"
    assert plan_test(RunConfig(**slow, time_limit_s=31)).config.pattern.mix == "turns"


@pytest.mark.parametrize("programs", [("etcd", "etcdutl"), ("etcd",)])
@pytest.mark.parametrize("place", ["release", "release/bin/etcd", "release.tar.gz"])
def test_etcdutl_is_found_beside_the_server(
    place: str, programs: tuple[str, ...], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    (tmp_path / "release" / "bin").mkdir(parents=True)
    for name in programs:
        (tmp_path / "release" / "bin" / name).touch(0o755)
    with tarfile.open(tmp_path / "release.tar.gz", "w:gz") as archive:
        archive.add(tmp_path / "release", "release")
    etcd = make("etcd", {"version": str(tmp_path / place)})
    assert ("restore" in etcd.capabilities()) == ("etcdutl" in programs)


def test_a_download_without_etcdutl_is_refused_for_a_restore(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.setattr(
        "capsize.cluster.fetch.packages._fill_from_url", lambda _, member, work: (work / member).touch()
    )
    options = {"version": "https://example.invalid/etcd"}
    etcd = make("etcd", options)
    assert "restore" in etcd.capabilities(), "it is unknown until the download"
    etcd.planned_hooks = frozenset({"restore"})
    with pytest.raises(AdapterError, match="needs etcdutl"):
        etcd.prepare()
    assert "restore" not in etcd.capabilities() | make("etcd", options).capabilities()


@pytest.mark.parametrize(
    ("name", "options", "too_old", "oldest"),
    [
        ("nats", {}, "2.10.16", "2.10.17"),
        ("openbao", {}, "2.3.2", "2.4.0"),
        ("openbao", {"reads": "standby"}, "2.4.4", "2.5.0"),
        ("openbao", {"store": "users"}, "2.5.5", "2.6.0"),
    ],
)
def test_a_release_that_the_adapter_cannot_drive_is_refused(
    name: str, options: dict[str, str], too_old: str, oldest: str
) -> None:
    make(name, {**options, "version": oldest})
    with pytest.raises(UsageError, match=f"version={too_old}: .*use {oldest} or later"):
        make(name, {**options, "version": too_old})


def test_a_hunt_samples_no_setting_that_the_release_lacks() -> None:
    def stores(version: str) -> set[str | None]:
        configs = (RunConfig(seed=seed, system="openbao", options={"version": version}) for seed in range(8))
        return {generate_settings(config, supports_workload).options.get("store") for config in configs}

    assert (stores("2.5.5"), stores("2.6.0")) == ({None}, {None, "users"})


def test_nats_2_10_says_what_it_cannot_test() -> None:
    old, new = (
        RunConfig(seed=1, system="nats", options={"version": v}, faults=("transfer-leader",))
        for v in ("2.10.26", "2.11.0")
    )
    with pytest.raises(Refused, match=r"transfer_leadership.*before 2\.11"):
        plan_test(old)
    assert not plan_test(new).system.unchecked()
    assert make("nats", old.options).unchecked()


def test_openbao_says_that_forwarded_lists_of_members_prove_no_agreement() -> None:
    assert make("openbao", {}).unchecked()
    assert not make("openbao", {"reads": "standby"}).unchecked()
