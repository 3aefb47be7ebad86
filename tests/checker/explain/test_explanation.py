"""The explainer: the smallest proof, a name that claims no more than was seen, and sentences that hold."""

import random
from dataclasses import replace
from typing import Any

import pytest
from mentions import mentions, mentions_only

from capsize.checker.budget import Budget
from capsize.checker.explain.context import Context
from capsize.checker.explain.explanation import explained
from capsize.checker.explain.minimize.ddmin import SearchBudget
from capsize.checker.explain.minimize.registers import shrunk
from capsize.checker.linearizability import check_linearizable
from capsize.checker.linearizability.outcome import Illegal
from capsize.checker.linearizability.wgl import decide_wgl
from capsize.checker.models import MODELS, Queue
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History
from capsize.history.operation import Operation, Value
from capsize.history.verdict import Anomaly, Axis
from capsize.trace.events import NodeState, TraceEvent
from tests.checker.explain.one_anomaly import explain
from tests.checker.scripts import impossible

CAS = MODELS["cas-register"]()
MS = 1_000_000


def op(
    process: int, f: str, value: Value, call: int, ret: int, result: Value = None, outcome: str = "ok", **more: Any
) -> Operation:
    """One operation on key 3; times in milliseconds."""
    explanation: Any = outcome
    back = None if outcome == "info" else ret * MS
    return Operation(process, f, 3, value, call * MS, back, explanation, result, node=f"n{process}", **more)


def retold(*operations: Operation) -> Anomaly:
    """Judge, take the first anomaly, explain it."""
    history = History.of(operations)
    found = Anomaly("not-linearizable", ("engine",), tuple(history), key=3)
    return explain(found, history, CAS)


NOISE = [op(20 + k, "write", 100 + k, 1 + k, 3 + k) for k in range(3)] + [op(30, "read", None, 8, 9, 102)]


def test_a_write_nobody_saw_and_two_nodes_deny_is_lost() -> None:
    explanation = retold(
        *NOISE,
        op(1, "write", 17, 10, 12),
        op(2, "write", 18, 20, 22, meta={"term": 4, "log_index": 93, "served_by": "n2"}),
        op(3, "read", None, 30, 31, 17, meta={"term": 5, "log_index": 95, "served_by": "n3"}),
        op(4, "read", None, 40, 41, 17),
    )
    assert explanation.name == "lost-write"
    assert [item.value for item in explanation.operations] == [17, 18, None]
    write = "p2", "n2", "wrote 18", "key 3", "#5", "0.020 s", "0.022 s", "n2", "term 4", "index 93"
    assert any(mentions(line, *write) for line in explanation.because)
    assert any(mentions_only(line, "No client", "18", "2 later answers") for line in explanation.because)
    assert any(
        mentions_only(line, "n2", "acknowledged", "term 4", "n3", "later", "term 5") for line in explanation.because
    )


def test_nodes_that_are_behind_do_not_make_a_write_lost() -> None:
    explanation = retold(
        op(1, "write", 17, 10, 12),
        op(2, "write", 18, 20, 22, meta={"term": 1, "log_index": 93, "served_by": "n2"}),
        op(3, "read", None, 30, 31, 17, meta={"term": 1, "log_index": 92, "served_by": "n3"}),
        op(4, "read", None, 40, 41, 17, meta={"term": 1, "log_index": 91, "served_by": "n4"}),
    )
    assert explanation.name == "stale-read"


def test_most_nodes_denying_a_write_make_it_lost_where_answers_name_no_index() -> None:
    before = [op(1, "write", 17, 10, 12), op(2, "write", 18, 20, 22)]
    reads = [op(node, "read", None, 30 + node, 31 + node, 17) for node in (3, 4, 5)]
    assert retold(*before, *reads[:2]).name == "stale-read"
    assert retold(*before, *reads).name == "lost-write"


REFUSED = [op(n, "read", None, 70, 71, outcome="fail", meta={"refused": True}) for n in (2, 3)]
"""Final reads of nodes that do not lead."""


