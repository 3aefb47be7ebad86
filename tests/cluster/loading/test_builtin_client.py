"""`[client] system = "etcd"`: a described server is asked by the clients of a known system."""

from pathlib import Path
from typing import Any, cast

import pytest

from capsize.cluster.containers.container import read_container
from capsize.cluster.containers.mounted_files import HostFiles
from capsize.cluster.loading.find import load, make
from capsize.cluster.node import Node
from capsize.cluster.protocols.json_lines import ProgramClient
from capsize.cluster.systems.etcd.client import EtcdClient
from capsize.errors import AdapterError


class Served:
    """A node whose server uses fixed ports."""

    def __init__(self, name: str) -> None:
        self.name = name

    role = None

    def reach(self, port: str, *, frm: Any = None) -> tuple[str, int]:
        return self.name, int(port)


def described(folder: Path, client: str, more: str = "") -> str:
    file = folder / "system.toml"
    file.write_text(f'name = "mine"\n{more}\n[node]\ncommand = ["x"]\n[client]\n{client}\n')
    return str(file)


def test_the_clients_of_a_known_system_ask_at_its_usual_port_or_at_a_named_one(tmp_path: Path) -> None:
    system = make(described(tmp_path, 'system = "etcd"'), {"reads": "serializable"})
    node = cast(Node, Served("one"))
    client = system.client(node, 0)
    assert isinstance(client, EtcdClient)
    assert client.http.address == ("one", 2379)
    assert node.reach("7") == ("one", 7), "the node itself stays as it is"
    assert system.lacks == load("etcd").lacks
    named = load(described(tmp_path, 'system = "etcd"', 'ports = ["client"]'))()
    with pytest.raises(ValueError, match="'client'"):  # this node has only numbers
        named.client(node, 0)


def test_a_system_lends_its_hooks_and_says_which_cannot_work_here(tmp_path: Path) -> None:
    zookeeper = load(described(tmp_path, 'system = "zookeeper"'))()
    assert zookeeper.capabilities() == {"status", "replica"}
    assert "administrator" in zookeeper.left_out["add_member"]
    ports = 'ports = ["client", "peer"]'
    every = load(described(tmp_path, 'system = "etcd"', ports))().capabilities()
    assert every == load("etcd")().capabilities() - {"library", "restore"}, "the user's server may be another release"
    for start, missing, why in (
        (
            '["etcd", "--config-file", "etcd.yml"]',
            {"add_member", "remove_member", "force_alone"},
            "its configuration file",
        ),
        ('["sh", "-c", "etcd --listen-peer-urls https://0.0.0.0:1"]', {"replica"}, "TLS"),
    ):
        file = Path(described(tmp_path, 'system = "etcd"', ports))
        file.write_text(file.read_text().replace('["x"]', start))
        system = load(str(file))()
        assert every - system.capabilities() == missing
        assert all(why in system.left_out[hook] for hook in missing)


def test_a_users_program_sends_the_operations_while_the_known_system_finds_the_leader(tmp_path: Path) -> None:
    both = 'system = "etcd"\ncommand = ["./client", "{name}"]'
    system = load(described(tmp_path, both, 'lacks = ["cas"]'))()
    client = system.client(cast(Node, Served("one")), 0)
    assert isinstance(client, ProgramClient)
    assert system.own_client("lock", cast(Node, Served("one")), 0) is None
    assert {"status", "add_member"} <= system.capabilities()
    assert (system.lacks, system.isolation, system.durable) == ({"cas"}, "", True)
    nats = load(described(tmp_path, both.replace("etcd", "nats")))()
    assert "replica" not in nats.capabilities(), "it counts the messages of capsize's own streams"


def test_the_first_numbered_port_is_the_one_for_clients(tmp_path: Path) -> None:
    system = load(described(tmp_path, 'system = "etcd"', 'ports = ["4001", "7001"]'))()
    system.nodes = (cast(Node, Served("one")),)
    client = system.client(system.nodes[0], 0)
    assert isinstance(client, EtcdClient)
    assert client.http.address == ("one", 4001)


@pytest.mark.parametrize(("client", "volumes", "data"), [
    ('system = "etcd"', (), "/srv/n1.etcd"), ('system = "etcd"', ("/srv",), ""), ('command = ["x"]', (), ""),
])  # fmt: skip
def test_disk_faults_need_the_data_on_a_disk_that_capsize_controls(
    client: str, volumes: tuple[str, ...], data: str, tmp_path: Path
) -> None:
    file = tmp_path / "system.toml"
    file.write_text(f'name = "mine"\ncontainers = ["a-1"]\n[client]\n{client}\n')
    system: Any = load(str(file))()
    config = {"Image": "etcd", "Hostname": "a", "Cmd": ["etcd", "--name=n1"], "WorkingDir": "/srv", "Volumes": volumes}
    facts = {"Name": "a-1", "Image": "7", "Config": config, "HostConfig": {}, "Mounts": []}
    system._read_containers = lambda: ([read_container("a-1", facts, HostFiles(()))], [])
    assert [mount.target for mount in system.containers[0].mounts] == [*volumes, *filter(None, [data])]
    assert ("a-1 has no volume" in system.refuses("docker").get("power", "")) is (not data and not volumes)


def test_an_unknown_system_is_refused_with_the_known_ones(tmp_path: Path) -> None:
    with pytest.raises(AdapterError, match=r"client\.system is 'consul'; expected etcd, nats, zookeeper"):
        load(described(tmp_path, 'system = "consul"'))
