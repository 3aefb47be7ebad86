"""Fast checks for objects: sets, queues and locks whose answers determine the order of all operations, and counters."""

from collections.abc import Callable, Sequence
from typing import Any

from capsize.checker.budget import Budget
from capsize.checker.linearizability.objects.counter import decide_counter
from capsize.checker.linearizability.objects.lock import decide_lock
from capsize.checker.linearizability.objects.order import Answer
from capsize.checker.linearizability.objects.queue import decide_at_least_once, decide_queue
from capsize.checker.linearizability.objects.set import decide_set
from capsize.checker.models import AtLeastOnceQueue, Counter, FencedLock, Model, Queue, Set
from capsize.history.operation import Operation

OBJECTS: dict[type[Model[Any]], Callable[[Sequence[Operation]], Answer]] = {
    Set: decide_set,
    Queue: decide_queue,
    AtLeastOnceQueue: decide_at_least_once,
    FencedLock: decide_lock,
}
"""The check for each model whose histories may determine an order."""


def is_decided(model: Model[Any]) -> bool:
    """Return whether `decide_object` knows this model."""
    return type(model) in OBJECTS or type(model) is Counter


def decide_object(model: Model[Any], operations: Sequence[Operation], budget: Budget) -> Answer:
    """Decide one object; None for a model or a history that only the general engine can check."""
    if type(model) is Counter:
        return decide_counter(operations, model.initial, budget)
    decide = OBJECTS.get(type(model))
    return None if decide is None else decide(operations)
