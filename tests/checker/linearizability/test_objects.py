"""Sets, queues and locks are judged as every order of their operations says, and what is wrong has the right name."""

import json
import random
from collections import Counter
from dataclasses import replace
from pathlib import Path

import pytest
from mentions import mentions

from capsize.api.checking.path_result import analyze_path
from capsize.checker.budget import Budget
from capsize.checker.explain.explanation import explained
from capsize.checker.linearizability import check_linearizable
from capsize.checker.linearizability.general import decide_general
from capsize.checker.linearizability.outcome import Legal
from capsize.checker.models import MODELS, as_delivered
from capsize.history.columns import History
from capsize.history.formats.jsonl import write_jsonl
from capsize.history.operation import Operation, Outcome, Value
from capsize.history.verdict import Anomaly
from capsize.workloads import WORKLOADS
from tests.checker.eager_prefixes import EagerPrefixes
from tests.checker.random_containers import MODELS_OF, possible, random_history, well_formed

ALO = {"delivery": "at-least-once"}


def op(process: int, f: str, value: Value, when: str, result: Value = None, outcome: Outcome = "ok") -> Operation:
    """One operation of key 0; `when` is "call-return" in seconds, "call-" for one without an answer."""
    call, _, ret = when.partition("-")
    call_ns, return_ns = int(call) * 10**9, int(ret) * 10**9 if ret else None
    return Operation(process, f, 0, value, call_ns, return_ns, outcome if ret else "info", result)


def found(model: str, *operations: Operation) -> list[Anomaly]:
    """Judge, and return what was found and explained; decided at once, not by the general engine."""
    history = History.of(operations)
    verdict = check_linearizable(history, MODELS[model]())
    assert verdict.valid is (not verdict.anomalies)
    assert "general" not in verdict.figures["engines"]
    return list(explained(verdict, history, MODELS[model]()).anomalies)


def names(model: str, *operations: Operation) -> list[str]:
    return [anomaly.name for anomaly in found(model, *operations)]


@pytest.mark.slow
@pytest.mark.parametrize("kind", MODELS_OF)
def test_the_judge_agrees_with_every_order(kind: str) -> None:
    model, seen = MODELS[MODELS_OF[kind]](), Counter[object]()
    for number in range(1_200):
        history = random_history(kind, random.Random(f"{kind}/{number}"))
        if not well_formed(history):
            continue
        right = possible(kind, history)
        verdict = check_linearizable(history, model)
        told = f"{kind}/{number}" + "".join(f"\n  {one}" for one in history)
        assert verdict.valid is right, told
        if number % 4 == 0:
            fitting = as_delivered(model, history)
            assert isinstance(decide_general(history, fitting, Budget()), Legal) is right, told
        seen.update([right, *verdict.figures["engines"]])
    assert min(seen[True], seen[False]) > 80
    assert seen["general"] < 100, "nearly all must be decided at once"


@pytest.mark.slow
@pytest.mark.parametrize("word", ["set", "queue", "lock"])
def test_a_run_its_folder_its_file_and_the_early_stop_say_the_same(word: str, tmp_path: Path) -> None:
    model, seen = WORKLOADS[word].model, Counter[bool]()
    assert model is not None
    run = {"model": model.name, "config": {"workload": word, "faults": [], "seed": 7}}
    (tmp_path / "run.json").write_text(json.dumps(run))
    file = tmp_path / "history.jsonl"
    for number in range(60):
        history = random_history(word, random.Random(f"same/{word}/{number}"))
        if not well_formed(history):
            continue
        write_jsonl(history, file)
        right = possible(word, history)
        seen[right] += 1
        by_run, by_file = (analyze_path(path).verdict for path in (tmp_path, file))
        checker = EagerPrefixes(WORKLOADS[word](7, 4).judges()[0], every=1)
        for line in file.read_text().splitlines()[1:]:
            checker.event(json.loads(line))
        assert by_run is not None
        assert by_file is not None
        anomalies = [[(one.name, one.because) for one in verdict.anomalies] for verdict in (by_run, by_file)]
        assert anomalies[0] == anomalies[1]
        assert (not anomalies[0]) is right, list(history)
        assert (checker.check_now() is None) is right, list(history)
    assert min(seen[True], seen[False]) > 5


# --- sets -----------------------------------------------------------------------------------------------------------


