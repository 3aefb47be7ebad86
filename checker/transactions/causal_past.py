"""Find reads that missed a newer write in their causal past.

Comparing every reader with every earlier writer would be quadratic. AWDIT (Møldrup & Pavlogiannis, PLDI 2025) shows
how few comparisons suffice: of two lists the shorter one is looked up in the other, and each transaction is visited
once for each client that gets to know of it.
"""

import numpy as np

from capsize.checker.linearizability.jit.compiled import worth_compiling
from capsize.checker.transactions import past_kernels as kernels
from capsize.checker.transactions.graph import Graph
from capsize.checker.transactions.kernels import COMPILE_FROM
from capsize.checker.transactions.table import Ints

NODE = np.int32
MAX_VISITS = 20_000_000_000
"""Most visits of nodes; about a minute."""


class Accesses:
    """Reads and writes of `nodes` nodes, such as transactions, to `keys` keys; both sorted by node.

    `writer` is the node whose value a read saw, or -1 for the initial state.
    """

    def __init__(
        self, nodes: int, keys: int, *, reader: Ints, read: Ints, writer: Ints, owner: Ints, written: Ints
    ) -> None:
        self.nodes, self.keys = nodes, keys
        self.number = np.argsort(reader, kind="stable")  # of each read as it was given
        self.reader, self.read, self.writer = (column[self.number].astype(NODE) for column in (reader, read, writer))
        by_owner = np.lexsort((written, owner))
        self.owner, self.written = (column[by_owner].astype(NODE) for column in (owner, written))
        every = np.arange(nodes + 1)
        self.first_read, self.first_write = (
            np.searchsorted(column, every).astype(NODE) for column in (self.reader, self.owner)
        )
        others = (kernels.CHAINS, kernels.READ)
        self.compiled = worth_compiling(kernels.PAST, len(reader) + len(owner), COMPILE_FROM, others)

    def ignored_among_read(self, position: Ints, *, in_turn: bool) -> Ints:
        """Return for each read a newer write by a node that its reader read from, or -1.

        `in_turn` counts only the earlier reads of the same node.
        """
        ignored = _nothing(len(self.read))
        kernels.READ(
            self.compiled,
            in_turn,
            position,
            self.first_write,
            self.written,
            self.first_read,
            self.read,
            self.writer,
            _nothing(self.nodes),
            _nothing(self.keys),
            _nothing(self.keys),
            ignored,
        )
        return ignored

    def threats(self, position: Ints) -> Ints:
        """Return for each read the position of the next write of that key if the reader comes later, else `nodes`."""
        writes = np.sort(self.written.astype(np.int64) * self.nodes + position[self.owner])
        seen = np.where(self.writer >= 0, position[self.writer] + 1, 0)
        read = self.read.astype(np.int64) * self.nodes
        following = np.append(writes, np.iinfo(np.int64).max)[np.searchsorted(writes, read + seen)] - read
        return np.where(following < position[self.reader], following, self.nodes).astype(NODE)


class TooManyVisitsError(Exception):
    """The budget of `Past` ran out."""


class Past:
    """All nodes from which edges lead to a node.

    The first `chained` edges have different sources and different targets, as those from one transaction of a client to
    the next one.
    """

    def __init__(self, nodes: int, source: Ints, target: Ints, chained: int = 0) -> None:
        self.before = Graph(nodes, target, source)
        self._following, self._led = _nothing(nodes), np.zeros(nodes, dtype=bool)
        self._following[source[:chained]] = target[:chained]
        self._led[target[:chained]] = True
        self._joined = False
        self._left = MAX_VISITS

    def ignored(self, accesses: Accesses, order: Ints, position: Ints) -> Ints:
        """Return for each read the newest write of that key in the reader's past, if newer than what it saw, else -1.

        `order` has each node after its past. Raises TooManyVisitsError.
        """
        before, ignored = self.before, _nothing(len(accesses.read))
        threat = accesses.threats(position)
        if not (threat < accesses.nodes).any():
            return ignored
        if not self._joined:
            kernels.CHAINS(accesses.compiled, before.heads, before.targets, order, self._following, self._led)
            self._joined = True
        self._left -= kernels.PAST(
            accesses.compiled,
            before.heads,
            before.targets,
            order,
            position,
            self._following,
            self._led,
            accesses.first_write,
            accesses.written,
            accesses.first_read,
            accesses.read,
            accesses.writer,
            threat,
            _nothing(accesses.nodes),
            _nothing(accesses.nodes),
            _nothing(accesses.keys),
            _nothing(accesses.keys),
            _nothing(accesses.nodes + 1),
            ignored,
            self._left,
        )
        if self._left < 0:
            raise TooManyVisitsError
        return ignored


def _nothing(size: int) -> Ints:
    return np.full(size, -1, dtype=NODE)
