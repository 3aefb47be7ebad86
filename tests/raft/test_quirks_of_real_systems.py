"""The quirks that come from the docs of real systems behave as they say, and the cluster keeps serving."""

import asyncio
import json
import socket

import pytest

from capsize.raft.core import Core
from capsize.raft.quirks import settings_with, with_quirks
from capsize.raft.runtime.config import load_config
from capsize.raft.runtime.frames import BadFrame
from capsize.raft.runtime.node import Node
from capsize.raft.settings import Settings

THREE = ("n1", "n2", "n3")


@pytest.fixture
def cluster(bench):
    def build(quirk, names=THREE, **more):
        return bench(*names, core=with_quirks(Core, [quirk]), settings=settings_with(Settings(), [quirk]), **more)

    return build


def leaders(b):
    return [name for name, core in b.cores.items() if core.is_leader()]


def served(b, name, f, value=None, *, only=None):
    rid = b.ask(name, f, value=value)
    b.pass_time(100, only=only)
    return b.outcome(rid), b.replies[rid].result if rid in b.replies else None


def test_the_preferred_voter_replaces_a_healthy_leader_and_stays(cluster):
    b = cluster("elections.priority")
    b.elect("n2")
    served(b, "n2", "put", 1)
    b.pass_time(9_500)
    assert leaders(b) == ["n2"]
    b.pass_time(1_000)
    assert leaders(b) == ["n1"]
    b.pass_time(11_000)
    assert (leaders(b), b.cores["n1"].term) == (["n1"], 2)
    assert served(b, "n3", "get") == ("ok", 1)


def test_a_leader_that_stepped_down_waits_although_only_it_can_win(cluster):
    b = cluster("elections.step_down_wait")
    b.elect("n1")
    b.ask("n1", "put", value=1)
    b.pass_time(1_000, only=("n1",))
    b.pass_time(9_000, only=("n1", "n2"))
    assert leaders(b) == []
    b.pass_time(2_000, only=("n1", "n2"))
    assert served(b, "n2", "get", only=("n1", "n2")) == ("ok", 1)


def test_a_held_request_succeeds_once_there_is_a_leader_or_fails_after_7_s(cluster):
    b = cluster("requests.held")
    early = b.ask("n1", "incr")
    b.pass_time(6_000, only=("n1",))
    late = b.ask("n1", "incr")
    assert b.outcome(early) is None
    b.pass_time(1_000, only=("n1",))
    assert (b.outcome(early), b.outcome(late)) == ("fail", None)
    b.pass_time(1_500)
    assert b.outcome(late) == "ok"
    assert served(b, "n2", "get") == ("ok", 1)


def test_a_logged_read_adds_an_entry_and_needs_a_majority(cluster):
    b = cluster("reads.through_log")
    leader = b.elect("n1")
    served(b, "n1", "put", 1)
    index, state_hash = leader.log.last_index, leader.machine.state_hash
    assert served(b, "n2", "get") == ("ok", 1)
    assert (b.cores["n2"].applied_index, leader.machine.state_hash) == (index + 1, state_hash)
    assert not b.cores["n2"].logged_reads
    assert served(b, "n1", "get", only=("n1",)) == (None, None)


def test_the_log_of_an_idle_cluster_grows(cluster):
    b = cluster("log.idle_noops")
    b.elect("n1")
    b.pass_time(5_200)
    assert {core.applied_index for core in b.cores.values()} == {11}


def test_a_defragmenting_node_commits_but_applies_and_reads_later(cluster):
    b = cluster("apply.defragments")
    b.elect("n1")
    follower = b.cores["n2"]
    follower.defragment_ns = b.now_ns
    assert served(b, "n1", "put", 1) == ("ok", None)
    rid = b.ask("n2", "get")
    b.pass_time(2_800)
    assert follower.applied_index < follower.commit_index
    assert b.outcome(rid) is None
    b.pass_time(200)
    assert b.replies[rid].result == 1


def test_a_new_voter_stays_a_learner_until_it_was_healthy_for_10_s(cluster):
    b = cluster("members.stabilization", (*THREE, "n4"), voters=THREE)
    leader = b.elect("n1")
    b.order("n1", "add_learner", "n4")
    b.pass_time(200)
    assert b.outcome(b.order("n1", "add_voter", "n4")) == "ok"
    b.pass_time(500, only=THREE)
    b.pass_time(9_900)
    assert leader.configuration.learners == ("n4",)
    b.pass_time(400)
    assert b.cores["n4"].configuration.voters == (*THREE, "n4")