@pytest.mark.parametrize(
    ("refused", "next_leader", "name"), [(REFUSED, 1, "lost-write"), (REFUSED, 2, "stale-read"), ([], 1, "stale-read")]
)
def test_where_only_leaders_answer_a_write_is_lost_that_the_next_one_lacks(
    refused: list[Operation], next_leader: int, name: str
) -> None:
    explanation = retold(
        op(1, "write", 17, 10, 12), op(2, "write", 18, 20, 22), op(1, "read", None, 30, 31, 17),
        op(next_leader, "write", 19, 40, 41), op(1, "read", None, 50, 51, 19), *refused,
    )  # fmt: skip
    assert explanation.name == name


def test_one_old_answer_is_a_stale_read_while_others_see_the_new_value() -> None:
    explanation = retold(
        op(1, "write", 17, 10, 12),
        op(2, "write", 18, 20, 22, meta={"term": 5, "served_by": "n2"}),
        op(3, "read", None, 30, 31, 17, meta={"term": 4, "served_by": "n3"}),
        op(4, "read", None, 40, 41, 18),
    )
    assert explanation.name == "stale-read"
    assert any(mentions_only(line, "18", "seen", "n4") for line in explanation.because)
    assert any(
        mentions_only(line, "n2", "acknowledged", "term 5", "n3", "later", "term 4") for line in explanation.because
    )


def test_a_value_that_comes_back_is_told_by_who_had_seen_it_go() -> None:
    explanation = retold(
        op(1, "write", 17, 10, 30),
        op(2, "write", 18, 11, 0, outcome="info"),
        op(3, "read", None, 15, 16, 17),
        op(4, "read", None, 20, 21, 18),
        op(5, "read", None, 40, 41, 17),
    )
    assert explanation.name == "stale-read"
    assert any("18 had taken effect" in line for line in explanation.because)
    assert len(explanation.operations) == 5


def test_two_values_read_after_both_were_written_are_one_stale_read_too_many() -> None:
    explanation = retold(
        op(1, "write", 17, 10, 20, meta={"term": 4, "log_index": 342, "served_by": "n1"}),
        op(2, "write", 18, 15, 22, meta={"term": 4, "log_index": 347, "served_by": "n2"}),
        op(3, "read", None, 30, 35, 17, meta={"term": 4, "log_index": 345, "served_by": "n3"}),
        op(4, "read", None, 31, 33, 18, meta={"term": 4, "log_index": 347, "served_by": "n4"}),
    )
    assert explanation.name == "stale-read"
    assert mentions_only(
        explanation.because[0], "p3", "n3", "read 17", "0.035 s", "term 4", "index 345", "18", "replaced"
    )
    assert any(mentions_only(line, "17", "index 342", "18", "347") for line in explanation.because)
    assert any(mentions_only(line, "n3", "index 345", "write", "347") for line in explanation.because)
    assert explanation.details["wrong"]["process"] == 3


def test_without_proof_of_the_later_write_neither_of_two_reads_is_accused() -> None:
    explanation = retold(
        op(1, "write", 17, 10, 20), op(2, "write", 18, 15, 22), op(3, "read", None, 30, 35, 17),
        op(4, "read", None, 31, 33, 18),
    )  # fmt: skip
    assert explanation.name == "stale-read"
    assert mentions(explanation.because[0], "p3", "n3", "p4", "n4", "different", "17", "18")
    assert "wrong" not in explanation.details


def test_a_value_of_a_refused_write_is_a_dirty_read() -> None:
    explanation = retold(
        op(1, "write", 17, 1, 2, outcome="fail", error="not the leader"), op(2, "read", None, 5, 6, 17)
    )
    assert explanation.name == "dirty-read"
    assert len(explanation.operations) == 2
    assert "answered fail (not the leader)" in explanation.because[2]


