"""Linear loops over all micro-operations, transactions and edges; compiled if the history is long enough."""

from typing import Any

from capsize.checker.linearizability.jit.compiled import Kernel

INTERNAL, FUZZY, FUTURE = 1, 2, 3
"""Contradictions inside one transaction; docs/reference/transactions.md describes them."""
COMPILE_FROM = 5_000
"""Fewest micro-operations or edges for which loading the compiled loops pays off."""


def scan_transactions(
    first: Any,
    key: Any,
    writes: Any,
    seen: Any,
    length: Any,
    succeeded: Any,  # the table
    is_list: Any,
    chain: Any,
    chain_at: Any,
    position: Any,  # the longest reads, and where a write stands in its key's
    mark: Any,
    elements: Any,
    shown: Any,
    most: Any,
    own: Any,
    newest: Any,
    now: Any,  # per key, of this transaction
    previous: Any,
    outside: Any,
    final: Any,
    block: Any,
    base: Any,
    wrong: Any,  # per micro-operation: the answer
) -> int:
    """Check each transaction for contradictions in itself, and number its blocks: its writes to one key.

    Returns the number of blocks. `outside` marks reads before any write of their transaction to that key, `final` the
    last write of a block. `base` has for the first write of a block the last read before it, or -1.
    """
    blocks = 0
    for t in range(len(first) - 1):
        for i in range(first[t], first[t + 1]):
            k = key[i]
            if mark[k] != t:
                mark[k], elements[k], shown[k], most[k], own[k], newest[k], now[k] = t, -1, -1, 0, 0, -1, -1
            if writes[i]:
                previous[i] = newest[k]
                if newest[k] >= 0:
                    final[newest[k]] = False
                    block[i] = block[newest[k]]
                else:
                    block[i] = blocks
                    base[i] = now[k]
                    blocks += 1
                final[i] = True
                newest[k] = i
                own[k] += 1
                if is_list[k] and 0 <= position[i] < most[k]:
                    wrong[i] = FUTURE
            elif succeeded[t]:
                outside[i] = newest[k] < 0
                if is_list[k]:
                    if length[i] >= 0:
                        at, write, good = length[i], newest[k], True
                        for _ in range(own[k]):
                            at -= 1
                            if at < 0 or chain[chain_at[k] + at] != write:
                                good = False
                                break
                            write = previous[write]
                        if not good or (elements[k] >= 0 and at != elements[k]):
                            wrong[i] = FUZZY if newest[k] < 0 else INTERNAL
                        most[k] = max(most[k], length[i])
                    elements[k] = length[i]
                    own[k] = 0
                else:
                    if seen[i] > i and seen[i] < first[t + 1]:
                        wrong[i] = FUTURE
                    elif newest[k] >= 0:
                        if seen[i] != newest[k]:
                            wrong[i] = INTERNAL
                    elif now[k] >= 0 and seen[i] != shown[k]:
                        wrong[i] = FUZZY
                    shown[k] = seen[i]
                if newest[k] < 0:
                    now[k] = i
    return blocks


def link_edges(source: Any, target: Any, heads: Any, targets: Any, edges: Any, degree: Any) -> None:
    """Sort edges by their source, so that those of node v are heads[v] to heads[v + 1], and count those to each node.

    `heads` has two positions more than there are nodes.
    """
    for e in range(len(source)):
        heads[source[e] + 2] += 1
        degree[target[e]] += 1
    for v in range(2, len(heads)):
        heads[v] += heads[v - 1]
    for e in range(len(source)):
        at = heads[source[e] + 1]
        targets[at], edges[at] = target[e], e
        heads[source[e] + 1] = at + 1


def sort_nodes(heads: Any, targets: Any, degree: Any, order: Any) -> int:
    """Sort the nodes topologically as far as possible (Kahn 1962), and return how many have a position."""
    end = 0
    for v in range(len(degree)):
        if degree[v] == 0:
            order[end] = v
            end += 1
    at = 0
    while at < end:
        v = order[at]
        at += 1
        for e in range(heads[v], heads[v + 1]):
            degree[targets[e]] -= 1
            if degree[targets[e]] == 0:
                order[end] = targets[e]
                end += 1
    return end


def sort_near(heads: Any, targets: Any, wanted: Any, order: Any, state: Any, at: Any, stack: Any) -> int:
    """Write the nodes to `order` as in `wanted`, but each after its targets, and return how many have a position.

    Stops at the first cycle.
    """
    end = 0
    for root in wanted:
        if state[root] != 0:
            continue
        stack[0], state[root], at[root], top = root, 1, heads[root], 0
        while top >= 0:
            v = stack[top]
            if at[v] < heads[v + 1]:
                u = targets[at[v]]
                at[v] += 1
                if state[u] == 1:
                    return end
                if state[u] == 0:
                    top += 1
                    stack[top], state[u], at[u] = u, 1, heads[u]
            else:
                state[v] = 2
                order[end] = v
                end += 1
                top -= 1
    return end


def carry_latest(heads: Any, targets: Any, order: Any, latest: Any) -> None:
    """Propagate the greatest number of a node and its predecessors along every edge; `order` is from `sort_nodes`."""
    for v in order:
        for e in range(heads[v], heads[v + 1]):
            if latest[targets[e]] < latest[v]:
                latest[targets[e]] = latest[v]


SCAN = Kernel(scan_transactions)
LINK = Kernel(link_edges)
SORT = Kernel(sort_nodes)
NEAR = Kernel(sort_near)
LATEST = Kernel(carry_latest)
