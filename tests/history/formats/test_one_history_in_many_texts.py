"""The same history as our JSON and as EDN in several styles, in bulk and event by event: one verdict, the right one.

The oracle tries every order. What happened before what it takes from the events as they were drawn, by the words of
docs/reference/history-format.md, and from no reader.
"""

import json
import random
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from capsize.checker.linearizability import check_linearizable
from capsize.checker.models import CasRegister, Inconsistent
from capsize.history.columns import History
from capsize.history.formats import read_history
from capsize.history.formats.jepsen import edn
from capsize.history.formats.jsonl import write_jsonl
from capsize.history.operation import Operation, freeze

HUGE = 1 << 64
KEYS: tuple[Any, ...] = (1, True, "1", [1], [True])
VALUES: tuple[Any, ...] = (1, True, HUGE, HUGE + 1, [1], [True], "a")


@dataclass(slots=True)
class Drawn:
    """One operation and the numbers of its lines; `back` is -1 if it never returned."""

    process: int
    f: str
    key: Any
    value: Any
    begin: int
    back: int = -1
    outcome: str = "info"
    result: Any = None


def drawn(dice: random.Random) -> tuple[list[Drawn], int]:
    """Draw operations of three clients on two keys, and the number of their events."""
    keys = dice.sample(KEYS, 2)
    values = dice.sample(VALUES, 3)
    state: dict[str, Any] = {}
    done: list[Drawn] = []
    open_now: dict[int, Drawn] = {}
    process, line = [0, 1, 2], 0
    while len(done) < 6 or (open_now and dice.random() < 0.8):
        client = dice.randrange(3)
        one = open_now.pop(client, None)
        if one is None:
            if len(done) == 6:
                continue
            f = dice.choice(["read", "read", "write", "write", "cas"])
            value = {"read": None, "write": dice.choice(values), "cas": dice.sample(values, 2)}[f]
            one = Drawn(process[client], f, dice.choice(keys), value, line)
            open_now[client] = one
            done.append(one)
        else:
            held = state.get(repr(one.key))
            one.outcome = dice.choice(["ok"] * 8 + ["fail", "info"])
            if one.f == "cas" and repr(one.value[0]) != repr(held) and dice.random() < 0.9:
                one.outcome = "fail"
            if one.outcome == "info":
                process[client] += 3
            else:
                one.back = line
            if one.outcome == "ok":
                one.result = dice.choice([held] * 6 + values) if one.f == "read" else True if one.f == "cas" else None
                if one.f != "read":
                    state[repr(one.key)] = one.value if one.f == "write" else one.value[1]
        line += 1
    return done, line


def legal(operations: list[Drawn], before: Callable[[Drawn, Drawn], bool]) -> bool:
    """Return whether some order explains every key."""
    model = CasRegister()

    def goes_on(left: list[Drawn], state: Any) -> bool:
        if all(op.outcome == "info" for op in left):
            return True
        for op in left:
            if not any(before(other, op) for other in left if other.outcome == "ok"):
                asked = Operation(op.process, op.f, None, freeze(op.value), 0, None, op.outcome, freeze(op.result))  # type: ignore[arg-type]
                following = model.step(state, asked)
                if not isinstance(following, Inconsistent) and goes_on(
                    [one for one in left if one is not op], following
                ):
                    return True
        return False

    happened = [op for op in operations if op.outcome != "fail"]
    keys = {repr(op.key) for op in happened}
    return all(goes_on([op for op in happened if repr(op.key) == key], None) for key in keys)


def events(operations: list[Drawn]) -> list[tuple[int, Drawn, str]]:
    """Return the number, the operation and the type of every line; what has no answer is left open."""
    lines = [(op.begin, op, "invoke") for op in operations]
    lines += [(op.back, op, op.outcome) for op in operations if op.back >= 0]
    return sorted(lines, key=lambda line: line[0])