def test_what_looks_like_a_mistake_of_the_recorder_is_named() -> None:
    late = op(1, "write", 17, 1, 2, outcome="fail", error="context deadline exceeded")
    assert mentions(retold(late, op(2, "read", None, 5, 6, 17)).because[3], "unknown outcome", "info")
    text = retold(op(1, "write", 17, 1, 2), op(2, "read", None, 5, 6, "17"))
    assert text.name == "garbage-read"
    assert mentions_only(text.because[2], "17", "written", "number", "read", "text")


def test_a_value_nobody_wrote_is_garbage_and_one_from_the_future_is_early() -> None:
    assert retold(op(1, "write", 17, 1, 2), op(2, "read", None, 5, 6, 99)).name == "garbage-read"
    assert retold(op(1, "write", 17, 8, 9), op(2, "read", None, 5, 6, 17)).name == "future-read"


def test_two_compare_and_set_of_one_value_are_a_lost_update() -> None:
    explanation = retold(
        op(1, "write", 17, 1, 2), op(2, "cas", (17, 18), 5, 6, True), op(3, "cas", (17, 19), 5, 7, True)
    )
    assert explanation.name == "lost-update"
    assert len(explanation.operations) == 3


def test_a_possible_history_is_never_explained() -> None:
    near_miss = [op(1, "write", 17, 10, 12), op(2, "write", 18, 20, 32), op(3, "read", None, 30, 31, 17)]
    explanation = retold(*near_miss)
    assert explanation.because == ("engine",)
    assert shrunk(list(History.of(near_miss)), CAS, None, SearchBudget(10_000)) is None


def test_the_proof_may_not_leave_out_a_writer_of_what_it_reads() -> None:
    everything = [
        op(1, "write", 17, 1, 2),
        op(2, "write", 18, 3, 4),
        op(4, "write", 17, 5, 6),
        op(3, "read", None, 7, 8, 17),
    ]
    assert impossible([item for item in everything if item.process != 4], CAS)
    assert shrunk(list(History.of(everything)), CAS, None, SearchBudget(10_000)) is None


def test_other_models_are_argued_plainly_from_a_witness_the_oracle_shrank() -> None:
    def ask(process: int, f: str, value: Value, call: int, result: Value = None) -> Operation:
        return Operation(process, f, None, value, call * MS, (call + 1) * MS, "ok", result, node="n1")

    class AnotherQueue(Queue):
        """A model that nothing is known of."""

    queue = AnotherQueue()
    history = History.of([
        ask(1, "enqueue", 1, 1), ask(2, "enqueue", 2, 3), ask(1, "enqueue", 9, 5), ask(3, "dequeue", None, 7, 2),
        ask(4, "dequeue", None, 9, 1),
    ])  # fmt: skip
    explanation = explain(Anomaly("not-linearizable", (), tuple(history)), history, queue)
    assert explanation.name == "not-linearizable"
    assert explanation.details["proven_by"] == "wgl"
    assert any(mentions(line, "p3", "n1", "dequeued", "2", "#3", "0.007 s", "0.008 s") for line in explanation.because)
    assert [op.value for op in explanation.operations] == [1, 2, None]
    assert explanation.details["wrong"]["row"] == 3


def test_faults_that_landed_are_named_and_others_are_not() -> None:
    operations = [op(1, "write", 17, 10, 12), op(2, "write", 18, 20, 22), op(3, "read", None, 30, 31, 17)]
    events: list[dict[str, Any]] = []
    for item in operations:
        about = {"process": item.process, "f": item.f, "key": 3, "value": item.value, "node": item.node}
        events.append({**about, "type": "invoke", "time_ns": item.call_ns})
        events.append({**about, "type": "ok", "time_ns": item.return_ns, "result": item.result})
    for number, landed in ((1, True), (2, False)):
        about = {"process": "nemesis", "type": "info", "f": f"partition-{number}"}
        for phase, when in (("inject", 15), ("probe", 16), ("heal", 60)):
            value: dict[str, Any] = {"id": number, "phase": phase, "targets": ["n2"]}
            events.append(
                {**about, "time_ns": when * MS, "value": value | ({"landed": landed} if phase == "probe" else {})}
            )
    history = History.from_events(sorted(events, key=lambda event: event["time_ns"]))
    assert [fault.name for fault in Timeline.of(history).landed()] == ["partition-1"]
    explanation = explain(Anomaly("not-linearizable", (), tuple(history), key=3), history, CAS)
    assert explanation.because[-1] == "Active faults: partition-1 of n2 (from 0.015 s until 0.060 s)."


