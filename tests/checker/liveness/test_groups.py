"""Each Raft group owes service while it, and the groups that it needs, have a quorum. Key 1 is in g1, key 2 in g2."""

import pytest
from service_events import S, changed, fault, judged, line, outcome, probes, vitals, writes

NODES = ("n1", "n2", "n3", "n4", "n5")
VOTERS = {"g1": "n1 n2 n3", "g2": "n3 n4 n5", "meta": "n1 n4 n5"}
KEYS = line("key-group", 0.1, key=1, name="g1") + line("key-group", 0.1, key=2, name="g2")
OTHER_SERVES = [event | {"key": 2, "process": event["process"] + 700} for event in writes(["n3"], 0, 30)]


def layout(**needs):
    groups = {name: {"voters": voters.split(), "needs": needs.get(name, [])} for name, voters in VOTERS.items()}
    return line("groups", 0.2, node="n3", groups=groups)


def stall(down, **group):
    """Return a kill from second 5 to 20, during which key 1 takes no write."""
    up = [node for node in NODES if node not in down.split()]
    failing = writes(up, 5, 20, "info") + probes(up, 7, 20, **group) + vitals(8, 12, **group)
    return fault("kill", down.split(), 5, 20) + writes(NODES, 0, 5) + failing + writes(NODES, 21, 30)


def test_a_stall_of_one_group_is_found_and_named_while_another_serves():
    verdict = judged(layout(), KEYS, OTHER_SERVES, stall("n1", group="g1"), nodes=NODES)
    (anomaly,) = verdict.anomalies
    assert (anomaly.name, anomaly.details["group"]) == ("majority-stalled", "g1")
    assert "in group g1 during kill" in anomaly.because[0]
    assert "unchecked" not in verdict.figures


@pytest.mark.parametrize(
    ("down", "needs", "is_valid"),
    [
        ("n1 n2", {}, True),
        ("n1 n4 n5", {}, False),
        ("n1 n4", {"g1": ["g2"]}, False),
        ("n1 n4", {"g1": ["meta"]}, True),
        ("n1 n4", {"g1": ["g2"], "g2": ["meta", "g1"]}, True),
        ("n5", {"g1": ["never-reported"]}, True),
    ],
)
def test_a_group_owes_service_by_its_own_voters_and_those_that_it_needs(down, needs, is_valid):
    assert judged(layout(**needs), KEYS, OTHER_SERVES, stall(down, group="g1"), nodes=NODES).valid is is_valid


@pytest.mark.parametrize(("down", "is_valid"), [("n2 n4", False), ("n1 n4", True)])
def test_a_key_of_no_known_group_is_owed_only_while_every_group_has_a_quorum(down, is_valid):
    verdict = judged(layout(), stall(down), nodes=NODES)
    assert verdict.valid is is_valid
    assert list(verdict.figures["unchecked"].values()) == ["group_of named no group for the keys"]


@pytest.mark.parametrize(
    ("node", "at_s", "voters", "is_valid"),
    [
        ("n3", 2, "n1 n3 n4", True),
        ("n2", 2, "n1 n3 n4", True),
        ("n3", 8, "n1 n3 n4", True),
        ("n3", 25, "n1 n3 n4", False),
        ("n3", 2, "", False),
    ],
)
def test_a_group_that_moves_needs_a_majority_of_all_voters_that_a_node_names(node, at_s, voters, is_valid):
    moved = line("groups", at_s, node=node, groups={"g1": {"voters": voters.split()}})
    assert judged(layout(), KEYS, moved, stall("n1 n4", group="g1"), nodes=NODES).valid is is_valid


@pytest.mark.parametrize(("down", "is_valid"), [("n1 n4", False), ("n1 n2", True)])
def test_without_named_voters_the_nodes_that_report_a_group_vote(down, is_valid):
    reports = [line("groups", 0.2, node=node, groups={"g1": {}})[0] for node in ("n1", "n2", "n3")]
    assert judged(reports, KEYS, OTHER_SERVES, stall(down, group="g1"), nodes=NODES).valid is is_valid


def test_a_group_that_vanishes_with_its_keys_still_owes_service():
    gone = line("groups", 4, node="n3", groups={"g1": None})
    assert judged(layout(), KEYS, OTHER_SERVES, gone, stall("n1", group="g1"), nodes=NODES).valid is False


