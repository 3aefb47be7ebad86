"""The first try at keys with repeated values: search all keys depth first for a legal order (`kernels.depth_first`)."""

from dataclasses import dataclass

import numpy as np

from capsize.checker.linearizability.automaton import Automaton
from capsize.checker.linearizability.jit.compiled import in_threads, sealed, worth_compiling
from capsize.checker.linearizability.kernels import depth_first as kernel
from capsize.checker.linearizability.key_columns import Ints, Mask, Slots
from capsize.machine import usable_cores

COMPILE_FROM = 2_000
MAX_STALL_STEPS = 2_000
"""Steps without progress after which the search backtracks a long way; the number doubles each time."""
ATTEMPTS = 8
"""How often it may backtrack a long way without progress."""
EFFORT = 40
"""Steps per event after which a key is left to the frontier engine; half as many for registers, whose values do not
show their history."""
THRIFT = (30, 100)
THRIFT_OF_REGISTERS = (0, 30)
"""Steps without progress before the search may use operations that never returned, because each can be used only once.
Keys with such operations are tried with one value after the other."""
THREADS_FROM = 100_000
"""From this many operations on, keys are tried on all cores in parallel."""
FAILED_SLOTS = 1 << 14
"""The size of the hash table of failed choices."""


@dataclass(frozen=True, slots=True)
class FirstTry:
    """Per key, whether an order was found and the steps spent; and the bytes used in total."""

    found: Mask
    steps: Ints
    bytes: int


def find_orders(automaton: Automaton, wanted: Mask, *, steps: int = 1 << 62, compiled: bool | None = None) -> FirstTry:
    """Try the `wanted` keys, at most `steps` for each."""
    columns, strings = automaton.columns, len(automaton.appends.parent) > 0
    if compiled is None:
        compiled = worth_compiling(kernel.FIND_ORDERS, len(columns), COMPILE_FROM, (kernel.GROUP_EVENTS,))
    found, spent, kept = np.zeros(len(wanted), dtype=bool), np.zeros(len(wanted), dtype=np.int64), 0
    pending = np.zeros(len(wanted), dtype=bool)
    pending[columns.key[columns.ret < 0]] = True
    thrifts, effort = (THRIFT, EFFORT) if strings else (THRIFT_OF_REGISTERS, EFFORT // 2)
    stall_steps, effort = (MAX_STALL_STEPS, effort) if compiled else (MAX_STALL_STEPS // 4, effort // 4)
    for thrift in thrifts if compiled else thrifts[:1]:
        limits = kernel.Limits(stall_steps, ATTEMPTS, effort, thrift, steps - int(spent.max(initial=0)))
        tries = _on_all_cores(automaton, wanted, limits, compiled)
        for tried in tries:
            found |= tried.found
            spent += tried.steps
        kept = max(kept, sum(tried.bytes for tried in tries))
        wanted = wanted & pending & ~found & (spent < steps)
        if not bool(wanted.any()):
            break
    return FirstTry(found, spent, kept)


def _on_all_cores(automaton: Automaton, wanted: Mask, limits: kernel.Limits, compiled: bool) -> list[FirstTry]:
    """Give each core some of the wanted keys, if that pays."""
    columns = automaton.columns
    start = np.zeros(len(wanted) + 1, dtype=np.int32)
    at, events = np.full(columns.positions, -1, dtype=np.int32), np.empty(2 * len(columns), dtype=np.int32)
    kernel.GROUP_EVENTS(compiled, columns.key, columns.call, columns.ret, wanted.astype(np.int8), at, start, events)
    del at
    cores = min(usable_cores(), int(wanted.sum())) if compiled and len(columns) >= THREADS_FROM else 1
    turn = np.cumsum(wanted)
    parts = [wanted & (turn % cores == core) for core in range(cores)]
    return list(in_threads(lambda part: _find(automaton, start, events, part, limits, compiled), parts, cores))


def _find(
    automaton: Automaton, start: Slots, events: Slots, wanted: Mask, limits: kernel.Limits, compiled: bool
) -> FirstTry:
    columns, used = automaton.columns, events.nbytes
    count, waiting = len(columns), int(np.count_nonzero(columns.ret < 0))
    longest = int(np.diff(start).max(initial=0)) + 2

    def room(size: int, dtype: type = np.int32) -> np.ndarray:
        nonlocal used
        used += size * np.dtype(dtype).itemsize
        return np.zeros(size, dtype=dtype)

    ops = kernel.Operations(
        sealed(columns.kind),
        sealed(columns.a),
        sealed(columns.b),
        sealed(columns.ret),
        status=room(count, np.int8),
        before=room(count + 1),
        behind=room(count + 1),
    )
    pending = kernel.Pending(
        class_of=room(count),
        table=room(2 * waiting + 1),
        kind=room(waiting, np.int8),
        a=room(waiting),
        b=room(waiting),
        called=room(waiting),
        used=room(waiting),
    )
    choices = kernel.Choices(
        event=room(longest),
        height=room(longest),
        state=room(longest),
        idle=room(longest, np.int8),
        digest=room(longest, np.int64),
        tried=room(longest, np.int64),
        trail=room(2 * longest),
    )
    found, spent = np.zeros(len(wanted), dtype=np.int8), np.zeros(len(wanted), dtype=np.int64)
    kernel.FIND_ORDERS(
        compiled,
        sealed(columns.initial),
        wanted.astype(np.int8),
        found,
        spent,
        limits,
        ops,
        kernel.Events(sealed(start), sealed(events), room(len(events))),
        automaton.appends,
        pending,
        choices,
        kernel.Failed(room(FAILED_SLOTS, np.int64), room(FAILED_SLOTS, np.int64)),
    )
    return FirstTry(found != 0, spent, used)
