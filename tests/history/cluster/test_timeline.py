"""What the nemesis lines of a history say about faults, also if they are damaged."""

from itertools import product
from typing import Any

import pytest
from nemesis_lines import S, line

from capsize.history.cluster.node_status import proven_roles
from capsize.history.cluster.timeline import Timeline


def tried(*phases: tuple[str, dict[str, Any]]) -> Timeline:
    values = ({"id": 1, "phase": phase, "targets": ["n1"]} | more for phase, more in phases)
    return Timeline({"time_ns": at, "f": "kill", "value": value} for at, value in enumerate(values))


def test_a_fault_may_have_effects_on_the_targets_of_all_tries_but_lands_on_the_last() -> None:
    first, probes = ("intend", {"targets": ["n2"]}), [("probe", {"landed": True}), ("heal-probe", {"landed": False})]
    timeline = tried(first, ("intend", {}), ("inject", {}), probes[0], ("heal", {}), probes[1])
    assert [(fault.targets, fault.start_ns, fault.end_ns) for fault in timeline.landed()] == [(("n1",), 1, 4)]
    assert [(fault.targets, fault.start_ns, fault.end_ns) for fault in timeline.intended()] == [(("n2", "n1"), 0, 5)]
    assert (timeline.faults["1"].landed, timeline.faults["1"].healed) == (True, False)
    assert tried(("skip", {})).intended() == []


def test_a_fault_starts_when_its_injection_begins_but_at_a_failpoint_when_that_is_reached() -> None:
    rest = ("inject", {}), ("probe", {"landed": True})
    assert tried(("intend", {}), *rest).landed()[0].start_ns == 0
    assert tried(("intend", {"detail": {"armed": "after_append"}}), *rest).landed()[0].start_ns == 1


def test_a_damaged_field_loses_no_other_fault() -> None:
    whole = {"time_ns": 1, "f": "kill", "value": {"id": 7, "phase": "probe", "landed": True}}
    fields = ("id", "phase", "targets", "does", "fault", "detail", "node", "role", "term", "leader", "call_ns")
    odd: list[Any] = [None, 1.5, "x", [[]], {"a": {}}]
    for word, name, wrong in product(("kill", "status", "leader", "phase"), fields, odd):
        value = ({"phase": "skip"} if word == "kill" else {"node": "n1"}) | {name: wrong}
        timeline = Timeline([{"f": word, "value": wrong}, {"time_ns": wrong, "f": word, "value": value}, whole])
        assert [fault.start_ns for fault in timeline.landed()] == [1]
        assert timeline.intended()[-1].start_ns == 1
        assert not any(proven_roles(timeline.statuses).values())


@pytest.mark.parametrize(
    ("phases", "landed", "skipped"),
    [
        ([("inject", {})], None, ""),
        ([("inject", {"landed": True})], True, ""),
        ([("probe", {})], False, ""),
        ([("heal-probe", {"landed": True})], None, ""),
        ([("skip", {})], None, "no target"),
        ([("skip", {"detail": {"reason": "no leader"}})], None, "no leader"),
        ([("probe", {"landed": True}), ("skip", {})], True, ""),
    ],
)
def test_a_fault_lands_only_by_its_probe_or_its_injection(phases, landed, skipped):
    fault = tried(*phases).faults["1"]
    assert (fault.landed, fault.skipped) == (landed, skipped)


def test_a_fault_that_another_tool_recorded_counts_without_a_probe_and_may_do_anything():
    (fault,) = tried(("inject", {"proof": "recorded"}), ("heal", {})).landed()
    assert (fault.proven, fault.facts.state, fault.facts.does) == (False, None, None)
    assert tried(("inject", {})).landed() == []


def test_a_failpoint_that_was_never_reached_starts_with_its_last_intent():
    assert tried(("intend", {}), ("intend", {"detail": {"armed": "x"}})).faults["1"].start_ns == 1
    assert tried(("intend", {"detail": "armed"}), ("inject", {})).faults["1"].start_ns == 0


def test_the_leader_is_that_of_the_last_line():
    lines = [line(1, "leader", leader="n1", term=2), line(2, "leader", leader=None)]
    leaders = [Timeline(lines[:count]).leader for count in range(3)]
    assert leaders == [(0, None, None), (S, "n1", 2), (2 * S, None, None)]


def test_lines_count_only_for_their_own_kind_and_node():
    lines = [line(1, "crash", node="n1"), line(2, "crash", node="n2"), line(3, "status"), line(4, "nemesis")]
    timeline = Timeline([*lines, {"f": "crash", "value": {"node": "n1"}}])
    assert (timeline.crashes_ns("n1"), timeline.statuses, timeline.errors) == ([S, 4 * S], [], [])
