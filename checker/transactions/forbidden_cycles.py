"""The cycles that a level forbids: whether one exists, and a small one to show.

Real time needs no edges of its own. If a returned before b was called, and c before d, then a returned before d was
called or c before b. So a cycle with several edges of real time can be shortened to one with a single such edge: some
transaction comes after another one that was called after its own return.
"""

from functools import cached_property, partial
from operator import eq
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

    @classmethod
    def of(cls, edges: Edges, edge: int) -> Dependency:
        return cls(*(int(column[edge]) for column in (edges.source, edges.target, edges.kind, edges.key)))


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
        if self._calls is None or self._returns is None or not len(self._late):
            return []
        # Real time closes the shortest path to a late node from a node that was called after its return.
        back, best = Graph(self.graph.nodes, self._target, self._source), list[int]()
        for node in self._late[:starts].tolist():
            most = len(best) - 1 if best else back.nodes
            best = _nearest_later(back, node, self._calls, int(self._returns[node]), most) or best
            if len(best) == 1:
                break
        steps = self._steps(best)
        return [*steps, Dependency(steps[-1].then, steps[0].first, TIME, -1)] if steps else []

    def _steps(self, path: list[int]) -> list[Dependency]:
        """Return the edges of a path as steps between transactions, without the nodes in between."""
        steps: list[Dependency] = []
        for edge in path:
            if edge >= len(self.edges.source):
                continue
            step = Dependency.of(self.edges, edge)
            if steps and step.kind == TIME == steps[-1].kind:
                steps[-1] = steps[-1]._replace(then=step.then)
            else:
                steps.append(step)
        if len(steps) > 1 and steps[0].kind == TIME == steps[-1].kind:
            steps[0] = steps[0]._replace(first=steps.pop().first)
        return steps


class OneReplacement(Forbidden):
    """Cycles with exactly one `RW` edge; there are none without such an edge."""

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
        return not self._back and (self._after_one is None or self._after_one.absent)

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
    def _after_one(self) -> Forbidden | None:
        """The cycles that real time closes, in a graph with a second copy of each node, reached by one `RW` edge."""
        if self._calls is None or self._returns is None:
            return None
        count, replaces = self.graph.nodes, self.edges.kind == RW
        source = np.concatenate([self._source, np.where(replaces, self._source, self._source + count)])
        target = np.concatenate([self._target + np.where(replaces, count, 0), self._target + count])
        calls = np.concatenate([self._calls, np.full(count, -1)])
        twice = Edges.joined([self.edges, self.edges])
        return Forbidden(twice, 2 * count, source, target, calls, np.tile(self._returns, 2))

    def smallest(self, starts: int = MAX_STARTS) -> list[Dependency]:
        """Return a smallest cycle among those found from `starts` `RW` edges; [] if there is none."""
        best: list[int] = []
        for edge in self._back[:starts]:
            most = len(best) - 2 if best else self.graph.nodes
            if most < 1:
                break
            way = self._known.path(int(self._target[edge]), partial(eq, int(self._source[edge])), most=most)
            best = [edge, *way] if way else best
        return self._steps(best) if best or self._after_one is None else self._after_one.smallest(starts)


def _nearest_later(back: Graph, node: int, calls: Ints, returned: int, most: int) -> list[int]:
    """Return at most `most` edges from the nearest earlier node that was called after `returned`; else []."""
    path = back.path(node, lambda at: returned < calls[at] < NEVER and at != node, most=most)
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
        found = graph.path(start, partial(eq, start), alive.__contains__, most=len(best) - 2 if best else graph.nodes)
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
