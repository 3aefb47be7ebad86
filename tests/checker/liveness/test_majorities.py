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
    "asks for pre-votes": (RESTART + line("status", 24, node="n1", role="pre-candidate"), 30),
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


def says(node, at_s, role="follower", **more):
    return line("status", at_s, node=node, role=role, **more)


N1_LEADS = says("n1", 1, "leader") + line("leader", 1, leader="n1") + says("n2", 1) + says("n3", 1)
N3_STOOD = says("n3", 0.5, "candidate")
N2_CUT_FIRST = fault("partition", ["n2"], 4.5, 20, dropped={"n1": ["n2"], "n2": ["n1"]})
N2_DOWN_FIRST = fault("kill", ["n2"], 4.5, 5.5)
N3_TOLD = fault("transfer-leader", ["n3"], 0.1, 0.2) + says("n3", 0.5, "leader")
N3_LONGER = says("n2", 6, last_index=7) + says("n3", 6, last_index=8)
N2_LOSES = says("n2", 7, "candidate")
IS_OWED = {
    "the logs may be equal": (CUT, True),
    "only n3 heard the leader last": (N2_CUT_FIRST + CUT, False),
    "and the leader is dead": (N2_CUT_FIRST + KILL, False),
    "n2 was down at that time": (N2_DOWN_FIRST + CUT, False),
    "n3 has stood before": (N3_STOOD + N2_CUT_FIRST + CUT, True),
    "n3 has only obeyed a transfer": (N3_TOLD + N2_CUT_FIRST + CUT, False),
    "n3 stands now": (N2_CUT_FIRST + CUT + says("n3", 9, "pre-candidate"), True),
    "n2 leads": (N2_CUT_FIRST + CUT + says("n2", 9, "leader"), True),
    "the old leader still reaches n3": (N2_CUT_FIRST, True),
    "the log of n3 is longer": (CUT + N3_LONGER, False),
    "it is longer, but n3 has stood": (N3_STOOD + CUT + N3_LONGER, True),
    "it is as long": (CUT + says("n2", 6, "candidate", last_index=8) + says("n3", 6, last_index=8), True),
    "n2 loses, and no index says why": (CUT + N2_LOSES, False),
    "both lose": (CUT + N2_LOSES + says("n3", 7, "candidate"), True),
}


@pytest.mark.parametrize("case", IS_OWED)
def test_no_leader_is_owed_if_only_a_voter_that_never_stands_can_win(case):
    events, is_owed = IS_OWED[case]
    events = sorted(N1_LEADS + events, key=lambda event: event["time_ns"])
    assert (majorities(events).until(15 * S) is not None) is is_owed


def test_a_majority_that_does_not_need_the_passive_voter_owes_a_leader():
    dropped = {"n1": ["n2", "n4", "n5"], "n2": ["n1"], "n4": ["n1"], "n5": ["n1"]}
    events = N1_LEADS + fault("partition", ["n1"], 4, 20, dropped=dropped) + KILL
    assert majorities(sorted(events, key=lambda event: event["time_ns"]), FIVE).until(15 * S) is not None
