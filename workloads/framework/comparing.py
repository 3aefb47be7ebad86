"""Lets clients compare with each other's values: half of the `cas` expect what another client wrote.

A node that compares with its own old data knows what its own clients wrote, so only other values give it away. Which
client writes what is known from the seed. So no request depends on an answer.
"""

from collections.abc import Callable, Iterator
from typing import NamedTuple

from capsize.history.operation import Invocation, Value
from capsize.workloads.framework.workload import LIVE_KEYS, Workload

OTHERS = 9
"""How many other clients a client compares with, at most: it has to generate their requests, too."""


class Draft(NamedTuple):
    """A request as a client generates it, before it considers what others write."""

    op: Invocation
    """Each `cas` expects what the client itself wrote last."""
    elsewhere: Value = None
    """For half of the `cas`: the key to use instead, if another client is due to have written it."""


def compare_with_others(
    workload: Workload, thread: int, drafts: Callable[[int], Iterator[Draft]]
) -> Iterator[Invocation]:
    """Yield the requests of a thread. `drafts` returns what a thread generates, always the same.

    The values of others are their latest ones if all clients are in step, as `capsize.test.clients.pace` keeps them.
    """
    latest: dict[Value, Value] = {}
    others = map(drafts, workload.other_writers(thread)[:OTHERS])
    for (op, elsewhere), *theirs in zip(drafts(thread), *others, strict=False):
        if elsewhere in latest and isinstance(op.value, tuple):
            op = Invocation("cas", elsewhere, (latest[elsewhere], op.value[1]))
        yield op
        for other, _ in theirs:
            if other.f in ("write", "put"):
                latest[other.key] = other.value
            elif other.f == "delete":
                latest.pop(other.key, None)
        while len(latest) > 2 * LIVE_KEYS:
            del latest[next(iter(latest))]
