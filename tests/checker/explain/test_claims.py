"""What the sentences of an explanation claim, compared with the history by their words alone."""

import random
import re
from dataclasses import replace

import pytest

from capsize.checker.budget import Budget
from capsize.checker.explain.explanation import explained
from capsize.checker.linearizability import check_linearizable
from capsize.checker.linearizability.outcome import Illegal
from capsize.checker.linearizability.wgl import decide_wgl
from capsize.checker.models import MODELS
from capsize.checker.models.model import plain
from capsize.history.columns import History
from capsize.history.operation import Operation
from capsize.history.verdict import Anomaly
from tests.checker.random_histories import draw, mutate

READ = re.compile(r"p(\d+) read ([^ ()]+) \(#(\d+)")
WROTE = re.compile(r"p(\d+) (wrote|appended) ([^ ()]+) \(#(\d+)")
BEFORE = re.compile(r"#(\d+) was answered[^#]* before #(\d+) was called")
LOST = re.compile(r"Client p(\d+) wrote (\S+)")


def untrue(told: Anomaly, history: History) -> list[str]:
    """Return every sentence of `told` that the history contradicts."""
    ops = {int(row): op for op, row in zip(history, history.columns.row, strict=True)}
    wrong: list[str] = []
    told = replace(told, because=tuple(line.replace('"', "") for line in told.because))  # texts have quotes
    for line in told.because:
        if any(int(number) not in ops for number in re.findall(r"#(\d+)", line)):
            wrong.append(line)
            continue
        for process, value, number in READ.findall(line):
            op = ops[int(number)]
            wrong += [line] * (
                (op.f, op.process, plain(op.result)) not in [(f, int(process), value) for f in ("read", "get")]
            )
        for process, word, value, number in WROTE.findall(line):
            op = ops[int(number)]
            fits = op.f in (("append",) if word == "appended" else ("write", "put")) and plain(op.value) == value
            wrong += [line] * (not fits or op.process != int(process) or op.outcome != "ok")
        for one, other in BEFORE.findall(line):
            ret = ops[int(one)].ret
            wrong += [line] * (ret is None or ret >= ops[int(other)].call)
    return wrong + ([] if deserved(told, list(history)) else [f"{told.name}: {told.because[0]}"])


def deserved(told: Anomaly, ops: list[Operation]) -> bool:
    """Return whether the history bears out the anomaly's name, as docs/reference/anomalies.md defines it."""
    lost = LOST.match(told.because[0])
    first = READ.search(told.because[1]) if len(told.because) > 1 else None
    if told.name in ("garbage-read", "dirty-read", "future-read") and first is not None:
        read = next(
            op for op in ops if op.process == int(first[1]) and plain(op.result) == first[2] and op.f in ("read", "get")
        )
        asked = [op for op in ops if op.f in ("write", "put") and plain(op.value) == first[2]]
        asked += [op for op in ops if op.f == "cas" and plain(op.value).endswith(f" {first[2]}]")]
        if told.name == "garbage-read":
            return not asked
        if told.name == "dirty-read":
            return bool(asked) and all(op.outcome == "fail" or op.result is False for op in asked)
        return all(op.outcome == "fail" or op.result is False or op.call > (read.ret or 0) for op in asked)
    if told.name == "lost-write" and lost is not None:
        bad = max(told.operations, key=lambda op: op.call)
        return not any(op.call > bad.call and op.f in ("read", "get") and plain(op.result) == lost[2] for op in ops)
    return True


@pytest.mark.slow
@pytest.mark.parametrize("unique", [False, True])
@pytest.mark.parametrize(
    "name",
    ["register", *(pytest.param(name, marks=pytest.mark.long) for name in ("cas-register", "kv", "counter", "list"))],
)
def test_a_witness_is_impossible_by_itself_and_every_sentence_about_it_is_true(name: str, unique: bool) -> None:
    model, illegal = MODELS[name](), 0
    for number in range(25):
        dice = random.Random(f"claims/{name}/{number}")
        drawn = History.of(
            mutate(draw(name, dice, count=dice.randrange(4, 30), clients=3, pending=0.1, unique=unique), dice)
        )
        verdict = check_linearizable(drawn, model, budget=Budget(steps=50_000))
        if verdict.valid is not False:
            continue
        illegal += 1
        for told in explained(verdict, drawn, model).anomalies:
            assert told.details["proven_by"] == "wgl"
            assert isinstance(decide_wgl(History.of(told.operations), model, Budget()), Illegal)
            assert not untrue(told, drawn)
    assert illegal > 2


def test_an_untrue_sentence_is_noticed() -> None:
    write, read = Operation(1, "write", None, 1, 1, 2, "ok"), Operation(2, "read", None, None, 3, 4, "ok", 2)
    history = History.of([write, read])
    lies = (
        "p2 read 1 (#1).",
        "p1 wrote 2 (#0).",
        "#1 was answered before #0 was called.",
        "See #7.",
    )
    assert untrue(Anomaly("stale-read", lies, (write, read)), history) == list(lies)
