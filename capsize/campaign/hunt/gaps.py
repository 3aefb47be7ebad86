"""The combinations of cases and events that a hunt has not tested yet, and the runs that go for them."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from capsize.checker.cases.script import Event
from capsize.history.json_object import JsonObject

MAX_RUNS = 2
"""An event gets no further run after this many that closed none of its gaps: the system may not allow it."""
EVENTS_PER_RUN = 3
CAUSES: Mapping[str, tuple[tuple[str, ...], ...]] = {
    Event.LEADER_CHANGE: (("kill-leader", "pause-process"),),
    Event.RESTART: (("kill-all", "kill"),),
    Event.SNAPSHOT_RESTART: (("snapshot",), ("kill-all", "kill")),
    Event.INSTALLED_SNAPSHOT: (("snapshot",), ("partition:long", "kill:long"), ("transfer-leader", "kill-leader")),
    Event.DEPOSED_LEADER: (("isolate-leader", "partition"), ("pause-process:isolated", "pause-process")),
    Event.LAGGING_FOLLOWER: (("partition:long", "partition", "kill"),),
    Event.COLLISION: (),
    Event.DEADLINE: (),
    Event.LOST_ANSWER: (("kill-leader", "pause-process"),),
}
"""For each event, the faults that bring it about: of each group, the first that is possible."""


class GapRun(NamedTuple):
    """The workload, the value of --aim, and the faults of a run."""

    workload: str
    aim: str
    faults: tuple[str, ...]


@dataclass(slots=True)
class Gaps:
    """By workload: whether each combination, such as "restart:renew#2", was tested; and each event's futile runs."""

    tested: dict[str, dict[str, bool]] = field(default_factory=dict[str, dict[str, bool]])
    futile: dict[str, Counter[str]] = field(default_factory=dict[str, Counter[str]])

    def add(self, workload: str, figures: JsonObject, aim: str) -> None:
        """Take the figure `cases` of a run. Cases that the class no longer has are forgotten."""
        before = self.tested.get(workload, {})
        now = {
            f"{event}:{case.text('name')}": is_tested is True
            for case in figures.children("cases")
            for event, is_tested in case.child("events").items()
        }
        if now:
            self.tested[workload] = {name: is_tested or before.get(name, False) for name, is_tested in now.items()}
        if aim:
            closed = {_event(name) for name, is_tested in now.items() if is_tested and not before.get(name)}
            self.futile.setdefault(workload, Counter()).update(set(map(_event, aim.split(","))) - closed)

    def next_run(self, workloads: Collection[str], faults: Collection[str]) -> GapRun | None:
        """Return a run for the events with the most gaps; None if these faults can close no more."""
        for workload in workloads:
            futile, gaps = self.futile.get(workload, Counter[str]()), defaultdict[str, list[str]](list)
            for name, is_tested in self.tested.get(workload, {}).items():
                event = _event(name)
                is_possible = event in CAUSES and (not CAUSES[event] or _causes(event, faults))
                if not is_tested and futile[event] < MAX_RUNS and is_possible:
                    gaps[event].append(name)
            if events := sorted(gaps, key=lambda event: (futile[event], -len(gaps[event])))[:EVENTS_PER_RUN]:
                causes = dict.fromkeys(fault for event in events for fault in _causes(event, faults))
                return GapRun(workload, ",".join(name for event in events for name in gaps[event]), tuple(causes))
        return None

    def __str__(self) -> str:
        flags = [is_tested for names in self.tested.values() for is_tested in names.values()]
        return f"{sum(flags)} of {len(flags)} combinations of cases and events were tested"

    def to_json(self) -> dict[str, Any]:
        """Return `tried.cases` of hunt.json."""
        return {"tested": self.tested, "futile": {name: dict(counts) for name, counts in self.futile.items()}}

    @classmethod
    def from_json(cls, data: JsonObject) -> Gaps:
        """Return what `to_json` wrote."""
        return cls(dict(data.child("tested")), {name: Counter(each) for name, each in data.child("futile").items()})


def _event(combination: str) -> str:
    return combination.partition(":")[0]


def _causes(event: str, faults: Collection[str]) -> list[str]:
    return [name for group in CAUSES[event] for name in [each for each in group if each in faults][:1]]
