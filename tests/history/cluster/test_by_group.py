"""Polls and durability are checked for each Raft group, and reports show one of them."""

import pytest
from service_events import S, fault, history_of, line, writes

from capsize.checker.cluster.durability import Synced, check_durability
from capsize.checker.cluster.polled_status import check_polls
from capsize.history.cluster.by_group import by_group, focused, with_group_of_key
from capsize.history.cluster.timeline import Timeline
from capsize.history.verdict import Anomaly


def voters(at_s, node="n3", **groups):
    return line("groups", at_s, node=node, groups={name: of and {"voters": of.split()} for name, of in groups.items()})


LAYOUT = voters(0, g1="n1 n2 n3", g2="n3 n4 n5")
IN_G1 = line("key-group", 0.1, key=1, name="g1")
MOVED = line("key-group", 9, key=1, name="g2")


def reports(node, group, role, term, start_s):
    """Return equal answers over three seconds."""
    same = {"node": node, "group": group, "role": role, "term": term}
    return [line("status", start_s + n, **same, seen=n + 1, call_ns=(start_s + n) * S)[0] for n in range(4)]


def polled(*parts):
    return check_polls(history_of(LAYOUT, IN_G1, writes(["n1", "n3"], 0, 20), *parts))


def test_two_leaders_of_one_term_are_wrong_only_in_the_same_group():
    first = reports("n1", "g1", "leader", 2, 1)
    assert polled(first, reports("n3", "g2", "leader", 2, 1)).valid is True
    (anomaly,) = polled(first, reports("n3", "g1", "leader", 2, 1)).anomalies
    assert (anomaly.name, anomaly.details["group"]) == ("two-leaders-in-a-term", "g1")


def test_writes_to_another_group_do_not_confirm_a_leader():
    assert polled(reports("n1", "g2", "leader", 2, 1), reports("n3", "g2", "leader", 2, 1)).valid == "unknown"


@pytest.mark.parametrize(
    ("between", "is_valid"),
    [
        ([], False),
        (voters(7, "n1", g1=None), True),
        (voters(0.5, "n1", g1=None) + voters(7, "n2", g1=None) + voters(15, "n1", g1=None), False),
        (voters(7, "n1", g1=None) + fault("kill", ["n1"], 5, 6), False),
        (voters(6, g1="n2 n3 n4") + voters(8, g1="n1 n2 n3") + fault("kill", ["n1"], 5, 9), True),
        (voters(6, g1="n1 n3 n4"), False),
    ],
)
def test_a_replica_forgets_its_term_only_if_its_group_had_left_the_node(between, is_valid):
    assert (
        polled(reports("n1", "g1", "leader", 5, 1), between, reports("n1", "g1", "follower", 1, 10)).valid is is_valid
    )


@pytest.mark.parametrize(
    ("synced", "lines", "is_early"),
    [
        ("n1 n2", IN_G1, False),
        ("n3 n4 n5", IN_G1, True),
        ("n4 n5", [], False),
        ("n1 n4", [], True),
        ("n4 n5", IN_G1 + MOVED, False),
        ("n4 n5", line("key-group", 0.1, key=1, name="never-reported"), False),
        ("n1 n4", IN_G1 + voters(3, g1="n1 n3 n4"), False),
        ("n1 n4", IN_G1 + voters(9, g1="n1 n3 n4"), True),
        ("n1 n2", IN_G1 + voters(1, g1="n1 n3 n4"), True),
        ("n1 n2", IN_G1 + voters(1, g1="n1 n2 n3 n4"), True),
        ("n1 n4", line("key-group", 2.1, key=1, name="g3") + voters(9, g3="n1 n4 n5"), False),
    ],
)
def test_a_write_must_be_on_most_disks_of_its_own_group(synced, lines, is_early):
    fsync = [(2 * S + 500, 2 * S + 100)]
    disks = {f"n{number}": Synced.of(fsync if f"n{number}" in synced else []) for number in range(1, 6)}
    verdict = check_durability(history_of(LAYOUT, lines, writes(["n1"], 2, 3)[:2]), disks, promised=True)
    assert bool(verdict.anomalies) is is_early


def test_a_report_shows_the_group_that_held_the_key_of_its_anomaly():
    leaders = line("leader", 1, group="g1", leader="n1") + line("leader", 1, group="g2", leader="n5")
    history = history_of(LAYOUT, IN_G1, MOVED, leaders, writes(["n1"], 0, 20))

    def shown(*anomalies):
        view = focused(history, [with_group_of_key(anomaly, history) for anomaly in anomalies])
        assert len(view) == len(history)
        return [leader.node for leader in Timeline.of(view).leaders]

    assert shown(Anomaly("stale-read", (), (history[0],), key=1)) == ["n1"]
    assert shown(Anomaly("stale-read", (), (history[-1],), key=1)) == shown() == ["n5"]
    assert shown(Anomaly("stale-read", (), key=7)) == []


def test_a_group_keeps_its_last_named_voters_while_no_node_names_any():
    changes = voters(2, g1="n2 n3 n4") + voters(4, g1="n3 n4 n5") + voters(6, g1=None)
    groups = Timeline(LAYOUT + changes).groups
    assert groups.voter_sets("g1", 9 * S, 9 * S) == {frozenset({"n3", "n4", "n5"})}
    assert len(groups.voter_sets("g1", 3 * S, 4 * S)) == 2
    assert groups.was_dropped("g1", "n3", 6 * S, 6 * S)


def test_each_operation_belongs_to_the_group_that_had_its_key_at_the_call():
    load = writes(["n1"], 8, 11)
    moved, unknown = MOVED[0] | {"time_ns": 9 * S + 1}, line("key-group", 10.2, key=1, name=None)
    history = history_of(LAYOUT, IN_G1, [moved], unknown, load)
    assert [(part.group, len(part)) for part in by_group(history)] == [(None, 6), ("g1", 2), ("g2", 3)]
    groups = Timeline.of(history).groups
    assert [groups.group_of(1, op.call_ns) for op in history] == ["g1", "g1", "g2", "g2", "g2", None]


def test_a_run_without_groups_stays_as_it_is_and_one_group_is_always_shown():
    anomaly, plain = Anomaly("stale-read", (), key=1), history_of(writes(["n1"], 0, 1))
    assert with_group_of_key(anomaly, plain) == anomaly
    assert focused(plain, [anomaly]) is plain
    assert focused(history_of(voters(0, g1="n1")), [anomaly]).group == "g1"
