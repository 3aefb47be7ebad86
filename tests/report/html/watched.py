"""A simulated run, watched from inside: the objects of each node, every delivery, every cut link.

None of it is read from a trace or a history, so it can judge what a report makes of those.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import defaultdict
from dataclasses import dataclass, replace
from typing import Any, NamedTuple
from unittest.mock import patch

import simulated

from capsize.run.testbeds.simulated import simulated_testbed
from capsize.run.trial import Trial
from capsize.simulator.batch import SideBySide
from capsize.simulator.checks.checkers import check_simulation
from capsize.simulator.drivers import reference
from capsize.simulator.drivers.tracing import EventTracer
from capsize.simulator.run import Run
from capsize.simulator.world import World
from capsize.trace.events import one_by_one


class Inside(NamedTuple):
    """A server after one of its events; `entries` follow the position `base`."""

    at_ns: int
    role: str
    term: int
    vote: str | None
    commit: int
    applied: int
    durable: int
    base: tuple[int, int]
    entries: tuple[Any, ...]
    request: str

    @property
    def last(self) -> int:
        return self.base[0] + len(self.entries)

    def entry(self, index: int) -> Any:
        return self.entries[index - self.base[0] - 1] if self.base[0] < index <= self.last else None


class Broken(NamedTuple):
    """What does not work at the end of an instant."""

    cut: frozenset[tuple[str, str]]
    down: frozenset[str]
    paused: frozenset[str]


class WatchedWorld(World):
    """Keeps every outage and every delivery."""

    def __init__(self, *given: Any, **named: Any) -> None:
        self.broken: list[tuple[int, Broken]] = [(-1, Broken(frozenset(), frozenset(), frozenset()))]
        self.delivered: dict[tuple[str, str], list[int]] = defaultdict(list)
        self._names: dict[str, str] = {}
        """The simulator's own names for the messages of a core without a trace."""
        self._now, self._seen = 0, None
        super().__init__(*given, **named)

    @property
    def now(self) -> int:
        return self._now

    @now.setter
    def now(self, later: int) -> None:
        if later != self._now:
            nodes = self.nodes.values()
            seen = self.network._cut_links, [node.up + node.paused for node in nodes]
            if seen != self._seen:
                cut = frozenset((f"n{frm}", f"n{to}") for frm, to in seen[0])
                down, paused = (frozenset(n.name for n in nodes if n.up + n.paused == state) for state in (0, 2))
                self.broken.append((1000 * self._now, Broken(cut, down, paused)))
            self._now, self._seen = later, seen

    def send(self, frm: int, to: int, data: Any, kind: str) -> None:
        super().send(frm, to, data, kind)
        if self.recorder.records_messages:
            self._names[data.id] = str(self.recorder.messages_sent)

    def _deliver(self, node: Any, batch: list[Any]) -> Any:
        for message in batch[1::2]:
            self.delivered[node.name, self._names.get(message.id, message.id)].append(1000 * self._now)
        return super()._deliver(node, batch)


class WatchedRun(Run):
    """Keeps what really happened."""

    world: WatchedWorld

    def __init__(self, *given: Any, **named: Any) -> None:
        super().__init__(*given, **named)
        self.broken, self.delivered = self.world.broken, self.world.delivered
        self.inside: dict[str, list[Inside]] = defaultdict(list)
        self.after_event: dict[tuple[str, int, int], Inside] = {}
        self.calls: dict[str, tuple[int, int]] = {}
        """By the id of a request, the process and the time of its call."""
        end = self.clients.end

        def ended(request: Any, *given: Any, **named: Any) -> None:
            self.calls[request.id] = request.process, 1000 * request.call_us
            end(request, *given, **named)

        self.clients.end = ended

    def _create_world(self, handle: int, *, record: bool) -> WatchedWorld:
        return WatchedWorld(self.settings, self.about, handle=handle, record=record)

    def states(self, node: str, at_ns: int) -> list[Inside]:
        """Return the states that a node had during an instant: that from before it, and after each event."""
        its = self.inside[node]
        first, end = (find(its, at_ns, key=lambda state: state.at_ns) for find in (bisect_left, bisect_right))
        return its[max(0, first - 1) : end]

    def outages(self, at_ns: int) -> list[Broken]:
        """Return what was broken before an instant, and after it."""
        return [
            self.broken[bisect_right(self.broken, at, key=lambda item: item[0]) - 1][1] for at in (at_ns - 1, at_ns)
        ]


@dataclass(frozen=True)
class Watched(simulated.Simulated):
    run: WatchedRun


class WithoutTrace(reference.ReferenceRaft):
    """The reference Raft as another library behind a driver: it reports only its role and term."""

    def exchange(self, events: Any) -> list[dict[str, Any]]:
        return [{key: part for key, part in answer.items() if key != "facts"} for answer in super().exchange(events)]


def watched(bugs: list[str], source: int | Trial, *, traces: bool = True) -> Watched:
    """Return the run of the mutants from a seed or a stored trial, with its faults in its history."""
    testbed, runs = simulated_testbed("raft", fixed={"mutant": ",".join(bugs)}), []

    def start(handle: int) -> Run:
        trial = source if isinstance(source, Trial) else testbed.generate(source)
        plain = testbed.start(trial)(handle)
        runs.append(WatchedRun(plain.settings, replace(plain.about, traces=traces), handle=handle, record=not traces))
        return runs[-1]

    class Tracer(EventTracer):
        version, entries = None, ()

        def note(self, event: str, message: Any = None, e: Any = None, digest: Any = None, more: Any = None) -> None:
            EventTracer.note(self, event, message, e, digest, more)
            run, server, log = runs[-1], self.server, self.server.log
            if self.version != (log, log.version):
                self.version, self.entries = (log, log.version), tuple(log._entries)
            request = more.get("rid", "") if more else getattr(message, "rid", "")
            state = Inside(
                1000 * run.now, server.role, server.term, server.vote, server.commit_index, server.applied_index,
                server.durable_index, log.base, self.entries, request,
            )  # fmt: skip
            run.inside[self._name].append(state)
            if traces:
                run.after_event[self._name, self._boot, self._count] = state

    with patch.object(reference, "EventTracer", Tracer):
        (run,) = SideBySide(reference.ReferenceRaft if traces else WithoutTrace).execute([start])
    recorded = [one for fact in run.facts for one in one_by_one(fact)]
    return Watched(run, check_simulation(run), run.history(), recorded)
