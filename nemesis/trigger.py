"""Triggers: events that a fault can wait for, such as an election, a term, a log line, another fault or a failpoint.

In JSON, a trigger is the key `when` of a step. `delay_ms` adds a delay, `within_s` a time limit.

    {"leader": "any"}                                 any node becomes leader; or name one
    {"term": 5}                                       a node reaches this term
    {"log": "snapshot taken", "node": "n2"}           a new line in the node's log matches; "any": in any node's log
    {"injected": "split"}  {"healed": "split"}        the step with this name or number was injected · healed
    {"healing": "split"}                              its heal begins
    {"serving": 0.5}                                  the working majority takes writes, and still does 0.5 s later
    {"failpoint": "after_append", "node": "leader"}   the node reaches this point in its code, and dies or waits there
    {"failpoint": "after rename *.tmp"}               the same at a crash point, that is, a file operation
    {"point": "after rename *.tmp"}                   exactly the crash point that a run has recorded under this name

Triggers are polled, and notice an event about 20 ms later. A failpoint is exact, because the node itself stops there
(see `failpoint`).
"""

import logging
import math
import re
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, fields, replace
from typing import Any, ClassVar

from capsize.cluster.followed_log import FollowedLog
from capsize.errors import CapsizeError, UsageError, no_such
from capsize.nemesis.active import ActiveFaults
from capsize.nemesis.target import SYMBOLS, check_target
from capsize.waiter import Waiter

log = logging.getLogger(__name__)

ANY = "any"
ANY_POINT = "*"
"""As a failpoint: capsize chooses a crash point."""
LOG = "<log>"
"""As the file of a crash point: the one that the server writes and syncs most often."""
POINT_SYNTAX = "before or after; create, write, sync, truncate, rename or delete; a file, as in 'after rename *.tmp'"
VERBS = ("create", "write", "sync", "truncate", "rename", "delete")
CRASH_POINT = re.compile(rf"(before|after) ({'|'.join(VERBS)}|\*) .+", re.DOTALL)
POLL_S = 0.02
ANSWER_S = 0.15
"""How long a poll waits for nodes that do not respond."""

Seen = Mapping[str, Any]
Poll = Callable[[], Seen | None]
"""Returns what was seen if the event has happened, else None."""


@dataclass(frozen=True)
class Trigger(ABC):
    """Base of all triggers. After `within_s` without the event, the fault is skipped; 0: no limit."""

    delay_ms: float = 0.0
    within_s: float = 0.0

    word: ClassVar[str] = ""
    subject: ClassVar[str] = ""
    """The field whose value follows the trigger's name in JSON."""
    hooks: ClassVar[frozenset[str]] = frozenset()
    known: ClassVar[dict[str, type[Trigger]]] = {}

    def __init_subclass__(cls) -> None:
        if "word" in vars(cls):
            Trigger.known[cls.word] = cls

    @abstractmethod
    def __str__(self) -> str: ...

    def watch(self, active: ActiveFaults, steps: StepsDone) -> Poll:
        """Start to watch for the event."""
        raise NotImplementedError(f"{self} is not polled")

    def to_json(self) -> dict[str, Any]:
        """Return the trigger as a JSON object, without default values."""
        more = {key: value for key, value in (("delay_ms", self.delay_ms), ("within_s", self.within_s)) if value}
        return {self.word: getattr(self, self.subject), **self.extras(), **more}

    @property
    def needed_hooks(self) -> frozenset[str]:
        """The optional hooks that the adapter must have."""
        return self.hooks

    def extras(self) -> dict[str, Any]:
        """Return its further fields as JSON: the node, and those that differ from their defaults."""
        further = (each for each in fields(self) if each.name not in (self.subject, "delay_ms", "within_s"))
        values = {each: getattr(self, each.name) for each in further}
        return {each.name: value for each, value in values.items() if each.name == "node" or value != each.default}

    def check(self, nodes: Sequence[str]) -> None:
        """Raise UsageError unless this cluster has the nodes that the trigger names."""
        if (node := getattr(self, "node", ANY)) not in (ANY, *nodes):
            raise no_such("node", node, [ANY, *nodes])


@dataclass(frozen=True)
class BecomesLeader(Trigger):
    """A node leads in a higher term than the run has seen, or without terms another node; with `nth`, the nth one."""

    node: str = ANY
    nth: int = 1

    word = "leader"
    subject = "node"
    hooks = frozenset({"status"})

    def __str__(self) -> str:
        node = "a node" if self.node == ANY else self.node
        return f"{node} becomes leader{f', {self.nth} times' if self.nth != 1 else ''}"

    def watch(self, active: ActiveFaults, steps: StepsDone) -> Poll:
        admin = active.admin
        admin.leader(ANSWER_S)
        known = len(admin.elections.won)

        def observe() -> Seen | None:
            admin.leader(ANSWER_S)
            won = [(leader, term) for leader, term in admin.elections.won[known:] if self.node in (ANY, leader)]
            if len(won) < self.nth:
                return None
            leader, term = won[-1]
            return {"leader": leader, "term": term}

        return observe


