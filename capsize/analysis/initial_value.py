"""Guess the initial value of all keys in a history."""

import json
from collections.abc import Iterable, Iterator
from typing import Any

from capsize.checker.models import CasRegister, Counter, KeyValue, Model, Register
from capsize.checker.models.model import same
from capsize.history.columns import History
from capsize.history.operation import Operation, Value, freeze
from capsize.history.previous import previous_in

READS = frozenset({"read", "get"})
NEVER = 1 << 62


def first_value(history: History, model: Model[Any] | None) -> str:
    """Return, as JSON, the initial value of all keys if it differs from that of `model`; "" if there is no such value.

    A value counts as initial if it was read before any change of the key was acknowledged, and no change can have
    written it. All keys with such a value must agree.
    """
    if model is None or type(model) not in (Register, CasRegister, KeyValue, Counter):
        return ""
    expected: Value = model.init()
    common: list[Value] = []
    for _, part in history.by_key():
        for value in _initial_values(part, counts=isinstance(model, Counter)):
            if same(value, expected) or (common and not same(value, common[0])):
                return ""
            common.append(value)
    if not common:
        return ""
    try:
        text = json.dumps(common[0])
        return text if same(freeze(json.loads(text)), common[0]) else ""
    except TypeError, ValueError:  # --model cannot express this value
        return ""


def _initial_values(operations: Iterable[Operation], *, counts: bool) -> Iterator[Value]:
    """Yield the initial value of one key, once for each of its `operations` that shows it."""
    changes: list[Operation] = []
    early: list[Operation] = []
    answered_at = NEVER
    for op in operations:
        if op.call > max([answered_at, *(one.ret or 0 for one in early)]):
            break
        if op.outcome == "ok" and op.call < answered_at:
            early.append(op)
        if op.f not in READS and op.outcome != "fail" and op.result is not False:
            changes.append(op)
            answered_at = min(answered_at, NEVER if op.ret is None else op.ret)
    for op in early:
        before = [change for change in changes if change is not op and change.call < (op.ret or 0)]
        yield from _count_seen(op, before) if counts else _value_seen(op, before)


def _value_seen(op: Operation, before: list[Operation]) -> list[Value]:
    """Return the value that `op` saw, unless one of the changes `before` can have written it."""
    if op.f in READS:
        value = op.result
    elif op.f == "cas" and op.result is not False and isinstance(op.value, tuple) and len(op.value) == 2:
        value = op.value[0]
    elif (previous := previous_in(op)) and previous.is_exact:
        value = previous.value
    else:
        return []
    for change in before:
        written = change.value[-1] if change.f == "cas" and isinstance(change.value, tuple) else change.value
        if change.f not in ("write", "put", "cas") or same(written, value):
            return []
    return [value]


def _count_seen(op: Operation, before: list[Operation]) -> list[Value]:
    """Return the value of a counter before `op`; nothing if another change may have come first."""
    amount = 0 if op.f in READS else 1 if op.value is None else op.value
    if before or type(amount) is not int or (op.result is None and op.f not in READS):
        return []
    if op.result is None:
        return [0]
    return [op.result + (amount if op.f == "decr" else -amount)] if type(op.result) is int else []
