"""Which nodes must serve while the members change."""

import itertools

import pytest
from hypothesis import given
from hypothesis import strategies as st
from service_events import NODES, S, fault, history_of, judged, line, outcome, probes, vitals, writes

from capsize.checker.liveness.limits import Limits
from capsize.checker.liveness.majorities import Majorities
from capsize.history.cluster.timeline import Timeline

FOUR = (*NODES, "n4")


def change(node, start_s, *, removed_s=None, adding_s=None, index=None):
    """Return a removal that is never undone."""
    events = fault("remove-member", [node], start_s, 99, index=index)[:3]
    for stage, at_s in {"removing": start_s + 0.005, "removed": removed_s, "adding": adding_s}.items():
        events += [] if at_s is None else line("member", at_s, node=node, change=stage)
    return events


def applied(nodes, index, at_s):
    return [line("status", at_s, node=node, applied_index=index)[0] for node in nodes]


def majority(events, nodes=NODES):
    period = Majorities(Timeline.of(history_of(events)), nodes, Limits()).until(20 * S)
    return None if period is None else "".join(node[1] for node in period.majority)


def kill(node):
    return fault("kill", [node], 10 + int(node[1]), 99)[:3]


N3_LEFT = change("n3", 1, removed_s=2)
N4_LEFT = change("n4", 1, removed_s=2, index=7)
CASES = {
    "requested": (change("n3", 1), NODES, "123"),
    "requested for a dead node": (change("n3", 1) + kill("n3"), NODES, "12"),
    "requested, and another one is dead": (change("n3", 1) + kill("n1"), NODES, None),
    "confirmed": (N3_LEFT, NODES, "12"),
    "confirmed, and another one is dead": (N3_LEFT + kill("n1"), NODES, None),
    "a second one follows": (N3_LEFT + change("n1", 3), NODES, "12"),
    "a second one overlaps a dead one": (change("n3", 1) + change("n1", 3) + kill("n3"), NODES, None),
    "the second one has exited": (N3_LEFT + change("n1", 3) + vitals(5, down=["n1"]), NODES, None),
    "the second one runs again": (N3_LEFT + change("n1", 3) + vitals(5, down=["n1"]) + vitals(6), NODES, "12"),
    "a new member may lead": (change("n3", 1, removed_s=2, adding_s=3), NODES, "123"),
    "a new member is needed": (change("n3", 1, removed_s=2, adding_s=3) + kill("n1"), NODES, None),
    "the voters may not know": (N4_LEFT + applied(NODES, 6, 3) + kill("n1"), FOUR, None),
    "one voter knows": (N4_LEFT + applied(["n2"], 7, 3) + kill("n1"), FOUR, None),
    "the voters know": (N4_LEFT + applied(NODES, 7, 3) + kill("n1"), FOUR, "23"),
    "the system moves votes": (N3_LEFT + line("voters", 0, moves_votes=True), NODES, None),
    "its stages were not recorded": (fault("remove-member", ["n3"], 1, 99)[:3], NODES, None),
}


@pytest.mark.parametrize("case", CASES)
def test_a_majority_must_hold_in_every_configuration_that_is_possible(case):
    events, nodes, expected = CASES[case]
    assert majority(events, nodes) == expected


@given(st.lists(st.booleans(), max_size=3), st.sets(st.sampled_from(FOUR), max_size=2))
def test_a_majority_can_elect_a_leader_whichever_changes_are_in_whichever_log(confirmations, dead):
    """The judge tries every log: it has each confirmed change, and any of the others. A node may use any prefix."""
    changes = list(zip(FOUR, confirmations, strict=False))
    events = [event for node in dead for event in kill(node)]
    for at_s, (node, is_confirmed) in enumerate(changes, start=1):
        events += change(node, at_s, removed_s=at_s + 0.5 if is_confirmed else None)
    working = {f"n{digit}" for digit in majority(events, FOUR) or ""}
    can_elect = []
    for is_logged in itertools.product(*([True] if is_confirmed else [True, False] for _, is_confirmed in changes)):
        log = [node for (node, _), has in zip(changes, is_logged, strict=True) if has]
        for voters in (set(FOUR) - set(log[:length]) for length in range(len(log) + 1)):
            usable = voters - dead - {node for node, is_confirmed in changes if is_confirmed}
            can_elect.append(2 * len(usable) > len(voters))
            assert not working or 2 * len(voters & working) > len(voters)
    assert bool(working) == all(can_elect)


@pytest.mark.parametrize(("serves", "expected"), [((), "majority-stalled n1 n2"), (("n1",), "valid")])
def test_only_the_cluster_as_a_whole_must_serve_during_a_change(serves, expected):
    silent = [node for node in ("n1", "n2") if node not in serves]
    load = writes(NODES, 0, 3) + writes(serves, 3, 30) + probes(silent, 5, 29)
    assert outcome(judged(N3_LEFT, load, vitals(8, 12))) == expected
