"""The cycles that a level forbids: whether one exists, and a small one to show.

Real time needs no edges of its own. If a returned before b was called, and c before d, then a returned before d was
called or c before b. So a cycle with several edges of real time can be shortened to one with a single such edge: some
transaction comes after another one that was called after its own return.
"""

from __future__ import annotations

from functools import cached_property
from typing import NamedTuple

import numpy as np

from capsize.checker.linearizability.key_columns import distinct
from capsize.checker.transactions.causal_past import Accesses, Past
from capsize.checker.transactions.edges import RW, TIME, Edges
from capsize.checker.transactions.graph import Graph
from capsize.checker.transactions.table import NEVER, Ints

MAX_STARTS = 2_000
"""Transactions from which a smaller cycle is searched."""


class Dependency(NamedTuple):
    """One transaction must come before another one: the kind of reason, and its key (-1: none)."""

    first: int
    then: int
    kind: int
    key: int


class Forbidden:
    """A graph of transactions that must have no cycle, not even one that real time closes.

    The first edges of the graph are those of `edges`, in the same order; further ones only connect nodes. `calls` and
    `returns` have for each node the positions that real time compares.
    """

    def __init__(
        self, edges: Edges, nodes: int, source: Ints, target: Ints, calls: Ints | None, returns: Ints | None
    ) -> None:
        self.edges = edges
        self.graph = Graph(nodes, source, target)
        self._source, self._target = source, target
        self._calls, self._returns = calls, returns

    @cached_property
    def absent(self) -> bool:
        """Whether no forbidden cycle exists."""
        return self.graph.acyclic and not len(self._late)

    @cached_property
    def _late(self) -> Ints:
        """Return the nodes that come after a node that was called after their own return."""
        if self._calls is None or self._returns is None or not self.graph.acyclic:
            return np.empty(0, dtype=np.int64)
        return np.flatnonzero(self.graph.latest(self._calls) > self._returns)

    def smallest(self, starts: int = MAX_STARTS) -> list[Dependency]:
        """Return a smallest cycle among those found from `starts` transactions; [] if there is none."""
        if not self.graph.acyclic:
            return self._steps(_smallest_cycle(self.graph, starts))
        late = self._late[:starts]
        return self._closed_by_time(self.graph.nodes, self._source, self._target, late, self._calls, self._returns)

    def _closed_by_time(
        self, nodes: int, source: Ints, target: Ints, late: Ints, calls: Ints | None, returns: Ints | None
    ) -> list[Dependency]:
        """Return the shortest path to a late node from a node that was called after the return of the late one."""
        best: list[int] = []
        if calls is None or returns is None or not len(late):
            return []
        back = Graph(nodes, target, source)
        for node in late.tolist():
            found = _nearest_later(back, node, calls, int(returns[node]), len(best) - 1 if best else nodes)
            best = found or best
            if len(best) == 1:
                break
        steps = self._steps(best)
        return [*steps, Dependency(steps[-1].then, steps[0].first, TIME, -1)] if steps else []

    def _steps(self, path: list[int]) -> list[Dependency]:
        """Return the edges of a path as steps between transactions, without the nodes in between."""
        steps: list[Dependency] = []
        edges = self.edges
        for edge in path:
            edge = edge % len(edges.source) if edge >= len(edges.source) and self.doubled else edge
            if edge >= len(edges.source):
                continue
            step = Dependency(*(int(column[edge]) for column in (edges.source, edges.target, edges.kind, edges.key)))
            if steps and step.kind == TIME == steps[-1].kind:
                steps[-1] = steps[-1]._replace(then=step.then)
            else:
                steps.append(step)
        if len(steps) > 1 and steps[0].kind == TIME == steps[-1].kind:
            steps[0] = steps[0]._replace(first=steps.pop().first)
        return steps

    doubled = False
    """Whether the edges beyond the last one repeat the first ones."""


