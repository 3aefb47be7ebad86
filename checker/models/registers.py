"""Registers: a single value with read, write and compare-and-set, and several registers in one transaction."""

from typing import TypeGuard

from capsize.checker.models.model import Inconsistent, Model, Whole, answered, plain, same, typed
from capsize.errors import UsageError
from capsize.history.columns import History
from capsize.history.operation import Operation, Value
from capsize.history.previous import previous_in


class Register(Model[Value]):
    """One value. `write v`; `read`, whose result is the value, or None before the first write.

    A write may answer with the value that it replaced, or with whether there was one (`history.previous`).
    """

    name: str = "register"
    words: frozenset[str] = frozenset({"read", "write"})
    anonymous: bool = True

    def __init__(self, initial: Value = None) -> None:
        self.initial = initial

    def init(self) -> Value:
        """Return the initial value."""
        return self.initial

    def step(self, state: Value, op: Operation) -> Value | Inconsistent:
        """Write, or compare the value that was read with the state."""
        if op.f == "write":
            return wrong_previous(state, op) or op.value
        if op.f == "read":
            return read_step(state, op)
        return Inconsistent(f"a {self.name} has no operation {op.f!r}")

    def refuse_unanswered(self, history: History) -> None:
        """Raise UsageError for a cas without exactly two values: the request is wrong, not the system."""
        for value in history.arguments("cas"):
            if not isinstance(value, tuple) or len(value) != 2:
                raise UsageError(f"{history.source or 'the history'}: cas {plain(value)}; expected [old new]")

    def observes(self, op: Operation) -> bool:
        """Return True for a read."""
        return op.f == "read"

    def describe_state(self, state: Value) -> str:
        """Return the value."""
        return plain(state)


class CasRegister(Register):
    """A register with `cas (old, new)`, whose result is True, or False when the value was not `old`.

    After a `delete` its value is None.
    """

    name: str = "cas-register"
    words: frozenset[str] = frozenset({"read", "write", "cas", "delete"})

    def step(self, state: Value, op: Operation) -> Value | Inconsistent:
        """Write, read, delete, or compare and set."""
        if op.f == "delete":
            return wrong_previous(state, op)
        return cas_step(state, op) if op.f == "cas" else super().step(state, op)

    def observes(self, op: Operation) -> bool:
        """Return True for a read, and for a cas that was answered false or whose old and new values are equal."""
        return op.f == "read" or cas_observes(op)


class MultiRegister(Whole[tuple[tuple[Value, Value], ...]]):
    """Several registers in one transaction: `txn` with value (("write", key, v), ("read", key, None), ...).

    The result repeats the value, with the value that each read returned. `read` and `write` of the single register
    named by the operation's key work too. The state is the sorted pairs of key and value; a register that was never
    written reads `initial`.
    """

    name: str = "multi-register"
    words: frozenset[str] = frozenset({"txn", "read", "write"})

    def __init__(self, initial: Value = None) -> None:
        self.initial = initial

    def init(self) -> tuple[tuple[Value, Value], ...]:
        """Return the empty state: no register is written yet."""
        return ()

    def step(
        self, state: tuple[tuple[Value, Value], ...], op: Operation
    ) -> tuple[tuple[Value, Value], ...] | Inconsistent:
        """Apply the parts in order; reads see the writes before them."""
        if op.f == "txn":
            asked, got = op.value, op.result if answered(op) else None
        else:
            asked = ((op.f, op.key, op.value),)
            got = ((op.f, op.key, op.result),) if answered(op) else None
        if not isinstance(asked, tuple) or (answered(op) and (not isinstance(got, tuple) or len(got) != len(asked))):
            return Inconsistent(f"{op.f} needs a list of (f, key, value) and an answer of the same length")
        registers = {typed(key): (key, value) for key, value in state}
        for number, part in enumerate(asked):
            if not _is_part(part):
                return Inconsistent(f"{plain(part)} is not an (f, key, value)")
            f, key, value = part
            if f == "write":
                registers[typed(key)] = key, value
            elif f != "read":
                return Inconsistent(f"a multi-register has no operation {plain(f)!r}")
            elif isinstance(got, tuple):
                seen = got[number]
                value = seen[2] if _is_part(seen) else None
                _, held = registers.get(typed(key), (key, self.initial))
                if not same(value, held):
                    return Inconsistent(f"read {plain(value)} from {plain(key)} but its value was {plain(held)}")
        return tuple(sorted(registers.values(), key=repr))

    def observes(self, op: Operation) -> bool:
        """Return True for a transaction that only reads."""
        if op.f != "txn":
            return op.f == "read"
        return isinstance(op.value, tuple) and all(_is_part(part) and part[0] == "read" for part in op.value)

    def refuse_unknown(self, history: History) -> None:
        """Also raise UsageError for unknown operations inside transactions."""
        super().refuse_unknown(history)
        where = history.source or "the history"
        for value in history.arguments("txn"):
            for part in value if isinstance(value, tuple) else (value,):
                if not _is_part(part):
                    raise UsageError(f"{where}: txn {plain(value)}; expected an array of [f, key, value]")
                f = plain(part[0])
                if f in ("append", "r", "w"):
                    raise UsageError(
                        f"{where}: a multi-register knows read and write; transactions of {f} are checked by an "
                        "isolation level: use --level strict-serializable"
                    )
                if f not in ("read", "write"):
                    raise self.unknown(history, [f])


def _is_part(part: Value) -> TypeGuard[tuple[Value, Value, Value]]:
    return isinstance(part, tuple) and len(part) == 3


def read_step(state: Value, op: Operation) -> Value | Inconsistent:
    """Return `state` if `op` read it, else `Inconsistent`."""
    if answered(op) and not same(op.result, state):
        return Inconsistent(f"read {plain(op.result)} but the value was {plain(state)}")
    return state


def wrong_previous(state: Value, op: Operation) -> Inconsistent | None:
    """Return `Inconsistent` if the answer to a write, an append or a delete contradicts the value before it."""
    previous = previous_in(op)
    if previous is None:
        return None
    if not previous.is_exact:
        return Inconsistent(f"{op.f} found a value but there was none") if state is None else None
    if same(previous.value, state):
        return None
    return Inconsistent(f"{op.f} found {plain(previous.value)} but the value was {plain(state)}")


def cas_step(state: Value, op: Operation) -> Value | Inconsistent:
    """Return the state after a compare-and-set. The answer false means that the value was not `old`."""
    if not isinstance(op.value, tuple) or len(op.value) != 2:
        return Inconsistent(f"cas takes (old, new), not {plain(op.value)}")
    old, new = op.value
    holds = same(state, old)
    if answered(op) and op.result is False:
        return Inconsistent(f"cas {plain(op.value)} answered false but the value was {plain(old)}") if holds else state
    if not holds:
        return Inconsistent(f"cas expected {plain(old)} but the value was {plain(state)}")
    return new


def cas_observes(op: Operation) -> bool:
    """Return True for a cas that cannot change the value."""
    if op.f != "cas":
        return False
    if op.outcome == "ok" and op.result is False:
        return True
    return isinstance(op.value, tuple) and len(op.value) == 2 and same(op.value[0], op.value[1])
