"""Intercepts the system calls of a node's programs that its clocks concern, with a seccomp filter for x86_64.

A program waits in such a call until the agent answers. The kernel allows one such filter for each process, so this one
also takes the calls of `disk/sync_calls.py`.
"""

from __future__ import annotations

from capsize.cluster.disk.sync_calls import (
    ALLOW,
    IF_EQUAL,
    LOAD,
    NOTIFY,
    RETURN,
    Instruction,
    sync_steps,
)

X86_64 = 0xC000003E
NANOSLEEP, EXECVE, FUTEX, CLOCK_NANOSLEEP, TIMERFD_SETTIME, EXECVEAT = 35, 59, 202, 230, 286, 322
FUTEX_WAIT_BITSET, FUTEX_PRIVATE, FUTEX_REALTIME = 9, 128, 256
ABSOLUTE = 1
AND, IF_ANY_BIT = 0x54, 0x45
NUMBER, ARCHITECTURE, FIRST_ARGUMENT = 0, 4, 16
LET_PASS, INTERCEPT = Instruction(RETURN, 0, 0, ALLOW), Instruction(RETURN, 0, 0, NOTIFY)


def filter_steps(*, skips: bool, syncs: bool) -> list[Instruction]:
    """Return the filter. Without `skips`, only deadlines by the wall clock matter.

    Go's runtime makes none of these calls after its start: it only waits for durations, and asks for no remainder.
    """
    ignored = FUTEX_PRIVATE | (FUTEX_REALTIME if skips else 0)
    timed_wait = _when((FUTEX_WAIT_BITSET | FUTEX_REALTIME) & ~ignored, _if_pointer(3))
    rules = {
        EXECVE: [INTERCEPT],
        EXECVEAT: [INTERCEPT],
        FUTEX: [_load_argument(1), Instruction(AND, 0, 0, 0xFFFFFFFF & ~ignored), *timed_wait, LET_PASS],
        CLOCK_NANOSLEEP: [INTERCEPT] if skips else _if_absolute(),
        TIMERFD_SETTIME: _if_absolute(),
        **({NANOSLEEP: _if_pointer(1)} if skips else {}),
    }
    own = [Instruction(LOAD, 0, 0, NUMBER), *(step for number, rule in rules.items() for step in _when(number, rule))]
    others = sync_steps() if syncs else [LET_PASS]
    return [Instruction(LOAD, 0, 0, ARCHITECTURE), *_when(X86_64, own), *others]


def _when(value: int, steps: list[Instruction]) -> list[Instruction]:
    return [Instruction(IF_EQUAL, 0, len(steps), value), *steps]


def _load_argument(index: int, half: int = 0) -> Instruction:
    return Instruction(LOAD, 0, 0, FIRST_ARGUMENT + 8 * index + 4 * half)


def _if_pointer(index: int) -> list[Instruction]:
    low, high = _load_argument(index), _load_argument(index, 1)
    return [low, Instruction(IF_EQUAL, 0, 3, 0), high, Instruction(IF_EQUAL, 0, 1, 0), LET_PASS, INTERCEPT]


def _if_absolute() -> list[Instruction]:
    return [_load_argument(1), Instruction(IF_ANY_BIT, 1, 0, ABSOLUTE), LET_PASS, INTERCEPT]
