"""The values that an operation on a register or a map wrote and found."""

from collections.abc import Iterable
from dataclasses import replace
from typing import Any

from capsize.checker.models.model import Model
from capsize.history.operation import Operation, Value
from capsize.history.previous import Previous, previous_in

READS = frozenset({"read", "get"})
PLAIN_WRITES = {"register": "write", "cas-register": "write", "kv": "put"}


def asked(op: Operation) -> tuple[Value, ...]:
    """Return the value that `op` tried to write, in a tuple; () if it is no write."""
    if op.f == "cas":
        return op.value[1:] if isinstance(op.value, tuple) and len(op.value) == 2 else ()
    return () if op.f in READS else (None,) if op.f == "delete" else (op.value,)


def written(op: Operation) -> tuple[Value, ...]:
    """Return the value that `op` wrote or may have written, in a tuple; () if it wrote none."""
    refused = op.outcome == "fail" or (op.f == "cas" and op.outcome == "ok" and op.result is False)
    return () if refused or deleted_nothing(op) else asked(op)


def deleted_nothing(op: Operation) -> bool:
    """Return whether `op` is a delete that found no key: it only read that."""
    return op.f == "delete" and previous_in(op) == Previous(None)


def changed_nothing(op: Operation) -> bool:
    """Return whether the answer to a change of a built-in model says that there was nothing to change."""
    if op.outcome != "ok":
        return False
    if op.f == "dequeue":
        return op.result is None
    return deleted_nothing(op) or (op.f in ("add", "remove", "acquire", "release") and op.result is False)


def observed(op: Operation) -> tuple[Value, ...]:
    """Return the value that `op` must have found, in a tuple; () if its answer does not say."""
    if op.f in READS:
        return (op.result,) if op.outcome == "ok" else ()
    if op.f == "cas" and written(op):
        assert isinstance(op.value, tuple)
        return (op.value[0],)
    previous = previous_in(op)
    return (previous.value,) if previous is not None and previous.is_exact else ()


def reads_and_writes_only(operations: Iterable[Operation], model: Model[Any]) -> bool:
    """Return whether `written` and `observed` describe every operation: reads, writes, deletes and cas of one value."""
    words = {"write", "put", "delete", "cas", *READS}
    return model.name in PLAIN_WRITES and all(op.f in words for op in operations)


def as_write(op: Operation, model: Model[Any]) -> Operation:
    """Return a change without its claim about the value before it: a compare-and-set as a write of its new value."""
    if previous_in(op):
        return replace(op, result=None)
    return replace(op, f=PLAIN_WRITES[model.name], value=written(op)[0], result=None) if op.f == "cas" else op
