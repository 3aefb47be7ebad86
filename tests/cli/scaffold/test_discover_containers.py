"""`capsize init` finds the cluster among the containers of a Compose project."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from capsize.cli.scaffold.discover_containers import MadeContainers, made_containers
from capsize.cluster.backends import docker_engine


def container(name: str, image: str, *words: str, env: tuple[str, ...] = (), ports: tuple[str, ...] = ()) -> Any:
    config = {
        "Image": image, "Labels": {}, "Entrypoint": None, "Cmd": list(words), "Env": list(env),
        "ExposedPorts": {port: {} for port in ports},
    }  # fmt: skip
    return SimpleNamespace(attrs={"Name": f"/{name}", "Image": f"sha256:{image}", "Config": config})


@pytest.fixture
def found(monkeypatch: pytest.MonkeyPatch) -> Callable[..., MadeContainers | None]:
    """What is found in a folder with these containers."""

    def find(*containers: Any) -> MadeContainers | None:
        engine = SimpleNamespace(containers=SimpleNamespace(list=lambda **_: containers))
        monkeypatch.setattr(docker_engine, "connect", lambda _: engine)
        return made_containers(Path("/shop"))

    return find


def etcd(number: int, *words: str, env: tuple[str, ...] = ()) -> Any:
    return container(f"shop-etcd{number}-1", "quay.io/coreos/etcd:v3.5.1", "etcd", *words, env=env)


def test_a_known_system_is_found_beside_more_containers_of_a_web_application(
    found: Callable[..., MadeContainers | None],
) -> None:
    web = [container(f"shop-web-{number}", "web") for number in range(5)]
    once = container("shop-setup-1", "quay.io/coreos/etcd:v3.5.1", "sh", "-c", "etcdctl user add root")
    shell = etcd(1)
    shell.attrs["Config"]["Labels"]["com.docker.compose.oneoff"] = "True"
    made = found(*web, once, shell, *(etcd(number) for number in (3, 1, 2)))
    assert made == MadeContainers(("shop-etcd1-1", "shop-etcd2-1", "shop-etcd3-1"), ("2379",), "etcd")


@pytest.mark.parametrize(("words", "env", "ports", "known"), [
    (("--listen-client-urls=http://0.0.0.0:4001",), (), ("4001",), "etcd"),
    ((), ("ETCD_LISTEN_CLIENT_URLS=http://[::]:4001,http://a:1", "ETCD_LISTEN_PEER_URLS=http://a:7001"),
     ("4001", "7001"), "etcd"),
    (("--listen-client-urls", "https://0.0.0.0:2379"), (), ("2379",), ""),
])  # fmt: skip
def test_the_ports_of_etcd_come_from_its_settings_and_with_tls_its_user_brings_a_client(
    words: tuple[str, ...], env: tuple[str, ...], ports: tuple[str, ...], known: str,
    found: Callable[..., MadeContainers | None],
) -> None:  # fmt: skip
    made = found(etcd(1, *words, env=env))
    assert made is not None
    assert (made.ports, made.known) == (ports, known)
    assert ("TLS" in made.note) is (not known)


def test_servers_of_different_images_are_listed_for_the_user_to_choose(
    found: Callable[..., MadeContainers | None],
) -> None:
    made = found(*(container(name, name, ports=("80/tcp",)) for name in ("a", "b", "web")))
    assert made == MadeContainers(("a", "b", "web"), ("80",), alike=False)
