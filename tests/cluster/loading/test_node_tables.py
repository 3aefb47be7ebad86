"""Descriptions with several roles, or with several lists of nodes."""

import json
import subprocess
from pathlib import Path

import pytest

from capsize.cluster.cluster import Cluster
from capsize.cluster.loading.declarations import stored_attributes, stored_system
from capsize.cluster.loading.toml_file import load
from capsize.cluster.node import Command, Node, names_of
from capsize.errors import AdapterError

ROLES = """
name = "two"
ports = ["80"]
[client]
command = ["client", "{role}", "{members.master}"]
[node]
env = {SHARED = "{role}"}
[roles.master]
count = 2
clients = false
ports = ["90"]
command = ["master", "{peers.master}"]
each_peer = ["{peer.90}"]
[roles.data]
count = 1
command = ["data", "{members.master}", "{count.master}"]
env = {OWN = "{listen.80}"}
"""
CONTAINERS = """
name = "two"
client = {port = "client"}
roles.master = {containers = ["m"], ports = {client = 70}, clients = false}
roles.data = {containers = ["a", "b"], ports = {client = [81, 82]}}
"""


def cluster_of(folder: Path, text: str) -> Cluster:
    (folder / "system.toml").write_text(text)
    system = load(folder / "system.toml")()
    names = system.node_names or names_of(system.node_count)
    system.nodes = tuple(Node(name, None, "/node", name, int, str) for name in names)
    return Cluster(system, None, system.nodes)


def test_each_role_has_its_command_and_lists_name_one_role(tmp_path: Path) -> None:
    cluster = cluster_of(tmp_path, ROLES)
    commands = [cluster.command(node) for node in cluster.nodes]
    assert [each.argv for each in commands] == [("master", "n2:90"), ("master", "n1:90"), ("data", "n1:90,n2:90", "2")]
    assert commands[2].env == {"SHARED": "data", "OWN": "n3:80"}
    assert [node.name for node in cluster.client_nodes] == ["n3"]


LISTS = """
name = "two-lists"
node_count = 3
ports = ["80", "90"]
client = {command = ["client", "{members.http}"]}
[node]
command = ["server", "--me={index}", "--raft={peers}", "--http={members.http}", "--others={peers.http}"]
each_peer = ["{peer.index}={peer.90}"]
[node.lists.http]
each_peer = ["http://{peer.80}"]
separator = " "
"""


def test_each_list_has_its_own_format_and_the_index_begins_at_0(tmp_path: Path) -> None:
    cluster = cluster_of(tmp_path, LISTS)
    everyone = "http://n1:80 http://n2:80 http://n3:80"
    assert cluster.command(cluster.nodes[1]).argv == (
        "server", "--me=1", "--raft=0=n1:90,2=n3:90", f"--http={everyone}", "--others=http://n1:80 http://n3:80"
    )  # fmt: skip
    assert cluster.system._on_controller(["{members.http}"], cluster.nodes[0]) == [everyone]
    assert cluster.system._proxied_ports() == ["80", "90"]


def test_the_list_without_a_name_is_appended_beside_a_named_one(tmp_path: Path) -> None:
    cluster = cluster_of(tmp_path, LISTS.replace('"--raft={peers}", ', ""))
    assert cluster.command(cluster.nodes[0]).argv[-2:] == ("1=n2:90", "2=n3:90")


def test_a_list_can_name_the_nodes_of_one_role(tmp_path: Path) -> None:
    lists = """
    [node.lists.web]
    each_peer = ["{peer.80}"]
    [roles.master.lists.vote]
    each_peer = ["{peer.name}"]
    separator = "+"
    """
    used = '"{peers.web}", "{members.master.web}", "{members.vote}"'
    cluster = cluster_of(tmp_path, ROLES.replace('"{count.master}"', used) + lists)
    assert cluster.command(cluster.nodes[2]).argv[2:] == ("n1:80,n2:80", "n1:80,n2:80", "n1+n2")


def test_number_still_begins_at_1_if_the_first_node_is_n0(tmp_path: Path) -> None:
    cluster = cluster_of(tmp_path, "first_node = 0" + LISTS.replace("--me={index}", "{index}/{number}"))
    assert cluster.command(cluster.nodes[0]).argv[1] == "0/1"


@pytest.mark.parametrize(
    ("old", "new", "problem"),
    [
        ("{peers.http}", "{peers.grpc}", r"unknown placeholder \{peers.grpc\}.*node.lists"),
        ("{peer.80}", "{peer.81}", "node.lists.http.each_peer: unknown placeholder"),
        ('each_peer = ["http://{peer.80}"]', "", "node.lists.http.*each_peer"),
        ("separator", "seperator", "seperator"),
        ("[node.lists.http]", '[node.lists."a b"]', "cannot name a list"),
    ],
)
def test_a_wrong_list_is_refused(tmp_path: Path, old: str, new: str, problem: str) -> None:
    with pytest.raises(AdapterError, match=problem):
        cluster_of(tmp_path, LISTS.replace(old, new))


def test_a_list_cannot_have_the_name_of_a_role(tmp_path: Path) -> None:
    with pytest.raises(AdapterError, match="'data' cannot name a list"):
        cluster_of(tmp_path, ROLES + '[node.lists.data]\neach_peer = ["{peer.80}"]')


def test_a_stored_run_has_the_roles_in_their_order(tmp_path: Path) -> None:
    system = cluster_of(tmp_path, ROLES).system
    stored = stored_system(json.loads(json.dumps(stored_attributes(system))))
    assert list(stored.roles.items()) == list(system.roles.items())


def test_each_container_has_its_role_and_its_own_port(tmp_path: Path) -> None:
    cluster = cluster_of(tmp_path, CONTAINERS)
    assert [node.role for node in cluster.nodes] == ["master", "data", "data"]
    addresses = json.loads(cluster.system._addresses())
    assert [each["reach"]["client"] for each in addresses.values()] == ["m:70", "a:81", "b:82"]


@pytest.mark.parametrize(
    ("old", "new", "problem"),
    [
        ("count = 1", "count = 0", "roles.data.count"),
        ("count = 1", "cuont = 1", "did you mean count"),
        ("count = 1", "count = 1\nclients = false", "at least one role"),
        ('command = ["master", "{peers.master}"]', "", "roles.master.command is missing"),
        ("{listen.80}", "{listen.90}", "roles.data.env: unknown placeholder"),
        ("{count.master}", "{members.data}", "with each_peer"),
        ("[81, 82]", "[81]", "each of the 2 containers"),
        ('["m"]', '["a"]', "a is named twice"),
        ('containers = ["m"]', "count = 1", "roles.master.containers is missing"),
    ],
)
def test_a_wrong_role_is_refused(tmp_path: Path, old: str, new: str, problem: str) -> None:
    with pytest.raises(AdapterError, match=problem):
        cluster_of(tmp_path, (ROLES if old in ROLES else CONTAINERS).replace(old, new))


def test_init_runs_only_on_an_empty_folder_and_must_succeed(tmp_path: Path) -> None:
    def start(init: str) -> str:
        command = Command(("echo", "up")).with_init(["sh", "-c", init], str(tmp_path))
        return subprocess.run(command.argv, cwd=tmp_path, capture_output=True, text=True, check=False).stdout

    assert start("exit 3") == ""
    assert [start("echo formatted | tee 'a b'") for _ in range(2)] == ["formatted\nup\n", "up\n"]
