"""The adapters of real systems on real servers, on this machine: what their hooks and their own clients do.

One cluster of three for each system. Skipped where the server's package can neither be fetched nor was before.
"""

import itertools
import re
import time
from collections.abc import Callable, Generator, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from functools import partial
from http.client import HTTPException
from typing import Any

import psutil
import pytest

from capsize.cluster.backends.local import LocalBackend
from capsize.cluster.client import Client
from capsize.cluster.cluster import Cluster
from capsize.cluster.node import Node
from capsize.cluster.protocols.amqp import AmqpConnection
from capsize.cluster.protocols.http_client import HttpStatusError
from capsize.cluster.protocols.json_lines import NotKnown
from capsize.cluster.system import System
from capsize.cluster.systems.antietcd import Antietcd
from capsize.cluster.systems.dqlite import Dqlite
from capsize.cluster.systems.etcd import Etcd
from capsize.cluster.systems.nats import Nats
from capsize.cluster.systems.nats.client import STREAM, JetStreamClient, JetStreamError
from capsize.cluster.systems.openbao import OpenBao
from capsize.cluster.systems.ovsdb import Ovsdb
from capsize.cluster.systems.pysyncobj import PySyncObj
from capsize.cluster.systems.rabbitmq import RabbitMQ
from capsize.cluster.systems.zookeeper import ZooKeeper
from capsize.cluster.systems.zookeeper_client import ZooKeeperError
from capsize.errors import AdapterError, DefiniteError
from capsize.history.operation import Invocation, Value
from capsize.workloads import WORKLOADS

pytestmark = [pytest.mark.slow, pytest.mark.realtime]

NO_ANSWER = (
    OSError,
    DefiniteError,
    LookupError,
    HttpStatusError,
    HTTPException,
    JetStreamError,
    NotKnown,
    ZooKeeperError,
)
"""How requests end while a server is late or its cluster elects a leader."""


@contextmanager
def running(system: System, ready_s: float = 60, needs: Sequence[str] = ()) -> Generator[Cluster]:
    try:
        system.prepare()
    except AdapterError as error:
        pytest.skip(str(error))
    backend = LocalBackend(f"test-{system.name}-{time.time_ns() % 10**9}")
    try:
        cluster = Cluster(system, backend, backend.create(3))
        for node in cluster.nodes:
            node.prepare(frozenset(needs))
        cluster.start()
        cluster.wait_ready(ready_s)
        try:
            yield cluster
        except Exception as error:
            for node in cluster.nodes:  # the logs are deleted with the cluster
                error.add_note(f"{node.name}: {node.process()}\n{cluster.last_lines(node)}")
            raise
        cluster.stop()
    finally:
        backend.destroy()


def restart_after_known_crashes(cluster: Cluster) -> None:
    """Start the servers that a known bug of the system has ended. Any other crash fails the test."""
    known = [bug.output for bug in cluster.system.known_bugs if bug.output]
    for node in cluster.nodes:
        if not node.process().alive:
            output = cluster.last_lines(node)
            assert any(re.search(pattern, output) for pattern in known), f"{node.name} has ended: {output}"
            node.start(cluster.command(node))


@pytest.fixture(scope="module")
def etcd() -> Iterator[Cluster]:
    with running(Etcd(lease_s="2")) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def nats() -> Iterator[Cluster]:
    with running(WORKLOADS["set"](7, 2).fit(Nats())) as cluster:
        yield cluster


def eventually(what: str, holds: Callable[[], Any], within_s: float = 60.0) -> Any:
    deadline = time.monotonic() + within_s
    last: object = None
    while time.monotonic() < deadline:
        try:
            last = holds()
            if last:
                return last
        except NO_ANSWER as error:
            last = error
        time.sleep(0.1)
    raise AssertionError(f"{what} did not come within {within_s:g} s: {last!r}")


def answered(requests: Callable[[int], None]) -> int:
    """Call `requests` with a number for new keys until each request gets an answer; return that number.

    On a busy machine a cluster may lose its leader at any time. A wrong answer fails at once.
    """
    numbers = itertools.count(1)
    return eventually("an answer to each request", lambda: requests(number := next(numbers)) or number)


def opened(client: Client | None, timeout_s: float = 5.0) -> Client:
    assert client is not None
    client.timeout_s = timeout_s
    client.open()
    return client