def test_the_nodes_own_events_say_where_the_entry_was_and_how_it_went() -> None:
    base = 10**12

    def event(node: str, ev: str, ms: int, entry: tuple[int, int] | None = None, term: int = 4, **x: Any) -> TraceEvent:
        e = [{"i": entry[0], "t": entry[1], "k": "cmd"}] if entry else []
        return TraceEvent(node, 1, ms, ev, NodeState(term=term, last=(92, 4)), {}, e, None, x, base + ms * MS, 0)

    traces = [
        event("n2", "append", 20, (93, 4)), event("n2", "apply", 21, (93, 4)), event("n1", "apply", 11, (92, 4)),
        event("n3", "become_leader", 25, term=5), event("n2", "truncate", 50, to=92), event("n3", "apply", 28, (93, 5)),
    ]  # fmt: skip
    history = History.of(
        [
            op(1, "write", 17, 10, 12, meta={"term": 4, "log_index": 92, "served_by": "n2"}),
            op(2, "write", 18, 20, 22, meta={"term": 4, "log_index": 93, "served_by": "n2"}),
            op(3, "read", None, 30, 31, 17, meta={"term": 5, "log_index": 93, "served_by": "n3"}),
        ]
    )
    placed = Context.of(history, traces, None, [None]).placed
    assert placed is not None
    assert abs(placed[0] - base) <= placed[1] + MS
    explanation = explain(
        Anomaly("not-linearizable", (), tuple(history), key=3), history, CAS, Context.of(history, traces, None, [None])
    )
    assert explanation.name == "lost-write"
    assert any(mentions(line, "n2 had appended", "entry 93", "term 4", "acknowledged") for line in explanation.because)
    assert any(mentions(line, "n3", "leader", "term 5", "last", "92", "term 4") for line in explanation.because)
    assert any(mentions(line, "truncated", "0.050 s", "index 92") for line in explanation.because)
    assert any(mentions(line, "applied", "different", "entry 93", "term 5") for line in explanation.because)


def test_of_the_nodes_events_only_those_of_accused_keys_are_kept() -> None:
    def event(ev: str, index: int) -> TraceEvent:
        return TraceEvent("n1", 1, index, ev, NodeState(term=4), {}, [{"i": index, "t": 4}], None, {}, index * MS, 0)

    written = [op(n, "write", 17, n, n + 1, meta={"term": 4, "log_index": n}) for n in (1, 2)]
    history = History.of([written[0], replace(written[1], key="b")])
    traces = [event("append", 1), event("append", 2), event("recover", 2), event("apply", 1), event("apply", 2)]
    context = Context.of(history, traces, 0, keys=["b"])
    assert [(explanation.ev, explanation.lc) for explanation in context.events] == [
        ("append", 2),
        ("recover", 2),
        ("apply", 2),
    ]


def test_a_node_that_came_back_without_an_entry_is_named_and_one_that_had_cut_it_before_is_not() -> None:
    def event(node: str, ev: str, ms: int, last: int, **x: Any) -> TraceEvent:
        e = [{"i": 93, "t": 4, "k": "cmd"}] if ev == "append" else []
        return TraceEvent(node, 1, ms, ev, NodeState(term=4, last=(last, 4)), {}, e, None, x, ms * MS, 0)

    traces = [
        event("n3", "append", 15, 93), event("n3", "truncate", 18, 92, to=92), event("n2", "append", 20, 93),
        event("n1", "append", 21, 93), event("n2", "recover", 26, 92), event("n1", "recover", 27, 93),
    ]  # fmt: skip
    meta = {"term": 4, "log_index": 93, "served_by": "n2"}
    history = History.of([op(2, "incr", 5, 20, 22, 5, meta=meta), op(3, "get", None, 30, 31, None)])
    context = Context.of(history, traces, 0, [None])
    explanation = explain(Anomaly("not-linearizable", (), tuple(history), key=3), history, MODELS["kv"](), context)
    assert explanation.name == "stale-read"
    appended, restarted = explanation.because[-2:]
    assert mentions_only(appended, "traces", "n1", "n2", "appended", "entry 93", "term 4", "acknowledged")
    assert mentions_only(restarted, "n2", "restarted", "0.026 s", "index 92", "entry 93", "gone")


