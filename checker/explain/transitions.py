"""Operations of registers, maps, sets and counters as transitions: preconditions on registers, and writes to them.

A read needs the register to hold the value that it saw. A cas needs one value and writes another. Adding to a set
writes the register of that element, an increment moves a register by an amount, an append extends it. So one set of
rules (`shrinking`) reduces the histories of all these models. A transition never claims more than its operation, so a
history that is legal for the model is legal for its registers.
"""

from collections.abc import Hashable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, Literal

from capsize.checker.explain.anomalies.ledger import elements_of
from capsize.checker.explain.effects import deleted_nothing
from capsize.checker.explain.minimize.ddmin import Item
from capsize.checker.models import CasRegister, Counter, Inconsistent, KeyValue, Model, MultiRegister, Register, Set
from capsize.checker.models.maps import appended
from capsize.checker.models.model import typed
from capsize.history.operation import Operation, Value
from capsize.history.previous import previous_in

ANY = -1
"""The state of a register with an unknown value."""
SOMETHING = -2
"""The state of a register with an unknown value that is not null, because something was appended to it."""

Precondition = tuple[Value, Literal["is", "not", "below"], Value]
Write = tuple[Value, Literal["to", "by", "append"], Value]
_WHOLE = ("is", "not", "to")
"""The words that are followed by a whole value of a register."""


@dataclass(frozen=True, slots=True)
class Transition:
    """The preconditions and writes of one operation. `changes` is False if it never changes anything."""

    preconditions: tuple[Precondition, ...] = ()
    writes: tuple[Write, ...] = ()
    changes: bool = True


@dataclass(frozen=True, slots=True)
class Transitions:
    """A history of one key: a transition for each operation, and the first value of every register."""

    each: tuple[Transition, ...]
    initial: Value


class Registers(Model[tuple[int, ...]]):
    """The model of transitions: an operation's `value` is the number of its transition.

    With `known=False` the start is unknown: a register that was never written satisfies every precondition.
    """

    name: str = "registers"
    words: frozenset[str] = frozenset({"transition"})
    anonymous: bool = True

    def __init__(self, transitions: Iterable[Transition], initial: Value, *, known: bool = True) -> None:
        self.transitions = list(transitions)
        self._codes: dict[Any, int] = {}
        self._values: list[Value] = []
        registers: dict[Any, int] = {}

        def coded(parts: Iterable[Precondition | Write]) -> list[tuple[int, str, Any]]:
            return [
                (
                    registers.setdefault(typed(name), len(registers)),
                    word,
                    self._code(value) if word in _WHOLE else value,
                )
                for name, word, value in parts
            ]

        self._compiled = [(coded(each.preconditions), coded(each.writes)) for each in self.transitions]
        self._start = (self._code(initial) if known else ANY,) * len(registers)

    def init(self) -> tuple[int, ...]:
        """Return the first values of the registers."""
        return self._start

    def step(self, state: tuple[int, ...], op: Operation) -> tuple[int, ...] | Inconsistent:
        """Check every precondition, then apply every write."""
        assert isinstance(op.value, int)
        preconditions, writes = self._compiled[op.value]
        registers = list(state)
        for register, word, value in preconditions:
            held = registers[register]
            if held in (ANY, SOMETHING):
                if word == "is":
                    if held == SOMETHING and self._values[value] is None:
                        return Inconsistent(f"register {register} holds something")
                    registers[register] = value
                continue
            if word == "below":
                number = self._values[held]
                fits = number is None or (isinstance(number, int | float) and number < value)
            else:
                fits = (held == value) is (word == "is")
            if not fits:
                return Inconsistent(f"register {register} holds {self._values[held]!r}")
        for register, word, value in writes:
            if word == "to":
                registers[register] = value
            elif word == "append" and registers[register] in (ANY, SOMETHING):
                registers[register] = SOMETHING if value is not None else registers[register]
            elif word == "append":
                longer = appended(self._values[registers[register]], value)
                if isinstance(longer, Inconsistent):
                    return longer
                registers[register] = self._code(longer)
            elif registers[register] == SOMETHING:
                registers[register] = ANY
            elif registers[register] != ANY:
                held_value = self._values[registers[register]]
                number = 0 if held_value is None else held_value
                if not isinstance(number, int | float):
                    return Inconsistent(f"{number!r} cannot be moved by {value}")
                registers[register] = self._code(number + value)
        return tuple(registers)

    def observes(self, op: Operation) -> bool:
        """Return whether the transition changes nothing; False if the first value of a register is unknown."""
        assert isinstance(op.value, int)
        return not self.transitions[op.value].changes and ANY not in self._start

    def _code(self, value: Value) -> int:
        code = self._codes.setdefault(typed(value), len(self._values))
        if code == len(self._values):
            self._values.append(value)
        return code


def with_transitions(
    operations: Sequence[Operation], transitions: Sequence[Transition], initial: Value, *, known: bool = True
) -> tuple[list[Operation], Registers]:
    """Return the operations for the model of their registers, and that model; equal transitions share a number."""
    numbers: dict[Transition, int] = {}
    shown: list[Operation] = []
    for op, transition in zip(operations, transitions, strict=True):
        number = numbers.setdefault(transition, len(numbers))
        shown.append(replace(op, f="transition", key=None, value=number, result=None, meta={}, error=None))
    return shown, Registers(numbers, initial, known=known)


def proof_by_transitions(
    operations: Sequence[Operation], transitions: Sequence[Transition], initial: Value = None, *, known: bool = True
) -> tuple[tuple[Item, ...], Registers]:
    """Return the operations as the items of a proof, each checked by its transition, and the model that checks them."""
    checked, registers = with_transitions(operations, transitions, initial, known=known)
    return tuple(map(Item, operations, checked)), registers