def ask(client: Client, f: str, key: Value = 0, value: Value = None) -> Value:
    return client.invoke(Invocation(f, key, value)).result


@pytest.mark.parametrize(
    "kind",
    [
        Etcd,
        *(
            pytest.param(kind, marks=pytest.mark.long)
            for kind in (Antietcd, Dqlite, Nats, OpenBao, Ovsdb, PySyncObj, ZooKeeper)
        ),
    ],
)
def test_on_loopback_too_a_leader_that_is_cut_off_commits_nothing(kind: type[System]) -> None:
    with running(kind()) as cluster:
        alone = eventually("a leader", lambda: cluster.leader()[0])
        others = [node for node in cluster.nodes if node is not alone]
        eventually("a first write", lambda: accepts(cluster.system.client(alone, 1), 1))
        assert not around(cluster)
        alone.drop_from(others)
        for node in others:
            node.drop_from([alone])
        assert not accepts(cluster.system.client(alone, 2), 2)
        eventually("a write without it", lambda: any(accepts(cluster.system.client(at, 3), 3) for at in others), 60.0)
        assert not around(cluster)
        cluster.heal()


def around(cluster: Cluster) -> list[str]:
    """Return which nodes have connected to which others where no partition reaches."""
    connections: dict[str, list[Any]] = {}
    for node in cluster.nodes:
        server = psutil.Process(node.process().pid)
        processes = (server, *server.children(recursive=True))
        connections[node.name] = [each for process in processes for each in process.net_connections("tcp")]
    listening = {
        each.laddr.port: name for name, there in connections.items() for each in there if each.status == "LISTEN"
    }
    return [
        f"{name} to {listening[each.raddr.port]}"
        for name, there in connections.items()
        for each in there
        if each.raddr and listening.get(each.raddr.port, name) != name
    ]


def accepts(client: Client, value: int) -> bool:
    """Say whether a write succeeds there."""
    try:
        return ask(opened(client, 3.0), "write", "x", value) is None
    except OSError, DefiniteError, HttpStatusError, HTTPException:
        return False
    finally:
        client.close()


# --- etcd -----------------------------------------------------------------------------------------------------------


@pytest.mark.long
def test_etcds_replicas_are_alike_at_one_revision_also_after_a_compaction(etcd: Cluster) -> None:
    client = opened(etcd.system.client(etcd.nodes[0], 1))
    for number in range(20):
        ask(client, "write", "x", number)
    at, _ = etcd.system.replica(etcd.nodes[0], None)
    assert eventually("equal replicas", lambda: len({etcd.system.replica(node, at) for node in etcd.nodes}) == 1)
    etcd.system.snapshot(etcd.nodes[1])
    at, digest = etcd.system.replica(etcd.nodes[0], None)
    assert "compacted 0" not in digest
    assert eventually("equal replicas", lambda: len({etcd.system.replica(node, at) for node in etcd.nodes}) == 1)
    assert ask(client, "read", "x") == 19


@pytest.mark.long
def test_a_lock_of_etcd_is_waited_for_kept_alive_and_given_back(etcd: Cluster) -> None:
    one, other = (opened(etcd.system.own_client("lock", node, 1), 2.0) for node in etcd.nodes[:2])
    first = ask(one, "acquire", "l")
    assert isinstance(first, int)
    assert ask(other, "read", "l") == first
    with pytest.raises(DefiniteError, match="its lease is revoked"):
        ask(other, "acquire", "l")
    time.sleep(3.0)  # longer than the lease: it is kept alive
    assert ask(other, "read", "l") == first
    ask(one, "release", "l")
    second = ask(other, "acquire", "l")
    assert isinstance(second, int)
    assert second > first
    with pytest.raises(DefiniteError, match="does not hold"):
        ask(one, "release", "l")
    other.close()  # nobody keeps it alive now
    third = opened(etcd.system.own_client("lock", etcd.nodes[2], 2))
    eventually("the end of the lease", lambda: ask(third, "read", "l") is None)
    third.close()


