"""What the nodes applied, if their data is wrong: skipped entries, repeated requests, equal inputs."""

from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache, cached_property
from itertools import islice

from capsize.diagnosis.kinds import line
from capsize.diagnosis.root_cause import Problem
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Anomaly, Diagnosis
from capsize.text.formatting import count, visible
from capsize.text.joining import joined
from capsize.trace.events import STARTS, Entry, TraceEvent
from capsize.trace.replica import changed_state
from capsize.trace.seeking_reader import Traces
from capsize.trace.single_event import read_event

OF_DATA = frozenset({"state-machines-differ", "applied-out-of-order", "request-applied-twice"})
RELOADS = (*STARTS, "snapshot_installed")
MAX_SKIPPED = 8
Request = tuple[str, str]
"""A client's session, and the number of a request in it."""


@dataclass(frozen=True, slots=True)
class Applied:
    """An entry that a node applied, with the hash of its data before; that is "" if the trace lacks it."""

    index: int
    entry: Entry
    before: str
    changed: bool | None
    """Whether it changed the data; None if that is unknown."""

    @property
    def request(self) -> Request | None:
        return self.entry.session

    @property
    def application(self) -> tuple[int, Request | None, str]:
        """What was applied to what. The index alone does not tell: after a restore, another entry may have it."""
        return self.index, self.request, self.before


def what_was_applied(problem: Problem, traces: Traces) -> Iterator[Diagnosis]:
    """Yield what tells the possible reasons for wrong data apart; nothing if the traces are too long to read."""
    cause = problem.lead
    if cause.name not in OF_DATA or not cause.events:
        return
    applications = _Applications(traces)
    if cause.name == "state-machines-differ":
        events = [read_event(event, traces.time_ns(event) or 0) for event in cause.events]
        yield line("nondeterministic-apply", _equal_inputs(cause, events[-1]))
        yield line("skipped-entries", _skipped(applications))
    repeats = (one for one in (*problem.shown_by, *problem.follow) if one.name == "request-applied-twice")
    for repeat in islice(repeats, 1):
        node = JsonObject(repeat.details).text("node")
        yield line("repeated-requests", _repeats(node, applications))


class _Applications:
    """Reads the applied entries of a run."""

    def __init__(self, traces: Traces) -> None:
        self.traces = traces
        self._events = traces.whole_run(["apply", *RELOADS])
        self.of = cache(self._of)

    def _of(self, node: str) -> list[Applied]:
        """Return all that a node applied, in its order."""
        events = [event for event in self._events if event.node == node]
        applied: list[Applied] = []
        digest = ""
        for event in events:
            if event.ev in RELOADS:
                digest = event.h or ""
            elif event.ev == "apply":
                hashes = [*[""] * len(event.e), *event.hashes]
                for entry, after in zip(event.entries(), hashes[-len(event.e) :], strict=False):
                    changed = changed_state(event, digest, after)
                    applied.append(Applied(entry.index, entry, digest, changed))
                    digest = after
        return applied

    @cached_property
    def everywhere(self) -> list[Applied]:
        return [entry for node in self.traces.files for entry in self.of(node)]

    @cached_property
    def first_at(self) -> dict[Request | None, int]:
        """For each request, the first index at which it changed the data of a node."""
        backwards = sorted((entry for entry in self.everywhere if entry.changed), key=lambda entry: -entry.index)
        return {entry.request: entry.index for entry in backwards}

    def is_repeat(self, entry: Applied) -> bool:
        """Return whether the entry's request had taken effect before, so that a node is right to skip it."""
        return entry.request is not None and self.first_at.get(entry.request, entry.index) < entry.index


def _repeats(node: str, applications: _Applications) -> str:
    """Return the entries that changed a node's data although an earlier entry with the same request had."""
    repeats = {
        entry.index: applications.first_at[entry.request]
        for entry in applications.of(node)
        if entry.changed and applications.is_repeat(entry)
    }
    if not repeats:
        return ""
    which = [f"{index} (first {first})" for index, first in sorted(repeats.items())[:MAX_SKIPPED]]
    which += ["more"] if len(repeats) > MAX_SKIPPED else []
    requests = count(len(repeats), "repeated request")
    return f"On {visible(node, 40)}, {requests} took effect again, at index {joined(which)}."


def _equal_inputs(anomaly: Anomaly, applied: TraceEvent) -> str:
    """Return that one entry changed equal data in different ways, if I17 found so."""
    if not anomaly.details.get("changed_in_two_ways") or not (entries := applied.entries()):
        return ""
    return f"Both times, the data was the same before entry {entries[-1].index}. The entry changed it in two ways."


def _skipped(applications: _Applications) -> str:
    """Return when entries had no effect, although they changed equal data on another node or in another boot."""
    effective = {entry.application for entry in applications.everywhere if entry.changed}
    skips = [
        (node, entry)
        for node in applications.traces.files
        for entry in applications.of(node)
        if entry.changed is False and entry.application in effective and not applications.is_repeat(entry)
    ]
    if not skips:
        return ""
    nodes = joined(sorted({node for node, _ in skips}))
    indices = sorted({entry.index for _, entry in skips})
    which = joined([*map(str, indices[:MAX_SKIPPED]), *(["more"] if len(indices) > MAX_SKIPPED else [])])
    return visible(
        f"At least {'entries' if len(indices) > 1 else 'entry'} {which} had no effect, but changed the same data at "
        f"another time. That happened on {nodes}.",
        400,
    )
