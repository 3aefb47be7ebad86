"""Edges for isolation levels that allow lost updates, or rollbacks of transactions that were not acknowledged."""

from itertools import pairwise

import numpy as np

from capsize.checker.transactions.edges import RW, WW, Edges, Open, Readers, Successors, data_edges, revision_edges
from capsize.checker.transactions.table import Transactions
from capsize.checker.transactions.versions import Versions, versions_of
from capsize.history.columns import OK


def unforced(versions: Versions) -> Successors:
    """Return the order of versions if updates may be lost: only what reads showed."""
    loose: dict[int, list[int]] = {}
    blocks = np.flatnonzero(~versions.placed())
    for key, block in zip(versions.key[blocks].tolist(), blocks.tolist(), strict=True):
        loose.setdefault(key, []).append(block)
    unseen = (Open(key, int(versions.end[key]), tuple((block,) for block in blocks)) for key, blocks in loose.items())
    return Successors(versions.after, versions.first, tuple(unseen), ())


def weak_edges(versions: Versions, order: Successors, readers: Readers) -> Edges:
    """Return the edges of that order: readers of a version come before every transaction that replaced it."""
    based = np.flatnonzero(versions.base >= 0)
    owner, key, base = versions.owner, versions.key, versions.base
    registers = based[~versions.is_list[key[based]]]
    position, reader = readers.of(base[registers], key[registers])
    return Edges.joined(
        [
            data_edges(versions, order, readers),
            Edges.of(WW, owner[base[based]], owner[based], key[based]),
            Edges.of(RW, reader, owner[registers][position], key[registers][position]),
        ]
    )


def acknowledged_edges(table: Transactions) -> Edges:
    """Return the `WW` edges between acknowledged transactions; others may have been rolled back."""
    versions = versions_of(table, certain=True)
    edges = data_edges(versions, unforced(versions), Readers(versions)).only([WW])
    seen = edges.take(np.isin(edges.key, list(table.chain)))  # no read shows the order of a register's writes
    return Edges.joined([seen, revision_edges(versions).only([WW]), *([_shown_edges(table)] if table.odd else [])])


def _shown_edges(table: Transactions) -> Edges:
    """Return the `WW` edges of lists with contradicting reads: elements that a read lacks came after those it shows."""
    lasting: dict[int, set[int]] = {key: set() for key in table.odd}
    for write in np.flatnonzero(table.writes & (table.outcome[table.owner] == OK)).tolist():
        if (key := int(table.key[write])) in lasting:
            lasting[key].add(write)
    pairs: list[tuple[int, int, int]] = []
    for key, shown in table.odd.items():
        kept = [[write for write in writes if write in lasting[key]] for writes in shown.values()]
        longest = max(kept, key=len)
        for writes in [longest, *(writes for writes in kept if writes != longest[: len(writes)])]:
            pairs += [(one, other, key) for one, other in pairwise(writes)]
            pairs += [(writes[-1], other, key) for other in lasting[key].difference(writes) if writes]
            differ = [table.owner[[one, other]] for one, other in zip(longest, writes, strict=False) if one != other]
            if differ and differ[0][0] != differ[0][1]:
                break  # the two overwrote each other: that is a cycle already
    first, then, keys = np.array(pairs, dtype=np.int64).reshape(-1, 3).T
    return Edges.of(WW, table.owner[first], table.owner[then], keys)
