"""Infers edges between versions whose order no read shows (Biswas & Enea 2019; Cobra, OSDI 2020).

Let a reader read the write of some transaction w. Another write of that key that came before the reader also came
before w; one that came after w also came after the reader. Each such edge may imply more. In the end there is a cycle,
or fewer versions are unordered.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

import numpy as np

from capsize.checker.transactions.edges import KNOWN, RW, WW, Edges
from capsize.checker.transactions.forbidden_cycles import Dependency
from capsize.checker.transactions.graph import Graph
from capsize.checker.transactions.levels import Level
from capsize.checker.transactions.table import Ints
from capsize.checker.transactions.versions import Versions

IN_TWO = ("snapshot-isolation", "prefix")
"""Levels with two nodes for each transaction: its beginning and its commit."""


@dataclass(slots=True)
class Known:
    """Edges with everything that follows from them.

    `before` and `after` have for each node the transactions that committed before and after it, as bit sets.
    """

    edges: Edges
    graph: Graph
    before: list[int] = field(default_factory=list[int])
    after: list[int] = field(default_factory=list[int])


class Inference:
    """Infers the edges for one level."""

    def __init__(self, versions: Versions, level: Level, nodes: int) -> None:
        self.level, self.nodes, self.count = level, nodes, versions.table.count
        self.two = level.name in IN_TWO
        self.steps = 0
        self.writers: dict[int, int] = {}
        for owner, key in zip(versions.owner.tolist(), versions.key.tolist(), strict=True):
            self.writers[key] = self.writers.get(key, 0) | 1 << owner
        known = versions.saw >= -1
        saw = versions.saw[known]
        writer = np.where(saw >= 0, versions.owner[saw], -1) if len(versions.owner) else saw
        self.reads = list(
            zip(versions.reader[known].tolist(), writer.tolist(), versions.of[known].tolist(), strict=True)
        )

        self.saw = {(reader, key): writer for reader, writer, key in self.reads}

    def complete(self, edges: Edges) -> Known:
        """Return the edges with everything that follows from them; stops at the first cycle."""
        if self.level.name == "consistent-view":  # it allows cycles with several `RW` edges
            edges = edges.take(edges.kind != RW)
        while True:
            known = Known(edges, Graph(self.nodes * (1 + self.two), *self.ends(edges)))
            if not known.graph.acyclic:
                return known
            known.before, known.after = self._reached(known.graph)
            self.steps += (len(edges.source) + len(self.reads)) * (1 + self.count // 64)
            more = list(self._following(known))
            if not more:
                return known
            first, then, kind, key = np.array(more, dtype=np.int64).T
            parts = (Edges.of(one, first[kind == one], then[kind == one], key[kind == one]) for one in (KNOWN, RW))
            edges = Edges.joined([edges, *parts])

    def ends(self, edges: Edges) -> tuple[Ints, Ints]:
        """Return the source and target nodes of the edges."""
        return in_two(self.level, edges, self.nodes) if self.two else (edges.source, edges.target)

    def undecided(self, known: Known, cycle: Sequence[Dependency]) -> tuple[int, int, int] | None:
        """Return (first, then, key): two writers whose order this cycle only assumes; None if there are none."""
        for step in cycle:
            first = step.first if step.kind == WW else self.saw.get((step.first, step.key), -1)
            if step.kind in (WW, RW) and first >= 0 and not known.before[self.commit(step.then)] >> first & 1:
                return first, step.then, step.key
        return None

    def begin(self, transaction: int) -> int:
        """Return the first node of a transaction."""
        return transaction * (1 + self.two)

    def commit(self, transaction: int) -> int:
        """Return the last node of a transaction."""
        return self.begin(transaction) + self.two

    def _reached(self, graph: Graph) -> tuple[list[int], list[int]]:
        heads, targets, order = graph.heads.tolist(), graph.targets.tolist(), graph.order.tolist()
        own = [0] * graph.nodes
        for transaction in range(self.count):
            own[self.commit(transaction)] = 1 << transaction
        before, after = [0] * graph.nodes, [0] * graph.nodes
        for node in order:
            those = before[node] | own[node]
            for target in targets[heads[node] : heads[node + 1]]:
                before[target] |= those
        for node in reversed(order):
            those = 0
            for target in targets[heads[node] : heads[node + 1]]:
                those |= after[target] | own[target]
            after[node] = those
        return before, after

    def _following(self, known: Known) -> Iterator[tuple[int, int, int, int]]:
        """Yield new edges: (source, target, kind, key)."""
        before, after = known.before, known.after
        for reader, writer, key in self.reads:
            others = self.writers.get(key, 0) & ~(1 << reader)
            if writer >= 0:
                others &= ~(1 << writer)
                at = self.commit(writer) if self.level.name == "prefix" else self.begin(writer)
                earlier = before[self.begin(reader)] & others & ~before[at]
                while earlier:
                    other = earlier.bit_length() - 1
                    yield other, writer, KNOWN, key
                    earlier &= ~(before[self.commit(other)] | 1 << other)
            if self.level.name != "consistent-view":
                later = (others & after[self.commit(writer)] if writer >= 0 else others) & ~after[self.begin(reader)]
                while later:
                    other = (later & -later).bit_length() - 1
                    yield reader, other, RW, key
                    later &= ~(after[self.commit(other)] | 1 << other)


def in_two(level: Level, edges: Edges, count: int) -> tuple[Ints, Ints]:
    """Return edges between beginnings (2t) and commits (2t + 1); the last `count` connect the two of a transaction."""
    begins, commits = 2 * edges.source, 2 * edges.target + 1
    replaces = edges.kind == RW
    source = np.where(replaces, begins, 2 * edges.source + 1)
    target = np.where(replaces, commits, 2 * edges.target)
    if level.name == "prefix":  # writes are ordered at commit; reads see the state at the beginning
        target = np.where(np.isin(edges.kind, (WW, KNOWN)), commits, target)
    every = np.arange(count) * 2
    return np.concatenate([source, every]), np.concatenate([target, every + 1])
