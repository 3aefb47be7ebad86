"""Registers with values of up to 50 KB, each written a few times: for large requests, snapshots and compactions.

The history has a number for each value. What the system stores is a long text made from that number.
"""

from typing import TYPE_CHECKING

from capsize.cluster.client import GuardedClient
from capsize.history.operation import Invocation, Reply, Unordered, Value, freeze
from capsize.workloads.framework.workload import with_wrapped_clients
from capsize.workloads.register import Registers

if TYPE_CHECKING:
    from capsize.cluster.system import System

SIZES = {64: 50_000, 8: 5_000, 1: 500}
"""Every 64th value has 50,000 characters, of the others every 8th 5,000, and the rest 500."""


class LargeRegisters(Registers):
    """register with more keys, and values of up to 50 KB; linearizability"""

    name = "large"
    ops_per_key = 60

    def fit(self, system: System) -> System:
        return with_wrapped_clients(super().fit(system), Enlarging)


class Enlarging(GuardedClient):
    """Sends a long text for each number, and returns the number for each such text."""

    def invoke(self, op: Invocation) -> Reply:
        value = tuple(map(enlarged, op.value)) if isinstance(op.value, tuple) else enlarged(op.value)
        reply = super().invoke(Invocation(op.f, op.key, value))
        return Reply(original(freeze(reply.result)), reply.meta)


def enlarged(value: Value) -> Value:
    """Return the text that stands for a number; any other value as it is.

    >>> len(enlarged(7)), len(enlarged(8)), enlarged(7)[:8], enlarged(None)
    (500, 5000, '7 7 7 7 ', None)
    """
    if not isinstance(value, int) or isinstance(value, bool):
        return value
    size = next(size for every, size in SIZES.items() if value % every == 0)
    unit = f"{value} "
    return (unit * (size // len(unit) + 1))[:size]


def original(value: Value) -> Value:
    """Return the number that a text stands for. A damaged text is cut short: no client wrote such a value.

    >>> original(enlarged(64)), original(enlarged(64)[1:]), original(True)
    (64, 'damaged, 49,999 characters: 4 64 64 64 6', True)
    >>> original(freeze({"previous": enlarged(7)}))
    (('previous', 7),)
    """
    if isinstance(value, Unordered):  # the answer of a write may name the value that it found
        return Unordered((name, original(found)) if name == "previous" else (name, found) for name, found in value)
    if not isinstance(value, str):
        return value
    first = value.partition(" ")[0]
    if first.isdecimal() and enlarged(int(first)) == value:
        return int(first)
    return f"damaged, {len(value):,} characters: {value[:12]}"
