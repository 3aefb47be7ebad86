"""The diagram of messages, from small traces: its rows, arrows, walls, and what it says that each node knew."""

import json
import re
from pathlib import Path
from typing import Any

import pytest

from capsize.history.columns import History
from capsize.history.operation import Operation
from capsize.report.html.sequence.selection import Traces, around_operations, before_a_violation
from capsize.report.html.sequence.stepping import as_attribute, logs_key, step_data
from capsize.report.html.sequence.steps import Diagram, in_order, sentence
from capsize.report.html.sequence.svg import as_svg, walls_of
from capsize.trace.marks import Mark
from capsize.trace.replay import LATEST
from capsize.trace.requests import Request, request_ids

MS = 1_000_000
Line = dict[str, Any]


def traces(folder: Path, faults: tuple[Line, ...] = (), **nodes: list[Line]) -> Traces:
    """Return the traces with these events; `at` is their time in ms."""
    for node, events in nodes.items():
        lines = [
            {"node": node, "inc": 1, "lc": n, "mono": event["at"] * MS, **event} for n, event in enumerate(events, 1)
        ]
        (folder / node).write_text("".join(json.dumps(line) + "\n" for line in lines))
    history = History.of([])
    history.faults = faults
    return Traces({node: [folder / node] for node in nodes}, 0, {}, history)


def entry(index: int, name: str, to: str = "n2", **more: Any) -> Line:
    return {"type": "AE", "id": name, "from": "n1", "to": to, "term": 1, "prev": [index - 1, 1], "n": 1, **more}


def send(at: int, message: Line) -> Line:
    return {"at": at, "ev": "send", "msg": message}


def recv(at: int, message: Line) -> Line:
    return {"at": at, "ev": "recv", "msg": message}


def append(at: int, index: int, term: int = 1, digest: str = "x") -> Line:
    return {"at": at, "ev": "append", "e": [{"i": index, "t": term, "h": digest}], "st": {"last": [index, term]}}


def write(call: int = 9, ret: int = 20, node: str = "n1", *, wrong: bool = False) -> list[Request]:
    meta = {"log_index": 5, "term": 1}
    return [Request("#7", Operation(1, "write", "k", 3, call * MS, ret * MS, "ok", None, 0, 1, node, meta=meta), wrong)]


def told(diagram: Diagram | None) -> list[str]:
    assert diagram is not None
    return [sentence(diagram.steps, number) for number in range(len(diagram.steps))]


def states(diagram: Diagram, number: int) -> dict[str, tuple[Any, ...]]:
    data = step_data(diagram)
    return {node: data["parts"][place] for node, place in zip(diagram.nodes, data["steps"][number][4:], strict=True)}


def test_a_turn_is_one_row_with_an_arrow_for_what_arrived_and_a_cross_for_what_did_not(tmp_path: Path) -> None:
    a, b = entry(5, "a"), entry(5, "b", "n3")
    recorded = traces(tmp_path, n1=[append(10, 5), send(10, a), send(10, b)], n2=[recv(15, a), append(15, 5)], n3=[])
    diagram = around_operations(recorded, write(wrong=True))
    assert told(diagram) == [
        "n1: #7 is called: write k 3.",
        "n1 appends 5; sends “AppendEntries 5” to n2 and n3 (arrives after 5.0 ms at n2; no arrival recorded at n3).",
        "n2 receives “AppendEntries 5” from n1; appends 5.",
        "n1: #7 returns ok.",
    ]
    svg = as_svg(diagram, "x")
    assert (svg.count("marker-end"), svg.count("✗"), svg.count('"row wrong" data-step="4"')) == (1, 1, 1)


def test_a_message_that_arrives_long_after_the_anomaly_is_not_called_lost(tmp_path: Path) -> None:
    recorded = traces(tmp_path, n1=[send(10, entry(5, "a"))], n2=[recv(770, entry(5, "a"))])
    svg = as_svg(around_operations(recorded, write()), "x")
    assert "AppendEntries 5 (takes 760.0 ms)" in svg
    assert "✗" not in svg


def test_the_arrow_of_a_doubled_message_ends_at_its_effect(tmp_path: Path) -> None:
    a = entry(5, "a")
    diagram = around_operations(
        traces(tmp_path, n1=[send(11, a)], n2=[recv(12, a), append(12, 5), recv(15, a)]), write()
    )
    assert told(diagram)[2:4] == [
        "n2 receives “AppendEntries 5” from n1; appends 5.", "n2 receives “AppendEntries 5” from n1 again.",
    ]  # fmt: skip
    assert [flight.lands for flight in diagram.steps[1].flights] == [2, 3]