def in_json(operations: list[Drawn], times: list[int]) -> str:
    lines = ['{"capsize":"history","version":1}']
    for number, op, kind in events(operations):
        event = {"time_ns": times[number], "process": op.process, "type": kind, "f": op.f}
        event |= {"key": op.key, "value": op.value} if kind == "invoke" else {"result": op.result}
        lines.append(json.dumps(event))
    return "\n".join(lines) + "\n"


def edn_value(value: Any) -> str:
    if isinstance(value, list):
        return "[" + " ".join(map(edn_value, value)) + "]"
    return "nil" if value is None else json.dumps(value)


def in_edn(operations: list[Drawn], times: list[int], style: str) -> str:
    lines: list[str] = []
    for number, op, kind in events(operations):
        value = edn_value(op.result if kind == "ok" and op.f == "read" else op.value)
        key = edn_value(op.key)
        parts = [f":process {op.process}", f":type :{kind}", f":f :{op.f}"]
        parts += [f":value [{key} {value}]"] if style == "independent" else [f":value {value}", f":key {key}"]
        lines.append("{" + ", ".join([*parts, f":time {times[number]}"]) + "}")
    text = "\n".join(lines) + "\n"
    if style == "over lines":
        return "; a comment\n" + text.replace(", :f", ",\n  :f").replace("{:process", "#jepsen.history.Op{:process")
    return f"[{text}]" if style == "vector" else text


CLOCKS: dict[str, Callable[[int, random.Random], list[int]]] = {
    "runs": lambda count, _: [10 * at for at in range(count)],
    "stands still": lambda count, _: [7] * count,
    "is coarse": lambda count, _: [at // 3 for at in range(count)],
    "is set back": lambda count, dice: [
        1000 + at if at < turn else at for turn in [dice.randrange(count)] for at in range(count)
    ],
}
STYLES = ("lines", "vector", "over lines", "independent")


def verdicts(path: Path, operations: list[Drawn], times: list[int], monkeypatch: pytest.MonkeyPatch) -> dict[str, Any]:
    """Return the verdict on each text of the history, by how it was written and read."""
    found: dict[str, Any] = {}

    def judge(way: str, history: History) -> None:
        found[way] = check_linearizable(history, CasRegister()).valid

    path.write_text(in_json(operations, times))
    judge("json", read_history(path))
    write_jsonl(read_history(path), path.with_suffix(".again"))
    judge("json, written again", read_history(path.with_suffix(".again")))
    for style in STYLES:
        path.write_text(in_edn(operations, times, style))
        judge(style, read_history(path, "edn"))
        with monkeypatch.context() as patch:
            patch.setattr(edn, "read_columns", lambda *_: None)
            judge(f"{style}, line by line", read_history(path, "edn"))
    return found


@pytest.mark.slow
@pytest.mark.parametrize("clock", CLOCKS)
def test_every_text_of_a_history_is_told_what_every_order_tells(
    clock: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    seen = {True: 0, False: 0}
    for number in range(60):
        dice = random.Random(f"texts/{clock}/{number}")
        operations, count = drawn(dice)
        times = CLOCKS[clock](count, dice)

        def before(one: Drawn, other: Drawn, times: list[int] = times) -> bool:
            """By the order of the lines, or a coarse clock; one process does one thing at a time."""
            if not 0 <= one.back < other.begin:
                return False
            return one.process == other.process or clock != "is coarse" or times[one.back] < times[other.begin]

        expected = legal(operations, before)
        found = verdicts(tmp_path / "history", operations, times, monkeypatch)
        told = f"texts/{clock}/{number}\n{in_json(operations, times)}"
        if clock == "is set back" and not expected:  # whoever is seen first after it may count as concurrent
            assert len(set(found.values())) == 1, (found, told)
        else:
            assert set(found.values()) == {expected}, (found, told)
        seen[expected] += 1
    assert min(seen.values()) > 5
