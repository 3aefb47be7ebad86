"""The order of the versions of each key, as far as reads show it, and contradictions that need no order.

The writes of one transaction to one key are a *block*: no other transaction may see only a part of it. The longest read
of a list shows the order of its blocks. A register's block comes after the one that its transaction had read; if no
update may be lost, right after it. Blocks that no read showed come last, in an unknown order.
"""

from dataclasses import dataclass

import numpy as np
import numpy.typing as npt

from capsize.checker.linearizability.jit.compiled import worth_compiling
from capsize.checker.linearizability.key_columns import distinct
from capsize.checker.transactions import kernels
from capsize.checker.transactions.table import FOREIGN, INITIAL, POSITION, Flags, Ints, Transactions
from capsize.history.columns import FAIL, INFO, OK

LOST_WRITE = "lost-write"
GARBAGE, DUPLICATE, ABORTED, DIRTY, INTERMEDIATE, ORDERS, FUTURE, FUZZY, INTERNAL, LOST_UPDATE = (
    "garbage-read", "duplicate-element", "aborted-read", "dirty-update", "intermediate-read", "incompatible-order",
    "future-read", "fuzzy-read", "internal", "lost-update",
)  # fmt: skip


@dataclass(frozen=True, slots=True)
class Versions:
    """The numbered blocks and reads of a history; -1 stands for a key's initial state, -2 for unknown.

    committed   per transaction: it committed, or a read saw one of its writes
    owner, key  per block of a committed transaction; `block` has the block of each micro-operation
    after       per block the next one that reads showed, else -2; `first` per key the first one, else -2
    line        pairs of blocks that reads showed in this order; more than `after` if reads showed a block in pieces
    base        per block the version that its transaction had read before it wrote, else -2
    end         per key the last block whose position is known, or -1
    reader, saw, of   per read of another transaction's write: the reading transaction, the version, the key
    contradictions    name -> pairs of micro-operations: one that is wrong in any order, and the one that it contradicts
    """

    table: Transactions
    committed: Flags
    owner: Ints
    key: Ints
    block: Ints
    after: Ints
    first: Ints
    line: tuple[Ints, Ints]
    base: Ints
    end: Ints
    reader: Ints
    saw: Ints
    of: Ints
    contradictions: dict[str, list[tuple[int, int]]]
    is_list: Flags

    def placed(self) -> Flags:
        """Return for each block whether reads showed it right behind another one, or first."""
        placed = np.zeros(len(self.owner), dtype=bool)
        placed[self.after[self.after >= 0]] = placed[self.first[self.first >= 0]] = True
        return placed


