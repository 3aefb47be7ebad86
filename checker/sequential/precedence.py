"""The orders that every legal order of the operations must have; a cycle among them proves that there is none.

If only the write w can have written what r read, then w precedes r, and no other write to that key lies between them:
one that precedes r precedes w, and one that follows w follows r. Vector clocks say what precedes what; the rules are
applied until they add nothing.
"""

from bisect import bisect_left
from collections import deque
from collections.abc import Iterator
from typing import Literal, NamedTuple

import numpy as np

from capsize.checker.sequential.accesses import NO, Accesses, Steps

INITIAL = -1
"""The source of a read of the initial value."""

Rule = Literal["program", "reads", "overwritten", "before-source"]


class Edge(NamedTuple):
    """`first` precedes `second`.

    program         both are of one process
    reads           `second` read what only `first` wrote
    overwritten     `first` read what `via` wrote, or the initial value, and the write `second` follows `via`
    before-source   the write `first` precedes `via`, which read what `second` wrote
    `round` counts from 0; the premise of an edge needs only edges of earlier rounds.
    """

    first: int
    second: int
    rule: Rule
    via: int = INITIAL
    round: int = 0

    @property
    def premise(self) -> tuple[int, int] | None:
        """The two operations whose order this one follows from."""
        if self.rule == "before-source":
            return self.first, self.via
        return (self.via, self.second) if self.rule == "overwritten" and self.via != INITIAL else None