@pytest.mark.parametrize("seed", range(60))
def test_whatever_is_explained_is_impossible_and_so_is_the_history(seed: int) -> None:
    dice = random.Random(seed)
    operations: list[Operation] = []
    free = dict.fromkeys(range(4), 0)
    for number in range(dice.randrange(4, 11)):
        process = dice.randrange(4)
        call = free[process] + dice.randrange(1, 4)
        ret = call + dice.randrange(1, 9)
        free[process] = ret
        f = dice.choice(["read", "read", "write", "cas"])
        seen: Value = dice.choice([None, 0, 1, 2, 3])
        value: Value = (
            None if f == "read" else dice.randrange(4) if f == "write" else (dice.choice([None, 0, 1, 2]), number)
        )
        result: Value = seen if f == "read" else dice.random() < 0.5 if f == "cas" else None
        outcome = dice.choice(["ok", "ok", "ok", "fail", "info"])
        operations.append(op(process if outcome != "info" else 50 + number, f, value, call, ret, result, outcome))
    history = History.of(operations)
    truly = decide_wgl(history, CAS, Budget())
    assert (shrunk(tuple(history), CAS, None, SearchBudget(50_000)) is not None) is isinstance(truly, Illegal)
    if not isinstance(truly, Illegal):
        return
    explanation = explain(Anomaly("not-linearizable", (), tuple(history), key=3), history, CAS)
    assert explanation.because
    assert len(explanation.operations) <= 12


def test_the_engines_own_witness_is_enough_to_start_from() -> None:
    history = History.of([
        *NOISE, op(1, "write", 17, 10, 12), op(2, "cas", (17, 18), 20, 22, True), op(3, "read", None, 30, 31, 17),
    ])  # fmt: skip
    explanation = explained(check_linearizable(history, CAS), history, CAS)
    assert [anomaly.name for anomaly in explanation.anomalies] == ["stale-read"]
    assert len(explanation.anomalies[0].operations) == 3
    (reason,) = explanation.axes[Axis.SAFETY].because
    assert mentions_only(reason, "stale-read", "key 3", "p3", "n3", "read 17", "0.031 s", "18", "replaced")
    assert explanation.axes[Axis.SAFETY].valid is False


def test_of_two_answers_that_cannot_both_be_right_the_one_from_an_older_log_is_accused() -> None:
    """25 and 22 were written at once. By the log 22 came last: who read 25 after that was told the past."""
    explanation = retold(
        op(4, "write", 25, 10, 22, meta={"term": 1, "log_index": 13, "served_by": "n5"}),
        op(1, "write", 22, 18, 28, meta={"term": 1, "log_index": 15, "served_by": "n2"}),
        op(5, "read", None, 29, 30, 25, meta={"term": 1, "log_index": 13, "served_by": "n1"}),
        op(7, "read", None, 40, 41, 22, meta={"term": 1, "log_index": 18, "served_by": "n3"}),
    )
    assert explanation.name == "stale-read"
    assert mentions(
        explanation.because[0], "p5", "n5", "read 25", "0.030 s", "n1", "term 1", "index 13", "22", "replaced"
    )
    assert any(mentions_only(line, "25", "index 13", "22", "15") for line in explanation.because)
    assert any(mentions_only(line, "n1", "index 13", "write", "15") for line in explanation.because)
    assert any(mentions(line, "25", "not written last", "p7", "n7", "read 22", "key 3") for line in explanation.because)