def as_transitions(model: Model[Any], operations: Sequence[Operation]) -> Transitions | None:
    """Return the operations of one key as transitions; None if the model or an operation has no translation."""
    if type(model) in (Register, CasRegister, KeyValue, Counter):
        each, initial = map(_of_counter if type(model) is Counter else _of_register, operations), model.init()
    elif type(model) is MultiRegister:
        each, initial = map(_of_multi_register, operations), model.initial
    elif type(model) is Set:
        named = (value for op in operations for value in (elements_of(op) if op.f == "read" else (op.value,)))
        each, initial = map(partial(_of_set, {typed(value): value for value in named}), operations), False
    else:
        return None
    transitions = tuple(filter(None, each))
    return Transitions(transitions, initial) if len(transitions) == len(operations) else None


# --- the translations ---

_ONE: Value = None
"""The register of models that have only one."""


def _of_counter(op: Operation) -> Transition | None:
    return _of_register(replace(op, result=0) if op.f == "read" and op.result is None else op)


def _of_register(op: Operation) -> Transition | None:
    is_known = op.outcome == "ok"
    match op.f:
        case "read" | "get":
            return reading((_ONE, op.result)) if is_known else Transition(changes=False)
        case "delete" if deleted_nothing(op):
            return reading((_ONE, None))
        case "write" | "put" | "delete":
            return Transition(_found_before(op), ((_ONE, "to", None if op.f == "delete" else op.value),))
        case "cas" if isinstance(op.value, tuple) and len(op.value) == 2:
            old, new = op.value
            if is_known and op.result is False:
                return Transition(preconditions=((_ONE, "not", old),), changes=False)
            return Transition(((_ONE, "is", old),), ((_ONE, "to", new),), typed(old) != typed(new))
        case "incr" | "add" | "decr":
            return _moved(op, -1 if op.f == "decr" else 1)
        case "append":
            return Transition(_found_before(op), ((_ONE, "append", op.value),), changes=op.value is not None)
        case _:
            return None


def _found_before(op: Operation) -> tuple[Precondition, ...]:
    """Return what the answer to a write, an append or a delete says about the value before it."""
    previous = previous_in(op)
    if previous is None:
        return ()
    return ((_ONE, "is" if previous.is_exact else "not", previous.value),)


def _moved(op: Operation, sign: int) -> Transition | None:
    """Return an increment by its amount; or, if it was answered with a number, a change from one value to another."""
    amount = 1 if op.value is None else op.value
    if isinstance(amount, bool) or not isinstance(amount, int):
        return None
    amount *= sign
    if op.outcome == "ok" and isinstance(op.result, int) and not isinstance(op.result, bool):
        before = op.result - amount
        # A value of zero may also have been an absent one.
        preconditions: tuple[Precondition, ...] = () if before == 0 and op.f == "incr" else ((_ONE, "is", before),)
        return Transition(preconditions, ((_ONE, "to", op.result),), amount != 0)
    if op.outcome == "ok" and op.result is not None:
        return None
    return Transition(writes=((_ONE, "by", amount),), changes=amount != 0)


def _of_multi_register(op: Operation) -> Transition | None:
    is_known = op.outcome == "ok"
    parts = op.result if is_known else op.value
    if op.f in ("read", "write"):
        parts = ((op.f, op.key, op.value if op.f == "write" else op.result),)
    if not isinstance(parts, tuple):
        return None
    preconditions: dict[Any, Precondition] = {}
    clashing: list[Precondition] = []
    writes: dict[Any, Write] = {}
    for part in parts:
        if not isinstance(part, tuple) or len(part) != 3:
            return None
        word, register, value = part
        if word == "write":
            writes[typed(register)] = (register, "to", value)
        elif word != "read":
            return None
        elif is_known:
            written = writes.get(typed(register))
            known = preconditions.get(typed(register))
            if written is not None:
                if typed(written[2]) != typed(value):  # it did not see its own write: impossible in any state
                    seen: list[Precondition] = [(register, "is", value), (register, "is", written[2])]
                    clashing += seen
            elif known is None:
                preconditions[typed(register)] = (register, "is", value)
            else:
                clashing.append((register, "is", value))
    changes = bool(writes)
    for name, (register, _, value) in preconditions.items():
        writes.setdefault(name, (register, "to", value))
    return Transition((*preconditions.values(), *clashing), tuple(writes.values()), changes)


def _of_set(elements: Mapping[Hashable, Value], op: Operation) -> Transition | None:
    is_known = op.outcome == "ok"
    if op.f in ("add", "remove"):
        preconditions: tuple[Precondition, ...] = ()
        if is_known and isinstance(op.result, bool):
            preconditions = ((op.value, "is", op.result is (op.f == "remove")),)
        return Transition(preconditions, ((op.value, "to", op.f == "add"),))
    if op.f not in ("contains", "read"):
        return None
    if not is_known:
        return Transition(changes=False)
    if op.f == "contains":
        return reading((op.value, op.result))
    seen = set(map(typed, elements_of(op)))
    return reading(*((value, name in seen) for name, value in elements.items()))


def reading(*seen: tuple[Value, Value]) -> Transition:
    """Return a read of (register, value) pairs; it also writes them, which stands for the registers' earlier writes."""
    preconditions: tuple[Precondition, ...] = tuple((register, "is", value) for register, value in seen)
    return Transition(preconditions, tuple((register, "to", value) for register, value in seen), changes=False)
