"""The loops over strings with appends: split them into items, or number the states that they pass through.

Strings are bytes in one buffer, each from `begin` to `finish`; an item is found by a hash of its bytes.
"""

from typing import Any, NamedTuple

from capsize.checker.linearizability.jit.compiled import Kernel
from capsize.checker.linearizability.key_columns import APPEND, CAS, READ, WRITE
from capsize.checker.linearizability.states import ABSENT, UNSEEN, Appends

ROOT = -1
"""In index of a state: the prefix was written as a whole, and no observed string has begun with it yet."""


def find_text(text: Any, begin: Any, finish: Any, table: Any, start: int, stop: int) -> int:
    """The index in `table` of the string text[start:stop], or of the empty entry where it belongs."""
    mask = len(table) - 1
    mix = stop - start
    for at in range(start, stop):
        mix = (mix * 31 + text[at]) & 0xFFFFFFFFFFFF
    mix = (mix * 1099511627) & 0xFFFFFFFFFFFF
    index = (mix ^ (mix >> 23)) & mask
    while table[index] >= 0:
        other = table[index]
        if finish[other] - begin[other] == stop - start:
            same = True
            for offset in range(stop - start):
                if text[begin[other] + offset] != text[start + offset]:
                    same = False
                    break
            if same:
                break
        index = (index + 1) & mask
    return index


def written_once(kind: Any, a: Any, order: Any, start: Any, owner: Any, fits: Any) -> int:
    """Leave in `fits` (per key) only keys that write or append no value twice; returns how many there are.

    `owner` is scratch, -1 per value code; `order` and `start` are the rows by key.
    """
    left = 0
    for k in range(len(fits)):
        if not fits[k]:
            continue
        for at in range(start[k], start[k + 1]):
            i = order[at]
            if kind[i] != READ:
                if owner[a[i]] == k:
                    fits[k] = 0
                    break
                owner[a[i]] = k
        left += fits[k]
    return left


def split_readings(
    key: Any,
    kind: Any,
    a: Any,
    b: Any,
    initial: Any,
    fits: Any,  # columns of value codes; per key, in and out
    order: Any,
    start: Any,  # per row; per key + 1: where its rows begin in `order`
    text: Any,
    begin: Any,
    finish: Any,
    text_of: Any,
    code_of: Any,  # the strings; per code its string, and back
    table: Any,  # scratch, -1: a power of two above twice the strings
    owner: Any,
    writer: Any,  # per string: -1; scratch
    parts: Any,  # scratch: as long as the longest string
    predecessor: Any,
    teller: Any,  # per row: -1; scratch
    out_kind: Any,
    out_a: Any,
    out_b: Any,
    one: Any,
    other: Any,  # per key: -1; two reads that disagree on what an item was appended to
    unwritten: int,  # the code of a value that no operation wrote
) -> int:
    """Rewrite the keys that fit: appends into compare-and-set, reads to their last item.

    Returns 1 if the items do not all end with the same character, which this method needs to separate them, else 0.
    """
    count, end = len(key), -1
    for i in range(count):
        out_kind[i], out_a[i], out_b[i] = kind[i], a[i], b[i]
        if kind[i] == READ or not fits[key[i]]:
            continue
        item = text_of[a[i]]
        first, last = begin[item], finish[item]
        if first == last:
            return 1
        if end < 0:
            end = text[last - 1]
        if text[last - 1] != end:
            return 1
        for at in range(first, last - 1):
            if text[at] == end:
                return 1
        table[find_text(text, begin, finish, table, first, last)] = item
    for k in range(len(initial)):
        if not fits[k]:
            continue
        for at in range(start[k], start[k + 1]):
            i = order[at]
            if kind[i] == READ:
                continue
            item = text_of[a[i]]
            owner[item], writer[item] = k, i
        for at in range(start[k], start[k + 1]):
            i = order[at]
            if kind[i] != READ or a[i] == initial[k]:
                continue
            whole = text_of[a[i]]
            # First check that all items were written to this key, then use their order.
            count_of_parts, since, possible = 0, begin[whole], begin[whole] < finish[whole]
            for at_byte in range(begin[whole], finish[whole]):
                if text[at_byte] == end:
                    item = table[find_text(text, begin, finish, table, since, at_byte + 1)]
                    if item < 0 or owner[item] != k or (count_of_parts > 0 and kind[writer[item]] != APPEND):
                        possible = False
                        break
                    parts[count_of_parts] = item
                    count_of_parts += 1
                    since = at_byte + 1
            if not possible or since < finish[whole]:
                out_a[i] = unwritten
                continue
            before = -2
            for part in range(count_of_parts):
                w = writer[parts[part]]
                if kind[w] == APPEND:
                    if predecessor[w] == -1:
                        predecessor[w], teller[w] = before, i
                    elif predecessor[w] != before and one[k] < 0:
                        one[k], other[k] = teller[w], i
                before = code_of[parts[part]]
            out_a[i] = before
    for i in range(count):
        k = key[i]
        if not fits[k] or kind[i] != APPEND:
            continue
        out_kind[i] = WRITE
        if predecessor[i] != -1:
            out_kind[i], out_b[i] = CAS, a[i]
            out_a[i] = initial[k] if predecessor[i] == -2 else predecessor[i]
    return 0