@dataclass(frozen=True)
class TermReaches(Trigger):
    """A node reports this term or a later one."""

    term: int = 2

    word = subject = "term"
    hooks = frozenset({"status"})

    def __str__(self) -> str:
        return f"the term reaches {self.term}"

    def watch(self, active: ActiveFaults, steps: StepsDone) -> Poll:
        def observe() -> Seen | None:
            for name, status in active.admin.statuses(ANSWER_S).items():
                if status.term is not None and status.term >= self.term:
                    return {"node": name, "term": status.term}
            return None

        return observe


@dataclass(frozen=True)
class LogMatches(Trigger):
    """A new line in a node's log matches the regular expression."""

    pattern: str = ""
    node: str = ANY

    word = "log"
    subject = "pattern"

    def __post_init__(self) -> None:
        try:
            re.compile(self.pattern)
        except re.error as error:
            raise UsageError(f"the trigger log: {self.pattern!r} is not a regular expression: {error}") from None

    def __str__(self) -> str:
        return f"a line of {'some' if self.node == ANY else self.node + chr(39) + 's'} log matches {self.pattern!r}"

    def watch(self, active: ActiveFaults, steps: StepsDone) -> Poll:
        pattern = re.compile(self.pattern)
        logs = {name: LogTail(active, name) for name in (active.names if self.node == ANY else (self.node,))}

        def observe() -> Seen | None:
            for name, tail in logs.items():
                for line in tail.new_lines():
                    if pattern.search(line):
                        return {"node": name, "line": line[:500]}
            return None

        return observe


@dataclass(frozen=True)
class After(Trigger):
    """Another step of the schedule was injected."""

    step: str = ""

    word = "injected"
    subject = "step"

    def __str__(self) -> str:
        return f"the step {self.step} is {self.word}"

    def watch(self, active: ActiveFaults, steps: StepsDone) -> Poll:
        def observe() -> Seen | None:
            happened = steps.happened[self.word]
            came = bool(happened) if self.step == ANY else self.step in happened
            return {self.word: self.step} if came else None

        return observe


@dataclass(frozen=True)
class Healing(After):
    """The heal of another step begins, such as the request to add a removed member again."""

    word = "healing"


@dataclass(frozen=True)
class AfterHeal(After):
    """Another step of the schedule was healed; "any": the first one."""

    word = "healed"


@dataclass(frozen=True)
class Serving(Trigger):
    """The nodes that faults have left as a majority take writes, and do so again `for_s` later.

    Without such a majority there is nothing to wait for. After `at_most_s` the trigger occurs anyway; 0: never.
    """

    for_s: float = 0.0
    at_most_s: float = 0.0

    word = "serving"
    subject = "for_s"

    def __str__(self) -> str:
        return "the cluster takes writes"

    def watch(self, active: ActiveFaults, steps: StepsDone) -> Poll:
        began = steps.waiter.now_s()
        first_served: float | None = None

        def observe() -> Seen | None:
            nonlocal first_served
            now = steps.waiter.now_s()
            if steps.owed():
                return {"serving": False} if 0 < self.at_most_s <= now - began else None
            first_served = now if first_served is None else first_served
            return {"serving": True} if now - first_served >= self.for_s else None

        return observe


@dataclass(frozen=True)
class Failpoint(Trigger):
    """A node reaches a failpoint, that is, a named point in its code, for the `nth` time, and dies or waits there."""

    place: str = ""
    node: str = "leader"
    nth: int = 1

    word = "failpoint"
    subject = "place"
    hooks = frozenset({"failpoints", "arm"})

    @property
    def is_on_disk(self) -> bool:
        """Whether it is a crash point, which needs capsize's own disk instead of hooks."""
        return self.place == ANY_POINT or CRASH_POINT.fullmatch(self.place) is not None

    @property
    def needed_hooks(self) -> frozenset[str]:
        return frozenset() if self.is_on_disk else self.hooks

    def __str__(self) -> str:
        place = "a crash point" if self.place == ANY_POINT else self.place
        node = {"one": "a node", "recovered": "a recovering node"}.get(self.node, f"the {self.node}")
        return f"{node if self.node in SYMBOLS else self.node} reaches {place}"

    def check(self, nodes: Sequence[str]) -> None:
        check_target(self.node, nodes)