def test_a_member_of_etcd_is_removed_wiped_and_taken_back(etcd: Cluster) -> None:
    system = etcd.system
    leader = eventually("a leader", lambda: etcd.leader()[0])
    leaving = next(node for node in etcd.nodes if node is not leader)
    eventually("three members", lambda: sorted(system.members(leader)) == ["n1", "n2", "n3"])
    eventually("the removal", lambda: system.remove_member(leader, leaving) is None)
    eventually("two members", lambda: leaving.name not in system.members(leader))
    leaving.kill()
    leaving.wipe()
    eventually("the request", lambda: system.add_member(leader, leaving) is None)
    assert leaving.name not in eventually("the members", lambda: system.members(leader))  # a learner, without data
    etcd.restart(leaving)
    eventually("the promotion", lambda: system.add_member(leader, leaving) is None)
    eventually("its vote", lambda: leaving.name in system.members(leader))
    at, _ = eventually("a revision", lambda: system.replica(leader, None))
    same = eventually("its hash", lambda: system.replica(leader, at))
    eventually("the new member's catching up", lambda: system.replica(leaving, at) == same)


# --- NATS -----------------------------------------------------------------------------------------------------------


def added(client: Client, value: int) -> bool:
    """Add to the set; say whether that was done, False when it surely was not."""
    try:
        return ask(client, "add", "s", value) is None
    except DefiniteError:
        return False


def test_a_stream_is_a_set_and_its_raft_group_is_the_one_that_is_polled(nats: Cluster) -> None:
    def requests(number: int) -> None:
        client, key = opened(nats.system.client(nats.nodes[0], 1)), f"s{number}"
        for value in (1, 2, 3):
            assert ask(client, "add", key, value) is None
        assert ask(client, "read", key) == (1, 2, 3)
        assert ask(client, "read", "another") == ()

    def followed() -> Node | None:
        leader, _ = nats.leader()
        named = {status.leader for status in nats.statuses().values() if status}
        return leader if leader is not None and named == {leader.name} else None

    answered(requests)
    leader = eventually("a leader that everybody follows", followed)
    at, _ = eventually("its replica", lambda: nats.system.replica(leader, None))
    assert eventually("equal replicas", lambda: len({nats.system.replica(node, at) for node in nats.nodes}) == 1)
    heir = next(node for node in nats.nodes if node is not leader)
    eventually("the request", lambda: nats.system.transfer_leadership(leader, heir) is None)
    eventually("the handover", lambda: nats.leader()[0] is heir)


@pytest.mark.long
def test_the_older_values_of_a_bucket_are_dropped_when_asked() -> None:
    with running(Nats(history="5")) as cluster:
        assert "snapshot" in cluster.system.capabilities()
        node = cluster.nodes[0]
        client = opened(cluster.system.client(node, 1))
        assert isinstance(client, JetStreamClient)

        def held() -> int:
            answer = client.ask(f"$JS.API.STREAM.INFO.{STREAM}", b'{"subjects_filter": "$KV.*.1"}')
            return int(answer["state"]["subjects"]["$KV.capsize.1"])

        for value in range(4):
            eventually("a write", lambda value=value: client.invoke(Invocation("write", 1, value)))
        client.invoke(Invocation("write", 2, 9))
        assert held() >= 4
        cluster.system.snapshot(node)
        assert held() == 1
        assert [ask(client, "read", key) for key in (1, 2)] == [3, 9]


@pytest.mark.long
def test_a_snapshot_compacts_the_raft_log_of_every_server_and_loses_nothing(nats: Cluster) -> None:
    client = opened(nats.system.client(nats.nodes[0], 1))
    for value in range(3):
        eventually("a write", lambda value=value: added(client, 100 + value))
    before = ask(client, "read", "s")

    def bases() -> list[int]:
        return [status.base_index or 0 for status in nats.statuses().values() if status]

    old = max(bases())
    nats.system.snapshot(nats.nodes[1])
    eventually("shorter logs", lambda: len(bases()) == len(nats.nodes) and min(bases()) > old)
    assert ask(client, "read", "s") == before


@pytest.mark.long
def test_a_work_queue_hands_out_each_message_and_keeps_what_is_not_taken(nats: Cluster) -> None:
    client = opened(nats.system.own_client("queue", nats.nodes[1], 1))
    for value in (7, 8, 9):  # the stream that was just made may have no leader yet
        eventually("the stream", lambda value=value: client.invoke(Invocation("enqueue", "q", value)))
    # The consumer that the first one makes has no leader at once, and nothing was taken then.
    reply = eventually("a message", lambda: client.invoke(Invocation("dequeue", "q")))
    assert (reply.result, reply.meta["delivery"], reply.meta["delivered"]) == (7, "at-least-once", 1)
    # What was taken leaves the stream a moment after its acknowledgement was answered.
    eventually("a queue without it", lambda: ask(client, "read", "q") == (8, 9))
    assert [ask(client, "dequeue", "q") for _ in range(3)] == [8, 9, None]


