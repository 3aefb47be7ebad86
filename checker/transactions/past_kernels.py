"""Loops that find reads of old values; compiled if the history is long enough.

`position` is the position of each node in an assumed order. The predecessors of node v are sources[heads[v]] to
sources[heads[v + 1]]; reads and writes are sorted by node in the same way.
"""

from typing import Any

from capsize.checker.linearizability.jit.compiled import Kernel


def join_chains(heads: Any, sources: Any, order: Any, following: Any, led: Any) -> None:
    """Extend chains of nodes, in which each one is a predecessor of the `following` one.

    `led` marks all nodes of a chain but the first.
    """
    for v in order:
        if led[v]:
            continue
        for e in range(heads[v], heads[v + 1]):
            if following[sources[e]] < 0:
                following[sources[e]] = v
                led[v] = True
                break


def find_ignored_in_past(
    heads: Any,
    sources: Any,
    order: Any,
    position: Any,
    following: Any,
    led: Any,
    first_write: Any,
    written: Any,
    first_read: Any,
    read: Any,
    writer: Any,
    threat: Any,
    low: Any,
    visited: Any,
    newest: Any,
    of: Any,
    stack: Any,
    ignored: Any,
    most: int,
) -> int:
    """Set `ignored` for each read of an old value: to the newest writer of that key in the reader's past.

    `threat` is the position of the first write after the one that was read, or the number of nodes if that one came
    after the reader. A node's past is part of the past of the next node in its chain. So each chain visits a node only
    once, and none before the earliest threat. Returns the number of visits; gives up after `most`.
    """
    never = len(order)
    for i in range(never - 1, -1, -1):
        v = order[i]
        low[v] = low[following[v]] if following[v] >= 0 else never
        for r in range(first_read[v], first_read[v + 1]):
            if threat[r] < low[v]:
                low[v] = threat[r]
    visits = 0
    for head in order:
        if led[head]:
            continue
        v = head
        while v >= 0 and low[v] < never:
            stack[0], top = v, 1
            while top > 0:
                top -= 1
                u = stack[top]
                visits += 1
                if u != v:
                    for w in range(first_write[u], first_write[u + 1]):
                        k = written[w]
                        if of[k] != head or position[newest[k]] < position[u]:
                            newest[k], of[k] = u, head
                for e in range(heads[u], heads[u + 1]):
                    if visited[sources[e]] != head and position[sources[e]] >= low[v]:
                        visited[sources[e]] = head
                        stack[top] = sources[e]
                        top += 1
            if visits > most:
                return visits
            for r in range(first_read[v], first_read[v + 1]):
                k, seen = read[r], writer[r]
                if threat[r] == never or of[k] != head or newest[k] == seen:
                    continue
                if seen < 0 or position[newest[k]] > position[seen]:
                    ignored[r] = newest[k]
            v = following[v]
    return visits


def find_ignored_among_read(
    in_turn: bool,
    position: Any,
    first_write: Any,
    written: Any,
    first_read: Any,
    read: Any,
    writer: Any,
    met: Any,
    newest: Any,
    of: Any,
    ignored: Any,
) -> None:
    """Set `ignored` for each read of an old value: to the newest write of that key by a node that its reader read from.

    `in_turn` counts only the earlier reads of the same node. `written` is sorted for each node, so that the shorter of
    two lists is looked up in the longer one.
    """
    for v in range(len(first_read) - 1):
        begin, end = first_read[v], first_read[v + 1]
        for last in range(1 if in_turn else 0, 2):
            for r in range(begin, end):
                u = writer[r]
                if last == 1 and of[read[r]] == v:
                    other = newest[read[r]]
                    newer = other != u and (u < 0 or position[other] > position[u])
                    if newer and (ignored[r] < 0 or position[other] > position[ignored[r]]):
                        ignored[r] = other
                if u < 0 or met[u] == v:
                    continue
                met[u] = v
                if first_write[u + 1] - first_write[u] <= end - begin:
                    for w in range(first_write[u], first_write[u + 1]):
                        k = written[w]
                        if of[k] != v or position[newest[k]] < position[u]:
                            newest[k], of[k] = u, v
                    continue
                for i in range(r + 1 if in_turn else begin, end):
                    seen = writer[i]
                    if seen == u or (seen >= 0 and position[seen] > position[u]):
                        continue
                    if ignored[i] >= 0 and position[ignored[i]] > position[u]:
                        continue
                    low, high = first_write[u], first_write[u + 1]
                    while low < high:
                        middle = (low + high) // 2
                        if written[middle] < read[i]:
                            low = middle + 1
                        else:
                            high = middle
                    if low < first_write[u + 1] and written[low] == read[i]:
                        ignored[i] = u


CHAINS = Kernel(join_chains)
PAST = Kernel(find_ignored_in_past)
READ = Kernel(find_ignored_among_read)