def test_everything_that_is_gone_is_told_at_once() -> None:
    adds = [op(number, "add", number, "0-1") for number in range(1, 5)]
    (anomaly,) = found("set", *adds, op(9, "read", None, "2-3", (2,)))
    assert anomaly.name == "lost-element"
    assert mentions(anomaly.because[0], "p1", "added", "1")
    assert any("2 more acknowledged elements lost: 3 and 4" in line for line in anomaly.because)


@pytest.mark.parametrize(
    ("name", "operations"),
    [
        ("garbage-read", [op(0, "read", None, "0-1", (7,))]),
        ("dirty-read", [op(0, "add", 7, "0-1", outcome="fail"), op(1, "read", None, "2-3", (7,))]),
        ("future-read", [op(1, "read", None, "0-1", (7,)), op(0, "add", 7, "2-3")]),
        ("duplicate-element", [op(0, "add", 1, "0-1"), op(1, "read", None, "2-3", (1, 1, 1))]),
        ("diverged-reads", [op(0, "add", 1, "0-9"), op(1, "add", 2, "0-9"),
                            op(2, "read", None, "1-3", (1,)), op(3, "read", None, "1-3", (2,))]),
        ("stale-read", [op(0, "add", 1, "0-1"), op(1, "read", None, "2-3", ()), op(2, "read", None, "4-5", (1,))]),
    ],
)  # fmt: skip
def test_what_is_wrong_with_a_set_has_its_name(name: str, operations: list[Operation]) -> None:
    assert names("set", *operations) == [name]


def test_an_unanswered_add_may_be_seen_or_not_but_not_unseen() -> None:
    add, yes, no = op(0, "add", 1, "0-"), op(1, "read", None, "2-3", (1,)), op(1, "read", None, "4-5", ())
    assert not found("set", add, yes)
    assert not found("set", add, no)
    assert names("set", add, yes, no) == ["stale-read"]


# --- queues ---------------------------------------------------------------------------------------------------------

PUTS = [op(0, "enqueue", number, f"{number}-{number}") for number in range(1, 6)]


@pytest.mark.parametrize(
    ("name", "operations"),
    [
        ("lost-element", [op(0, "enqueue", 1, "0-1"), op(1, "read", None, "2-3", ())]),
        ("lost-element", [*PUTS[:2], op(1, "dequeue", None, "3-"), op(2, "dequeue", None, "4-5", None)]),
        ("garbage-read", [op(0, "dequeue", None, "0-1", 5)]),
        ("dequeued-twice", [op(0, "enqueue", 1, "0-1"), op(1, "dequeue", None, "2-3", 1),
                            op(2, "dequeue", None, "4-5", 1)]),
        ("duplicate-element", [op(0, "enqueue", 1, "0-1"), op(1, "read", None, "2-3", (1, 1))]),
        ("stale-read", [op(0, "enqueue", 1, "0-1"), op(1, "dequeue", None, "2-3", 1),
                        op(1, "read", None, "4-5", (1,))]),
        ("out-of-order", [op(0, "enqueue", 1, "0-1"), op(0, "enqueue", 2, "2-3"), op(1, "dequeue", None, "4-5", 2),
                          op(1, "dequeue", None, "6-7", 1)]),
        ("stale-read", [op(0, "enqueue", 1, "0-1"), op(1, "dequeue", None, "2-3", None),
                        op(1, "read", None, "4-5", (1,))]),
        # The last of several final reads is right; the one before it lacks what was acknowledged.
        ("stale-read", [op(0, "enqueue", 1, "1-2"), op(3, "read", None, "3-4", ()), op(3, "read", None, "5-6", (1,))]),
        ("diverged-reads", [op(0, "enqueue", 1, "1-3"), op(1, "enqueue", 2, "1-3"),
                            op(3, "read", None, "5-6", (2, 1)), op(3, "read", None, "7-8", (1, 2))]),
        # Nobody asked to take anything between two reads.
        ("stale-read", [op(0, "enqueue", 1, "1-"), op(3, "read", None, "3-4", (1,)), op(3, "read", None, "5-6", ())]),
    ],
)  # fmt: skip
def test_what_is_wrong_with_a_queue_has_its_name(name: str, operations: list[Operation]) -> None:
    assert names("queue", *operations) == [name]


def test_a_node_that_lost_elements_is_seen_whoever_is_read_last() -> None:
    took = op(1, "dequeue", None, "6-7", 1)
    nodes = [op(2, "read", None, "10-11", ()), op(2, "read", None, "12-13", (3, 4)),
             op(2, "read", None, "14-15", (2, 3, 4, 5))]  # fmt: skip
    assert names("queue", *PUTS, took, *nodes) == ["stale-read"]
    assert not found("queue", *PUTS, took, nodes[2])