class OneReplacement(Forbidden):
    """Cycles with exactly one `RW` edge; there are none without such an edge."""

    doubled = True

    @cached_property
    def _known(self) -> Graph:
        replaces = self.edges.kind == RW
        # Edges keep their numbers: those that are left out lead between two extra nodes.
        return Graph(
            self.graph.nodes + 2,
            np.where(replaces, self.graph.nodes, self._source),
            np.where(replaces, self.graph.nodes + 1, self._target),
        )

    @cached_property
    def absent(self) -> bool:
        """Whether no forbidden cycle exists."""
        return not self._back and not len(self._late_after_one[0])

    @cached_property
    def _back(self) -> list[int]:
        """Return the `RW` edges whose target reaches their source, so that they close a cycle; the shortest first."""
        nodes, replaces, core = self.graph.nodes, self.edges.kind == RW, np.zeros(self.graph.nodes, dtype=bool)
        core[self.graph.core()] = True
        inner = core[self._source] & core[self._target]
        known, closing = np.flatnonzero(inner & ~replaces), np.flatnonzero(inner & replaces)
        if not len(closing):
            return []
        order = self._known.order[self._known.order < nodes]
        position = np.empty(nodes, dtype=order.dtype)
        position[order] = np.arange(nodes)
        # Each of these targets counts as the only write of a key, of which the reader saw the initial state.
        written = distinct(self._target[closing])
        accesses = Accesses(
            nodes,
            nodes,
            reader=self._source[closing],
            read=self._target[closing],
            writer=np.full(len(closing), -1),
            owner=written,
            written=written,
        )
        ignored = Past(nodes, self._source[known], self._target[known]).ignored(accesses, order, position)
        back = closing[accesses.number[ignored >= 0]]
        far = position[self._source[back]] - position[self._target[back]]
        closest: list[int] = back[np.argsort(far, kind="stable")].tolist()
        return closest

    @cached_property
    def _late_after_one(self) -> tuple[Ints, tuple[int, Ints, Ints, Ints, Ints]]:
        """Return the late nodes, and the graph: it has a second copy of each node, reached by exactly one `RW` edge."""
        empty = np.empty(0, dtype=np.int64)
        if self._calls is None or self._returns is None:
            return empty, (0, empty, empty, empty, empty)
        count, replaces = self.graph.nodes, self.edges.kind == RW
        source = np.concatenate([self._source, np.where(replaces, self._source, self._source + count)])
        target = np.concatenate([self._target + np.where(replaces, count, 0), self._target + count])
        calls = np.concatenate([self._calls, np.full(count, -1)])
        returns = np.tile(self._returns, 2)
        twice = Graph(2 * count, source, target)
        return np.flatnonzero(twice.latest(calls) > returns), (2 * count, source, target, calls, returns)

    def smallest(self, starts: int = MAX_STARTS) -> list[Dependency]:
        """Return a smallest cycle among those found from `starts` `RW` edges; [] if there is none."""
        best: list[int] = []
        for edge in self._back[:starts]:
            most = len(best) - 2 if best else self.graph.nodes
            if most < 1:
                break
            way = self._known.path(int(self._target[edge]), int(self._source[edge]), most=most)
            best = [edge, *way] if way else best
        if best:
            return self._steps(best)
        late, (nodes, source, target, calls, returns) = self._late_after_one
        return self._closed_by_time(nodes, source, target, late[:starts], calls, returns)


def _nearest_later(back: Graph, node: int, calls: Ints, returned: int, most: int) -> list[int]:
    """Return at most `most` edges from the nearest earlier node that was called after `returned`; else []."""
    path = back.nearest(node, lambda at: returned < calls[at] < NEVER and at != node, most=most)
    return (path or [])[::-1]


def _smallest_cycle(graph: Graph, starts: int) -> list[int]:
    """Return the edges of a smallest cycle; of a large graph one of the smaller ones."""
    core = graph.core()
    alive, inner = set(core), np.zeros(graph.nodes, dtype=bool)
    inner[core] = True
    from_core = np.repeat(inner, np.diff(graph.heads[: graph.nodes + 1]))
    coming = np.bincount(graph.targets[from_core], minlength=graph.nodes).tolist()
    best: list[int] = []
    for tried, start in enumerate(sorted(alive)[:MAX_STARTS], 1):
        if start not in alive:
            continue
        found = graph.path(start, start, within=alive, most=len(best) - 2 if best else graph.nodes)
        best = found or best
        if len(best) == 2 or (best and tried >= starts):
            break
        removed = [start]  # and all nodes that only it led to: the rest may have smaller cycles
        while removed:
            node = removed.pop()
            alive.discard(node)
            for following, _ in graph.following(node):
                if following in alive:
                    coming[following] -= 1
                    if not coming[following]:
                        removed.append(following)
    return best