# --- PySyncObj ------------------------------------------------------------------------------------------------------


@pytest.mark.long
@pytest.mark.parametrize(("version", "forgets"), [("0.3.14", True), ("0.3.17", False)])
def test_pysyncobjs_journal_is_dumped_and_shows_whether_terms_fall(version: str, forgets: bool) -> None:
    with running(PySyncObj(version=version)) as cluster:
        system = cluster.system
        client = opened(system.client(cluster.nodes[0], 1))
        ask(client, "write", "x", 1)
        for _ in range(2):  # so that the term is beyond 1
            leader = eventually("a leader", lambda: cluster.leader()[0])
            leader.kill()
            eventually("another leader", lambda leader=leader: cluster.leader()[0] not in (None, leader))
            cluster.restart(leader)
        eventually("a write", lambda: ask(opened(system.client(cluster.nodes[1], 2)), "write", "x", 2) is None)
        for node in cluster.nodes:
            node.kill()
        for node in cluster.nodes:
            cluster.restart(node)
        eventually("a write", lambda: ask(opened(system.client(cluster.nodes[1], 3)), "write", "x", 3) is None)
        eventually(
            "equal replicas", lambda: len({system.replica(node, None) for node in cluster.nodes}) == 1, within_s=30
        )
        for node in cluster.nodes:
            node.kill()
        entries = system.dump_log(cluster.nodes[0])
        indexes, terms = [entry["index"] for entry in entries], [entry["term"] for entry in entries]
        assert indexes == list(range(indexes[0], indexes[0] + len(indexes)))
        assert (terms != sorted(terms)) is forgets


def test_pysyncobj_compacts_its_log_and_starts_from_a_snapshot() -> None:
    with running(PySyncObj(compaction=20)) as cluster:
        client = opened(cluster.system.client(cluster.nodes[0], 1))
        for number in range(60):
            eventually("a write", lambda number=number: ask(client, "write", "x", number) is None)
        for node in cluster.nodes:  # each compacts in its own time
            eventually("a compacted log", lambda node=node: cluster.system.dump_log(node)[0]["index"] > 1)
            assert cluster.system.status(node).base_index > 1
        for node in cluster.nodes:
            node.kill()
        for node in cluster.nodes:
            cluster.restart(node)
        assert eventually("a read", lambda: ask(opened(cluster.system.client(cluster.nodes[0], 2)), "read", "x")) == 59


# --- Antietcd -------------------------------------------------------------------------------------------------------


def test_antietcd_compares_revisions_and_keeps_equal_replicas() -> None:
    with running(Antietcd()) as cluster:
        system = cluster.system

        def requests(number: int) -> None:
            restart_after_known_crashes(cluster)  # on a busy machine the leader changes, which can crash a server
            one, other = (opened(system.client(node, 1)) for node in cluster.nodes[:2])
            x, words = f"x{number}", f"words{number}"
            assert ask(one, "cas", x, (None, 1)) is True
            assert [ask(other, "cas", x, pair) for pair in ((1, 2), (1, 3))] == [True, False]
            ask(one, "append", words, "1;")
            ask(other, "append", words, "2;")
            assert (ask(one, "read", x), ask(one, "read", words)) == (2, "1;2;")

        def has_equal_replicas() -> bool:
            restart_after_known_crashes(cluster)
            return len({system.replica(node, None) for node in cluster.nodes}) == 1

        def has_its_term() -> bool:
            restart_after_known_crashes(cluster)
            leader, term = cluster.leader()
            return leader is not None and system.status(leader).term == term

        answered(requests)
        eventually("equal replicas", has_equal_replicas)
        eventually("a leader with its term", has_its_term)


# --- OpenBao --------------------------------------------------------------------------------------------------------