def versions_of(table: Transactions, *, certain: bool = False) -> Versions:
    """Return the versions of each key; with `certain` only those of acknowledged transactions."""
    size, keys = len(table.key), len(table.keys)
    chain_at = np.zeros(keys + 1, dtype=np.int64)
    for code, chain in table.chain.items():
        chain_at[code + 1] = len(chain)
    chain_at = np.cumsum(chain_at)
    flat = np.full(int(chain_at[-1]), FOREIGN, dtype=POSITION)
    for code, chain in table.chain.items():
        flat[chain_at[code] : chain_at[code + 1]] = chain
    known = flat >= 0
    position = np.full(size, -1, dtype=np.int32)
    position[flat[known]] = (np.arange(len(flat)) - np.repeat(chain_at[:-1], np.diff(chain_at)))[known]
    is_list = np.zeros(keys, dtype=bool)
    is_list[list(table.chain)] = True

    succeeded = table.outcome == OK
    previous, base_read = np.full(size, -1, dtype=np.int32), np.full(size, -1, dtype=np.int32)
    block = np.full(size, -1, dtype=np.int32)
    outside, final = np.zeros(size, dtype=bool), np.zeros(size, dtype=bool)
    wrong = np.zeros(size, dtype=np.int8)
    of_key = [np.full(keys, -1, dtype=np.int64) for _ in range(7)]
    blocks = kernels.SCAN(
        worth_compiling(kernels.SCAN, size, kernels.COMPILE_FROM),
        table.first,
        table.key,
        table.writes,
        table.seen,
        table.length,
        succeeded,
        is_list,
        flat,
        chain_at,
        position,
        *of_key,
        previous,
        outside,
        final,
        block,
        base_read,
        wrong,
    )

    answered = ~table.writes & succeeded[table.owner]
    visible = np.zeros(size, dtype=bool)
    visible[flat[known]] = True
    visible[table.seen[answered & (table.seen >= 0)]] = True
    committed = succeeded.copy()
    if not certain:
        shown = table.owner[visible & table.writes]
        committed[shown] |= table.outcome[shown] == INFO

    # blocks, without those of transactions that did not commit
    starts = np.flatnonzero(table.writes & (previous < 0))
    owner, key = table.owner[starts], table.key[starts]
    assert blocks == len(starts)
    real = committed[owner]
    number = np.append(np.where(real, np.cumsum(real) - 1, -2), -2)
    block = number[block]
    owner, key, starts = owner[real], key[real], starts[real]

    # the longest read of each list, block by block
    chained = np.where(known, block[np.maximum(flat, 0)], -2)
    of_chain = np.repeat(np.arange(keys), np.diff(chain_at))
    kept = chained >= 0
    new = kept.copy()
    at = np.flatnonzero(kept)
    new[at[1:]] = (chained[at[1:]] != chained[at[:-1]]) | (of_chain[at[1:]] != of_chain[at[:-1]])
    line, line_key = chained[new], of_chain[new]
    before = np.concatenate([[0], np.cumsum(new)])  # how many blocks begin before a position
    key_at = before[chain_at]
    after, first = np.full(len(owner), -2, dtype=np.int64), np.full(keys, -2, dtype=np.int64)
    joined = line_key[1:] == line_key[:-1]
    after[line[:-1][joined]] = line[1:][joined]
    some = np.flatnonzero(np.diff(key_at) > 0)
    first[some] = line[key_at[some]]
    end = np.full(keys, -1, dtype=np.int64)
    end[some] = line[key_at[some + 1] - 1]
    # a transaction that wrote more than reads showed wrote the rest after everything that they showed
    cut = np.flatnonzero(is_list[table.key] & (position < 0) & (block >= 0))
    cut = cut[np.isin(block[cut], line) & (end[table.key[cut]] != block[cut])]
    behind = np.concatenate([line[:-1][joined], end[table.key[cut]]]), np.concatenate([line[1:][joined], block[cut]])

    # the version that each read saw
    reads = np.flatnonzero(answered & outside)
    seen = table.seen[reads]
    saw = np.where(seen >= 0, block[np.maximum(seen, 0)], np.where(seen == INITIAL, -1, -2))
    lists = is_list[table.key[reads]]
    lengths = table.length[reads]
    placed = lists & (lengths >= 0)
    upto = before[chain_at[table.key[reads[placed]]] + lengths[placed]]
    saw[placed] = np.where(
        upto > key_at[table.key[reads[placed]]], line[np.maximum(upto - 1, 0)] if len(line) else -1, -1
    )
    version = np.full(size, -2, dtype=np.int32)
    version[reads] = saw
    base = np.where(base_read[starts] >= 0, version[base_read[starts]], -2)
    return Versions(
        table,
        committed,
        owner,
        key,
        block,
        after,
        first,
        behind,
        base,
        end,
        table.owner[reads],
        saw,
        table.key[reads],
        _contradictions(table, answered, final, position, previous, wrong),
        is_list,
    )


def _contradictions(
    table: Transactions, answered: Flags, final: Flags, position: Ints, previous: Ints, wrong: npt.NDArray[np.int8]
) -> dict[str, list[tuple[int, int]]]:
    """Return the contradictions that are wrong in any order of the versions."""
    found: dict[str, list[tuple[int, int]]] = {}

    def add(name: str, positions: Ints, others: Ints | None = None) -> None:
        if len(positions):
            pairs = zip(positions.tolist(), (positions if others is None else others).tolist(), strict=True)
            found.setdefault(name, []).extend(pairs)

    failed = (table.outcome == FAIL)[table.owner]
    add(GARBAGE, np.flatnonzero(answered & (table.seen == FOREIGN)))
    written = np.flatnonzero(answered & (table.seen >= 0))
    by = table.seen[written]
    add(ABORTED, written[failed[by]], by[failed[by]])
    part = ~final[by] & (table.owner[by] != table.owner[written])
    add(INTERMEDIATE, written[part], by[part])
    for code, name in ((kernels.FUTURE, FUTURE), (kernels.FUZZY, FUZZY), (kernels.INTERNAL, INTERNAL)):
        add(name, np.flatnonzero(wrong == code))
    later = np.flatnonzero((position >= 0) & (previous >= 0) & ~failed)
    apart = (position[previous[later]] < 0) | (position[previous[later]] > position[later])
    add(ORDERS, later[apart], previous[later[apart]])  # a second append is there without the first one
    for shown in table.odd.values():
        longest, *others = shown
        add(ORDERS, np.array(others, dtype=np.int64), np.full(len(others), longest))
        for read, writes in shown.items():
            real = [write for write in writes if write != FOREIGN]
            if len({*real}) < len(real):
                add(DUPLICATE, np.array([read]))
    undone = (position >= 0) & failed
    for code in distinct(table.key[undone]).tolist():
        chain = table.chain[code]
        strange = chain == FOREIGN
        dirty = ~strange & failed[np.maximum(chain, 0)]
        for at in np.flatnonzero(dirty):
            later = chain[at + 1 :][~dirty[at + 1 :] & ~strange[at + 1 :]]
            add(DIRTY, later[:1], chain[at : at + 1][: len(later[:1])])
    return found
