"""Decides the isolation levels that a history can have: each level forbids some cycles of edges.

- read-uncommitted, read-committed, repeatable-read, serializable: the nodes are transactions.
- snapshot-isolation, prefix: a transaction has two nodes, its beginning and its commit (Viper, EuroSys 2023).
- consistent-view: forbidden are cycles with exactly one `RW` edge.
- monotonic-read-committed, read-atomic, causal: every write that a reader knows of came before the write that it read
  (Biswas & Enea 2019). These levels need no order of versions.

Real time needs no edges of its own: see `forbidden_cycles`.
"""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from functools import cached_property

import numpy as np

from capsize.checker.transactions.causal_levels import Commits, accesses_of
from capsize.checker.transactions.causal_past import Accesses
from capsize.checker.transactions.edges import (
    KNOWN,
    RW,
    SESSION,
    WR,
    WW,
    Edges,
    Readers,
    Successors,
    data_edges,
    key_time_edges,
    session_edges,
    successors_of,
)
from capsize.checker.transactions.forbidden_cycles import Forbidden, OneReplacement
from capsize.checker.transactions.graph import Graph
from capsize.checker.transactions.levels import BY_KNOWLEDGE, LEVELS, REFUTED_BY, STRICT, Level, Order, implied_by
from capsize.checker.transactions.orders import IN_TWO, Inference, in_two
from capsize.checker.transactions.table import NEVER, Flags, Ints, Transactions
from capsize.checker.transactions.versions import LOST_UPDATE, LOST_WRITE, versions_of
from capsize.checker.transactions.weak_edges import acknowledged_edges, unforced, weak_edges
from capsize.history.columns import OK

MAX_OPEN, MAX_OPEN_OTHERS = 20_000, 2_000
"""Most transactions for which an order of unseen versions is searched: for the level in question, and for others."""
TRIES, MAX_STEPS = 200, 1_000_000_000
"""Limits of that search: pairs of versions that are tried in both orders, and machine words that are compared."""