def test_a_dequeue_without_an_answer_excuses_only_what_it_can_have_taken() -> None:
    one, other = op(0, "enqueue", 1, "0-1"), op(0, "enqueue", 2, "2-3")
    taker, nothing = op(1, "dequeue", None, "4-"), op(2, "read", None, "6-7", ())
    assert not found("queue", one, taker, nothing)
    (anomaly,) = found("queue", one, other, taker, nothing)
    assert anomaly.name == "lost-element"
    assert mentions(anomaly.because[0], "p2", "not find", "2 elements", "1", "2")
    # Only from its call on: who was told "empty" before it was told so wrongly.
    assert names("queue", one, op(1, "dequeue", None, "2-3", None), taker) == ["lost-element"]
    # Only the head: 2 cannot leave before 1.
    assert names("queue", one, other, taker, op(2, "read", None, "6-7", (1,))) == ["lost-element"]
    # And no order: 3 had overtaken 2 before it was called.
    overtaken = [op(1, "enqueue", 2, "1-2"), op(1, "enqueue", 3, "3-"), op(2, "dequeue", None, "5-6", 3)]
    assert names("queue", *overtaken, op(2, "dequeue", None, "7-")) != []


def test_what_delivers_at_least_once_may_deliver_twice_and_out_of_order_but_loses_nothing() -> None:
    def take(when: str, value: Value) -> Operation:
        return replace(op(1, "dequeue", None, when, value), meta=ALO)

    takes = [take("6-7", 2), take("8-9", 1), take("10-11", 2)]
    assert not found("queue", *PUTS, *takes, op(2, "read", None, "12-13", (3, 3, 2, 5, 4)))
    assert names("queue", *PUTS, *takes, op(2, "read", None, "12-13", (3, 4))) == ["lost-element"]
    assert names("queue", *PUTS, take("6-7", 9)) == ["garbage-read"]


# --- locks ----------------------------------------------------------------------------------------------------------


def test_a_lock_held_twice_is_told_with_both_holders() -> None:
    held = [op(0, "acquire", None, "0-1", 1), op(1, "acquire", None, "2-3", 2), op(0, "release", None, "5-6")]
    (anomaly,) = found("fenced-lock", *held)
    assert anomaly.name == "two-holders"
    assert mentions(anomaly.because[0], "p0", "p1", "held")
    assert any("tried to release it only at 5.000 s" in line for line in anomaly.because)


def test_a_grant_that_nobody_was_told_of_excludes_nobody() -> None:
    assert not found("fenced-lock", op(0, "acquire", None, "0-"), op(1, "acquire", None, "2-3", 2))


def test_a_release_that_certainly_failed_releases_nothing() -> None:
    grants = op(0, "acquire", None, "0-1", 1), op(1, "acquire", None, "4-5", 2)
    (anomaly,) = found("fenced-lock", *grants, op(0, "release", None, "2-3", outcome="fail"))
    assert anomaly.name == "two-holders"
    assert any(mentions(line, "fail", "never take effect") for line in anomaly.because)
    assert not found("fenced-lock", *grants, op(0, "release", None, "2-"))


@pytest.mark.parametrize(
    ("tokens", "expected"),
    [((0, 1), []), ((-3, None), []), ((1, None, 2), []), ((None, None), []), ((5, 5), ["duplicate-token"]),
     ((5, None, 4), ["stale-token"])],
)  # fmt: skip
def test_tokens_grow_from_anywhere_and_may_be_missing(tokens: tuple[int | None, ...], expected: list[str]) -> None:
    turns = [
        one
        for at, token in enumerate(tokens)
        for one in (op(at, "acquire", None, f"{4 * at}-{4 * at + 1}", token),
                    op(at, "release", None, f"{4 * at + 2}-{4 * at + 3}"))
    ]  # fmt: skip
    assert names("fenced-lock", *turns) == expected


@pytest.mark.parametrize(("answer", "expected"), [(2, []), (None, []), (1, ["stale-read"]), (3, ["garbage-read"])])
def test_a_read_of_a_lock_tells_its_latest_token(answer: Value, expected: list[str]) -> None:
    turns = [op(0, "acquire", None, "0-1", 1), op(0, "release", None, "2-3"), op(1, "acquire", None, "4-5", 2)]
    assert names("fenced-lock", *turns, op(2, "read", None, "6-7", answer)) == expected
