"""A node is called leader or follower of a term only where its own events, or words, prove it."""

from typing import Any

from mentions import mentions, mentions_only

from capsize.checker.explain.roles import MARGIN_NS, RoleHistory
from capsize.checker.linearizability import check_linearizable
from capsize.checker.models import MODELS
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History
from capsize.history.operation import Operation, Value
from capsize.trace.events import NodeState, TraceEvent
from tests.checker.explain.one_anomaly import explain

MS = 1_000_000
BASE = 10**12


def event(node: str, ms: int, role: str | None, term: int, inc: int = 1) -> TraceEvent:
    return TraceEvent(node, inc, ms, "commit", NodeState(term=term, role=role), {}, (), None, {}, BASE + ms * MS, 0)


def read(call: int, ret: int, node: str = "n1", **meta: Any) -> Operation:
    return Operation(7, "read", 3, None, call * MS, ret * MS, "ok", 17, call, ret, node=node, meta=meta)


def traced(*events: TraceEvent) -> RoleHistory:
    return RoleHistory.of(Timeline(), events, (BASE, 0))


def reported(lines: list[dict[str, Any]]) -> RoleHistory:
    return RoleHistory.of(Timeline(lines), (), None)


def said(*explanation: tuple[int, str, int | None]) -> RoleHistory:
    lines = [
        {"f": "status", "time_ns": ms * MS, "value": {"node": "n1", "role": role, "term": term}}
        for ms, role, term in explanation
    ]
    return reported(lines)


def test_a_node_that_was_the_same_before_and_after_is_named_with_its_role_and_term() -> None:
    roles = traced(event("n1", 10, "L", 5), event("n1", 200, "L", 5), event("n2", 10, "L", 6), event("n2", 300, "L", 6))
    (answered,) = roles.sentences([(read(50, 60, served_by="n1"), "#9")])
    assert mentions_only(answered, "traces", "n1", "answered", "#9", "leader", "term 5", "n2", "leader", "term 6")
    (received,) = roles.sentences([(read(50, 60, node="n2"), "#9")])
    assert mentions_only(received, "traces", "n2", "received", "#9", "leader", "term 6")


def test_nothing_is_said_of_a_node_that_changed_meanwhile_or_was_started_anew_or_fell_silent() -> None:
    asked = [(read(50, 60), "#9")]
    for after in (event("n1", 61, "F", 5), event("n1", 61, "L", 6), event("n1", 61, "L", 5, inc=2)):
        assert (
            traced(
                event("n1", 10, "L", 5), after, event("n1", 200, after.state.role, after.state.term, after.inc)
            ).sentences(asked)
            == []
        )
    assert traced(event("n1", 10, "L", 5)).sentences(asked) == [], "nothing of its own says that it was so until then"
    assert traced(event("n1", 52, "L", 5), event("n1", 200, "L", 5)).sentences(asked) == []
    assert traced(event("n1", 10, None, 0), event("n1", 200, None, 0)).sentences(asked) == []


def test_a_change_right_beside_the_operation_leaves_open_what_the_node_was() -> None:
    roles = traced(event("n1", 10, "F", 5), event("n1", 100, "L", 6), event("n1", 200, "L", 6))
    margin = MARGIN_NS // MS
    assert roles.during("n1", 50 * MS, (100 - margin) * MS) == ("F", 5)
    assert roles.during("n1", 50 * MS, (101 - margin) * MS) is None
    assert roles.during("n1", (100 + margin) * MS, 120 * MS) == ("L", 6)
    assert roles.during("n1", (99 + margin) * MS, 120 * MS) is None


def test_clocks_that_are_placed_roughly_prove_less() -> None:
    events = [event("n1", 10, "L", 5), event("n1", 100, "L", 5)]
    assert RoleHistory.of(Timeline(), events, (BASE, 20 * MS)).during("n1", 40 * MS, 60 * MS) == ("L", 5)
    assert RoleHistory.of(Timeline(), events, (BASE, 50 * MS)).during("n1", 40 * MS, 60 * MS) is None
    assert RoleHistory.of(Timeline(), events, None).during("n1", 40 * MS, 60 * MS) is None


