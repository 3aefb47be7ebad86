"""Trace files: deltas carried forward, cut files, and an order that needs no clock."""

import json
from typing import Any

import pytest

from capsize.errors import HistoryError
from capsize.trace.events import Entry, parse_trace

FIRST = {"v": 1, "node": "n1", "inc": 1, "lc": 1, "ev": "recover", "st": {"term": 3, "vote": None, "last": [4, 2]}}


def line(**fields: Any) -> str:
    return json.dumps({"v": 1, "node": "n1", "inc": 1, "lc": 2, "ev": "x", **fields}) + "\n"


def test_state_that_did_not_change_is_carried_forward() -> None:
    _, event = parse_trace([json.dumps(FIRST) + "\n", line(st={"term": 4, "vote": "n2"})])
    assert (event.state.term, event.state.vote, event.state.last) == (4, "n2", (4, 2))


def test_an_event_without_changes_shares_its_predecessors_state() -> None:
    first, second = parse_trace([json.dumps(FIRST) + "\n", line()])
    assert first.state is second.state


def test_a_new_boot_begins_with_nothing_carried_over() -> None:
    _, event = parse_trace([json.dumps(FIRST) + "\n", line(inc=2, st={"term": 3})])
    assert event.state.last is None


def test_a_line_that_comes_again_changes_nothing() -> None:
    """Neither the state that later lines build on, nor, from an earlier life, the one it is in now."""
    old, new = line(lc=2, st={"term": 4}), line(lc=3, st={"term": 5})
    *_, event = parse_trace([json.dumps(FIRST), old, new, old, line(lc=4)])
    assert (event.state.term, event.state.last) == (5, (4, 2))
    *_, event = parse_trace([old, line(inc=2, lc=1, st={"term": 6}), old, line(inc=2, lc=2)])
    assert event.state.term == 6


def test_keys_of_a_later_version_are_left_aside() -> None:
    (event,) = parse_trace([line(st={"term": 3, "mood": "calm"})])
    assert event.state.term == 3


def test_entries_come_with_their_request() -> None:
    (event,) = parse_trace([line(e=[{"i": 7, "t": 3, "h": "ab", "k": "cmd", "cid": "c1", "seq": 2}])])
    assert event.entries() == [Entry(7, 3, "ab", "cmd", "c1", 2)]


def test_a_last_line_cut_by_the_nodes_death_is_left_out() -> None:
    assert len(list(parse_trace([json.dumps(FIRST) + "\n", '{"v":1,"node":"n1","in']))) == 1


def test_a_broken_line_in_the_middle_is_an_error_with_its_place() -> None:
    with pytest.raises(HistoryError, match=r"n1/trace.jsonl:2: not a trace event"):
        list(parse_trace([json.dumps(FIRST) + "\n", "[]\n", line()], name="n1/trace.jsonl"))


def test_several_events_of_a_line_are_numbered_on_and_share_what_stands_beside_them() -> None:
    events = [{"ev": "recv", "st": {"term": 9}}, {"ev": "apply", "e": [{"i": 1, "t": 9}], "h": "ab"}, {"ev": "send"}]
    told = list(parse_trace([json.dumps(FIRST), line(lc=4, mono=7, evs=events)]))
    assert [(item.lc, item.ev, item.state.term) for item in told] == [
        (1, "recover", 3), (4, "recv", 9), (5, "apply", 9), (6, "send", 9),
    ]  # fmt: skip
    assert {item.mono for item in told[1:]} == {7}


def test_an_event_of_a_line_may_have_its_own_number_and_time() -> None:
    own = {"ev": "send", "lc": 9, "mono": 8, "st": {"commit": 2}}
    _, first, second = parse_trace([json.dumps(FIRST), line(lc=4, mono=7, evs=[{"ev": "recv"}, own])])
    assert [(item.lc, item.mono, item.state.commit) for item in (first, second)] == [(4, 7, None), (9, 8, 2)]


@pytest.mark.parametrize("inside", [7, "abc", [7], [["ev"]], {"ev": "send"}, [{"no": "event"}]])
def test_what_are_no_events_is_an_error_with_its_place(inside: Any) -> None:
    with pytest.raises(HistoryError, match=r"trace:2: not a trace event"):
        list(parse_trace([json.dumps(FIRST), json.dumps({"node": "n1", "inc": 1, "evs": inside}) + "\n"]))


def test_an_event_survives_the_way_to_json_and_back() -> None:
    (event,) = parse_trace([json.dumps(FIRST) + "\n"])
    (again,) = parse_trace([event.to_json()])
    assert again == event