def test_openbao_compares_versions_on_whatever_node_is_asked() -> None:
    with running(OpenBao()) as cluster:

        def requests(number: int) -> None:
            one, other = (opened(cluster.system.client(node, 1)) for node in cluster.nodes[:2])
            assert ask(one, "read", f"x{number}") is None
            assert ask(one, "cas", f"x{number}", (None, 1)) is True
            assert [ask(other, "cas", f"x{number}", pair) for pair in ((1, 2), (1, 3))] == [True, False]
            assert ask(one, "read", f"x{number}") == 2

        answered(requests)
        eventually("three voters", lambda: sorted(cluster.system.members(cluster.nodes[0])) == ["n1", "n2", "n3"])
        said = eventually("a status", lambda: cluster.system.status(cluster.nodes[0]))
        assert said.commit_index is None  # what it calls so is the end of its log, which may be cut back
        assert (said.last_index or 0) >= (said.applied_index or 0) > 0


# --- ovsdb-server ---------------------------------------------------------------------------------------------------


def test_a_server_of_ovsdb_leaves_and_joins_anew_while_transactions_go_on() -> None:
    with running(Ovsdb()) as cluster:
        system = cluster.system

        def requests(number: int) -> None:
            x, items = f"x{number}", f"l{number}"
            one, other = (opened(system.client(node, 1)) for node in cluster.nodes[:2])
            assert ask(one, "cas", x, (None, 1)) is True
            assert [ask(other, "cas", x, pair) for pair in ((1, 2), (1, 3))] == [True, False]
            moved = ask(one, "txn", None, (("r", x, None), ("append", items, 3), ("r", items, None)))
            assert moved == (("r", x, 2), ("append", items, 3), ("r", items, (3,)))

        written = f"x{answered(requests)}"
        first, second, third = cluster.nodes
        eventually("the removal", lambda: system.remove_member(second, first) is None)  # it made the cluster
        eventually("two members", lambda: (at := cluster.leader()[0]) and sorted(system.members(at)) == ["n2", "n3"])
        with pytest.raises(DefiniteError, match="unknown database"):
            ask(opened(system.client(first, 1), 60.0), "read", written)
        system.add_member(second, first)
        eventually("its vote", lambda: sorted(system.members(third)) == ["n1", "n2", "n3"])
        eventually("equal replicas", lambda: len({system.replica(node, None) for node in cluster.nodes}) == 1)
        eventually("its answer", lambda: ask(opened(system.client(first, 2), 2.0), "read", written) == 2)


# --- ZooKeeper ------------------------------------------------------------------------------------------------------


def test_zookeeper_compares_versions_commits_transactions_and_keeps_each_element_of_a_set() -> None:
    with running(ZooKeeper(properties="snapshotSizeFactor=-1,commitLogCount=600,snapCount=10")) as cluster:
        system, nodes = cluster.system, cluster.nodes
        for node in nodes:  # a server that comes late to the election may take clients only long after the others
            eventually("a session", lambda node=node: opened(system.client(node, 1))).close()
        log, _ = nodes[0].read_tail(f"{nodes[0].log_dir}/node.log", 0)
        assert b"zookeeper.snapshotSizeFactor = -1.0" in log
        assert b"zookeeper.commitLogCount=600" in log

        def requests(number: int) -> None:
            x, items = f"x{number}", f"l{number}"
            one, other = (opened(system.client(node, 1)) for node in nodes[:2])
            assert ask(one, "read", x) is None
            assert ask(one, "cas", x, (None, 1)) is True
            assert [ask(other, "cas", x, pair) for pair in ((1, 2), (1, 3))] == [True, False]
            assert ask(one, "txn", None, (("append", items, 1), ("r", x, None))) == (("append", items, 1), ("r", x, 2))
            assert ask(other, "txn", None, (("r", items, None), ("r", "none", None))) == (
                ("r", items, (1,)),
                ("r", "none", None),
            )
            ask(other, "delete", x)
            assert [ask(one, "read", key) for key in (x, items)] == [None, (1,)]
            adding, reading = (opened(system.own_client("set", node, 2)) for node in nodes[1:])
            assert ask(reading, "read", number) == ()
            for element in (5, 6):
                ask(adding, "add", number, element)
            assert sorted(ask(reading, "read", number)) == [5, 6]

        answered(requests)
        eventually("equal replicas", lambda: len({system.replica(node, None) for node in nodes}) == 1)
        roles = ["follower", "follower", "leader"]
        eventually("one leader", lambda: sorted(str(system.status(node).role) for node in nodes) == roles)

        def names_its_newest_snapshot(node: Node) -> bool:
            zxids = re.findall(r"snapshot\.(\w+)", node.run(["ls", f"{node.data_dir}/version-2"]).out)
            return system.status(node).base_index == max(int(zxid, 16) for zxid in zxids) > 1 << 32

        eventually("base_index", lambda: all(map(names_its_newest_snapshot, nodes)))