class Precedence:
    """The forced orders of the operations that certainly happened.

    sources     read -> the only write that it can have read, or INITIAL
    seen_by     unanswered write -> an operation that shows that it happened
    """

    def __init__(self, accesses: Accesses, steps: Steps) -> None:
        self.accesses, self.steps = accesses, steps
        self.sources: dict[int, int] = {}
        self.seen_by: dict[int, int] = {}
        self._find_sources()
        happened = [
            [each for each in program if accesses.all[each].certain or each in self.seen_by]
            for program in accesses.programs
        ]
        self._position = {
            number: (program, at) for program, numbers in enumerate(happened) for at, number in enumerate(numbers)
        }
        self._programs = happened
        self.edges: dict[int, list[Edge]] = {number: [] for number in self._position}
        self.before: dict[int, list[int]] = {number: [] for number in self._position}
        self._writes: dict[int, dict[int, list[int]]] = {}
        """Key -> program -> the positions of its writes to that key."""
        self._readers: dict[int, list[int]] = {}
        for number, (program, at) in self._position.items():
            if at:
                self._add(Edge(happened[program][at - 1], number, "program"))
            if accesses.all[number].writes != NO:
                self._writes.setdefault(accesses.all[number].key, {}).setdefault(program, []).append(at)
        for read, source in self.sources.items():
            if source != INITIAL:
                self._add(Edge(source, read, "reads"))
                self._readers.setdefault(source, []).append(read)
                continue
            for program, positions in self._writes.get(accesses.all[read].key, {}).items():
                steps.take(1)
                if (write := happened[program][positions[0]]) != read:
                    self._add(Edge(read, write, "overwritten"))

    def _find_sources(self) -> None:
        accesses = self.accesses
        waiting = [number for number, access in enumerate(accesses.all) if access.certain]
        while waiting:
            access = accesses.all[number := waiting.pop()]
            writers = [each for each in accesses.writers.get((access.key, access.needs), ())[:3] if each != number]
            if access.needs == accesses.initial and not writers:
                self.sources[number] = INITIAL
            elif access.needs != accesses.initial and len(writers) == 1:
                self.sources[number] = source = writers[0]
                if not accesses.all[source].certain and source not in self.seen_by:
                    self.seen_by[source] = number
                    waiting.append(source)

    def _add(self, edge: Edge) -> None:
        self.edges[edge.first].append(edge)
        self.before[edge.second].append(edge.first)

    def saturate(self) -> list[Edge]:
        """Add all forced orders; return a cycle, or [] if there is none. Raises OutOfBudget."""
        round = 0
        while True:
            order = self._sorted()
            if len(order) < len(self._position):
                return self._cycle(set(self._position) - set(order))
            round += 1
            derived = {(edge.first, edge.second): edge for edge in self._derived(self._clocks(order), round)}
            if not derived:
                return []
            for edge in derived.values():
                self._add(edge)

    def _sorted(self) -> list[int]:
        """Return the operations in an order that fits all edges, without those on or behind a cycle."""
        waiting = {number: len(others) for number, others in self.before.items()}
        order = [number for number, count in waiting.items() if not count]
        for number in order:
            for edge in self.edges[number]:
                waiting[edge.second] -= 1
                if not waiting[edge.second]:
                    order.append(edge.second)
        self.steps.take(len(waiting))
        return order

    def _clocks(self, order: list[int]) -> np.ndarray:
        """Return for each operation and program how many of the program's operations precede it, itself included."""
        size = len(self.accesses.all), len(self._programs)
        self.steps.keep(4 * size[0] * size[1])
        clocks = np.zeros(size, dtype=np.int32)
        for number in order:
            self.steps.take(1)
            own = clocks[number]
            for other in self.before[number]:
                np.maximum(own, clocks[other], out=own)
            program, at = self._position[number]
            own[program] = at + 1
        return clocks

    def _derived(self, clocks: np.ndarray, round: int) -> Iterator[Edge]:
        """Yield the edges that the rules force, and that the clocks do not show yet."""

        def is_new(first: int, second: int) -> bool:
            program, at = self._position[first]
            return bool(clocks.item(second, program) <= at)

        for number in self._position:
            source, writes = self.sources.get(number, INITIAL), self.accesses.all[number].writes != NO
            for write in self._latest_writes(number, clocks) if writes or source != INITIAL else ():
                if source != INITIAL and is_new(write, source):
                    yield Edge(write, source, "before-source", number, round)
                for read in self._readers.get(write, ()) if writes else ():
                    if is_new(read, number):
                        yield Edge(read, number, "overwritten", write, round)

    def _latest_writes(self, number: int, clocks: np.ndarray) -> Iterator[int]:
        """Yield each program's last other write to the key of an operation that precedes it."""
        programs = self._writes.get(self.accesses.all[number].key, {})
        self.steps.take(1 + len(programs) // 2)
        clock, (own, position) = clocks[number].tolist(), self._position[number]
        for program, positions in programs.items():
            if earlier := bisect_left(positions, position if program == own else clock[program]):
                yield self._programs[program][positions[earlier - 1]]

    def _cycle(self, left: set[int]) -> list[Edge]:
        """Return a short cycle among operations that each have a predecessor in `left`."""
        number, seen = min(left), set[int]()
        while number not in seen:
            seen.add(number)
            number = next(other for other in self.before[number] if other in left)
        cycle = self.path(number, number)
        others = [self.path(edge.first, edge.first) for edge in cycle if edge.rule != "program"][:8]
        return min([cycle, *others], key=len)

    def path(self, start: int, goal: int, before_round: int = 1 << 30) -> list[Edge]:
        """Return edges from `start` to `goal` with the fewest that are not of a program; those are joined."""
        reached: dict[int, Edge] = {}
        queue = deque(edge for edge in self.edges[start] if edge.round < before_round)
        while goal not in reached:
            edge = queue.popleft()
            if edge.second not in reached:
                reached[edge.second] = edge
                for following in self.edges[edge.second]:
                    if following.round < before_round:
                        (queue.appendleft if following.rule == "program" else queue.append)(following)
        path = [reached[goal]]
        while path[-1].first != start:
            edge = reached[path[-1].first]
            if edge.rule == path[-1].rule == "program":
                path[-1] = path[-1]._replace(first=edge.first)
            else:
                path.append(edge)
        return path[::-1]
