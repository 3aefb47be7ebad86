"""Objects that hold many values: set, counter, queues, append-only list."""

from collections.abc import Hashable, Iterable
from typing import Any

from capsize.checker.models.model import Inconsistent, Model, answered, plain, refuse_others, same, typed
from capsize.history.columns import History
from capsize.history.operation import Operation, Value

AT_LEAST_ONCE = "at-least-once"
"""The value of `meta.delivery` in the answers of a queue that may deliver an element more than once."""


class Container[S](Model[S]):
    """An object whose reads answer with all its elements."""

    anonymous: bool = True

    def refuse_unanswered(self, history: History) -> None:
        """Raise UsageError for a read whose answer is not a list."""
        for f in ("read", "get"):
            refuse_others(history, f, (tuple,), "a list of all elements")


class Set(Container[frozenset[Hashable]]):
    """`add v`, `remove v`, `contains v`; `read`, whose result lists every element once, in any order.

    add and remove may answer True or False: whether they changed the set.
    """

    name: str = "set"
    words: frozenset[str] = frozenset({"add", "remove", "contains", "read"})

    def init(self) -> frozenset[Hashable]:
        """Return the empty set."""
        return frozenset()

    def step(self, state: frozenset[Hashable], op: Operation) -> frozenset[Hashable] | Inconsistent:
        """Apply one operation to the set."""
        element = typed(op.value)
        if op.f in ("add", "remove"):
            after = state | {element} if op.f == "add" else state - {element}
            if answered(op) and isinstance(op.result, bool) and op.result != (after != state):
                return _wrong_membership(op, element in state)
            return after
        if op.f == "contains":
            if answered(op) and op.result is not (element in state):
                return _wrong_membership(op, element in state)
            return state
        if op.f != "read":
            return Inconsistent(f"a set has no operation {op.f!r}")
        if not answered(op):
            return state
        listed = op.result if isinstance(op.result, tuple) else ()
        seen = frozenset(map(typed, listed))
        if len(seen) < len(listed):
            return Inconsistent(f"read {plain(op.result)}, which lists an element more than once")
        if seen == state:
            return state
        differences = [
            f"{what} {self.describe_state(elements)}"
            for what, elements in (("lacks", state - seen), ("has unexpected", seen - state))
            if elements
        ]
        return Inconsistent(f"read {' and '.join(differences)}")

    def observes(self, op: Operation) -> bool:
        """Return True for read and contains."""
        return op.f in ("read", "contains")

    def describe_state(self, state: frozenset[Hashable]) -> str:
        """Return the elements, sorted as text."""
        return _elements(state)


def _wrong_membership(op: Operation, present: bool) -> Inconsistent:
    value = plain(op.value)
    return Inconsistent(
        f"{op.f} {value} answered {plain(op.result)} but {value} was {'in' if present else 'not in'} the set"
    )


def _elements(elements: Iterable[Hashable]) -> str:
    return "{" + " ".join(sorted(map(_element, elements))) + "}"


def _element(element: Hashable) -> str:
    """Return an element as reports show it."""
    if isinstance(element, tuple):
        if len(element) == 2 and element[0] is bool:
            return plain(bool(element[1]))
        return "[" + " ".join(map(_element, element)) + "]"
    return "nil" if element is None else str(element)


class Counter(Model[int]):
    """`add n`, `incr` and `decr` (by n, or by 1), which may answer the new number; `read`."""

    name: str = "counter"
    words: frozenset[str] = frozenset({"add", "incr", "decr", "read"})
    anonymous: bool = True

    def __init__(self, initial: int = 0) -> None:
        self.initial = initial

    def init(self) -> int:
        """Return the initial number."""
        return self.initial

    def refuse_unanswered(self, history: History) -> None:
        """Raise UsageError for an amount that is not a whole number, and for a read that was not answered a number."""
        refuse_others(history, "read", (int, float), "a number")
        for f in ("add", "incr", "decr"):
            refuse_others(history, f, (int,), "a whole number", asked=True)

    def step(self, state: int, op: Operation) -> int | Inconsistent:
        """Apply one operation to the counter."""
        if op.f == "read":
            if answered(op) and not same(op.result, state) and not (op.result is None and state == 0):
                return Inconsistent(f"read {plain(op.result)} but the counter was {state}")
            return state
        amount = 1 if op.value is None else op.value
        if op.f not in ("add", "incr", "decr") or not isinstance(amount, int):
            return Inconsistent(f"a counter has no operation {op.f!r} of {plain(op.value)}")
        after = state - amount if op.f == "decr" else state + amount
        if answered(op) and op.result is not None and not same(op.result, after):
            return Inconsistent(f"{op.f} {plain(amount)} answered {plain(op.result)} but the counter became {after}")
        return after

    def observes(self, op: Operation) -> bool:
        """Return True for a read."""
        return op.f == "read"


