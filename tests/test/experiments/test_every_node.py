"""What each voter is asked at the end of a default run."""

import contextlib
from concurrent.futures import ThreadPoolExecutor
from random import Random
from types import SimpleNamespace
from unittest.mock import Mock

from capsize.history.cluster.timeline import Timeline
from capsize.test.clients.answer import Answer
from capsize.test.experiments.every_node import MAX_QUERIES, look_at_every_node
from capsize.test.scenarios.manual_nemesis import NotLanded
from capsize.workloads.register import Registers

NODES = [SimpleNamespace(name=name) for name in ("n1", "n2", "n3")]


def look(
    keys,
    lines=(),
    never_leads=None,
    on_lead=lambda node: None,
    *,
    is_local=False,
    serving=NODES,
    routes=False,
    refused=(),
):
    """Return the keys that each node was asked about while it led, and what was recorded."""
    session, asked, leaders = Mock(rng=Random(1), nodes=NODES), {}, [NODES[1]]

    def lead(node):
        if node.name == never_leads:
            raise NotLanded("the system preferred n1")
        leaders.append(node)
        on_lead(node)

    def send(op, node):
        assert is_local or node is leaders[-1]
        asked.setdefault(node.name, set()).add(op.key)
        return Answer("fail" if (node.name, op.key) in refused else "ok")

    session.requests.answers.owed.return_value = []
    session.test.plan.workload = Mock(
        final_reads=Registers(1, 3).final_reads, query_rules={"read": Mock(local=is_local)}
    )
    session.test.cluster.client_nodes, session.test.plan.system.client_routes = serving, routes
    session.test.recorder.keys, session.test.recorder.scripted = {repr(key): key for key in keys[:3]}, set(keys[3:])
    session.test.recorder.live.timeline = lambda: contextlib.nullcontext(Timeline(lines))
    session.leader, session.others = lambda: leaders[-1], lambda one: [node for node in NODES if node is not one]
    with ThreadPoolExecutor(1) as pool:
        session.lead, session.send, session.beside = lead, send, pool.submit
        look_at_every_node(session)
    return asked, session.reached.call_args.kwargs


def test_each_voter_leads_and_is_asked_about_every_key_the_present_leader_first():
    asked, recorded = look(range(10))
    assert asked == {node.name: set(range(10)) for node in NODES}
    assert recorded["asked"] == ["n2", "n1", "n3"]


def test_many_keys_are_sampled():
    asked, recorded = look(range(1000))
    assert (len(asked["n1"]), recorded["keys"], recorded["written"]) == (MAX_QUERIES, MAX_QUERIES, 1000)


def test_a_key_that_an_unrecorded_probe_has_changed_is_not_read():
    asked, _ = look(range(5), [{"f": "repeated", "value": {"request": {"f": "write", "key": 2, "value": 7}}}])
    assert asked["n3"] == {0, 1, 3, 4}


def test_a_node_that_never_led_is_not_claimed():
    _, recorded = look(range(5), never_leads="n3")
    assert (recorded["asked"], recorded["unasked"]) == (["n2", "n1"], {"n3": "the system preferred n1"})


def test_a_key_that_an_election_has_changed_without_a_record_is_not_read_afterwards():
    lines = []

    def probe(node):
        if node.name == "n3":
            lines.append({"f": "repeated", "value": {"request": {"f": "incr", "key": 2, "value": 7}}})

    asked, recorded = look(range(5), lines, on_lead=probe)
    assert (asked["n1"], asked["n3"]) == ({0, 1, 2, 3, 4}, {0, 1, 3, 4})
    assert (recorded["keys"], recorded["written"]) == (4, 5)


def test_local_queries_are_not_claimed_for_a_voter_that_takes_no_clients():
    asked, recorded = look(range(5), is_local=True, serving=NODES[:2])
    assert (recorded["asked"], list(recorded["unasked"])) == (["n2", "n1"], ["n3"])
    assert "n3" not in asked


def test_local_queries_are_claimed_for_no_node_if_the_client_routes_them():
    assert look(range(5), is_local=True, routes=True)[1]["asked"] == []
    assert look(range(5), routes=True)[1]["asked"] == ["n2", "n1", "n3"]


def test_a_node_counts_only_if_it_has_answered_for_every_key_that_another_one_has():
    _, recorded = look(range(5), refused={("n2", 1), ("n2", 3)})
    assert (recorded["asked"], recorded["keys"]) == (["n1", "n3"], 5)
    assert recorded["unasked"] == {"n2": "it refused 2 queries that another node answered"}


def test_a_key_that_all_nodes_refuse_is_not_counted():
    _, recorded = look(range(5), refused={(node.name, 4) for node in NODES})
    assert (len(recorded["asked"]), recorded["keys"], recorded["written"]) == (3, 4, 5)
