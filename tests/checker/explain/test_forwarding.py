"""Messages between nodes show who answered a request that the asked node had passed on."""

from typing import Any

from mentions import mentions_only

from capsize.checker.explain.forwarding import Messages, rivals_of
from capsize.checker.explain.roles import RoleHistory
from capsize.history.cluster.timeline import Timeline
from capsize.history.operation import Operation
from capsize.trace.events import NodeState, TraceEvent

MS = 1_000_000


def message(node: str, ms: int, sent: bool, other: str, kind: str, key: int | None = None) -> TraceEvent:
    msg: dict[str, Any] = {"type": kind, "from": node if sent else other, "to": other if sent else node}
    msg |= {} if key is None else {"key": key}
    state = NodeState(term=5, role="F" if node == "n0" else "L")
    return TraceEvent(node, 1, ms, "send" if sent else "recv", state, msg, (), None, {}, ms * MS, 0)


def read(process: int = 7, call: int = 50, ret: int = 60, **meta: Any) -> Operation:
    meta = {"served_by": "n0"} | meta
    return Operation(process, "read", 3, None, call * MS, ret * MS, "ok", 17, call, ret, node="n0", meta=meta)


FORWARDED = (message("n0", 52, True, "n1", "read", 3), message("n0", 58, False, "n1", "read_ok"))


def answered_by(op: Operation, *events: TraceEvent, rivals: int = 0) -> str | None:
    messages = Messages()
    for event in events:
        messages.add(event)
    return messages.answered_by(op, "n0", op.call_ns, op.return_ns or 0, rivals)


def test_the_node_that_returned_the_answer_gave_it() -> None:
    assert answered_by(read(), *FORWARDED) == "n1"


def test_a_node_that_asked_no_other_answered_itself() -> None:
    assert answered_by(read()) == "n0"
    assert answered_by(read(call=10, ret=20), *FORWARDED) == "n0"
    heartbeats = message("n0", 52, True, "n1", "append_entries_res"), message("n0", 53, False, "n1", "append_entries")
    assert answered_by(read(), *heartbeats) == "n0"


def test_it_stays_open_who_answered_if_the_messages_fit_another_request_too() -> None:
    other = read(process=8, call=51, ret=61)
    assert rivals_of(read(), [read(), other, read(process=9, call=70, ret=80)]) == 1
    assert answered_by(read(), *FORWARDED, rivals=1) is None
    consulted = message("n0", 52, True, "n1", "which_value"), message("n0", 58, False, "n1", "this_value")
    assert answered_by(read(), *consulted) is None
    assert answered_by(read(), FORWARDED[0]) is None, "n1 did not answer"


def test_a_server_that_names_the_term_of_its_answer_answered_itself() -> None:
    assert answered_by(read(term=5), *FORWARDED) == "n0"


def test_a_forwarded_read_is_said_to_be_answered_by_the_leader() -> None:
    frame = [message(node, ms, True, "n2", "append_entries") for ms in (10, 200) for node in ("n0", "n1")]
    events = sorted([*frame, *FORWARDED], key=lambda event: event.mono)
    roles = RoleHistory.of(Timeline(), events, (0, 0))
    assert roles.answered(read()) == {"node": "n1", "through": "n0", "role": "L", "term": 5}
    (sentence,) = roles.sentences([(read(), "#9")])
    assert mentions_only(sentence, "traces", "n0", "#9", "n1", "answered", "leader", "term 5")
