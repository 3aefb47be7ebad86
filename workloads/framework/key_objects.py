"""The keys of the built-in workloads, for scenarios."""

import itertools
import threading
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from random import Random
from typing import Any

from capsize.history.operation import Invocation, Outcome, Value
from capsize.seed import stream
from capsize.workloads.framework.workload import Workload

FIRST_KEY, FIRST_VALUE = 2_000_000, 600_000_000
"""The first key and value of scenarios. The random load uses smaller ones."""
_REGISTER = (("write", "cas", "delete"),)
COMMANDS: Mapping[str, tuple[tuple[str, ...], ...]] = {
    "register": _REGISTER,
    "large": _REGISTER,
    "kv": (("put", "cas", "delete"), ("put", "cas", "delete"), ("append",), ("incr",)),
    "append": (("append",),),
    "set": (("add",),),
    "counter": (("incr",),),
    "queue": (("enqueue", "enqueue", "dequeue"),),
}
"""For each workload, one tuple of commands for each kind of key. Consecutive keys cycle through the kinds."""
FILL = 5
DRAIN = 8
WEIGHTS = {"cas": 4, "write": 2, "put": 2}
"""How often each command is chosen; commands that are not listed have the weight 1.

cas is preferred because its answer shows what the key held, and whether the cas was applied twice.
"""


@dataclass
class _Key:
    commands: list[str]
    rng: Random
    value: Value = None
    """The register's value after the last successful command."""
    is_in_doubt: bool = False


class KeyObjects:
    """The `ObjectSource` for the built-in workloads, whose objects are keys."""

    has_own_keys = True

    def __init__(self, workload: Workload) -> None:
        self._workload = workload
        self._keys: dict[Any, _Key] = {}
        self._numbers = itertools.count(FIRST_VALUE)
        self._lock = threading.Lock()

    @property
    def _kinds(self) -> list[list[str]]:
        workload = self._workload
        lacking = workload.lacks | workload.skipped_operations | (workload.optional - workload.confirmed)
        kinds = [[f for f in commands if f not in lacking] for commands in COMMANDS[workload.name]]
        return [commands for commands in kinds if commands] or [[]]

    def new_keys(self, count: int) -> list[int]:
        workload, kinds = self._workload, self._kinds
        with self._lock:
            keys = list(range(FIRST_KEY + len(self._keys), FIRST_KEY + len(self._keys) + count))
            for key in keys:
                self._keys[key] = _Key(kinds[key % len(kinds)], stream(workload.seed, "objects", key))
        return keys

    def filling(self, key: int) -> Iterator[Invocation]:
        for _ in range(FILL - 1):
            yield from self._one(key, self._choose(key))
        yield from self._one(key, next(iter(self._keys[key].commands), None))

    def command(self, key: int) -> Invocation | None:
        return next(self._one(key, self._choose(key, without="delete")), None)

    def storing(self, key: int) -> Invocation | None:
        commands = [f for f in self._keys[key].commands if f in ("write", "put", "append")]
        return next(self._one(key, commands[0]), None) if commands else None

    def change(self, key: int, *, rare: bool = False) -> Iterator[Invocation]:
        return self._one(key, self._choose(key))

    def addition(self, key: int) -> Iterator[Invocation]:
        each = self._keys[key]
        if "cas" not in each.commands or each.value is None:
            yield from self._one(key, self._choose(key, without="delete"))
            return
        # The first cas fails. If the server applied it again, or after the second one, it would succeed.
        following = next(self._numbers)
        yield Invocation("cas", key, (following, next(self._numbers)))
        yield Invocation("cas", key, (each.value, following))

    def removal(self, key: int) -> Iterator[Invocation]:
        for f in ("delete", "dequeue"):
            if f in self._keys[key].commands:
                yield Invocation(f, key)

    def use_and_empty(self, key: int) -> Iterator[Invocation]:
        return self.removal(key)

    def rivals(self, key: int) -> tuple[Invocation, Invocation] | None:
        f = "cas" if "cas" in self._keys[key].commands else self._choose(key)
        first, second = next(self._one(key, f), None), next(self._one(key, f), None)
        return None if first is None or second is None else (first, second)

    def queries(self, key: int) -> list[Invocation]:
        return self._workload.final_reads([key])

    def draining(self, key: int) -> Iterator[Invocation]:
        if "dequeue" in self._keys[key].commands:
            yield from [Invocation("dequeue", key)] * DRAIN
        else:
            yield from filter(None, [self.command(key)])

    def is_in_doubt(self, key: int) -> bool:
        return self._keys[key].is_in_doubt

    def note(self, op: Invocation, outcome: Outcome, result: Any) -> None:
        if outcome != "ok":
            return
        each = self._keys[op.key]
        is_register = not {"write", "put"}.isdisjoint(each.commands)
        each.is_in_doubt = is_register and op.f in self._workload.reads and result != each.value
        if op.f in ("write", "put", "delete"):
            self._keys[op.key].value = op.value
        elif op.f == "cas" and result and isinstance(op.value, tuple):
            self._keys[op.key].value = op.value[1]

    def _choose(self, key: int, without: str | None = None) -> str | None:
        commands = [f for f in self._keys[key].commands if f != without]
        return self._keys[key].rng.choices(commands, [WEIGHTS.get(f, 1) for f in commands])[0] if commands else None

    def _one(self, key: int, f: str | None) -> Iterator[Invocation]:
        """Yield the command `f`. A cas of an empty register is a write, unless the clients can create keys."""
        each, number = self._keys[key], next(self._numbers)
        if f == "cas" and each.value is None and not getattr(self._workload, "creates", False):
            f = each.commands[0] if each.commands[0] != "cas" else None
        values: dict[str, Value] = {
            "cas": (each.value, number),
            "append": f"{number};",
            "incr": each.rng.randint(1, 9),
            "delete": None,
            "dequeue": None,
        }
        if f is not None:
            yield Invocation(f, key, values.get(f, number))
