"""Replace each `drain` of Jepsen's queue tests by operations that the models know.

A drain dequeues until the queue is empty: `[2 3]` becomes two dequeues, which return 2 and 3, and a read of an empty
queue. A dequeue that returns nothing would prove less: a queue that delivers at least once may hold elements back.
"""

from dataclasses import replace

import numpy as np

from capsize.history.assembly.ordering import rearranged
from capsize.history.columns import History
from capsize.history.operation import FAIL, INFO, OK
from capsize.history.recording import Codes, Ints
from capsize.history.value_table import NONE

DRAIN, DEQUEUE, READ = "drain", "dequeue", "read"


def without_drains(history: History) -> History:
    """Return `history` with dequeues and a read in place of each drain.

    If no other event happened during a drain, these operations follow each other. Otherwise each one gets a process of
    its own and the whole interval of the drain, so that their order is not checked. A drain that never returned may
    have taken every element that no other operation took.
    """
    if DRAIN not in history.words:
        return history
    columns, table = history.columns, history.table
    drain = history.words.index(DRAIN)
    words = tuple(word for word in history.words if word != DRAIN)
    words = (*words, *(word for word in (DEQUEUE, READ) if word not in words))
    codes = [words.index(DEQUEUE if word == DRAIN else word) for word in history.words]
    read, nothing = words.index(READ), table.code(())
    f, rows, parts, sizes = list[int](), list[int](), list[int](), list[int]()
    results: list[int] = []
    most = _not_taken(history)
    for row in range(len(columns.f)):
        taken = [int(columns.result[row])]
        own = [codes[columns.f[row]]]
        if columns.f[row] == drain and columns.outcome[row] == OK:
            listed = table[int(columns.result[row])]
            taken = [*map(table.code, listed if isinstance(listed, tuple) else ()), nothing]
            own = own * (len(taken) - 1) + [read]
        elif columns.f[row] == drain and columns.outcome[row] == INFO:
            taken = [NONE] * max(1, most)
            own = own * len(taken)
        f += own
        rows += [row] * len(taken)
        parts += range(len(taken))
        sizes += [len(taken)] * len(taken)
        results += taken
    shape = np.array([rows, parts, sizes], dtype=np.int64)
    return _expanded(history, words, np.array(f, dtype=np.int32), shape, results)


def _not_taken(history: History) -> int:
    """Return how many enqueued elements no operation is known to have taken."""
    columns = history.columns
    enqueued = np.count_nonzero(history.has_f(["enqueue"]) & (columns.outcome != FAIL))
    dequeued = np.count_nonzero(history.has_f([DEQUEUE]) & (columns.result != NONE))
    drained = (history.table[code] for code in columns.result[history.has_f([DRAIN])].tolist())
    return int(enqueued - dequeued) - sum(len(elements) for elements in drained if isinstance(elements, tuple))


def _expanded(history: History, words: tuple[str, ...], f: Codes, shape: Ints, results: list[int]) -> History:
    """Return `history` with new rows; `shape` has for each its old row, its part, and the number of parts."""
    rows, parts, sizes = shape
    old = history.columns
    call, ret = old.call[rows], old.ret[rows]
    alone = (ret == call + 1) & (sizes > 1)
    # Sort by the position of the old event, then by the part.
    between = alone & (parts < sizes - 1)
    begins = np.stack([call, np.where(alone, 2 * parts, parts)])
    ends = np.stack([np.where(between, call, ret), np.where(alone, 2 * parts + 1, parts)])
    returned = ret >= 0
    positions = np.concatenate([begins, ends[:, returned]], axis=1)
    order = np.lexsort((positions[1], positions[0]))
    position = np.empty(len(order), dtype=np.int64)
    position[order] = np.arange(len(order))
    new_ret = np.full(len(rows), -1, dtype=np.int64)
    new_ret[returned] = position[len(rows) :]
    process = old.process[rows].copy()
    new_processes = np.flatnonzero((parts > 0) & ~alone)
    process[new_processes] = int(old.process.max(initial=0)) + 1 + np.arange(len(new_processes))
    call_ns = old.call_ns[rows].copy()
    later = alone & (parts > 0)
    call_ns[later] = old.return_ns[rows][later]
    return replace(rearranged(history, rows), words=words).with_columns(
        f=f,
        result=np.array(results, dtype=np.int32),
        process=process,
        call=position[: len(rows)],
        ret=new_ret,
        call_ns=call_ns,
    )