@pytest.mark.parametrize("start_s", [3, 26])
def test_the_time_in_which_no_client_asks_a_group_is_no_stall(start_s):
    load = writes(NODES, 0, 2) + writes(NODES, start_s, start_s + 2, "fail") + writes(NODES, 29, 30)
    assert outcome(judged(layout(), KEYS, OTHER_SERVES, load, nodes=NODES)) == "valid"


def test_the_failures_of_a_key_that_has_moved_count_for_its_new_group():
    load = fault("kill", ["n4", "n5"], 5, 20) + writes(["n1"], 0, 5) + writes(["n1"], 5, 20, "fail")
    assert judged(layout(), KEYS, load, nodes=NODES).valid == "unknown"
    assert judged(layout(), KEYS, load, line("key-group", 4, key=1, name="g2"), nodes=NODES).valid is True


@pytest.mark.parametrize(("down", "valid"), [([], False), (["n1", "n4"], False), (["n1", "n2"], "unknown")])
def test_a_group_must_recover_if_most_of_its_voters_run(down, valid):
    last = probes(NODES, 31, 65, final=True, group="g1") + vitals(40, 50, group="g1", down=down)
    assert judged(layout(), KEYS, writes(NODES, 0, 30), last, nodes=NODES).valid == valid


def test_a_key_among_several_groups_gets_the_time_for_elections():
    duty = {"f": "write", "key": 1}
    last = changed(probes(NODES, 31, 65, final=True, duty=duty), f="key-probe") + vitals(40, 50)
    last += line("unserved", 66, **duty, since_ns=31 * S, is_certain=True) + line("duties", 66)
    undeclared = {"declared": False, "unknown_election_s": 30}
    assert judged(last, nodes=NODES, **undeclared).valid is False
    assert judged(layout(), KEYS, last, nodes=NODES, **undeclared).valid == "unknown"
    (anomaly,) = judged(layout(), KEYS, last, nodes=NODES).anomalies
    assert (anomaly.name, anomaly.details["group"]) == ("key-stalled", "g1")


@pytest.mark.parametrize(("down", "valid"), [(["n4"], False), (["n4", "n5"], "unknown")])
def test_a_key_on_running_nodes_is_owed_only_if_every_group_has_a_quorum(down, valid):
    duty = {"f": "write", "key": 1}
    last = changed(probes(NODES[:3], 31, 65, final=True, duty=duty), f="key-probe") + vitals(40, 50, down=down)
    last += line("unserved", 66, **duty, since_ns=31 * S, is_certain=True) + line("duties", 66)
    assert judged(layout(), last, nodes=NODES).valid == valid
    assert judged(last, nodes=NODES).valid is False


@pytest.mark.parametrize(
    "left", [line("duties", 40, group="g1", left=2), line("liveness-mode", 9, group="g1", outcome="stalled")]
)
def test_what_a_run_left_open_in_one_group_makes_it_unknown(left):
    assert judged(layout(), KEYS, writes(NODES, 0, 30), left, nodes=NODES).valid == "unknown"


def test_the_last_requests_of_the_cluster_clear_the_keys_of_a_group_without_probes():
    refused = [event | {"key": 3, "process": event["process"] + 300} for event in writes(["n1"], 5, 25, "fail")]
    load = writes(NODES, 0, 30) + refused + line("key-group", 5, key=3, name="g1")
    assert judged(layout(), KEYS, load, line("duties", 40), nodes=NODES).valid is True


def test_a_key_of_no_known_group_may_be_on_a_node_outside_raft():
    masters = line("groups", 0.2, node="n3", groups={"meta": {"voters": ["n1", "n2", "n3"]}})
    assert judged(masters, stall("n1"), nodes=NODES).valid is False
    assert judged(masters, stall("n5"), nodes=NODES).valid is True


def test_only_the_nodes_that_clients_talk_to_must_have_been_probed():
    load = [event for event in stall("n1") if event["f"] != "write-probe" or event["value"]["node"] != "n2"]
    assert judged(load, nodes=NODES).valid == "unknown"
    assert judged(load, nodes=NODES, without_clients=["n2"]).valid is False
    assert judged(load, nodes=NODES, without_clients=NODES[1:]).valid is True
