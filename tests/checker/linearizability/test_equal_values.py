"""Keys and values that Python takes for one (1 and true, [0] and [false]) are two, whatever they are called."""

import random
from collections.abc import Iterator
from dataclasses import replace
from typing import Any

import pytest

from capsize.checker.linearizability import check_linearizable
from capsize.checker.models import MODELS
from capsize.history.columns import History
from capsize.history.operation import Operation, Value

ALIKE: tuple[Value, ...] = (1, True, (1,), (True,), 0, False, "1")
NAMES = {repr(value): f"v{number}" for number, value in enumerate(ALIKE)}

WORDS = {
    "cas-register": ("write", "read", "cas"),
    "multi-register": ("write", "read"),
    "set": ("add", "add", "read"),
    "list": ("append", "append", "read"),
    "queue": ("enqueue", "enqueue", "dequeue"),
}


def drawn(model: str, dice: random.Random) -> Iterator[Operation]:
    """Draw operations on two keys, one after the other; three in ten do not do what they say."""
    keys = dice.sample(ALIKE, 2)
    held: dict[str, list[Value]] = {repr(key): [] for key in keys}
    unused = {repr(key): dice.sample(ALIKE, len(ALIKE)) for key in keys}
    for number in range(dice.randrange(4, 14)):
        key = dice.choice(keys)
        inside, left = held[repr(key)], unused[repr(key)]
        f = dice.choice(WORDS[model])
        value: Value = None
        result: Value = None
        does = dice.random() < 0.7
        if f in ("add", "append", "enqueue", "write"):
            if not left:
                continue
            value = left.pop()
            if does:
                inside.append(value)
        elif f == "cas":
            if not left or not inside:
                continue
            value, result = (inside[-1], left.pop()), True
            inside.append(value[1])
        elif f == "dequeue":
            result = inside.pop(0) if inside else None
        elif model in ("set", "list"):
            result = tuple(inside)
        else:
            result = inside[-1] if inside else None
        yield Operation(number, f, key, value, 2 * number, 2 * number + 1, "ok", result)


def renamed(op: Operation, *, many: bool) -> Operation:
    """Return `op` with a name of its own for everything alike; `many`: a read answers several values."""

    def name(value: Any) -> Value:
        return NAMES.get(repr(value), value)

    value = tuple(map(name, op.value)) if op.f == "cas" and isinstance(op.value, tuple) else name(op.value)
    several = many and isinstance(op.result, tuple) and op.f == "read"
    result = tuple(map(name, op.result)) if several and isinstance(op.result, tuple) else name(op.result)
    return replace(op, key=name(op.key), value=value, result=op.result if op.f == "cas" else result)


@pytest.mark.slow
@pytest.mark.parametrize("model", WORDS)
def test_names_that_cannot_be_mistaken_give_the_same_verdict(model: str) -> None:
    seen: dict[Any, int] = {True: 0, False: 0}
    for number in range(150):
        operations = list(drawn(model, random.Random(f"alike/{model}/{number}")))
        plain = [renamed(op, many=model in ("set", "list")) for op in operations]
        expected = check_linearizable(History.of(plain), MODELS[model]()).valid
        found = check_linearizable(History.of(operations), MODELS[model]()).valid
        assert found is expected, "".join(f"\n  {op}" for op in operations)
        seen[expected] += 1
    assert min(seen.values()) > 10
