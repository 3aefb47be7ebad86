"""The key-value map, checked key by key: the state is the value of one key, or None if the key is absent."""

from capsize.checker.models.model import Inconsistent, answered, plain, same
from capsize.checker.models.registers import Register, cas_observes, cas_step, read_step, wrong_previous
from capsize.errors import UsageError
from capsize.history.columns import History
from capsize.history.operation import Operation, Value


class KeyValue(Register):
    """get, put, delete, cas (old, new), append (of strings or arrays), incr n (the result is the new number).

    A get of an absent key answers None. An append to an absent key stores the item; an incr counts from 0.
    `read` and `write` mean get and put. A put, an append or a delete may answer with the value before it.
    """

    name: str = "kv"
    words: frozenset[str] = frozenset({"get", "put", "delete", "cas", "append", "incr"})
    aliases: frozenset[str] = frozenset({"read", "write"})

    def refuse_unanswered(self, history: History) -> None:
        """Raise UsageError as a register does, and if appended items make arrays: the model stores the first alone."""
        super().refuse_unanswered(history)
        if not any(issubclass(kind, tuple) for kind in set(map(type, history.table))):
            return  # no answer is an array; this test is much faster than the lists below
        stored = [value for f in ("put", "write", "append") for value in history.arguments(f)]
        stored += [value for pair in history.arguments("cas") if isinstance(pair, tuple) for value in pair]
        items = [item for item in history.arguments("append") if not isinstance(item, str | tuple | None)]
        if not items or any(isinstance(value, tuple) for value in stored):
            return
        for f in ("get", "read"):
            for answer in history.answers(f):
                if isinstance(answer, tuple):
                    problem = f"a {f} was answered {plain(answer)}, and {plain(items[0])} was appended"
                    raise UsageError(
                        f"{history.source or 'the history'}: {problem}; expected arrays as appended values, such as "
                        f"{plain((items[0],))}"
                    )

    def step(self, state: Value, op: Operation) -> Value | Inconsistent:
        """Apply one operation to the value of the key."""
        match op.f:
            case "get" | "read":
                return read_step(state, op)
            case "put" | "write":
                return wrong_previous(state, op) or op.value
            case "delete":
                return wrong_previous(state, op)
            case "cas":
                return cas_step(state, op)
            case "append":
                return wrong_previous(state, op) or appended(state, op.value)
            case "incr":
                return _increment(state, op)
            case _:
                return Inconsistent(f"a {self.name} map has no operation {op.f!r}")

    def observes(self, op: Operation) -> bool:
        """Return True for a get, and for a cas that cannot change the value."""
        return op.f in ("get", "read") or cas_observes(op)


def appended(state: Value, item: Value) -> Value | Inconsistent:
    """Return the value after an append: strings are joined, an array gets the item, an absent key gets it as value."""
    if state is None:
        return item
    if item is None:
        return state
    if isinstance(state, str) and isinstance(item, str):
        return state + item
    if isinstance(state, tuple):
        return state + item if isinstance(item, tuple) else (*state, item)
    return Inconsistent(f"{plain(item)} cannot be appended to {plain(state)}")


def _increment(state: Value, op: Operation) -> Value | Inconsistent:
    before = 0 if state is None else state
    amount = 1 if op.value is None else op.value
    if isinstance(before, bool) or not isinstance(before, int | float) or not isinstance(amount, int | float):
        return Inconsistent(f"{plain(state)} cannot be incremented by {plain(op.value)}")
    after = before + amount
    if answered(op) and op.result is not None and not same(op.result, after):
        return Inconsistent(f"incr answered {plain(op.result)} but {plain(before)} + {plain(amount)} is {plain(after)}")
    return after
