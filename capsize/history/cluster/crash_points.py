"""The crash points that runs have seen, and the crashes at them (docs/reference/crash-points.md)."""

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from capsize.history.cluster.timeline import RecordedFault, Timeline
from capsize.history.json_object import JsonObject
from capsize.text.formatting import count

FILE_OPERATIONS = "file-operations"
"""The line with the operations that the disks saw during the load."""
CRASH_POINT = "crash_point"
"""The key in the detail of a fault's intent."""
SIDES = ("before", "after")
LEADER, FOLLOWER, RECOVERING, DEPOSED = "leader", "follower", "recovering", "deposed"
"""The states of a node. It is recovering until it has caught up after a fault, or deposed if it had led before."""
SWITCHES = ("after rename", "after delete", "after truncate")
"""Here the old state of a file is gone, while other files may still depend on it."""
ADDITIONS = ("after create", "after write")
FREQUENT = 0.4
"""An operation is frequent if it is seen this often, compared with the most frequent one."""


class Crash(NamedTuple):
    """A kill or a power loss at a crash point. `cause` is the id of the fault that led there."""

    fault: RecordedFault
    node: str
    point: str
    state: str
    operations: tuple[str, ...]
    cause: str | None


def crashes_of(timeline: Timeline) -> dict[str, Crash]:
    """Return the crashes of a run by the ids of their faults, in order."""
    crashes: dict[str, Crash] = {}
    for id, fault in timeline.faults.items():
        seen = JsonObject(fault.detail("intend")).child(CRASH_POINT)
        if fault.landed and fault.facts.kills and seen.text("node") in fault.targets:
            cause = None if seen.whole("cause") is None else str(seen.whole("cause"))
            operations = tuple(seen.texts("operations"))
            crashes[id] = Crash(fault, seen.text("node"), seen.text("point"), seen.text("state"), operations, cause)
    return crashes


def base_rank(point: str) -> int:
    """Return 0 to 2. A kill before an operation, or after a sync, leaves the same files as one at an earlier point."""
    if point.startswith(SWITCHES):
        return 0
    return 1 if point.startswith(ADDITIONS) else 2


def operation_of(point: str) -> str:
    """Return a point without its side."""
    return point.partition(" ")[2]


@dataclass(slots=True)
class KnownPoints:
    """What one run, or many, know about the crash points of a server."""

    seen: Counter[str] = field(default_factory=Counter[str])
    """By operation, the polls of a disk that saw it."""
    causes: dict[str, Counter[str]] = field(default_factory=dict[str, Counter[str]])
    """By operation, the kinds of faults that it followed."""
    kills: dict[str, Counter[str]] = field(default_factory=dict[str, Counter[str]])
    power_losses: dict[str, Counter[str]] = field(default_factory=dict[str, Counter[str]])
    """By point, the crashes in each state."""

    @classmethod
    def of(cls, timeline: Timeline) -> KnownPoints:
        """Return what a run has recorded."""
        known = cls()
        for line in timeline.lines(FILE_OPERATIONS):
            known += cls.from_json(line.value)
        for crash in crashes_of(timeline).values():
            known.add_crash(crash.point, crash.state, power=crash.fault.facts.loses_unsynced)
        return known

    def __add__(self, other: KnownPoints) -> KnownPoints:
        return KnownPoints(
            self.seen + other.seen,
            _summed(self.causes, other.causes),
            _summed(self.kills, other.kills),
            _summed(self.power_losses, other.power_losses),
        )

    def add_operation(self, operation: str, cause: str | None) -> None:
        """Note that a poll saw an operation, perhaps after a fault of the kind `cause`."""
        self.seen[operation] += 1
        if cause is not None:
            self.causes.setdefault(operation, Counter())[cause] += 1

    def add_crash(self, point: str, state: str, *, power: bool) -> None:
        """Note a crash of a node in this state."""
        self.seen.setdefault(operation_of(point), 1)
        (self.power_losses if power else self.kills).setdefault(point, Counter())[state] += 1

    def crashes(self, point: str, *, power: bool) -> Counter[str]:
        """Return the kills or the power losses at a point, by state."""
        return (self.power_losses if power else self.kills).get(point, Counter())

    @property
    def points(self) -> list[str]:
        """All points, by file."""
        operations = sorted(self.seen, key=lambda operation: operation.partition(" ")[::-1])
        return [f"{side} {operation}" for operation in operations for side in SIDES]

    @property
    def untried(self) -> list[str]:
        """The points without any crash."""
        return [point for point in self.points if point not in self.kills and point not in self.power_losses]

    @property
    def frequent(self) -> set[str]:
        """The operations that come all the time under load."""
        most = max(self.seen.values(), default=0)
        return {operation for operation, polls in self.seen.items() if polls >= FREQUENT * most}

    def cause_of(self, point: str) -> str | None:
        """Return the kind of fault that has led to a rare point most often."""
        causes = self.causes.get(operation_of(point))
        return causes.most_common(1)[0][0] if causes and operation_of(point) not in self.frequent else None

    def __str__(self) -> str:
        return f"crashed at {len(self.points) - len(self.untried)} of {count(len(self.points), 'known point')}"

    def to_json(self) -> dict[str, Any]:
        """Return the parts that are not empty."""
        parts = {"causes": self.causes, "kills": self.kills, "power_losses": self.power_losses}
        nested = {name: {key: dict(part[key]) for key in sorted(part)} for name, part in parts.items() if part}
        return {"seen": dict(self.seen), **nested}

    @classmethod
    def from_json(cls, data: object) -> KnownPoints:
        """Return what `to_json` wrote; a field of the wrong type counts as missing."""
        stored = JsonObject.of(data)
        parts = (stored.child(name) for name in ("causes", "kills", "power_losses"))
        return cls(stored.counts("seen"), *({key: part.counts(key) for key in part} for part in parts))


def _summed(one: Mapping[str, Counter[str]], other: Mapping[str, Counter[str]]) -> dict[str, Counter[str]]:
    return {key: one.get(key, Counter()) + other.get(key, Counter()) for key in {**one, **other}}
