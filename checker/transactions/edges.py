"""The order between transactions, as edges with a kind and a key. An edge a → b means that a must come before b:

`WW` b overwrote a write of a · `WR` b read a write of a · `RW` b replaced a version that a had read · `SESSION` one
client called b after a · `TIME` a was acknowledged before b was called · `KNOWN` a transaction that knew of a read a
write of b.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property

import numpy as np

from capsize.checker.linearizability.key_columns import distinct
from capsize.checker.transactions.table import NEVER, Flags, Ints, Transactions
from capsize.checker.transactions.versions import Versions
from capsize.history.columns import OK

WW, WR, RW, SESSION, TIME, KNOWN = range(6)
MAX_PAIRS = 200_000
"""Edges of one key from the readers of its last known version to the writers of unseen ones."""


@dataclass(frozen=True, slots=True)
class Edges:
    """Edges from `source` to `target`; `key` is -1 if an edge is about no key."""

    source: Ints
    target: Ints
    kind: Ints
    key: Ints

    @classmethod
    def of(cls, kind: int, source: Ints, target: Ints, key: Ints | None = None) -> Edges:
        """Return edges of one kind, without those from a transaction to itself."""
        kept = np.flatnonzero(source != target)
        keys = np.full(len(kept), -1, dtype=np.int32) if key is None else key[kept].astype(np.int32)
        ends = source[kept].astype(np.int32), target[kept].astype(np.int32)
        return cls(*ends, np.full(len(kept), kind, dtype=np.int8), keys)

    @classmethod
    def joined(cls, parts: Sequence[Edges]) -> Edges:
        """Return all of them."""
        return cls(*(np.concatenate([getattr(part, name) for part in parts]) for name in cls.__slots__))

    def only(self, kinds: Sequence[int]) -> Edges:
        """Return the edges of some kinds."""
        return self.take(np.isin(self.kind, kinds))

    def take(self, chosen: Flags) -> Edges:
        """Return the edges of a mask."""
        return Edges(self.source[chosen], self.target[chosen], self.kind[chosen], self.key[chosen])


@dataclass(frozen=True, slots=True)
class Open:
    """Versions of one key in an unknown order: `parts` are sequences of blocks; all of them come after `tail`."""

    key: int
    tail: int
    parts: tuple[tuple[int, ...], ...]


@dataclass(frozen=True, slots=True)
class Successors:
    """The order of versions if no update may be lost: a write by a reader of a version comes right after that version.

    `after` and `first` are as in Versions; `lost` has pairs of blocks that replaced the same version.
    """

    after: Ints
    first: Ints
    open: tuple[Open, ...]
    lost: tuple[tuple[int, int], ...]

    def followed_by(self, chosen: Iterable[Open]) -> tuple[Ints, Ints]:
        """Return `after` and `first` if the parts of these keys follow each other as they are listed."""
        after, first = self.after.copy(), self.first.copy()
        for item in chosen:
            last = item.tail
            for part in item.parts:
                if last >= 0:
                    after[last] = part[0]
                else:
                    first[item.key] = part[0]
                last = part[-1]
        return after, first


def successors_of(versions: Versions) -> Successors:
    """Return the order of versions that holds if lost updates are forbidden."""
    after, first = versions.after.copy(), versions.first.copy()
    blocks = np.arange(len(after))
    placed, lists = versions.placed(), versions.is_list
    # A list's unseen block follows its base only if that is the last version that any transaction saw.
    follows = ~placed & (versions.base >= -1) & (~lists[versions.key] | (versions.base == versions.end[versions.key]))
    slot = np.where(versions.base >= 0, versions.base, len(after) + versions.key)[follows]
    children = blocks[follows]
    order = np.argsort(slot, kind="stable")
    slot, children = slot[order], children[order]
    again = np.flatnonzero(slot[1:] == slot[:-1]) + 1
    lost = tuple(zip(children[again - 1].tolist(), children[again].tolist(), strict=True))
    single = np.ones(len(slot), dtype=bool)
    single[again] = False
    slot, children = slot[single], children[single]
    inner = slot < len(after)
    after[slot[inner]] = children[inner]
    first[slot[~inner] - len(after)] = children[~inner]
    placed[children] = True
    return Successors(after, first, tuple(_open(versions, after, first, np.flatnonzero(~placed))), lost)


def _open(versions: Versions, after: Ints, first: Ints, heads: Ints) -> Iterator[Open]:
    """Yield each key with versions that have no known position."""
    if not len(heads):
        return
    by_key: dict[int, list[int]] = {}
    for key, head in zip(versions.key[heads].tolist(), heads.tolist(), strict=True):
        by_key.setdefault(key, []).append(head)
    following = after.tolist()
    for key, unplaced in by_key.items():
        main = _line(following, int(first[key]))
        yield Open(key, main[-1] if main else -1, tuple(_line(following, head) for head in unplaced))


def _line(after: list[int], block: int) -> tuple[int, ...]:
    line: dict[int, None] = {}
    while block >= 0 and block not in line:
        line[block] = None
        block = after[block]
    return tuple(line)


class Readers:
    """The readers of each version; sorted on first use."""

    def __init__(self, versions: Versions) -> None:
        self._versions = versions

    @cached_property
    def _sorted(self) -> tuple[Ints, Ints]:
        versions = self._versions
        known = versions.saw >= -1
        slot = np.where(versions.saw >= 0, versions.saw, len(versions.owner) + versions.of)[known]
        order = np.argsort(slot, kind="stable")
        return slot[order], versions.reader[known][order]

    def of(self, versions: Ints, keys: Ints, most: Ints | None = None) -> tuple[Ints, Ints]:
        """Return (position, reader) for each reader of versions[position]; -1 is the initial state of that key.

        `most` limits the readers for each version.
        """
        slots, readers = self._sorted
        wanted = np.where(versions >= 0, versions, len(self._versions.owner) + keys)
        begin, end = np.searchsorted(slots, wanted), np.searchsorted(slots, wanted, side="right")
        count = end - begin if most is None else np.minimum(end - begin, most)
        position = np.repeat(np.arange(len(wanted)), count)
        within = np.arange(len(position)) - np.repeat(np.cumsum(count) - count, count)
        return position, readers[begin[position] + within]


def data_edges(versions: Versions, order: Successors, readers: Readers) -> Edges:
    """Return the edges that follow from an order of versions, as far as it is known."""
    owner, key = versions.owner, versions.key
    after, first = order.followed_by(item for item in order.open if len(item.parts) == 1)  # it can only be the last
    several = [item for item in order.open if len(item.parts) != 1]
    blocks = np.flatnonzero(after >= 0)
    line, behind = versions.line
    parts = [
        Edges.of(WW, owner[blocks], owner[after[blocks]], key[blocks]),
        Edges.of(WW, owner[line], owner[behind], key[line]),
        read_edges(versions),
        _replaced_edges(versions, after, first),
        revision_edges(versions),
    ]
    if several:  # each of these versions may come right after the last known one
        sizes = np.array([len(item.parts) for item in several])
        tails, keys = (np.repeat([getattr(item, name) for item in several], sizes) for name in ("tail", "key"))
        heads = owner[[part[0] for item in several for part in item.parts]]
        position, reader = readers.of(tails, keys, MAX_PAIRS // np.repeat(sizes, sizes) + 1)
        some = tails >= 0
        parts.append(Edges.of(RW, reader, heads[position], keys[position]))
        parts.append(Edges.of(WW, owner[tails[some]], heads[some], keys[some]))
    return Edges.joined(parts)


def _replaced_edges(versions: Versions, after: Ints, first: Ints) -> Edges:
    """Return the edges from the readers of a version to the writer of the next one."""
    known = versions.saw >= -1
    reader, saw, of = versions.reader[known], versions.saw[known], versions.of[known]
    following = np.where(saw >= 0, after[saw] if len(after) else -2, first[of])
    replaced = following >= 0
    return Edges.of(RW, reader[replaced], versions.owner[following[replaced]], of[replaced])


def read_edges(versions: Versions) -> Edges:
    """Return the edges from writers to the readers of their values."""
    written = versions.saw >= 0
    return Edges.of(WR, versions.owner[versions.saw[written]], versions.reader[written], versions.of[written])


def revision_edges(versions: Versions) -> Edges:
    """Return the edges that follow from the commit order that the system reports."""
    owner, key = versions.owner, versions.key
    if versions.table.revision is None:
        return Edges.of(WW, owner[:0], owner[:0])
    revision = versions.table.revision[owner]
    placed = np.flatnonzero(revision >= 0)
    placed = placed[np.lexsort((revision[placed], key[placed]))]
    same = (key[placed[1:]] == key[placed[:-1]]) & (revision[placed[1:]] > revision[placed[:-1]])
    after, first = np.full(len(owner), -2, dtype=np.int64), np.full(len(versions.end), -2, dtype=np.int64)
    after[placed[:-1][same]] = placed[1:][same]
    first[key[placed[::-1]]] = placed[::-1]
    blocks = np.flatnonzero(after >= 0)
    overwrote = Edges.of(WW, owner[blocks], owner[after[blocks]], key[blocks])
    return Edges.joined([overwrote, _replaced_edges(versions, after, first)])


def session_edges(table: Transactions, committed: Flags) -> Edges:
    """Return an edge from each acknowledged transaction of a client to its next one."""
    sessions = np.flatnonzero(committed)
    sessions = sessions[np.lexsort((table.call[sessions], table.process[sessions]))]
    before, after = sessions[:-1], sessions[1:]
    same = (table.process[after] == table.process[before]) & (table.outcome[before] == OK)
    return Edges.of(SESSION, before[same], after[same])


def key_time_edges(table: Transactions, committed: Flags) -> tuple[Edges, int]:
    """Return edges that order the transactions of each key in real time, and the number of extra nodes they need.

    Each acknowledgement of a transaction that uses a key is an extra node, which follows the one before it.
    """
    count = table.count
    used = distinct(table.key * count + table.owner)
    key, user = used // count, used % count
    kept = committed[user]
    key, user = key[kept], user[kept]
    done = np.flatnonzero(table.ret[user] < NEVER)
    done = done[np.lexsort((table.ret[user[done]], key[done]))]
    nodes = count + np.arange(len(done))
    along = key[done[1:]] == key[done[:-1]]
    # The last acknowledgement before a call, among those of its key.
    span = int(max(table.ret[user[done]].max(initial=0), table.call.max(initial=0))) + 1
    position = np.searchsorted(key[done] * span + table.ret[user[done]], key * span + table.call[user]) - 1
    some = (position >= 0) & (key[done[position]] == key) if len(done) else np.zeros(len(key), dtype=bool)
    parts = [
        Edges.of(TIME, user[done], nodes, key[done]),
        Edges.of(TIME, nodes[:-1][along], nodes[1:][along], key[done[1:]][along]),
        Edges.of(TIME, nodes[position[some]] if len(nodes) else nodes, user[some], key[some]),
    ]
    return Edges.joined(parts), len(nodes)
