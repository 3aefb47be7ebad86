"""A register as a `Spec`, so that the workload `register` gets the scripts of a class."""

from __future__ import annotations

import itertools
from typing import Any

from capsize.checker.cases.script import STALE
from capsize.checker.spec.definition import Definition
from capsize.history.operation import Invocation, Outcome, thaw
from capsize.spec import Spec, command, query, seen, unique
from capsize.workloads.framework.spec_workload import SpecWorkload
from capsize.workloads.register import Registers

FIRST_VALUE = 500_000_000
"""The random load writes smaller values."""


class Register(Spec):
    """It only chooses requests; the workload's own model judges the answers."""

    def __init__(self) -> None:
        self.value: int | None = None

    @command(value=unique())
    def write(self, value: int) -> int:
        """Return the value, so that a `cas` can expect it."""
        self.value = value
        return value

    @command(old=seen("write"), new=unique())
    def cas(self, old: int, new: int) -> bool:
        """Write `new` if the value is `old`."""
        if self.value != old:
            return False
        self.value = new
        return True

    @command
    def delete(self) -> None:
        """Remove the value."""
        self.value = None

    @query
    def read(self) -> int | None:
        """Return the value."""
        return self.value


class RegisterScripts(SpecWorkload):
    """Supplies the scripts beside the random load of `registers`."""

    definition = Definition.of(Register)
    reads = Registers.reads
    events = STALE
    """The random load of registers has hot keys, kept keys and patient clients for the other events."""
    shares_rate = False

    def __init__(self, registers: Registers) -> None:
        super().__init__(registers.seed, registers.threads)
        self._numbers = itertools.count(FIRST_VALUE)
        self.skipped_operations = registers.skipped_operations | registers.lacks | ({"delete"} - registers.confirmed)

    def as_sent(self, op: Invocation) -> Invocation:
        arguments = dict(thaw(op.value))
        value = (arguments["old"], arguments["new"]) if op.f == "cas" else arguments.get("value")
        return Invocation(op.f, op.key, value)

    def on_answer(self, thread: int, op: Invocation, outcome: Outcome, result: Any) -> None:
        super().on_answer(thread, op, outcome, self.as_sent(op).value if op.f == "write" else result)
