"""One order of all nodes' events that needs no clock, found without holding their traces."""

import tracemalloc
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

import pytest

from capsize.checker.invariants import check_traces
from capsize.trace import causality
from capsize.trace.causality import causal_order
from capsize.trace.events import TraceEvent, parse_trace


def event(node: str, lc: int, ev: str, message: str = "", mono: int = 0) -> TraceEvent:
    (built,) = parse_trace(
        [{"node": node, "inc": 1, "lc": lc, "ev": ev, "mono": mono, "msg": {"id": message} if message else {}}]
    )
    return built


def ordered(traces: Sequence[Sequence[TraceEvent]]) -> list[TraceEvent]:
    return list(causal_order(traces))


def test_a_message_is_sent_before_it_is_received_whatever_the_clocks_say() -> None:
    receiver = [event("n1", 1, "recv", "a", mono=1), event("n1", 2, "commit", mono=2)]
    sender = [event("n2", 1, "send", "a", mono=900)]
    assert [str(item) for item in ordered([receiver, sender])] == [
        "n2 (1.1) send",
        "n1 (1.1) recv",
        "n1 (1.2) commit",
    ]


def test_concurrent_events_come_as_their_clocks_hint() -> None:
    assert [item.node for item in ordered([[event("n1", 1, "x", mono=5)], [event("n2", 1, "x", mono=3)]])] == [
        "n2",
        "n1",
    ]


def test_a_receipt_whose_sending_was_not_recorded_waits_for_nothing() -> None:
    assert len(ordered([[event("n1", 1, "recv", "lost")]])) == 1


def test_a_message_delivered_twice_is_received_twice() -> None:
    receiver = [event("n1", 1, "recv", "a"), event("n1", 2, "recv", "a")]
    assert len(ordered([receiver, [event("n2", 1, "send", "a", mono=9)]])) == 3


def test_traces_that_contradict_each_other_are_ordered_all_the_same() -> None:
    one = [event("n1", 1, "recv", "b"), event("n1", 2, "send", "a")]
    other = [event("n2", 1, "recv", "a"), event("n2", 2, "send", "b")]
    assert len(ordered([one, other])) == 4


@pytest.mark.parametrize("late", [1, 10_000])
def test_late_and_doubled_lines_are_put_in_their_place_however_late_they_are(
    late: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(causality, "LATE", late)
    written = [event("n1", lc, "x") for lc in (1, 4, 5, 5, 2, 3, 4, 6)]
    assert [item.lc for item in ordered([written])] == [1, 2, 3, 4, 4, 5, 5, 6]


def test_a_node_may_have_a_file_for_each_of_its_lives_and_a_file_several_nodes() -> None:
    early, late = [event("n1", 1, "x"), event("n1", 3, "x")], [event("n1", 2, "x"), event("n2", 1, "x", mono=1)]
    assert [str(item) for item in ordered([early, late])] == ["n1 (1.1) x", "n1 (1.2) x", "n1 (1.3) x", "n2 (1.1) x"]


@dataclass
class Heartbeats:
    """What one of two nodes writes while its leader sends heartbeats, made anew each time that it is read."""

    node: str
    count: int

    def __iter__(self) -> Iterator[TraceEvent]:
        return parse_trace(self._lines())

    def _lines(self) -> Iterator[dict[str, object]]:
        yield {"node": self.node, "inc": 1, "lc": 1, "ev": "recover", "st": {"term": 1, "cfg": ["n1", "n2"]}}
        for number in range(self.count):
            for place, (sender, other, kind) in enumerate((("n1", "n2", "AE"), ("n2", "n1", "AER"))):
                message = {"id": f"{sender}.{number}", "type": kind, "from": sender, "to": other, "term": 1}
                ev = "send" if sender == self.node else "recv"
                when = 4 * number + 2 * place + (ev == "recv") + 1
                yield {
                    "node": self.node,
                    "inc": 1,
                    "lc": 2 * number + place + 2,
                    "ev": ev,
                    "mono": when,
                    "msg": message,
                }


@pytest.mark.slow
def test_memory_does_not_grow_with_the_length_of_the_traces(monkeypatch: pytest.MonkeyPatch) -> None:
    """Some bytes a message stay, and up to LATE places in the order; an event held would take a thousand."""
    monkeypatch.setattr(causality, "LATE", 100)
    peaks: list[int] = []
    for count in (10, 500, 2_500):  # the first time something is loaded, too
        tracemalloc.start()
        verdict = check_traces([Heartbeats("n1", count), Heartbeats("n2", count)])
        peaks.append(tracemalloc.get_traced_memory()[1])
        tracemalloc.stop()
        assert verdict.figures["events"] == 4 * count + 2
    assert peaks[2] - peaks[1] < 8_000 * 50
