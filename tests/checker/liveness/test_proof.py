"""A stall needs known voters, and probes that the server had to serve."""

import pytest
from service_events import CUT, NODES, fault, judged, line, outcome, probes, vitals, writes

FIVE = ("n1", "n2", "n3", "n4", "n5")
MASTERS, STORES = ["n1", "n2", "n3"], ["n4", "n5"]
ROLES = {"roles": {"master": MASTERS, "store": STORES}}
KEY = line("key-group", 0.1, key=1, name="data")


def stall(down, **group):
    """Return a kill from second 5 to 20, during which no write succeeds."""
    up = [node for node in FIVE if node not in down]
    failing = writes(up, 5, 20, "info") + probes(up, 7, 20, **group) + vitals(8, 12, **group)
    return fault("kill", down, 5, 20) + writes(FIVE, 0, 5) + failing + writes(FIVE, 21, 30)


def statuses(nodes, at_s=0.3, **fields):
    return [line("status", at_s, node=node, **fields)[0] for node in nodes]


def group(**fields):
    return KEY + [line("groups", 0.2, node=node, groups={"data": fields})[0] for node in FIVE]


FOLLOWERS = statuses(MASTERS, role="follower")


@pytest.mark.parametrize(
    ("lines", "terms", "stores_vote"),
    [
        ([], {}, True),
        ([], ROLES, False),
        (line("voters", 0.1, node="n3", voters=FIVE), ROLES, True),
        (FOLLOWERS + statuses(STORES), ROLES, False),
        (FOLLOWERS + statuses(STORES), {}, False),
        (FOLLOWERS + statuses(STORES, term=1), {}, True),
        (statuses(["n1"], role="leader") + statuses(FIVE[1:]), {}, True),
        (statuses(STORES, role="Learner", term=1), {}, False),
        (statuses(STORES, 25, role="learner"), {}, False),
        (statuses(STORES, role="learner") + statuses(STORES, 1), {}, False),
        (statuses(STORES, role="learner") + statuses(STORES, 1, role="follower"), {}, True),
        (statuses(STORES, role="follower") + statuses(STORES, 6, role="learner"), {}, False),
        (statuses(STORES, role="follower") + statuses(STORES, 25, role="learner"), {}, True),
        (statuses(STORES, role="learner"), ROLES, False),
    ],
)
def test_one_of_three_masters_owes_service_only_if_the_other_nodes_vote(lines, terms, stores_vote):
    assert judged(lines, stall(["n1", "n2"]), nodes=FIVE, **terms).valid is not stores_vote
    assert judged(lines, stall(["n1"]), nodes=FIVE, **terms).valid is False


def test_a_role_outside_raft_needs_its_majority_too():
    assert judged(FOLLOWERS + statuses(STORES), stall(STORES), nodes=FIVE, **ROLES).valid is True


LEARNERS = statuses(STORES, role="learner", group="data")
PROMOTED = LEARNERS + statuses(STORES, 1, role="follower", group="data")
MEMBERS = line("voters", 0.1, node="n3", voters=MASTERS)


@pytest.mark.parametrize(
    ("lines", "stores_vote"),
    [
        (group(), True),
        (group() + LEARNERS, False),
        (group() + PROMOTED, False),
        (group() + MEMBERS, False),
        (group(voters=FIVE) + LEARNERS, False),
        (group(voters=FIVE) + PROMOTED, True),
        (group(voters=FIVE) + MEMBERS, True),
    ],
)
def test_learners_make_no_majority_of_a_group(lines, stores_vote):
    assert judged(lines, stall(["n1", "n2"], group="data"), nodes=FIVE).valid is not stores_vote
    assert judged(lines, stall(["n1"], group="data"), nodes=FIVE).valid is False


@pytest.mark.parametrize(("down", "is_valid"), [(["n1"], False), (["n1", "n2"], "unknown")])
def test_a_cluster_whose_masters_stay_down_need_not_recover(down, is_valid):
    last = probes(FIVE, 30, 62, final=True) + vitals(40, 50, down=down)
    assert judged(writes(FIVE, 0, 30), last, nodes=FIVE, **ROLES).valid == is_valid


@pytest.mark.parametrize(
    ("doubt", "advice"),
    [
        ({"doubt": "unsent"}, "reconnects"),
        ({"doubt": "may-be-refused"}, "answers_refusals"),
    ],
)
def test_each_node_needs_failed_probes_without_a_doubt_until_the_limit(doubt, advice):
    load = CUT + writes(NODES, 0, 5) + probes(["n2"], 7, 20) + vitals(8, 12) + writes(NODES, 21, 30)
    early = probes(["n3"], 7, 10, **doubt) + probes(["n3"], 10, 20)
    assert outcome(judged(load, early)) == "majority-stalled n2 n3"
    for from_s in (7, 10):
        verdict = judged(load, probes(["n3"], 7, from_s), probes(["n3"], from_s, 20, **doubt))
        assert outcome(verdict) == "unknown"
        assert advice in verdict.axes["liveness"].because[0]


def test_a_stall_without_a_leader_does_not_advise_a_change_of_the_client():
    load = CUT + writes(NODES, 0, 5) + vitals(8, 12) + writes(NODES, 21, 30) + statuses(NODES, role="candidate")
    refused = probes(["n2", "n3"], 7, 20, doubt="may-be-refused")
    for until_s, advises in ((6, False), (19, True)):
        verdict = judged(load, refused, line("leader", 1, leader="n1"), line("leader", until_s, leader=None))
        assert ("client" in verdict.axes["liveness"].because[0]) is advises
        assert verdict.figures["has_open_stall"]
    assert "has_open_stall" not in judged(load, probes(["n2", "n3"], 7, 20)).figures


def aimed(name, start_s, end_s):
    lines = fault("kill", ["n1"], start_s, end_s)
    lines[0]["value"]["detail"] = {"group": name}
    return lines


DUTIES = line("duties", 35, owed=1, left=0)


@pytest.mark.parametrize(
    ("lines", "terms", "word"),
    [
        ([], ROLES, "role"),
        (MEMBERS, ROLES, None),
        (group(), ROLES, None),
        (group(needs=["Meta"]), {}, "Meta"),
        (group(needs=["data"]), {}, None),
        (probes(FIVE, 31, 34, final=True, doubt="may-be-refused") + DUTIES, {}, "stalls of writes"),
        (probes(FIVE, 31, 32, final=True, outcome="ok") + DUTIES, {}, None),
        (group() + aimed("data", 11, 14), {}, "kill in data"),
        (group() + aimed("data", 8, 14), {}, None),
        (group() + aimed("data", 11, 11.5), {}, None),
        (group() + aimed("meta", 11, 14), {}, None),
    ],
)
def test_a_check_that_could_not_run_is_named(lines, terms, word):
    verdict = judged(lines, writes(FIVE, 0, 10), writes(FIVE, 15, 30), nodes=FIVE, **terms)
    assert verdict.valid is True
    assert word in ", ".join(verdict.figures["unchecked"]) if word else "unchecked" not in verdict.figures


def test_learners_alone_are_no_majority():
    assert judged(statuses(FIVE, role="learner"), stall(MASTERS), nodes=FIVE).valid is True
