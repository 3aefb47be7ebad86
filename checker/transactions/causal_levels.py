"""Levels that depend on the writes that a reader has observed: monotonic-read-committed, read-atomic and causal.

Every write of a key that a reader knows of was committed before the write that it read (Biswas & Enea 2019). So a level
holds if the transactions have an order of commits in which every read saw the newest write that its reader knew of.

The search for that order begins with the order in time. A read that ignored a newer write shows that this write was
committed earlier than assumed; then the transactions are ordered again. In the end every read agrees with the order, or
the demands contradict each other.
"""

from functools import cached_property

import numpy as np

from capsize.checker.transactions.causal_past import Accesses, Past, TooManyVisitsError
from capsize.checker.transactions.edges import KNOWN, SESSION, WR, Edges
from capsize.checker.transactions.graph import Graph
from capsize.checker.transactions.levels import BY_KNOWLEDGE, Order
from capsize.checker.transactions.table import NEVER, Ints, Transactions
from capsize.checker.transactions.versions import Versions


def accesses_of(versions: Versions) -> Accesses:
    """Return the reads and writes of all committed transactions."""
    writer = np.full(len(versions.saw), -1, dtype=np.int64)
    written = versions.saw >= 0
    writer[written] = versions.owner[versions.saw[written]]
    kept = (versions.saw >= -1) & (writer != versions.reader)
    return Accesses(
        versions.table.count,
        len(versions.end),
        reader=versions.reader[kept],
        read=versions.of[kept],
        writer=writer[kept],
        owner=versions.owner,
        written=versions.key,
    )


def in_time(table: Transactions) -> Ints:
    """Return the transactions in the order in which they probably committed, by their calls and returns."""
    answered = table.ret < NEVER
    return np.argsort(np.where(answered, (table.call + table.ret * answered) // 2, NEVER), kind="stable")


class Commits:
    """An order of commits that respects `base`; refined from level to level, as each one demands more.

    The first nodes of `base` are the transactions. `order` says which earlier transactions of clients are known.
    """

    def __init__(self, versions: Versions, accesses: Accesses, order: Order, base: Edges, nodes: int) -> None:
        self.versions, self.accesses, self.clients, self._nodes = versions, accesses, order, nodes
        self.edges, self._base = base, base
        nothing = np.empty(0, dtype=np.int64)
        self.ignored: tuple[Ints, Ints] = nothing, nothing
        """Reads of the last round that saw an old value, by number, and for each a newer write that its reader knew."""
        self._holds: dict[str, bool | None] = {}
        table = versions.table
        # Without times: a transaction that must come after many others is probably late.
        near = in_time(table) if table.timed else Graph(nodes, base.source, base.target).order
        self._near = np.concatenate([near, np.arange(table.count, nodes)]) if table.timed else near
        self._possible = self._reorder()

    def has(self, name: str) -> bool | None:
        """Return whether the level `name` holds; None if the budget ran out."""
        for level in BY_KNOWLEDGE:  # the weakest first
            if level not in self._holds:
                self._holds[level] = self._settle(level) if self._possible else False
            if level == name:
                break
        return self._holds[name]

    def _settle(self, level: str) -> bool | None:
        accesses = self.accesses
        while True:
            try:
                ignored = self._find_ignored(level)
            except TooManyVisitsError:
                return None
            reads = np.flatnonzero(ignored >= 0)
            if not len(reads):
                return True
            self.ignored = reads, ignored[reads]
            written = reads[accesses.writer[reads] >= 0]
            demands = Edges.of(KNOWN, ignored[written], accesses.writer[written], accesses.read[written])
            self.edges = Edges.joined([self.edges, demands])
            self._possible = len(written) == len(reads) and self._reorder()
            if not self._possible:
                return False

    def _reorder(self) -> bool:
        """Order the transactions by `edges`, close to the last order; return False if that is impossible."""
        order = Graph(self._nodes, self.edges.target, self.edges.source).order_near(self._near)
        if order is None:
            return False
        self._near, count = order, self.accesses.nodes
        self.order = order[order < count]
        self.position = np.empty_like(self.order)
        self.position[self.order] = np.arange(count)
        return True

    # --- reads of old values ---

    def _find_ignored(self, level: str) -> Ints:
        """Return for each read a newer write that its reader knew of, or -1."""
        accesses = self.accesses
        if level != "causal":
            ignored = accesses.ignored_among_read(self.position, in_turn=level == "monotonic-read-committed")
            if level == "monotonic-read-committed" or not self.clients:
                return ignored
        else:
            ignored = self.past.ignored(accesses, self.order, self.position)
            if self.clients != "strong":
                return ignored
        known = self._newest_before(level)
        seen, better = self._position(accesses.writer), self._position(known)
        better = (known != accesses.writer) & (better > seen) & (better > self._position(ignored))
        return np.where(better, known, ignored)

    def _position(self, transactions: Ints) -> Ints:
        return np.where(transactions >= 0, self.position[transactions], -1)

    @cached_property
    def known(self) -> Edges:
        """The edges along which transactions get to know of others, without those of real time."""
        return Edges.joined([self._base.only([SESSION]), self._base.only([WR])])

    @cached_property
    def past(self) -> Past:
        """What `known` leads to."""
        chained = int((self.known.kind == SESSION).sum())
        return Past(self.accesses.nodes, self.known.source, self.known.target, chained)

    def _newest_before(self, level: str) -> Ints:
        """Return for each read the newest write of that key that the order of clients puts before the reader, or -1."""
        accesses, table, count = self.accesses, self.versions.table, self.accesses.nodes
        begin = np.zeros(count, dtype=np.int64)
        if self.clients == "session":
            by_session = np.lexsort((table.call, table.process))
            new = np.append(True, np.diff(table.process[by_session]) != 0)
            done = called = np.empty(count, dtype=np.int64)
            done[by_session] = np.arange(count)  # one client after another
            begin[by_session] = np.maximum.accumulate(np.where(new, np.arange(count), 0))
            kept = table.ret[accesses.owner] < NEVER
        else:
            done, called = (table.ret, table.call) if level == "read-atomic" else self.reached
            kept = done[accesses.owner] < NEVER
        owner, written = accesses.owner[kept], accesses.written[kept].astype(np.int64)
        span = int(max(done[owner].max(initial=0), called.max(initial=0))) + 1
        moment = written * span + done[owner]
        by_moment = np.argsort(moment, kind="stable")
        moment = np.append(moment[by_moment], -1)  # the last one stands for no write
        newest = written[by_moment] * count + self.position[owner[by_moment]]
        if self.clients == "strong":  # a client's last write is its newest one already
            newest = np.maximum.accumulate(newest)
        read = accesses.read.astype(np.int64) * span
        last = np.searchsorted(moment[:-1], read + called[accesses.reader]) - 1
        some = moment[last] >= read + begin[accesses.reader]
        known = np.full(len(read), -1, dtype=self.order.dtype)
        known[some] = self.order[newest[last[some]] % count]
        return known

    @cached_property
    def reached(self) -> tuple[Ints, Ints]:
        """Return for each transaction the first return of those that know it, and the last call of those that it knows.

        It knows another one by time if that last call came after the first return of the other one.
        """
        table, committed, known = self.versions.table, self.versions.committed, self._base.only([WR])
        calls = np.where(committed, table.call, -1)
        returns = np.where(committed, -table.ret, -NEVER)
        first = -Graph(table.count, known.target, known.source).latest(returns)
        return first, Graph(table.count, known.source, known.target).latest(calls)