class Isolation:
    """The isolation levels of one history: `holds` maps each level to True, False or None (undecided).

    Most work goes into the level `asked`; the others only say what holds besides.
    """

    def __init__(self, table: Transactions, asked: Level = STRICT) -> None:
        self.table, self._asked = table, asked
        self.versions = versions_of(table)
        self.successors = successors_of(self.versions)
        self.readers = Readers(self.versions)
        self.contradictions = dict(self.versions.contradictions)
        if lost := self._lost_writes():
            self.contradictions[LOST_WRITE] = lost
        if self.successors.lost:
            self.contradictions[LOST_UPDATE] = list(self.successors.lost)
        self.holds: dict[Level, bool | None] = {}
        self.proofs: dict[Level, Forbidden] = {}  # refuted by a cycle of inferred edges
        self._commits: dict[Order, Commits] = {}
        self._decide()

    @cached_property
    def unforced(self) -> Successors:
        """The order of versions if updates may be lost; cached, because a correct history rarely needs it."""
        return unforced(self.versions)

    def _lost_writes(self) -> list[tuple[int, int]]:
        """Return final reads that lack an acknowledged write, each with that write.

        No isolation level covers this: even serializability allows a write to come after everything that was ever read.
        """
        table, versions = self.table, self.versions
        found: list[tuple[int, int]] = []
        late = np.flatnonzero((table.call[versions.reader] >= table.last_reads) & (versions.saw >= -1))
        if not len(late):
            return []
        unseen = {item.key: [part[0] for part in item.parts] for item in self.unforced.open if item.key in table.chain}
        for number in late.tolist():
            saw, key = int(versions.saw[number]), int(versions.of[number])
            following = int(self.successors.after[saw] if saw >= 0 else self.successors.first[key])
            missed = [block for block in (following, *unseen.get(key, ())) if block >= 0 and self._acknowledged(block)]
            if missed:
                reader = int(versions.reader[number])
                span = slice(int(table.first[reader]), int(table.first[reader + 1]))
                position = int(table.first[reader]) + int(np.flatnonzero(table.key[span] == key)[0])
                found.append((position, int(np.flatnonzero(versions.block == missed[0])[0])))
        return found

    def _acknowledged(self, block: int) -> bool:
        return int(self.table.ret[self.versions.owner[block]]) < self.table.last_reads

    def _decide(self) -> None:
        refuted = {name for contradiction in self.contradictions for name in REFUTED_BY[contradiction]}
        for level in LEVELS:
            if refuted & {below.name for below in implied_by(level)}:
                self.holds[level] = False
        for level in sorted(LEVELS, key=lambda level: (level != STRICT, level.name not in BY_KNOWLEDGE)):
            if level in self.holds:
                continue
            holds = self.test(level) if self.table.timed or level.order in ("", "session") else None
            if holds:
                self.holds.update(dict.fromkeys(implied_by(level), True))
            elif holds is False:
                self.holds.update({other: False for other in LEVELS if level in implied_by(other)})
            else:
                self.holds[level] = None
        for level in LEVELS:  # a weaker level may have refuted an undecided one since
            if self.holds[level] is None and any(self.holds[below] is False for below in implied_by(level)):
                self.holds[level] = False

    # --- edges ---

    @cached_property
    def _data(self) -> Edges:
        return data_edges(self.versions, self.successors, self.readers)

    @cached_property
    def weak(self) -> Edges:
        """The edges if updates may be lost."""
        return weak_edges(self.versions, self.unforced, self.readers)

    @cached_property
    def _acknowledged_edges(self) -> Edges:
        return acknowledged_edges(self.table)

    @cached_property
    def _sessions(self) -> Edges:
        return session_edges(self.table, self.versions.committed)

    # --- levels ---

    def test(self, level: Level) -> bool | None:
        """Return whether `level` holds; None if the order of unseen versions leaves it open."""
        if level.name in BY_KNOWLEDGE:
            return self.commits(level.order).has(level.name)
        if not _absent(self.certain(level)):
            return False
        if level.name in ("read-uncommitted", "read-committed") or not self.order_of(level).open:
            return True
        return self._some_order(level)

    def commits(self, order: Order) -> Commits:
        """Return the order of commits that the levels `BY_KNOWLEDGE` need, with this order of clients."""
        if order not in self._commits:
            written = self.weak.only([WW, WR])
            base, nodes = self._with_order(written, order)
            self._commits[order] = Commits(self.versions, self._accesses, order, base, nodes)
        return self._commits[order]

    @cached_property
    def _accesses(self) -> Accesses:
        return accesses_of(self.versions)

    def order_of(self, level: Level) -> Successors:
        """Return the order of versions that holds under `level`; `prefix` allows lost updates."""
        return self.unforced if level.name == "prefix" else self.successors

    def certain(self, level: Level) -> Iterator[Forbidden]:
        """Yield the cycles that `level` forbids, among the edges that do not depend on unseen versions."""
        if level.name == "read-uncommitted":
            return self.forbidden(level, self._acknowledged_edges, self.table.outcome == OK)
        if level.name == "read-committed":
            return self.forbidden(level, self.weak.only([WW, WR]))
        return self.forbidden(level, self._certain_edges(level))

    def _certain_edges(self, level: Level) -> Edges:
        return self.weak if level.name == "prefix" else self._data

    def forbidden(self, level: Level, edges: Edges, committed: Flags | None = None) -> Iterator[Forbidden]:
        """Yield the cycles that `level` forbids, among `edges` and those of the level's order."""
        table, nodes = self.table, self.table.count
        included = self.versions.committed if committed is None else committed
        if level.order == "session":
            order = self._sessions if committed is None else session_edges(table, committed)
            edges = Edges.joined([edges, order])
        elif level.order == "key":
            order, more = key_time_edges(table, included)
            edges, nodes = Edges.joined([edges, order]), nodes + more
        calls = returns = None
        if level.order == "strong":
            calls, returns = np.where(included, table.call, -1), np.where(included, table.ret, NEVER)
        if level.name == "consistent-view":
            known = edges.only([WW, WR, SESSION])
            yield Forbidden(known, nodes, known.source, known.target, calls, returns)
            yield OneReplacement(edges, nodes, edges.source, edges.target, calls, returns)
        elif level.name in IN_TWO:
            if calls is not None and returns is not None:
                calls, returns = np.repeat(calls, 2), np.repeat(returns, 2)
                returns[::2] = NEVER
            yield Forbidden(edges, 2 * nodes, *in_two(level, edges, nodes), calls, returns)
        else:
            yield Forbidden(edges, nodes, edges.source, edges.target, calls, returns)

    # --- where the order of versions is open ---

    def _some_order(self, level: Level) -> bool | None:
        """Search an order of the unseen versions that explains every read; return None if the search gives up."""
        edges, nodes = self._with_order(self._certain_edges(level), level.order)
        if self._in_order_of_time(level) or self._in_probable_order(level, edges, nodes):
            return True
        if self.table.count > (MAX_OPEN if level == self._asked else MAX_OPEN_OTHERS):
            return None
        self._tries = TRIES
        return self._search(level, Inference(self.versions, level, nodes), edges)

    def _in_order_of_time(self, level: Level) -> bool:
        """Return whether every read is explained if unseen versions were written in the order of their use.

        If a write or one of its readers returned before another write or one of its readers was called, the first of
        the two writes came first in any system without stale reads.
        """
        if not self.table.timed:
            return False
        returned, called = self._used
        return _absent(self._in_order(level, lambda part: returned[part[0]] + called[part[-1]]))

    @cached_property
    def _used(self) -> tuple[list[int], list[int]]:
        """For each block the first return, and the last call, of its writer and of its readers."""
        table, versions = self.table, self.versions
        returned, called = table.ret[versions.owner], table.call[versions.owner]
        known = versions.saw >= 0
        saw, reader = versions.saw[known], versions.reader[known]
        np.minimum.at(returned, saw, table.ret[reader])
        np.maximum.at(called, saw, table.call[reader])
        return returned.tolist(), called.tolist()

    def _in_probable_order(self, level: Level, edges: Edges, nodes: int) -> bool:
        """Return whether every read is explained if unseen versions were written in the probable order of commits."""
        commits = self.commits("" if level.order == "key" else level.order)
        edges = Edges.joined([edges, commits.edges.only([KNOWN])])
        if level.name == "consistent-view":  # it allows cycles with several `RW` edges
            edges = edges.take(edges.kind != RW)
        near = np.concatenate([commits.order, np.arange(self.table.count, nodes)])
        if level.name in IN_TWO:
            source, target = in_two(level, edges, nodes)
            near = np.stack([2 * near, 2 * near + 1], axis=1).ravel()
        else:
            source, target = edges.source, edges.target
        found = Graph(len(near), target, source).order_near(near)
        return found is not None and _absent(self._in_this_order(level, found))

    def _in_this_order(self, level: Level, nodes: Ints) -> Iterator[Forbidden]:
        """Yield the cycles that `level` forbids if unseen versions were written in the order of `nodes`."""
        rank = np.zeros(len(nodes), dtype=np.int64)
        rank[nodes] = np.arange(len(nodes))
        rank = rank[1::2] if level.name in IN_TWO else rank
        return self._in_order(level, lambda part: int(rank[self.versions.owner[part[0]]]))

    def _search(self, level: Level, inference: Inference, edges: Edges) -> bool | None:
        """Add all edges that follow; if two versions are still unordered, try both orders."""
        known = inference.complete(edges)
        if not known.graph.acyclic:
            if self._tries == TRIES:
                self.proofs[level] = Forbidden(known.edges, known.graph.nodes, *inference.ends(known.edges), None, None)
            return False
        kinds = list(self._in_this_order(level, known.graph.order))
        if _absent(kinds):
            return True
        cycle = next(forbidden.smallest(1) for forbidden in kinds if not forbidden.absent)
        pair = inference.undecided(known, cycle)
        if pair is None:
            return False
        self._tries -= 1
        if self._tries < 0 or inference.steps > MAX_STEPS:
            return None
        first, then, key = pair
        answers = set[bool | None]()
        for one, other in ((first, then), (then, first)):
            assumed = Edges.of(WW, np.array([one]), np.array([other]), np.array([key]))
            answers.add(self._search(level, inference, Edges.joined([known.edges, assumed])))
            if True in answers:
                return True
        return None if None in answers else False

    def _with_order(self, edges: Edges, order: Order) -> tuple[Edges, int]:
        """Add the edges of an order of clients; return also the number of nodes, because real time needs some."""
        if not order:
            return edges, self.table.count
        if order == "session":
            return Edges.joined([edges, self._sessions]), self.table.count
        table = self.table if order == "key" else replace(self.table, key=np.zeros_like(self.table.key))
        time, more = key_time_edges(table, self.versions.committed)
        if order == "strong":
            time = Edges.joined([replace(time, key=np.full_like(time.key, -1)), self._sessions])
        return Edges.joined([edges, time]), self.table.count + more

    def _in_order(self, level: Level, rank: Callable[[tuple[int, ...]], int]) -> Iterator[Forbidden]:
        """Yield the cycles that `level` forbids if the parts of unseen versions were written in the order of `rank`."""
        order = self.order_of(level)
        chosen = (replace(item, parts=tuple(sorted(item.parts, key=rank))) for item in order.open)
        edges = data_edges(self.versions, Successors(*order.followed_by(chosen), (), ()), self.readers)
        return self.forbidden(level, edges)


def _absent(kinds: Iterable[Forbidden]) -> bool:
    return all(forbidden.absent for forbidden in kinds)
