"""Clocks of several hosts, put on one by what went between them."""

from collections.abc import Mapping

import hypothesis.strategies as st
from hypothesis import given

from capsize.trace.clocks.offsets import ClockOffset, OneWayDelays, on_one_clock, one_way_delays
from capsize.trace.events import NodeState, TraceEvent

MS = 1_000_000
AHEAD = {"n1": 0, "n2": 10**15, "n3": -(10**14)}


def exchanged(ahead: Mapping[str, int], *messages: tuple[str, str, int, int]) -> list[TraceEvent]:
    """Return the events of messages (from, to, when it left, how long it took), each on its own host's clock."""
    events: list[TraceEvent] = []
    for number, (one, other, at_ns, took_ns) in enumerate(messages):
        for node, ev, when in ((one, "send", at_ns), (other, "recv", at_ns + took_ns)):
            told = {"id": f"m{number}"}
            events.append(TraceEvent(node, 1, number, ev, NodeState(), told, (), None, {}, when + 1 + ahead[node], 0))
    return events


BOTH_WAYS = [("n1", "n2", 0, MS), ("n2", "n1", 5 * MS, MS), ("n2", "n3", 6 * MS, 2 * MS), ("n3", "n2", 9 * MS, 2 * MS)]


def test_hosts_are_placed_by_messages_both_ways_also_through_another_host() -> None:
    offsets = one_way_delays(exchanged(AHEAD, *BOTH_WAYS)).offsets()
    assert offsets == {
        "n1": ClockOffset(0, 0),
        "n2": ClockOffset(-AHEAD["n2"], MS),
        "n3": ClockOffset(-AHEAD["n3"], 3 * MS),
    }


def test_a_host_that_was_only_spoken_to_is_not_placed() -> None:
    events = exchanged(AHEAD, ("n1", "n2", 0, MS), ("n1", "n3", 0, MS), ("n3", "n1", 2 * MS, MS))
    offsets = one_way_delays(events).offsets()
    assert set(offsets) == {"n1", "n3"}
    assert {event.node for event in on_one_clock(events, offsets)} == {"n1", "n3"}


def test_nodes_of_one_host_agree_and_those_of_several_do_not() -> None:
    assert not one_way_delays(exchanged(dict.fromkeys(AHEAD, 7), *BOTH_WAYS)).disagree
    assert one_way_delays(exchanged(AHEAD, *BOTH_WAYS)).disagree


def test_a_clock_that_jumped_places_nothing() -> None:
    delays = OneWayDelays()
    delays.send("n1", "a", 0)
    delays.recv("n2", "a", MS)
    delays.send("n2", "b", 10**13)  # its host was booted: its clock began again
    delays.recv("n1", "b", 2 * MS)
    assert set(delays.offsets()) == {"n1"}


@given(
    st.lists(
        st.tuples(st.sampled_from(sorted(AHEAD)), st.sampled_from(sorted(AHEAD)), st.integers(0, 10**9),
                  st.integers(1, 10**8)), max_size=30,
    ),
    st.lists(st.integers(-(10**15), 10**15), min_size=3, max_size=3),
)  # fmt: skip
def test_no_host_is_further_off_than_is_said(messages: list[tuple[str, str, int, int]], ahead: list[int]) -> None:
    clocks = dict(zip(sorted(AHEAD), ahead, strict=True))
    delays = one_way_delays(exchanged(clocks, *messages))
    reference = next(iter(delays.nodes), "")
    for node, offset in delays.offsets().items():
        assert abs(offset.ns - (clocks[reference] - clocks[node])) <= offset.slack_ns + 2  # halves are rounded
