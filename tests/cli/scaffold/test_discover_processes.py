"""The flags of a node are taken from the servers that run: what is a node's own, and who its peers are."""

from pathlib import Path

import pytest

from capsize.cli.scaffold.discover_processes import Server, as_node

MEMBERS = ",".join(f"infra{n}=http://127.0.0.1:{n}2380" for n in (1, 2, 3))


def servers(flags: str, **ports: int) -> list[Server]:
    """Return three servers; `{n}` in the flags is 1 to 3, and each of their ports is ten thousand higher."""
    return [
        Server(Path("kv"), tuple(flags.replace("{n}", str(n)).split()), {n * 10_000 + at: x for x, at in ports.items()})
        for n in (1, 2, 3)
    ]


@pytest.mark.parametrize(
    ("flags", "node", "each_peer"),
    [
        (
            "--id {n} --cluster http://127.0.0.1:12380,http://127.0.0.1:22380,http://127.0.0.1:32380 --port {n}2379",
            "--id {number} --cluster {members} --port {port.client}", "http://{peer.raft}",
        ),
        (
            "--name infra{n} --listen-peer-urls http://0.0.0.0:{n}2380 "
            f"--initial-cluster {MEMBERS}"
            " --data=/tmp/kv{n}",
            "--name {name} --listen-peer-urls http://{listen.raft} --initial-cluster {members} --data={data}",
            "{peer.name}=http://{peer.raft}",
        ),
        ("--addr :{n}2380 serve", "--addr {listen.raft} serve", ""),
    ],
)  # fmt: skip
def test_fixed_urls_and_ids_of_several_servers_become_placeholders(flags: str, node: str, each_peer: str) -> None:
    found = as_node(servers(flags, raft=2380, client=2379))
    assert found == (tuple(node.split()), tuple(each_peer.split()))


def test_a_flag_for_each_peer_is_not_a_flag_of_the_node() -> None:
    three = [
        Server(Path("kv"), ("--id=1", "--peer", "2=:7002", "--peer", "3=:7003"), {7001: "raft"}),
        Server(Path("kv"), ("--id=2", "--peer", "1=:7001", "--peer", "3=:7003"), {7002: "raft"}),
        Server(Path("kv"), ("--id=3", "--peer", "1=:7001", "--peer", "2=:7002"), {7003: "raft"}),
    ]
    assert as_node(three) == (("--id={number}",), ("--peer", "{peer.number}={peer.raft}"))


def test_servers_with_different_flags_are_not_compared() -> None:
    one = Server(Path("kv"), ("--port=7001", "--first"), {7001: "client"})
    two = Server(Path("kv"), ("--port=7002",), {7002: "client"})
    assert as_node([one, two]) == (("--port={port.client}", "--first"), ())
