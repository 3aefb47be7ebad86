"""What the load did to each object, as far as the check of the state needs to know."""

from __future__ import annotations

from collections import deque
from collections.abc import Collection, Iterator
from dataclasses import dataclass, field
from typing import Any

from capsize.history.clock import Clock
from capsize.history.operation import Invocation, Outcome, Value, thaw

MAX_COMMANDS = 100
MAX_NAMES = 500


@dataclass(slots=True)
class UsedObject:
    """An object that got commands."""

    first_ns: int
    latest: deque[Invocation] = field(default_factory=lambda: deque[Invocation](maxlen=MAX_COMMANDS))
    is_uncertain: bool = False
    """Whether one of them has an unknown outcome."""


class CommandLog:
    """`hear` is a listener of the recorder."""

    def __init__(self, reads: Collection[str], clock: Clock) -> None:
        self.objects: dict[Value, UsedObject] = {}
        self._reads, self._clock = reads, clock

    def hear(self, op: Invocation, node: str, outcome: Outcome, *_: object) -> None:
        """Note a completed operation."""
        if op.f in self._reads or outcome == "fail":
            return
        used = self.objects.setdefault(op.key, UsedObject(self._clock.now_ns()))
        used.latest.append(op)
        if outcome == "info":
            used.is_uncertain = True

    def first_ns(self, key: Value) -> int:
        """Return the earliest time at which a command can have started a timer for this object."""
        return self.objects[key].first_ns if key in self.objects else 0

    def names(self) -> list[str]:
        """Return the texts without digits that commands had as arguments. Answers may use them as keys of objects."""
        texts = {text for used in self.objects.values() for op in used.latest for text in _texts(thaw(op.value))}
        return sorted(text for text in texts if not any(map(str.isdigit, text)))[:MAX_NAMES]


def _texts(value: Any) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, dict | list):
        for item in value.values() if isinstance(value, dict) else value:
            yield from _texts(item)
