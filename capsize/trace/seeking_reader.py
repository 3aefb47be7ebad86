"""What a run recorded about its nodes, on the clock of the run: the tolerant reader, which seeks by time."""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History
from capsize.history.json_object import JsonObject
from capsize.text.formatting import visible
from capsize.trace.clocks.origin import one_clock, recorded_origin_ns
from capsize.trace.events import LOGGED_NS, TraceEvent
from capsize.trace.outages import Outage, natural, outages_of
from capsize.trace.reader import MAX_LINES, events_between, host_shifts, message_event, origin_ns, trace_files
from capsize.trace.single_event import read_event

if TYPE_CHECKING:  # the diagnosis of a bare history opens no trace, and need not wait for these
    from capsize.trace.marks import Mark
    from capsize.trace.replay import Replay


class NodeClock(NamedTuple):
    """A node's trace files, and when the run began on their own clock; None if that is unknown."""

    paths: Sequence[Path]
    origin: int | None


@dataclass(frozen=True)
class Traces:
    """The nodes' trace files. `shifts` bring their clocks to a common one, on which the run began at `origin`."""

    files: Mapping[str, Sequence[Path]]
    origin: int | None
    shifts: Mapping[str, int] = field(default_factory=dict[str, int])
    history: History = field(default_factory=lambda: History.of([]))
    nodes: Sequence[str] = ()
    """All nodes of the run, also those without a trace."""
    clocks: Mapping[str, NodeClock] = field(default_factory=dict[str, NodeClock])
    """All traces, also those that `files` lacks because their clock cannot be compared with the others."""

    def time_ns(self, event: Mapping[str, Any]) -> int | None:
        """Return the time in the run of an event as its node recorded it; None if that is unknown."""
        if (logged_ns := JsonObject(event).whole(LOGGED_NS)) is not None:
            return logged_ns
        mono, shift = JsonObject(event).whole("mono"), self.shifts.get(str(event.get("node"))) if self.shifts else 0
        if mono == 0 and self.origin and not self.files:  # from a line of an election log that has no exact time
            return None
        return None if mono is None or shift is None or self.origin is None else mono + shift - self.origin

    def on_run_clock(self, recorded: Iterable[Mapping[str, Any]]) -> list[TraceEvent]:
        """Return those events of an anomaly whose time in the run is known."""
        return [read_event(event, at_ns) for event in recorded if (at_ns := self.time_ns(event)) is not None]

    def between(
        self, start_ns: int, end_ns: int, words: Iterable[str] = (), *, node: str | None = None
    ) -> list[TraceEvent]:
        """Return the events of a period of the run, in order of time; with `words`, of the lines that have one."""
        if self.origin is None:
            return []
        files = self.files if node is None else {node: self.files.get(node, ())}
        events = events_between(files, self.origin + start_ns, self.origin + end_ns, self.shifts, words)
        return [read_event(event, event["mono"] - self.origin) for event in events]

    def whole_run(self, words: Iterable[str]) -> list[TraceEvent]:
        """Return the events of all lines that have one of `words`; none if a trace has too many to read."""
        events = self.between(0, self.history.last_ns, words)
        return events if max(Counter(event.node for event in events).values(), default=0) < MAX_LINES else []

    def term_of(self, event: TraceEvent) -> int | None:
        """Return the node's term after an event; None if unknown. A trace may name the term only when it changes."""
        if "term" in (event.shown or ()):
            return event.state.term
        replay = self.replays.get(event.node)
        return replay.at((event.at_ns, event.inc, event.lc)).term if replay else None

    def find_message(self, node: str, word: str, message: str, near_ns: int) -> TraceEvent | None:
        """Return a node's first "send" or "recv" of a message, whose other end is at `near_ns`; None if unknown."""
        offset_ns = self.offset_ns(node)
        event = message_event(self.files.get(node, ()), word, message, near_ns - offset_ns) if message else None
        return None if event is None else read_event({**event, "node": node}, event["mono"] + offset_ns)

    def other_end(self, mark: Mark) -> Mark | None:
        """Return the first arrival of a message that is sent, or the sending of one that arrives; None if unknown."""
        from capsize.trace.marks import mark_of

        event = self.find_message(mark.peer, "recv" if mark.kind == "send" else "send", mark.message, mark.at_ns)
        return None if event is None else mark_of(event, mark.rank)

    @cached_property
    def replays(self) -> dict[str, Replay]:
        """The states of each node."""
        from capsize.trace.replay import Replay

        return {node: Replay(node, paths, self.offset_ns(node)) for node, paths in self.files.items()}

    @cached_property
    def outages(self) -> list[Outage]:
        return outages_of(Timeline.of(self.history))

    def offset_ns(self, node: str) -> int:
        """Return what to add to a time in a node's trace to get the time of the run."""
        return self.shifts.get(node, 0) - (self.origin or 0)


def open_traces(folder: Path | None, run: dict[str, Any], history: History) -> Traces:
    """Return the traces in the folder of a run; `run` is its run.json. Without a folder there are none.

    Cost: constant if run.json has the origin. Over ssh, the beginning of each trace is read to compare the clocks.
    """
    nodes = _node_names(folder, run, history)
    files = {} if folder is None else trace_files(folder, run, nodes)
    shifts = host_shifts(run, files)
    comparable = {node: paths for node, paths in files.items() if not shifts or node in shifts}
    origin = origin_ns(run, history, comparable, shifts) if files else None
    clocks: dict[str, NodeClock] = {}
    own: int | None
    for node, paths in files.items():
        if origin is not None and node in shifts:
            own = origin - shifts[node]
        elif one_clock(run):
            own = origin
        else:
            own = origin_ns(run, history, {node: paths}, {}, node=node)
        clocks[node] = NodeClock(paths, own)
    if not files:
        origin = recorded_origin_ns(run)
    elif not one_clock(run) and not shifts:  # times of several clocks cannot be compared
        origin = None
    return Traces(comparable, origin, shifts, history, nodes, clocks)


def _node_names(folder: Path | None, run: dict[str, Any], history: History) -> list[str]:
    """Return the nodes of run.json in its order, then those that only the history or the folder names."""
    names: dict[str, None] = {}
    listed = run.get("nodes")
    for node in listed if isinstance(listed, list | dict) else ():
        name = node.get("name", node.get("node")) if isinstance(node, dict) else node
        if isinstance(name, str):
            names[visible(name)] = None
    others = {visible(str(node)) for node in history.nodes}
    others |= {visible(target) for fault in Timeline.of(history).faults.values() for target in fault.targets}
    if folder is not None and (folder / "nodes").is_dir():
        others |= {visible(entry.name) for entry in (folder / "nodes").iterdir() if entry.is_dir()}
    return [*names, *sorted(others - set(names), key=natural)]
