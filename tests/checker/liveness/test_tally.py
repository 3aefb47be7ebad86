"""Which nodes owe service is learnt from what they did, never from the wording of their errors."""

import itertools

import pytest

from capsize.checker.liveness.tally import Tally
from capsize.history.operation import Invocation

NODES = ("n1", "n2", "n3")


def tally_of(*requests):
    """Each request is a node, a key, and "ok", "fail" or "not-leader"."""
    tally = Tally(10**9)
    for now_ns, (node, key, end) in enumerate(requests, 1):
        outcome = "ok" if end == "ok" else "fail"
        tally.add(node, outcome, now_ns, Invocation("write", key, 1), not_leader=end == "not-leader")
    return tally


FORWARDED = [(node, 0, "ok") for node in NODES * 7]


def test_nodes_that_serve_one_key_in_turns_owe_service():
    tally = tally_of(*FORWARDED, ("n3", 0, "fail"))
    assert all(map(tally.owes, NODES))
    assert not tally.owes("n4")


def test_a_node_that_answers_that_it_does_not_lead_owes_nothing_until_it_fails_otherwise():
    assert not tally_of(*FORWARDED, ("n3", 0, "not-leader")).owes("n3")
    assert tally_of(*FORWARDED, ("n3", 0, "not-leader"), ("n3", 0, "fail")).owes("n3")


def test_former_leaders_owe_nothing_where_followers_refuse():
    terms = [[(node, 0, "ok" if node == leader else "fail") for node in NODES * 10] for leader in NODES * 5]
    tally = tally_of(*itertools.chain(*terms))
    assert tally.only_leaders_serve
    assert not any(map(tally.owes, NODES))


def test_a_leader_that_returns_before_its_clients_noticed_is_no_follower():
    terms = [(node, key, "ok") for node in ("n1", "n2", "n1") for key in range(20)]
    assert not tally_of(("n1", 0, "ok"), ("n3", 0, "fail"), *terms).owes("n1")


def test_one_turn_is_enough_before_the_first_failure():
    assert tally_of(*[(node, 0, "ok") for node in ("n1", "n2", "n1")]).owes("n2")


@pytest.mark.parametrize(
    ("nodes", "leaders", "followers_serve"),
    [("ABA", "ABA", False), ("ABCABCAB", "ABCABCAB", False), ("ABA", "AAA", True), ("ABA", "BBB", True)],
)
def test_a_change_of_leader_is_no_turn_even_if_only_leaders_are_asked(nodes, leaders, followers_serve):
    tally = Tally(10**9)
    for now_ns, (node, leader) in enumerate(zip(nodes, leaders, strict=True), 1):
        tally.add(node, "ok", now_ns, Invocation("write", 0, 1), not_leader=False, leads=node == leader)
    assert tally.followers_serve is followers_serve


def test_nodes_that_each_lead_some_keys_owe_nothing():
    assert not any(map(tally_of(*[(node, key, "ok") for key, node in enumerate(NODES)] * 30).owes, NODES))


def served(*nodes, key=0):
    return [(node, key, "ok") for node in nodes]


FAILED = [("n3", 0, "fail")]


@pytest.mark.parametrize(
    ("requests", "followers_serve"),
    [
        (FAILED + served("n1", "n2", "n1"), True),
        (served("n1") + FAILED + served("n2", "n1") * 4, False),
        (served("n1") + FAILED + served("n2", "n1") * 5, True),
        (served("n1", "n2", "n1") + FAILED + served("n2"), True),
        (served("n1", "n2"), False),
    ],
)
def test_after_an_interruption_it_takes_five_turns(requests, followers_serve):
    assert tally_of(*requests).followers_serve is followers_serve


@pytest.mark.parametrize(("max_keys", "followers_serve"), [(1, True), (0, False)])
def test_old_keys_are_forgotten(monkeypatch, max_keys, followers_serve):
    monkeypatch.setattr("capsize.checker.liveness.tally.MAX_KEYS", max_keys)
    assert tally_of(*served("n1", "n2", "n1")).followers_serve is followers_serve


@pytest.mark.parametrize(("terms", "each", "expected"), [(4, 5, True), (5, 4, False), (1, 19, False)])
def test_only_leaders_serve_if_many_successes_seldom_change_the_node(terms, each, expected):
    assert (
        tally_of(*served(*(NODES[term % 3] for term in range(terms) for _ in range(each)))).only_leaders_serve
        is expected
    )


def test_a_node_is_failing_until_its_next_success():
    tally = tally_of(("n1", 0, "fail"), ("n1", 0, "ok"), ("n2", 0, "ok"), ("n2", 0, "fail"))
    assert [tally.is_failing(node) for node in NODES] == [False, True, False]
    assert [tally.last_served_by_ns(nodes) for nodes in (NODES, ["n1"], ["n3"])] == [3, 2, 0]


@pytest.mark.parametrize(("second_ns", "since_ns"), [(110, 100), (111, 111)])
def test_a_long_pause_between_probes_interrupts_the_service(second_ns, since_ns):
    tally = Tally(10)
    for now_ns in (100, second_ns):
        tally.add("n1", "ok", now_ns, None, not_leader=False)
    assert (tally.serving_since_ns, tally.last_request) == (since_ns, None)


def test_the_load_is_unserved_since_its_own_first_failure():
    tally = tally_of(("n1", 0, "ok"))
    tally.add("n1", "fail", 2, None, not_leader=False)
    assert tally.unserved_since_ns is None
    assert tally_of(("n1", 0, "ok"), ("n1", 0, "fail"), ("n2", 0, "fail")).unserved_since_ns == 2