# --- dqlite ---------------------------------------------------------------------------------------------------------


@pytest.mark.long
def test_clients_can_be_shut_out_of_a_server_that_the_proxy_stands_before() -> None:
    with running(Dqlite(), needs=["clients"]) as cluster:
        leader = eventually("a leader", lambda: cluster.leader()[0])
        client = opened(cluster.system.client(leader, 1), 1.0)
        ask(client, "write", "x", 1)
        leader.shut_clients_out(True, [])
        with pytest.raises(TimeoutError):
            ask(client, "write", "x", 2)
        leader.shut_clients_out(False, [])
        eventually("an answer", lambda: ask(opened(cluster.system.client(leader, 2)), "read", "x") in (1, 2))


def test_only_dqlites_leader_answers_and_two_clients_write_in_turn() -> None:
    with running(Dqlite()) as cluster:

        def requests(number: int) -> None:
            leader = eventually("a leader", lambda: cluster.leader()[0])
            text, count = f"it's {number}", f"n{number}"
            with (
                closing(opened(cluster.system.client(leader, 1))) as one,
                closing(opened(cluster.system.client(leader, 2))) as other,
            ):
                assert ask(one, "read", text) is None
                assert ask(one, "cas", text, (None, "a'b")) is True
                assert [ask(other, "cas", text, ("a'b", new)) for new in (2, 3)] == [True, False]
                with ThreadPoolExecutor() as pool:
                    list(pool.map(lambda client: [ask(client, "incr", count, 1) for _ in range(20)], (one, other)))
                assert [ask(one, "read", key) for key in (text, count)] == [2, 40]
            follower = next(node for node in cluster.nodes if node is not leader)
            with pytest.raises(DefiniteError, match="not leader"):
                ask(opened(cluster.system.client(follower, 3), 60.0), "read", count)

        answered(requests)


# --- RabbitMQ -------------------------------------------------------------------------------------------------------


HELPER = """
{{ok, Pid, _}} = peer:start(#{{name => peer:random_name("{name}"), host => "127.0.0.1", longnames => true,
  args => ["-setcookie", "capsize", "-boot", "start_sasl", "-hidden"], connection => standard_io, wait_boot => 50000}}),
There = peer:call(Pid, erpc, call, ['{other}@127.0.0.1', erlang, node, []]), peer:stop(Pid), There.
"""
"""What RabbitMQ does since 3.13 before it joins a cluster: it has a hidden node ask the others."""


@pytest.mark.timeout(600)
@pytest.mark.long
def test_a_quorum_queue_is_read_on_every_node_and_keeps_what_is_handed_out_and_not_acknowledged() -> None:
    with running(RabbitMQ(), ready_s=180) as cluster:
        for node in cluster.nodes:  # `wait_ready` only warns of a port that is still closed
            eventually(f"the port of {node.name}", partial(AmqpConnection, node.reach("client"), 60.0)).close()
        one, other = (opened(cluster.system.own_client("queue", node, 1), 60.0) for node in cluster.nodes[:2])
        for value in (7, 8, 9):
            ask(one, "enqueue", 0, value)
        assert ask(other, "dequeue", 0) == 7
        assert ask(other, "dequeue", 1) is None
        readers = [opened(cluster.system.own_client("queue", node, 2), 20.0) for node in cluster.nodes]
        eventually("equal queues", lambda: [ask(reader, "read", 0) for reader in readers] == [(8, 9)] * 3)
        connection = AmqpConnection(cluster.nodes[2].reach("client"), 60.0)
        assert connection.get("0") is not None
        with pytest.raises(OSError, match="badmatch"):
            ask(one, "read", 0)
        connection.close()
        first, second, _ = cluster.nodes
        assert isinstance(cluster.system, RabbitMQ)
        asked = HELPER.format(name=first.name, other=second.name)
        assert cluster.system.evaluate(first, asked, timeout_s=60) == f"'{second.name}@127.0.0.1'"
        one.timeout_s = 0.3  # the tool that asks knows whole seconds only
        eventually("its return", lambda: ask(one, "read", 0) == (8, 9))
