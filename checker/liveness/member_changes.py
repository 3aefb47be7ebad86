"""Which nodes may have a vote while capsize changes the members, from the `member` lines of the history.

Nodes learn of a change at different times, and a request without an answer may or may not take effect. So a set of
nodes counts as a majority only if it is one in every configuration that a node may still use.
"""

from collections.abc import Collection, Iterator
from dataclasses import dataclass
from enum import StrEnum
from itertools import combinations

from capsize.checker.liveness import vitals
from capsize.history.cluster.timeline import Line, RecordedFault, Timeline
from capsize.history.json_object import JsonObject

LINE = "member"
NEVER = 1 << 62
ADDING_STEP = "add_member"
"""The step in which a scenario itself asks to add a member."""


class Stage(StrEnum):
    """The field `change` of a line."""

    REMOVING = "removing"
    """A request to remove the node is about to be sent."""
    REMOVED = "removed"
    """The system has confirmed the removal."""
    ADDING = "adding"
    """A request to add the node is about to be sent. The node may lose its data, and need time to catch up."""


@dataclass(frozen=True, slots=True)
class Change:
    """One stage of a node's absence, from `start_ns` to `end_ns`."""

    fault: str
    node: str
    stage: Stage
    start_ns: int
    end_ns: int
    left_ns: int
    """When the first request to remove the node was sent."""
    index: int | None
    """A node that has applied this index knows of the removal."""


class MemberChanges:
    """The changes of one test. `understood` has the ids of their faults."""

    def __init__(self, timeline: Timeline) -> None:
        self._timeline = timeline
        self.understood: set[str] = set()
        self._changes: list[Change] = []
        for name, fault in timeline.faults.items() if timeline.lines(LINE) else ():
            if fault.facts.fewer_members and (changes := list(self._find_changes(fault))):
                self.understood.add(name)
                self._changes += changes

    def _find_changes(self, fault: RecordedFault) -> Iterator[Change]:
        began_ns = fault.lines[0].time_ns
        over_ns = NEVER if fault.over_ns is None or fault.errors or fault.healed is False else fault.over_ns
        index = JsonObject(fault.detail("probe")).whole("index")
        for node in fault.aimed_at:
            stages: list[tuple[int, Stage]] = []
            for time_ns, stage in sorted(self._stages(node)):
                if began_ns <= time_ns <= over_ns and (not stages or stages[-1][1] is not stage):
                    stages.append((time_ns, stage))
            ends_ns = [*(time_ns for time_ns, _ in stages), over_ns][1:]
            for (start_ns, stage), end_ns in zip(stages, ends_ns, strict=True):
                yield Change(fault.name, node, stage, start_ns, end_ns, stages[0][0], index)

    def _stages(self, node: str) -> Iterator[tuple[int, Stage]]:
        lines = [line for line in self._timeline.lines(LINE) if line.value.get("node") == node]
        yield from ((line.time_ns, stage) for line in lines for stage in Stage if line.value.get("change") == stage)
        for step in self._timeline.faults.values() if lines else ():
            if step.name == ADDING_STEP and node in step.targets:
                yield step.start_ns, Stage.ADDING

    @property
    def edges_ns(self) -> set[int]:
        """The times at which an answer of this class may change."""
        edges = {edge for change in self._changes for edge in (change.start_ns, change.end_ns)}
        nodes = {status.node for status in self._timeline.statuses} if self._changes else set[str]()
        for change in self._changes:
            edges.update(at_ns for node in nodes if (at_ns := self._learned_ns(change, node)) < change.end_ns)
            was_down = False
            for line in self._vitals(change, change.end_ns):
                if _is_down(line, change.node) != was_down:
                    edges.add(line.time_ns)
                    was_down = not was_down
        return edges

    def changing(self, time_ns: int) -> set[str]:
        """Return the nodes that capsize is removing, has removed, or is adding."""
        return {change.node for change in self._at(time_ns)}

    def faults(self, time_ns: int) -> tuple[str, ...]:
        """Return the names of the faults that change members."""
        return tuple(change.fault for change in self._at(time_ns))

    def removed(self, time_ns: int) -> set[str]:
        """Return the nodes whose removal is confirmed."""
        return {change.node for change in self._at(time_ns) if change.stage is Stage.REMOVED}

    def ended(self, time_ns: int) -> set[str]:
        """Return the changing nodes that were last seen without a process: a removed server may exit."""
        last_seen = ((change.node, self._vitals(change, time_ns)) for change in self._at(time_ns))
        return {node for node, lines in last_seen if lines and _is_down(lines[-1], node)}

    def joining(self, time_ns: int) -> set[str]:
        """Return the nodes that are being added. Such a node may already lead, but no majority can count on it."""
        return {change.node for change in self._at(time_ns) if change.stage is Stage.ADDING}

    def possibly_removed(self, working: Collection[str], time_ns: int) -> Iterator[set[str]]:
        """Yield each set of nodes that the configuration of a working node may lack."""
        changes = self._at(time_ns)
        removed = [change for change in changes if change.stage is Stage.REMOVED]
        known = [change for change in removed if all(self._learned_ns(change, node) <= time_ns for node in working)]
        for size in range(len(changes) + 1):
            for applied in combinations(changes, size):
                # The log has a confirmed removal before every change that was requested later.
                latest_ns = max((change.left_ns for change in applied), default=0)
                earlier = (change for change in removed if change.start_ns <= latest_ns)
                if all(change in applied for change in (*known, *earlier)):
                    yield {change.node for change in applied}

    def _at(self, time_ns: int) -> list[Change]:
        return [change for change in self._changes if change.start_ns <= time_ns < change.end_ns]

    def _vitals(self, change: Change, until_ns: int) -> list[Line]:
        return [line for line in self._timeline.lines(vitals.LINE) if change.left_ns <= line.time_ns <= until_ns]

    def _learned_ns(self, change: Change, node: str) -> int:
        """Return when the node first reported that it had applied a confirmed removal."""
        if change.stage is not Stage.REMOVED or change.index is None:
            return NEVER
        for status in self._timeline.statuses:
            if status.node == node and status.time_ns >= change.left_ns:
                answer = JsonObject(status.line)
                if (answer.whole("applied_index") or answer.whole("commit_index") or 0) >= change.index:
                    return status.time_ns
        return NEVER


def _is_down(line: Line, node: str) -> bool:
    return node in JsonObject(line.value).texts("down")
