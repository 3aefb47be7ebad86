"""Build the cycle of a stale read: the reader had observed a write, but read the version that it replaced."""

import numpy as np

from capsize.checker.transactions.causal_levels import Commits
from capsize.checker.transactions.edges import RW, SESSION, TIME, WR
from capsize.checker.transactions.forbidden_cycles import Dependency
from capsize.checker.transactions.graph import Graph
from capsize.checker.transactions.versions import Versions

MAX_READS = 50
"""Reads whose cycles are compared."""


def ignored_cycle(commits: Commits, level: str) -> list[Dependency]:
    """Return a smallest cycle of a read that refutes `level`.

    Returns [] if the order of versions does not show that the write is newer than the value that was read. Then several
    reads contradict each other.
    """
    accesses, position = commits.accesses, commits.position
    reads, newer = commits.ignored
    best: list[Dependency] = []
    closest = np.argsort(position[accesses.reader[reads]] - position[newer], kind="stable")
    for at in closest[:MAX_READS].tolist():
        read, writer = int(reads[at]), int(newer[at])
        reader, key, seen = int(accesses.reader[read]), int(accesses.read[read]), int(accesses.writer[read])
        if not _replaced(commits.versions, key, seen, writer):
            continue
        way = _way(commits, writer, reader) if level == "causal" else [_step(commits, writer, reader)]
        if not best or len(way) + 1 < len(best):
            best = [Dependency(reader, writer, RW, key), *way]
        if len(best) == 2:
            break
    return best


def _replaced(versions: Versions, key: int, old: int, new: int) -> bool:
    """Return whether reads show that transaction `new` wrote the key after transaction `old`, which is -1 for none."""
    if old < 0 or key in versions.table.chain:
        return True  # the order of commits respects that of a list
    blocks = {int(versions.owner[block]): int(block) for block in np.flatnonzero(versions.key == key)}
    block, wanted = int(versions.base[blocks[new]]), blocks[old]
    for _ in range(len(blocks)):
        if block == wanted or block < 0:
            break
        block = int(versions.base[block])
    return block == wanted


def _step(commits: Commits, first: int, then: int) -> Dependency:
    """Return why `then` knows of `first` directly."""
    accesses = commits.accesses
    span = slice(int(accesses.first_read[then]), int(accesses.first_read[then + 1]))
    read = np.flatnonzero(accesses.writer[span] == first)
    if len(read):
        return Dependency(first, then, WR, int(accesses.read[span][read[0]]))
    return Dependency(first, then, SESSION if commits.clients == "session" else TIME, -1)


def _way(commits: Commits, first: int, then: int) -> list[Dependency]:
    """Return the shortest chain of reads and clients by which `then` knows of `first`."""
    table, position, known = commits.versions.table, commits.position, commits.known

    def steps(edges: list[int]) -> list[Dependency]:
        return [Dependency.of(known, edge) for edge in edges]

    before = commits.past.before
    back = before.nearest(then, lambda node: node == first, lambda node: position[node] >= position[first])
    if back is not None:
        return steps(back[::-1])
    # Only real time connects them: a transaction that knew of `first` returned before one was called that `then` knew.
    returned = int(commits.reached[0][first])
    back = before.nearest(then, lambda node: table.call[node] > returned) or []
    later = int(known.source[back[-1]]) if back else then
    after = Graph(table.count, known.source, known.target)
    onward = after.nearest(first, lambda node: table.ret[node] < table.call[later]) or []
    earlier = int(known.target[onward[-1]]) if onward else first
    return [*steps(onward), Dependency(earlier, later, TIME, -1), *steps(back[::-1])]
