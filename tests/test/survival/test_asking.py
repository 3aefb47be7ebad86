from types import SimpleNamespace
from unittest.mock import Mock

import pytest
from answering import Answering, sender_of
from fake_cluster import FakeSystem, World, cluster_of

from capsize.checker.survival.rules import QueryRule
from capsize.cluster.system import NodeStatus
from capsize.errors import DefiniteError, NotLeader
from capsize.history.operation import Invocation, Reply
from capsize.history.unknown_replies import UnknownReply
from capsize.test.survival.asking import MAX_FAILURES, Asker
from capsize.waiter import Waiter


@pytest.mark.parametrize(
    ("error", "asked", "refused"),
    [
        (DefiniteError("no such lease"), 10, 10),
        (NotLeader("ask n2"), 10, 0),
        (TimeoutError(), MAX_FAILURES, 0),
        (DefiniteError(str(UnknownReply("404 gone", "client.py"))), 10, 0),
        (RuntimeError(str(UnknownReply("404 gone", "client.py"))), 10, 0),
        (RuntimeError(str(UnknownReply("503 busy", "client.py"))), MAX_FAILURES, 0),
    ],
)
def test_a_node_gets_all_queries_while_it_responds_and_only_its_own_refusals_count(error, asked, refused):
    cluster, sent = cluster_of(World(1), FakeSystem()), []
    cluster.system.client = lambda node, process: Answering(node, send)

    def send(node, query):
        sent.append(query)
        raise error

    heard = Asker(cluster, {}, 30.0, sender_of(), None).ask_all([Invocation("get", key) for key in range(10)])
    cluster.destroy()
    assert (len(sent), len(heard.answers), list(heard.errors)) == (asked, refused, ["n1"])


def ask_two_nodes(
    *,
    local=True,
    voters=None,
    others=(),
    hooks=("status", "group_of"),
    routes=False,
    send=lambda node, query: 1,
    statuses=None,
):
    """If groups are named, `voters` are those of the object's group, and `others` those of further groups."""
    cluster = SimpleNamespace(
        client_nodes=[SimpleNamespace(name=name) for name in ("n1", "n2")],
        node=str,
        nodes=[],
        statuses=statuses or (lambda without: {"n1": NodeStatus("n1", term=3), "n2": None}),
        groups=SimpleNamespace(
            are_named=bool(voters), voter_sets=lambda: [voters or [], *others], voters=lambda group: voters
        ),
        system=SimpleNamespace(capabilities=lambda: hooks, client_routes=routes, group_of=lambda node, key: "g"),
    )
    cluster.system.client = lambda node, process: Answering(node, send)
    return Asker(cluster, {"get": QueryRule(local=local)}, 30.0, sender_of(), None).ask_all([Invocation("get", 0)])


@pytest.mark.parametrize(
    ("cluster", "asked"),
    [
        ({}, ["n1", "n2"]),
        ({"voters": ["n2"]}, ["n2"]),
        ({"voters": ["n2"], "local": False}, ["n1", "n2"]),
        ({"voters": ["n2"], "hooks": ()}, ["n2"]),
        ({"voters": ["n1", "n2"], "others": [["n2"]]}, ["n1", "n2"]),
        ({"voters": ["n1", "n2"], "others": [["n2"]], "hooks": ()}, ["n2"]),
        ({"routes": True}, ["n1"]),
    ],
)
def test_a_local_query_goes_only_to_nodes_that_certainly_hold_its_object(cluster, asked):
    assert [list(by_node) for by_node in ask_two_nodes(**cluster).answers.values()] == [asked]


@pytest.mark.parametrize("cluster", [{"hooks": ()}, {"voters": ["n1"]}, {"routes": True}])
def test_statuses_are_left_out_if_they_say_nothing_about_the_answers(cluster):
    assert ask_two_nodes().statuses == {"n1": {"term": 3}}
    assert ask_two_nodes(**cluster).statuses == {}


@pytest.mark.parametrize(
    ("afterwards", "leader"), [(("leader", 3), "n1"), (("follower", 3), None), (("leader", 5), None)]
)
def test_a_round_has_a_leader_only_if_that_node_led_throughout(afterwards, leader):
    polls = iter([("leader", 3), afterwards])
    assert ask_two_nodes(statuses=lambda without: {"n1": NodeStatus("n1", *next(polls))}).leader == leader


@pytest.mark.parametrize("link", ["__cause__", "__context__"])
def test_a_query_that_never_arrived_is_no_refusal_of_the_node(link):
    def send(node, query):
        error = DefiniteError("not sent")
        setattr(error, link, ConnectionRefusedError())
        raise error

    assert ask_two_nodes(send=send).answers == {}


def test_a_single_request_is_still_sent_after_the_test_was_interrupted():
    cluster, waiter = cluster_of(World(1), FakeSystem()), Waiter()
    cluster.system.client = lambda node, process: Answering(node, lambda node, query: 7)
    asker = Asker(cluster, {}, 30.0, sender_of(waiter=waiter), None)
    waiter.cancel()
    answer = asker.send("n1", Invocation("get", 0))
    asker.close()
    cluster.destroy()
    assert answer.result == 7


@pytest.mark.parametrize(("first", "connections"), [(Reply(1), 1), (TimeoutError(), 2), (DefiniteError("closed"), 2)])
def test_a_client_is_replaced_unless_it_got_an_answer(monkeypatch, first, connections):
    monkeypatch.setattr("capsize.test.clients.worker.BoundedClient", lambda client, timeout_s: client)
    client, system = Mock(start_s=0, keeps_s=0, **{"invoke.side_effect": [first, Reply(2)]}), FakeSystem()
    system.client = lambda node, process: client
    cluster, waiter, get = cluster_of(World(1), system), Waiter(), Invocation("get", 0)
    asker = Asker(cluster, {}, 1.0, sender_of(waiter=waiter), None)
    asker.ask_all([get])
    assert asker.ask_all([get]).answers == {get: {"n1": 2}}
    waiter.cancel()
    asker.ask_all([get])
    asker.close()
    cluster.destroy()
    assert (client.open.call_count, client.invoke.call_count, client.close.call_count) == (connections, 2, connections)