def test_without_log_indices_two_answers_that_cannot_both_be_right_accuse_the_later_one() -> None:
    explanation = retold(
        op(4, "write", 25, 10, 22), op(1, "write", 22, 18, 28), op(5, "read", None, 29, 30, 25),
        op(7, "read", None, 40, 41, 22)
    )  # fmt: skip
    assert mentions(explanation.because[0], "p7", "n7", "read", "22")


def test_a_key_that_was_deleted_is_told_as_deleted() -> None:
    deleted = op(2, "delete", None, 20, 22, meta={"term": 4, "log_index": 93, "served_by": "n2"})
    read = op(3, "get", None, 30, 31, 17, meta={"term": 5, "log_index": 95, "served_by": "n3"})
    history = History.of([op(1, "put", 17, 10, 12), deleted, read])
    found = Anomaly("not-linearizable", ("engine",), tuple(history), key=3)
    explanation = explain(found, history, MODELS["kv"]())
    assert explanation.name == "lost-write"
    assert mentions_only(
        explanation.because[0],
        "p2",
        "n2",
        "deleted",
        "0.022 s",
        "term 4",
        "index 93",
        "no client ever",
        "still there",
        "n3",
        "0.031 s",
    )
    delete = "p2", "n2", "deleted", "key 3", "#1", "0.020 s", "0.022 s", "n2", "term 4"
    assert any(mentions(line, *delete) for line in explanation.because)
    assert any(mentions(line, "17", "#0", "deleted") for line in explanation.because)


def test_a_counter_that_was_deleted_and_came_back_is_told_as_deleted() -> None:
    history = History.of([op(1, "incr", 5, 10, 12, 5), op(2, "delete", None, 20, 22), op(3, "get", None, 30, 31, 5)])
    found = Anomaly("not-linearizable", ("engine",), tuple(history), key=3)
    explanation = explain(found, history, MODELS["kv"]())
    assert explanation.name == "stale-read"
    assert mentions(explanation.because[0], "p2", "deleted")


def on(node: int, f: str, value: Value, at: int, result: Value = None) -> Operation:
    """One operation through a node, answered at once."""
    return op(node, f, value, at, at + 1, result)


REPLACED = [
    on(1, "write", 1, 10), on(1, "write", 2, 20), on(1, "write", 3, 30), on(2, "read", None, 40, 3),
    on(1, "write", 4, 50), on(2, "read", None, 60, 4),
]  # fmt: skip
OLD = [on(node, "read", None, 60 + 10 * node, 1) for node in (1, 2, 3)]


@pytest.mark.parametrize("model", ["register", "cas-register"])
def test_the_write_that_was_lost_is_the_last_one_and_the_first_bad_read_shows_it(model: str) -> None:
    history = History.of([*REPLACED, *OLD])
    explanation = explained(check_linearizable(history, MODELS[model]()), history, MODELS[model]()).anomalies[0]
    assert explanation.name == "lost-write"
    assert mentions_only(
        explanation.because[0], "p1", "n1", "wrote 4", "0.051 s", "after 0.061 s", "missing", "n1", "0.071 s"
    )
    assert explanation.operations[-1].result == 1
    assert explanation.operations[-1].call_ns == 70 * MS


def test_a_write_that_nobody_saw_is_the_lost_one_though_others_were_seen() -> None:
    explanation = retold(*REPLACED[:-1], *OLD)
    assert explanation.name == "lost-write"
    assert mentions_only(
        explanation.because[0], "p1", "n1", "wrote 4", "0.051 s", "no client ever", "missing", "n1", "0.071 s"
    )


def test_a_write_that_is_seen_again_was_not_lost() -> None:
    explanation = retold(*REPLACED, *OLD, on(3, "read", None, 100, 4))
    assert explanation.name == "stale-read"
    assert mentions(explanation.because[0], "p1", "n1", "read 1", "0.071 s", "4", "replaced")


