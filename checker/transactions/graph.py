"""A directed graph in flat arrays: its topological order, the nodes on its cycles, and shortest paths."""

from collections import deque
from collections.abc import Callable, Iterable
from functools import cached_property

import numpy as np

from capsize.checker.linearizability.jit.compiled import worth_compiling
from capsize.checker.transactions import kernels
from capsize.checker.transactions.table import Ints

NodeTest = Callable[[int], object]


def _any_node(_: int) -> bool:
    return True


class Graph:
    """A graph with `nodes` nodes and numbered edges from `source` to `target`."""

    def __init__(self, nodes: int, source: Ints, target: Ints) -> None:
        self.nodes = nodes
        source, target = source.astype(np.int32, copy=False), target.astype(np.int32, copy=False)
        others = (kernels.SORT, kernels.NEAR, kernels.LATEST)
        self._compiled = worth_compiling(kernels.LINK, len(source), kernels.COMPILE_FROM, others)
        self.heads = np.zeros(nodes + 2, dtype=np.int32)
        self.targets, self.edges = np.empty_like(target), np.empty_like(target)
        self._degree = np.zeros(nodes, dtype=np.int32)
        arguments = (source, target, self.heads, self.targets, self.edges, self._degree)
        if self._compiled:
            kernels.LINK(True, *arguments)
        else:  # numpy is faster than the plain loop
            kernels.LINK.pass_over(*arguments)
            self.edges = source.argsort(kind="stable").astype(np.int32)
            self.targets = target[self.edges]
            self.heads = np.concatenate(([0], np.bincount(source, minlength=nodes + 1).cumsum())).astype(np.int32)
            self._degree = np.bincount(target, minlength=nodes).astype(np.int32)

    @cached_property
    def order(self) -> Ints:
        """The nodes that neither are on a cycle nor come after one, each after its predecessors."""
        order = np.empty(self.nodes, dtype=np.int32)
        placed = kernels.SORT(self._compiled, self.heads, self.targets, self._degree.copy(), order)
        return order[:placed]

    def order_near(self, wanted: Ints) -> Ints | None:
        """Return the nodes as in `wanted`, but each after its targets; None if the graph has a cycle."""
        wanted = wanted.astype(np.int32)
        order, state, at, stack = (np.zeros(self.nodes, dtype=np.int32) for _ in range(4))
        placed = kernels.NEAR(self._compiled, self.heads, self.targets, wanted, order, state, at, stack)
        return order if placed == self.nodes else None

    @property
    def acyclic(self) -> bool:
        """Whether the graph has no cycle."""
        return len(self.order) == self.nodes

    def latest(self, numbers: Ints) -> Ints:
        """Return for each node the greatest number among its own and its predecessors'; needs an acyclic graph."""
        latest = numbers.copy()
        kernels.LATEST(self._compiled, self.heads, self.targets, self.order, latest)
        return latest

    def core(self) -> list[int]:
        """Return the nodes on cycles, and on paths between cycles."""
        left = np.ones(self.nodes, dtype=bool)
        left[self.order] = False
        source = np.repeat(np.arange(self.nodes), np.diff(self.heads[: self.nodes + 1]))
        inner = left[source] & left[self.targets]
        back = Graph(self.nodes, self.targets[inner], source[inner])
        left[back.order] = False
        return np.flatnonzero(left).tolist()

    def following(self, node: int) -> Iterable[tuple[int, int]]:
        """Return (next node, edge) for each edge from `node`."""
        span = slice(int(self.heads[node]), int(self.heads[node + 1]))
        return zip(self.targets[span].tolist(), self.edges[span].tolist(), strict=True)

    def nearest(self, start: int, wanted: NodeTest, allowed: NodeTest = _any_node) -> list[int] | None:
        """Return what `path` does, but no edges if `start` itself is wanted."""
        return [] if wanted(start) else self.path(start, wanted, allowed)

    def path(
        self, start: int, wanted: NodeTest, allowed: NodeTest = _any_node, most: int = 1 << 62
    ) -> list[int] | None:
        """Return the 1 to `most` edges of a shortest path to a wanted node, through allowed nodes only; else None."""
        came: dict[int, tuple[int, int]] = {}
        queue = deque([(start, 0)])
        while queue and queue[0][1] < most:
            node, far = queue.popleft()
            for following, edge in self.following(node):
                if following in came or not allowed(following):
                    continue
                came[following] = (node, edge)
                if wanted(following):
                    path = [edge]
                    while node != start:
                        node, edge = came[node]
                        path.append(edge)
                    return path[::-1]
                queue.append((following, far + 1))
        return None