class Ordered(Container[tuple[Value, ...]]):
    """A container that keeps its elements in the order in which they came."""

    def init(self) -> tuple[Value, ...]:
        """Return no elements."""
        return ()

    def describe_state(self, state: tuple[Value, ...]) -> str:
        """Return the elements, the oldest first."""
        return plain(state)


class Queue(Ordered):
    """First in, first out: `enqueue v`; `dequeue`, whose result is the oldest element, or None if the queue is empty;
    `read`, whose result lists all elements, the oldest first."""

    name: str = "queue"
    words: frozenset[str] = frozenset({"enqueue", "dequeue", "read"})

    def step(self, state: tuple[Value, ...], op: Operation) -> tuple[Value, ...] | Inconsistent:
        """Apply one operation to the queue."""
        if op.f == "enqueue":
            return (*state, op.value)
        if op.f == "read":
            if answered(op) and not same(() if op.result is None else op.result, state):
                return Inconsistent(f"read {plain(op.result)} but the queue was {plain(state)}")
            return state
        if op.f != "dequeue":
            return Inconsistent(f"a queue has no operation {op.f!r}")
        head = state[0] if state else None
        if answered(op) and not same(op.result, head):
            return Inconsistent(f"dequeued {plain(op.result)} but the head was {plain(head)}")
        return state[1:]

    def observes(self, op: Operation) -> bool:
        """Return True for a read."""
        return op.f == "read"


Deliveries = tuple[frozenset[Hashable], frozenset[Hashable], int]


class AtLeastOnceQueue(Container[Deliveries]):
    """A queue that loses and invents no element, but may deliver in any order and more than once.

    It has the operations of `Queue`. The state is (all elements ever enqueued, those not known to be dequeued, how many
    dequeues took an unknown element). A read that lacks an element shows that one of those dequeues took it.
    """

    name: str = "at-least-once-queue"
    words: frozenset[str] = Queue.words

    def init(self) -> Deliveries:
        """Return the empty queue."""
        return (frozenset(), frozenset(), 0)

    def step(self, state: Deliveries, op: Operation) -> Deliveries | Inconsistent:
        """Apply one operation to the queue."""
        put, waiting, unknown = state
        if op.f == "enqueue":
            return (put | {typed(op.value)}, waiting | {typed(op.value)}, unknown)
        if op.f == "dequeue":
            if not answered(op):
                return (put, waiting, unknown + 1)
            if op.result is not None and typed(op.result) not in put:
                return Inconsistent(f"dequeued {plain(op.result)}, which had not been enqueued")
            return (put, waiting - {typed(op.result)}, unknown)
        if op.f != "read":
            return Inconsistent(f"a queue has no operation {op.f!r}")
        if not answered(op):
            return state
        left = frozenset(map(typed, op.result if isinstance(op.result, tuple) else ()))
        if not left <= put:
            return Inconsistent(f"read {plain(op.result)}, which has elements that had not been enqueued")
        missing = waiting - left
        if len(missing) > unknown:
            lost = ", ".join(sorted(map(_element, missing)))
            return Inconsistent(
                f"read {plain(op.result)} without {lost}; at most {unknown} of these can have been dequeued"
            )
        return (put, waiting - missing, unknown - len(missing))

    def describe_state(self, state: Deliveries) -> str:
        """Return the elements that are not known to be dequeued."""
        _, waiting, unknown = state
        return _elements(waiting) + (f", up to {unknown} of them dequeued" if unknown else "")


def as_delivered(model: Model[Any], operations: Iterable[Operation]) -> Model[Any]:
    """Return `model`, or `AtLeastOnceQueue` for a queue whose answers declare at-least-once delivery."""
    if type(model) is Queue and any(op.meta.get("delivery") == AT_LEAST_ONCE for op in operations):
        return AtLeastOnceQueue()
    return model


class AppendOnlyList(Ordered):
    """`append v`; `read` or `get`, whose result is the whole list in order."""

    name: str = "list"
    words: frozenset[str] = frozenset({"append", "read"})
    aliases: frozenset[str] = frozenset({"get"})

    def step(self, state: tuple[Value, ...], op: Operation) -> tuple[Value, ...] | Inconsistent:
        """Append, or compare the list that was read with the state."""
        if op.f == "append":
            return (*state, op.value)
        if op.f not in ("read", "get"):
            return Inconsistent(f"a list has no operation {op.f!r}")
        seen = () if op.result is None else op.result
        if answered(op) and not same(seen, state):
            return Inconsistent(f"read {plain(op.result)} but the list was {plain(state)}")
        return state

    def observes(self, op: Operation) -> bool:
        """Return True for read and get."""
        return op.f in ("read", "get")