class Strings(NamedTuple):
    """The buffer; and per string its index there, its code, and what the operations do with it."""

    text: Any
    begin: Any
    finish: Any
    code: Any
    is_item: Any
    is_root: Any  # it is written as a whole, or it is the initial value
    is_observed: Any


class Trie(NamedTuple):
    """One node for each prefix of the strings; node 0 is the empty one."""

    table: Any  # a hash table of the nodes by their step, initially -1
    step: Any  # per node: the node before it * 256 + its last byte
    state: Any  # per node, initially UNSEEN
    done: Any  # per node, initially 0: whether it has its state and its edges
    path: Any  # the nodes of one string, by length
    last: Any  # per string: its node


def add_string(s: int, strings: Strings, trie: Trie, nodes: int) -> int:
    """Put the nodes of string `s` in `trie.path`. Returns the new number of nodes, or -1 if they do not fit."""
    table, steps, path, text = trie.table, trie.step, trie.path, strings.text
    mask, begin, node = len(table) - 1, strings.begin[s], 0
    for length in range(strings.finish[s] - begin):
        step = node * 256 + text[begin + length]
        node += 1  # in a long string that is mostly right, and saves the search
        if node == nodes or steps[node] != step:
            mix = (step * 1099511627) & 0xFFFFFFFFFFFF
            index = (mix ^ (mix >> 19)) & mask
            while table[index] >= 0 and steps[table[index]] != step:
                index = (index + 1) & mask
            if table[index] < 0:
                if nodes == len(steps):
                    return -1
                table[index], steps[nodes] = nodes, step
                nodes += 1
            node = table[index]
        path[length + 1] = node
    trie.last[s] = node
    return nodes


def add_edge(appends: Appends, edge: int, origin: int, item: int, target: int) -> None:
    """Store `edge`, and link it to both of its states."""
    appends.origin[edge], appends.item[edge], appends.target[edge] = origin, item, target
    appends.next_out[edge], appends.first_out[origin] = appends.first_out[origin], edge
    appends.next_in[edge], appends.first_in[target] = appends.first_in[target], edge
    if appends.parent[target] < 0:
        appends.parent[target] = origin


def grow_states(strings: Strings, can_be_absent: bool, items: Any, sizes: Any, trie: Trie, appends: Appends) -> int:
    """Number every prefix of an observed string that roots and items can produce, and fill `appends`.

    `items` is an empty hash table, and `sizes` are the lengths of the items, in order.
    Returns the number of edges, or -1 if the nodes or the edges do not fit.
    """
    text, begin, finish, code, is_item, is_root, is_observed = strings
    state, done, path = trie.state, trie.done, trie.path
    nodes, states, edges = 1, ABSENT + 1, 0
    for s in range(len(begin)):
        if is_item[s]:
            items[find_text(text, begin, finish, items, begin[s], finish[s])] = s
        if is_root[s]:
            nodes = add_string(s, strings, trie, nodes)
            if nodes < 0:
                return -1
            state[trie.last[s]] = ROOT
    for s in range(len(begin)):
        if not is_observed[s]:
            continue
        nodes = add_string(s, strings, trie, nodes)
        if nodes < 0:
            return -1
        for length in range(finish[s] - begin[s] + 1):
            node = path[length]
            if done[node]:
                continue
            done[node] = 1
            if state[node] == ROOT:
                state[node] = states
                states += 1
            for size in sizes:
                if size > length:
                    break
                before = state[path[length - size]]
                from_absent = can_be_absent and size == length
                if before == UNSEEN and not from_absent:
                    continue
                at = begin[s] + length
                item = items[find_text(text, begin, finish, items, at - size, at)]
                if item < 0:
                    continue
                if edges + 2 > len(appends.target):
                    return -1
                if state[node] == UNSEEN:
                    state[node] = states
                    states += 1
                if before != UNSEEN:
                    add_edge(appends, edges, before, code[item], state[node])
                    edges += 1
                if from_absent:
                    add_edge(appends, edges, ABSENT, code[item], state[node])
                    edges += 1
    return edges


WRITTEN_ONCE = Kernel(written_once)
SPLIT_READINGS = Kernel(split_readings, ("find_text",))
GROW_STATES = Kernel(grow_states, ("find_text", "add_string", "add_edge"))