def test_the_old_message_that_caused_a_violation_is_drawn_from_its_sending_with_its_term(tmp_path: Path) -> None:
    old, commit = entry(5, "a"), {"at": 5000, "ev": "commit", "st": {"commit": 5}}
    later = {"at": 5000, "ev": "become_leader", "st": {"term": 9}}
    start = {"at": 0, "ev": "recover", "st": {"term": 3, "role": "F"}}
    recorded = traces(tmp_path, n1=[send(10, old)], n2=[start, recv(5000, old), commit, later])
    diagram = before_a_violation(recorded, [{"node": "n2", "inc": 1, "lc": 3, "mono": 5000 * MS, **commit}])
    assert told(diagram) == [
        "n1 sends “AppendEntries 5, term 1” to n2 (arrives after 5.0 s).",
        "n2 receives “AppendEntries 5, term 1” from n1.",
        "n2 commits up to 5.",
    ]
    assert [step.offending for step in diagram.steps] == [False, False, True]
    assert states(diagram, 2)["n2"][1:5] == ("follower", 3, "", 5), "not the term that it had later in that instant"


def test_a_forwarded_request_is_an_arrow_with_the_number_of_its_operation(tmp_path: Path) -> None:
    there = {"type": "FW", "id": "f", "from": "n2", "to": "n1", "rid": "r"}
    back = {"type": "FWR", "id": "g", "from": "n1", "to": "n2", "rid": "r", "ok": True}
    submit = {"at": 10, "ev": "client_submit", "x": {"rid": "r", "f": "write", "key": "k", "value": 3}}
    reply = {"at": 18, "ev": "client_reply", "x": {"rid": "r", "outcome": "ok", "index": 5}}
    recorded = traces(
        tmp_path, n1=[recv(12, there), send(15, back)], n2=[submit, send(10, there), recv(18, back), reply]
    )
    assert told(around_operations(recorded, write(node="n2"))) == [
        "n2 receives #7: write k 3; sends “forwarded #7” to n1 (arrives after 2.0 ms).",
        "n1 sends “answer to #7: ok” to n2 (arrives after 3.0 ms).",
        "n2: #7 returns ok.",
    ]


def test_a_request_gets_no_number_if_another_one_fits_as_well(tmp_path: Path) -> None:
    submits = [{"at": 10, "ev": "client_submit", "x": {"rid": rid, "f": "write", "key": "k"}} for rid in "rs"]
    replies = [{"at": 18, "ev": "client_reply", "x": {"rid": rid, "outcome": "ok", "index": 5}} for rid in "rs"]
    assert request_ids(write(), traces(tmp_path, n1=[*submits, *replies]).between(0, 30 * MS)) == {}


def test_a_long_exchange_is_cut_to_what_matters_most(tmp_path: Path) -> None:
    diagram = around_operations(traces(tmp_path, n1=[append(10 + k, 5) for k in range(200)]), write(ret=300))
    assert len(diagram.steps) == 20
    assert sum(mark.kind == "client" for mark in diagram.marks) == 2


def test_of_one_instant_causes_stand_above_what_they_allowed() -> None:
    """A node stamps all that it did in one turn alike; two nodes may even share the instant."""
    commit = Mark(5, "n2", "commit", "commits up to 1", order=(1, 9))
    early, late = (Mark(5, "n2", "recv", "has up to 1", name, order=(1, lc)) for name, lc in (("n4.7", 7), ("n5.7", 8)))
    sent = Mark(5, "n5", "send", "has up to 1", "n5.7", "n2", order=(1, 3))
    before = Mark(4, "n4", "send", "has up to 1", "n4.7", "n2", order=(1, 3))
    assert in_order([commit, sent, before, late, early]) == [before, early, sent, late, commit]


# -- walls and outages -------------------------------------------------------------------------------------------------


def both(*pairs: str) -> frozenset[tuple[str, str]]:
    return frozenset(link for a, b in pairs for link in ((a, b), (b, a)))


@pytest.mark.parametrize(
    ("cut", "walls"),
    [
        (both("ac", "ad", "bc", "bd"), {2: "whole"}),
        (frozenset({("d", "a"), ("d", "b"), ("d", "c")}), {3: "leftwards"}),
        (both("ba", "bc", "bd"), {1: "partly", 2: "partly"}),
        (both("ab", "ac", "ad", "cd"), {1: "whole", 3: "partly"}),
    ],
)
def test_a_wall_claims_no_more_than_is_cut(cut: frozenset[tuple[str, str]], walls: dict[int, str]) -> None:
    assert walls_of(["a", "b", "c", "d"], cut) == walls