@dataclass(frozen=True)
class RecordedPoint(Failpoint):
    """A node reaches the crash point with exactly this name. Its `*` stands only for numbers and random names."""

    word = "point"

    def __post_init__(self) -> None:
        if self.place and not CRASH_POINT.fullmatch(self.place):
            raise UsageError(f"the trigger point: {self.place!r} is not a crash point; expected {POINT_SYNTAX}")


@dataclass(frozen=True)
class AdapterFailpoint(Failpoint):
    """A failpoint of the adapter whose name looks like a crash point."""

    @property
    def is_on_disk(self) -> bool:
        return False


def trigger_from_json(data: object) -> Trigger:
    """Return the trigger in JSON data. Raises UsageError with the problem.

    >>> trigger_from_json({"failpoint": "after_append", "node": "leader"})
    Failpoint(delay_ms=0.0, within_s=0.0, place='after_append', node='leader', nth=1)
    >>> trigger_from_json({"healed": 2, "delay_ms": 200}).to_json()
    {'healed': '2', 'delay_ms': 200.0}
    """
    kinds = [key for key in data if key in Trigger.known] if isinstance(data, Mapping) else []
    if not isinstance(data, Mapping) or len(kinds) != 1:
        raise UsageError(f"a trigger is {data!r}; expected an object with one of {', '.join(Trigger.known)}")
    word = kinds[0]
    cls = Trigger.known[word]
    made, known = cls(), {item.name for item in fields(cls)}
    for key, value in data.items():
        name = cls.subject if key == word else str(key)
        if name not in known or (key != word and name == cls.subject):
            raise no_such(f"field of the trigger {word}", str(key), [word, *made.extras(), "delay_ms", "within_s"])
        made = replace(made, **{name: _typed(word, name, value, getattr(made, name))})
    return made


def _typed(word: str, name: str, value: object, default: object) -> Any:
    if name == "step" and isinstance(value, int) and not isinstance(value, bool):
        return str(value)
    if isinstance(default, str):
        if isinstance(value, str) and value:
            return value
        expected = "a text"
    elif isinstance(default, int):
        if isinstance(value, int) and not isinstance(value, bool) and value >= 1:
            return value
        expected = "a whole number, 1 or more"
    else:
        if isinstance(value, int | float) and not isinstance(value, bool) and value >= 0:
            return float(value)
        expected = "a number, 0 or more"
    raise UsageError(f"the trigger {word}: {name} is {value!r}; expected {expected}")


class StepsDone:
    """Which steps of a schedule were injected and healed. Other steps may wait for that.

    `owed` returns whether a working majority has yet to show that it takes writes.
    """

    def __init__(self, active: ActiveFaults, waiter: Waiter, owed: Callable[[], bool] = bool) -> None:
        self.owed = owed
        self._active = active
        self.waiter = waiter.child()
        self.happened: dict[str, set[str]] = {After.word: set(), Healing.word: set(), AfterHeal.word: set()}
        """"injected", "healing" or "healed" -> the names of steps."""

    def note(self, word: str, name: str) -> None:
        """Note that a step is "injected", "healing" or "healed"."""
        self.happened[word].add(name)
        self.waiter.wake()

    def wait(self, trigger: Trigger) -> Seen | None:
        """Wait for the event and the delay; return what was seen, or None if the time is over."""
        observe = trigger.watch(self._active, self)
        reason = f"the trigger {trigger.word}"
        polls: list[Seen | None] = []

        def has_come() -> bool:
            polls.append(observe())
            return polls[-1] is not None

        every_s = math.inf if isinstance(trigger, After) else POLL_S
        if not self.waiter.until(has_come, trigger.within_s or math.inf, reason, every_s=every_s):
            return None
        delay_s = trigger.delay_ms / 1000
        if isinstance(trigger, After) and len(polls) > 1:
            delay_s += POLL_S / 2  # as late as a poll: a heal that has just begun must get its request out first
        return polls[-1] if self.waiter.sleep(delay_s, reason) else None


class LogTail:
    """Reads the new lines of a node's log."""

    def __init__(self, active: ActiveFaults, name: str) -> None:
        self._active, self._name = active, name
        self._log = FollowedLog(active.admin.log_path(name))
        for _ in self.new_lines():
            pass
        self._log.rest = b""

    def new_lines(self) -> Iterator[str]:
        """Yield the complete lines written since the last call, or none if the node is unreachable."""
        try:
            for line in self._log.new_lines(self._active.node(self._name)):
                yield line.decode(errors="replace")
        except (CapsizeError, OSError) as error:
            log.debug("the log of %s cannot be read: %s", self._name, error)