def test_a_majority_that_needs_a_snapshot_keeps_its_leader_and_commits_after_8_s(cluster):
    b = cluster("snapshots.throttled")
    leader = b.elect("n1")
    for number in range(110):
        b.ask("n1", "put", value=number)
        b.settle("n1", "n2")
    b.ask("n1", "put", value="last")
    index = leader.log.last_index
    b.pass_time(7_900, only=("n1", "n3"))
    assert (leaders(b), leader.commit_index, b.cores["n3"].log.last_index) == (["n1"], index - 1, 1)
    b.pass_time(400, only=("n1", "n3"))
    assert served(b, "n3", "get", only=("n1", "n3")) == ("ok", "last")


def test_a_voter_that_never_stands_still_votes(cluster):
    b = cluster("elections.never_stands")
    b.pass_time(5_000, only=("n3",))
    assert b.cores["n3"].status()["role"] == "follower"
    b.pass_time(5_000, only=("n2", "n3"))
    assert leaders(b) == ["n2"]


class Connection:
    """A client's connection that collects the answers."""

    waiting_bytes = 0

    def __init__(self):
        self.answers = asyncio.Queue()

    def send(self, frame):
        self.answers.put_nowait(json.loads(frame[4:]))


def single_node(tmp_path, quirk):
    """Return a cluster of one node, on a free loopback port."""
    with socket.create_server(("127.0.0.1", 0)) as probe:
        address = list(probe.getsockname())
    path = tmp_path / "n1.json"
    config = {"node": "n1", "listen": address, "peers": {"n1": address}, "data_dir": str(tmp_path / "data")}
    path.write_text(json.dumps(config | {"quirks": [quirk], "disk_stall_ms": 0}))
    return with_quirks(Node, [quirk])(load_config(path))


@pytest.mark.realtime
def test_a_starting_node_answers_status_only_after_it_has_joined_a_quorum(tmp_path):
    async def scenario():
        node, connection = single_node(tmp_path, "start.waits_for_quorum"), Connection()
        node._on_frame(connection, {"do": "status", "id": 1}, "")
        assert connection.answers.empty()
        running = asyncio.create_task(node.run())
        status = await connection.answers.get()
        assert (status["role"], status["commit_index"]) == ("leader", 1)
        node._end(None)
        await running

    asyncio.run(asyncio.wait_for(scenario(), 30))


@pytest.mark.realtime
def test_a_quiescing_node_steps_down_and_refuses_status_before_it_stops(tmp_path):
    async def scenario():
        node = single_node(tmp_path, "stop.quiesces")
        node.QUIESCE_S = 0.01
        elected = asyncio.Event()
        node.log_role = lambda role, term: elected.set() if role == "leader" else None
        running = asyncio.create_task(node.run())
        await elected.wait()
        node._end(None)  # the handler of SIGTERM
        assert not node._ended.done()
        assert not node.core.is_leader()
        assert not node.core.may_campaign()
        with pytest.raises(BadFrame):
            node.status()
        assert await running is None

    asyncio.run(asyncio.wait_for(scenario(), 30))


@pytest.mark.realtime
def test_a_slow_status_is_answered_later(tmp_path):
    async def scenario():
        node, connection = single_node(tmp_path, "status.slow"), Connection()
        node.STATUS_S = 0.01
        node._on_frame(connection, {"do": "status", "id": 1}, "")
        assert connection.answers.empty()
        assert (await connection.answers.get())["role"] == "follower"

    asyncio.run(asyncio.wait_for(scenario(), 30))


@pytest.mark.realtime
def test_a_node_that_listens_late_refuses_connections_at_first(tmp_path):
    async def scenario():
        node = single_node(tmp_path, "start.listens_late")
        node.START_S = 60
        running = asyncio.create_task(node.run())
        await asyncio.sleep(0.05)
        with pytest.raises(ConnectionRefusedError):
            await asyncio.open_connection(*node.config.listen)
        running.cancel()

    asyncio.run(asyncio.wait_for(scenario(), 30))
