"""When a majority is known to work, and how long it gets after a fault. Neighbouring cases differ in one fact."""

import pytest
from service_events import CUT, ISOLATED, NODES, S, fault, history_of, line, vitals

from capsize.checker.liveness.limits import Limits
from capsize.checker.liveness.majorities import Majorities
from capsize.history.cluster.timeline import Timeline


def majorities(events, nodes=NODES):
    return Majorities(Timeline.of(history_of(events)), nodes, Limits(election_s=2.0, first_start_s=1.0))


def periods(events):
    """Return each period of a second or more before second 30 as its start, its end, and the numbers of its nodes."""
    found = majorities(events).periods(30 * S, S)
    return [(each.start_ns // S, each.end_ns // S, "".join(node[1] for node in each.majority)) for each in found]


def with_phase(events, old, **value):
    return [event | {"value": event["value"] | value} if event["value"]["phase"] == old else event for event in events]


KILL, TRANSFER = fault("kill", ["n1"], 5, 20), fault("transfer-leader", ["n1"], 5, 20)
HOLD, LEAD = (
    [event | {"value": event["value"] | {"step": "step"}} for event in fault(name, ["n1"], 5, 20)]
    for name in ("hold", "lead")
)
FIVE = (*NODES, "n4", "n5")
BEFORE, DURING, AFTER = (0, 5, "123"), (5, 20, "23"), (20, 30, "123")
PERIODS = {
    "kill": (KILL, [BEFORE, DURING, AFTER]),
    "until after the end": (fault("kill", ["n1"], 5, 40), [BEFORE, (5, 30, "23")]),
    "after just a second": (fault("kill", ["n1"], 1, 29.5), [(0, 1, "123"), (1, 29, "23")]),
    "never healed": (KILL[:3], [BEFORE, (5, 30, "23")]),
    "skipped": (with_phase(KILL[:1], "intend", phase="skip"), [(0, 30, "123")]),
    "missed": (with_phase(KILL, "probe", landed=False), [BEFORE, AFTER]),
    "not probed": (with_phase(KILL[:2] + KILL[3:], "inject", landed=True), [BEFORE, AFTER]),
    "heal failed": (with_phase(KILL, "heal-probe", landed=False), [BEFORE, DURING]),
    "broke": (with_phase(KILL, "heal-probe", phase="error"), [BEFORE]),
    "cut": (CUT, [BEFORE, DURING, AFTER]),
    "unknown links": (fault("partition", ["n1"], 5, 20), [BEFORE, AFTER]),
    "unknown fault": (fault("mine", ["n1"], 5, 20, dropped=ISOLATED), [BEFORE, AFTER]),
    "n1 hears none": (fault("partition", ["n1"], 5, 20, dropped={"n1": ["n2", "n3"]}), [BEFORE, DURING, AFTER]),
    "none hears n1": (fault("partition", ["n1"], 5, 20, dropped={"n2": ["n1"], "n3": ["n1"]}), [BEFORE, DURING, AFTER]),
    "transfer": (TRANSFER, [(0, 4, "123"), (5, 19, "123"), AFTER]),
    "transfer given up": (with_phase(TRANSFER[:4], "heal", phase="skip"), [(0, 4, "123"), (5, 30, "123")]),
    "a held file operation": (HOLD, [BEFORE, AFTER]),
    "a step that harms nothing": (LEAD, [(0, 30, "123")]),
    "crash": (line("crash", 7, node="n1"), [BEFORE, (7, 30, "23")]),
}


@pytest.mark.parametrize("case", PERIODS)
def test_a_period_needs_faults_whose_effect_is_known(case):
    events, expected = PERIODS[case]
    assert periods(events) == expected


@pytest.mark.parametrize(("now_s", "start_s"), [(3, 0), (10, 5), (20, 5), (25, 20)])
def test_the_present_period_began_at_the_last_change(now_s, start_s):
    assert majorities(KILL).until(now_s * S).start_ns // S == start_s


PARTIAL, DISK = fault("partition", ["n1"], 5, 20, dropped={"n1": ["n2", "n3"]}), fault("pause-disk", ["n1"], 5, 20)


@pytest.mark.parametrize(
    ("events", "conditions", "is_on_its_side"),
    [
        (CUT, set(), False),
        (PARTIAL, {"partial-partition"}, True),
        (PARTIAL + KILL, set(), True),
        (DISK, {"stalled-disk"}, True),
        (DISK + CUT, set(), False),
    ],
)
def test_only_a_running_node_with_a_link_can_disturb_the_majority(events, conditions, is_on_its_side):
    period = majorities(events).until(10 * S)
    assert (period.conditions, "n1" in period.side) == (conditions, is_on_its_side)


@pytest.mark.parametrize(
    "first", [KILL, fault("partition", ["n1"], 5, 20, dropped=dict.fromkeys(FIVE, ("n1",)) | {"n1": FIVE})]
)
def test_a_harmless_node_does_not_hide_the_next_one(first):
    period = majorities(first + fault("pause-disk", ["n2"], 5, 20), FIVE).until(10 * S)
    assert period.conditions == {"stalled-disk"}


@pytest.mark.parametrize(("size", "events", "is_known"), [(13, CUT, True), (14, CUT, False), (14, KILL, True)])
def test_no_majority_is_searched_in_a_large_cluster_with_cut_links(size, events, is_known):
    nodes = [f"n{number + 1}" for number in range(size)]
    assert (majorities(events, nodes).until(10 * S) is not None) is is_known


@pytest.mark.parametrize(
    ("events", "name"),
    [
        (KILL, "kill"),
        (KILL[:3], "shape"),
        (with_phase(KILL, "probe", landed=False), "shape"),
        (fault("kill", ["n2"], 5, 20), "shape"),
        (fault("kill", ["n1"], 5, 26), "shape"),
    ],
)
def test_the_fault_before_a_stall_is_the_last_one_that_had_hit_its_nodes(events, name):
    assert majorities(fault("shape", ["n1"], 1, 2) + events).last_healed(25 * S, ["n1"]).name == name


def pause(node, start_s, end_s):
    return fault("pause-process", [node], start_s, end_s)


RESTART = fault("kill", ["n1"], 19, 20)
RECOVERED_S = {
    "no fault": ([], 0),
    "as long as the outage, and elections": (pause("n1", 10, 20), 36),
    "outages that overlap": (pause("n1", 5, 12) + pause("n1", 10, 20), 41),
    "outages apart": (pause("n1", 5, 8) + pause("n1", 10, 20), 36),
    "outages of two nodes": (pause("n2", 5, 12) + pause("n1", 10, 20), 36),
    "still lasts": (pause("n1", 10, 40), 16),
    "not injected": (pause("n1", 10, 40)[:1], 0),
    "comes later": (pause("n1", 30, 40), 0),
    "only a request": (TRANSFER, 0),
    "restart": (RESTART, 50),
    "restart of another node": (fault("kill", ["n2"], 19, 20), 27),
    "later restart": (fault("kill", ["n1"], 30, 31), 0),
    "restart before its last write": (fault("kill", ["n1"], 1, 2), 9),
    "role at once": (RESTART + line("status", 21, node="n1", role="follower"), 28),
    "role later": (RESTART + line("status", 24, node="n1", role="follower"), 30),
    "role in vitals": (RESTART + vitals(24, statuses={"n1": {"role": "follower"}}), 30),
    "role before": (RESTART + line("status", 18, node="n1", role="follower"), 50),
    "role of another node": (RESTART + line("status", 24, node="n2", role="follower"), 50),
}


@pytest.mark.parametrize("case", RECOVERED_S)
def test_earlier_faults_lengthen_the_time_of_a_node(case):
    events, expected_s = RECOVERED_S[case]
    assert majorities(events).recovered_ns(["n1"], 25 * S, {"n1": 4 * S}) // S == expected_s


def test_a_fault_that_ends_just_when_a_stall_begins_counts():
    over_ns = KILL[-1]["time_ns"]
    assert majorities(KILL).last_healed(over_ns, ["n1"]) is not None
    assert [majorities(KILL).recovered_ns(nodes, over_ns, {}) // S for nodes in ([], ["n1"])] == [41, 50]


@pytest.mark.parametrize(("role", "during"), [("follower", []), ("candidate", [DURING]), ("leader", [DURING])])
def test_an_election_that_only_one_voter_can_win_is_owed_only_if_that_voter_ever_stands(role, during):
    election = [
        event | {"value": event["value"] | {"step": "step", "id": 9}} for event in fault("election", ["n3"], 6, 12)
    ]
    events = [*line("status", 1, node="n3", role=role, term=1), *CUT, *election]
    assert periods(sorted(events, key=lambda event: event["time_ns"])) == [BEFORE, *during, AFTER]