def test_what_a_polled_node_said_is_told_as_its_word_and_with_its_age() -> None:
    asked = [(read(500, 510), "#9")]
    (leader,) = said((100, "follower", 3), (200, "leader", 4), (900, "follower", 5)).sentences(asked)
    assert mentions_only(leader, "n1", "reported", "leader", "term 4", "300.0 ms", "before", "#9")
    assert said((200, "leader", 4), (505, "follower", 5)).sentences(asked) == [], "it said another meanwhile"
    assert said((900, "leader", 4)).sentences(asked) == []
    (follower,) = said((200, "follower", None)).sentences(asked)
    assert mentions_only(follower, "n1", "reported", "follower", "300.0 ms", "before", "#9")
    assert "term" not in follower


def polled(node: str, role: str, term: int, first: int, last: int, **more: Any) -> list[dict[str, Any]]:
    """Return the first report and the last equal one, in milliseconds."""
    value = {"node": node, "role": role, "term": term, **more}
    times = ({"call_ns": ms * MS, "return_ns": (ms + 1) * MS} for ms in (first, last))
    return [{"f": "status", "time_ns": 0, "value": value | when} for when in times]


def test_equal_reports_before_and_after_prove_a_replaced_leader() -> None:
    lines = [*polled("n1", "leader", 4, 100, 900), *polled("n2", "leader", 5, 300, 800)]
    roles = reported(lines)
    assert roles.answered(read(500, 510)) == {"role": "L", "term": 4, "leader": "n2", "led": 5}
    (sentence,) = roles.sentences([(read(500, 510), "#9")])
    assert mentions_only(sentence, "status", "n1", "received", "#9", "leader", "term 4", "n2", "leader", "term 5")
    assert roles.answered(read(850, 860)) == {"role": "L", "term": 4}, "n2 may have stepped down"
    assert roles.answered(read(899, 910)) == {}


def test_a_change_proves_the_role_only_until_the_last_equal_report() -> None:
    first, _ = polled("n1", "leader", 4, 100, 900)
    changed, _ = polled("n1", "follower", 5, 700, 900, last_call_ns=400 * MS)
    roles = reported([first, changed])
    assert roles.answered(read(300, 310)) == {"role": "L", "term": 4}
    assert roles.answered(read(500, 510)) == {}


def test_reports_accuse_no_follower_and_no_leader_whose_term_may_be_old() -> None:
    assert reported(polled("n1", "follower", 4, 100, 900)).answered(read(500, 510)) == {}, (
        "it may have passed the request on"
    )
    assert reported(polled("n1", "leader", 4, 100, 900, term_lags=True)).answered(read(500, 510)) == {}


def test_of_two_contradicting_reads_the_one_that_a_replaced_leader_answered_is_named() -> None:
    def op(
        process: int, f: str, start: int, end: int, node: str, value: Value = None, result: Value = None
    ) -> Operation:
        return Operation(process, f, None, value, start * MS, end * MS, "ok", result, node=node)

    recorded = History.of([
        op(1, "write", 200, 400, "n2", 5), op(2, "write", 210, 390, "n2", 6),
        op(3, "read", 500, 510, "n1", result=5), op(4, "read", 520, 530, "n2", result=6),
    ])  # fmt: skip
    lines = [*polled("n1", "leader", 4, 100, 900), *polled("n2", "leader", 5, 100, 800)]
    anomaly = check_linearizable(recorded, MODELS["register"]()).anomalies[0]
    open_ = explain(anomaly, recorded, MODELS["register"]())
    assert mentions(open_.because[0], "one of the two", "stale")
    assert "wrong" not in open_.details
    explanation = explain(anomaly, recorded, MODELS["register"](), roles=reported(lines))
    assert mentions_only(
        explanation.because[0], "p3", "n1", "read 5", "0.510 s", "n1", "leader", "term 4", "n2", "term 5"
    )
    assert not any("one of the two" in line for line in explanation.because)
    assert explanation.details["wrong"]["process"] == 3