def fault(word: str, start: int, end: int, target: str, seen: Line) -> tuple[Line, ...]:
    """Return the lines of a fault on real nodes."""
    line = {"id": word, "fault": {"fault": word}, "targets": [target]}
    phases = ((start, "inject", {}), (start, "probe", {"landed": True, "detail": seen}), (end, "heal", {}))
    return tuple({"time_ns": at * MS, "f": word, "value": {**line, "phase": name, **more}} for at, name, more in phases)


def test_the_sides_of_a_real_partition_stand_together_and_a_message_ends_at_the_wall(tmp_path: Path) -> None:
    cut = fault("partition", 10, 15, "n2", {"dropped": {"n2": ["n1", "n3"], "n1": ["n2"], "n3": ["n2"]}})
    diagram = around_operations(traces(tmp_path, cut, n1=[send(12, entry(5, "a"))], n2=[], n3=[]), write())
    assert diagram.nodes == ["n1", "n3", "n2"]
    assert told(diagram)[1::2] == ["n2 is cut off from n1 and n3.", "all links work again."]
    svg = as_svg(diagram, "x")
    assert re.search(r'x1="([\d.%]+)"[^>]*"wall whole"', svg)[1] == re.search(r'x="([\d.%]+)"[^>]*"cross"', svg)[1]


def test_a_real_node_is_down_until_its_trace_goes_on_although_the_heal_is_recorded_later(tmp_path: Path) -> None:
    kill = fault("kill", 10, 19, "n2", {"n2": {"alive": False}})
    n2 = [{"at": 0, "ev": "recover", "st": {"role": "L"}}, {"at": 14, "inc": 2, "ev": "recover", "st": {"role": "F"}}]
    diagram = around_operations(traces(tmp_path, kill, n1=[append(12, 5), append(16, 5)], n2=n2), write())
    roles = {step.at_ns // MS: step.role("n2") for step in diagram.steps}
    assert [roles[at] for at in (9, 12, 16, 20)] == ["L", "down", "F", "F"]


# -- what the nodes knew -----------------------------------------------------------------------------------------------


def test_a_log_is_known_through_truncations_but_not_through_a_restart_that_changed_it(tmp_path: Path) -> None:
    events = [
        append(1, 1), append(2, 2), append(3, 3), {"at": 4, "ev": "truncate", "st": {"last": [1, 1]}}, append(5, 2, 2),
        {"at": 6, "inc": 2, "ev": "recover", "st": {"last": [2, 2]}},
        {"at": 7, "inc": 3, "ev": "recover", "st": {"last": [3, 1]}},
    ]  # fmt: skip
    replay = traces(tmp_path, n1=events).replays["n1"]

    def terms(at: int) -> list[int | None]:
        known = replay.at((at * MS, LATEST, LATEST))
        return [entry.term if (entry := replay.entry(known, index)) else None for index in (1, 2, 3)]

    assert [terms(at) for at in (7, 3, 4, 6)] == [[None, None, 1], [1, 1, 1], [1, None, None], [1, 2, None]]


def test_different_entries_of_one_term_get_letters(tmp_path: Path) -> None:
    recorded = traces(tmp_path, n1=[append(10, 5)], n2=[append(11, 5, digest="y")], n3=[append(12, 5)])
    diagram = around_operations(recorded, write())
    assert [state[-1] for state in states(diagram, -1).values()] == ["?,?,?,?,1a", "?,?,?,?,1b", "?,?,?,?,1a"]


def test_a_trace_without_states_gets_no_role_and_no_log(tmp_path: Path) -> None:
    diagram = around_operations(traces(tmp_path, n1=[send(10, entry(5, "a"))], n2=[]), write())
    assert set(states(diagram, -1)["n1"][:-1]) == {"", None}
    assert logs_key(diagram, step_data(diagram)) == "The nodes do not report their logs."
    assert 'class="role' not in as_svg(diagram, "x")


def test_the_data_of_the_steps_cannot_leave_its_attribute() -> None:
    data = {"nodes": ["'><img src=x>&amp;"]}
    assert not set("'<>&") & set(as_attribute(data))
    assert json.loads(as_attribute(data)) == data