def test_a_write_without_an_answer_that_was_seen_is_what_had_replaced_the_others() -> None:
    explanation = retold(*REPLACED[:4], op(5, "write", 4, 50, 0, outcome="info"), REPLACED[-1], *OLD)
    assert mentions(explanation.because[0], "p1", "n1", "read 1", "0.071 s", "4", "replaced")


def test_an_answer_from_a_log_that_lacked_a_write_is_the_wrong_one_and_not_a_later_read_of_that_write() -> None:
    explanation = retold(
        op(1, "write", 5, 1, 0, outcome="info"),
        op(3, "write", 116, 10, 12, meta={"term": 4, "log_index": 40, "served_by": "n1"}),
        op(2, "read", None, 14, 16, 5, meta={"term": 4, "log_index": 3, "served_by": "n2"}),
        op(4, "read", None, 30, 31, 116, meta={"term": 4, "log_index": 46, "served_by": "n1"}),
    )
    assert explanation.name == "stale-read"
    assert mentions_only(
        explanation.because[0], "p2", "n2", "read 5", "0.016 s", "term 4", "index 3", "116", "replaced"
    )
    assert explanation.details["wrong"]["node"] == "n2"
    assert "116 was still there later" in " ".join(explanation.because)


def test_a_value_is_never_said_to_come_from_a_write_that_was_called_after_it_was_read() -> None:
    explanation = retold(
        op(1, "write", 7, 1, 3),
        op(2, "read", None, 5, 6, None),
        op(3, "read", None, 8, 9, 7),
        op(4, "write", None, 20, 22),
    )
    assert explanation.details["wrong"]["node"] == "n2"
    assert mentions(explanation.because[0], "p2", "n2", "read", "nil")


def test_an_old_write_that_takes_effect_again_is_not_a_lost_write() -> None:
    written = [
        op(1, "write", 17, 10, 12, meta={"revision": 5}),
        op(2, "write", 18, 20, 22, meta={"revision": 8}),
        op(2, "read", None, 24, 25, 18, meta={"revision": 8}),
    ]

    def reads(revision: int) -> list[Operation]:
        return [op(node, "read", None, 30 + node, 31 + node, 17, meta={"revision": revision}) for node in (3, 4, 5)]

    explanation = retold(*written, *reads(11))
    assert explanation.name == "request-applied-twice"
    assert mentions(explanation.because[0], "twice", "17", "came back", "18")
    assert retold(*written, *reads(5)).name == "lost-write"  # 18 is gone, and 17 is still the old write


def test_revisions_that_count_the_whole_store_do_not_show_that_a_write_took_effect_again() -> None:
    explanation = retold(
        op(1, "write", 17, 10, 12, meta={"revision": 5}),
        op(1, "read", None, 13, 14, 17, meta={"revision": 7}),
        op(2, "write", 18, 20, 22, meta={"revision": 8}),
        op(2, "read", None, 24, 25, 18, meta={"revision": 10}),
        *(op(node, "read", None, 30 + node, 31 + node, 17, meta={"revision": 11}) for node in (3, 4, 5)),
    )
    assert explanation.name == "lost-write"


def test_a_right_read_is_not_blamed_for_a_replica_that_is_wrong() -> None:
    operations = [
        op(1, "write", 17, 10, 12), op(3, "cas", (17, 18), 20, 22, True), op(3, "read", None, 24, 25, 18),
        op(1, "read", None, 30, 31, 17),
    ]  # fmt: skip
    history = History.of(operations)
    found = Anomaly("not-linearizable", ("engine",), tuple(history), key=3)
    explanation = explain(found, history, CAS, context=Context(outvoted=frozenset({"n3"})))
    assert explanation.name == "diverged-reads"
    assert explanation.details["wrong"]["node"] == "n3"
    assert mentions(explanation.because[0], "only n3", "18", "differs", "replicas")
    assert explain(found, history, CAS).details["wrong"]["node"] == "n1"  # without that evidence
