"""Move a frontier of configurations from event to event: all states that the answers so far allow.

A configuration is a state, the open operations that are linearized in it, and the number of used pending operations of
each class. It holds open operations only, so it does not grow with the history (just-in-time linearization: Lowe,
"Testing for linearizability", 2017). These rules keep the frontier small:

- Reads and failed compare-and-set are linearized as soon as the state allows, because they change nothing.
- All other operations wait until some operation returns. Then configurations are extended only until that operation is
  linearized.
- A write or append is *covered* if another write was linearized while it was open: it may have happened unobserved just
  before that write. It can still be used until it returns, and may then be dropped.
- Among equal open operations, the one that returns first goes first; pending ones go last.
- Pending operations are counted by class (kind and value), and are used on demand.
- An unobserved write is not followed by another write, because leaving it out is equivalent.
- A configuration is dropped if another one in the same state can do at least as much (`dominates`).

Modes: a *beam* keeps the best few configurations and can only prove a history legal. A *relaxed* run lets every
operation happen repeatedly within its interval, and can only prove a history illegal. An exact run can prove both.

A configuration is one row of a flat array: its state; whether it is idle (its last step was of no use yet); a bit set
of the done operations; a bit set of the covered ones; and the uses of each pending class.
"""

from typing import Any, NamedTuple

from capsize.checker.linearizability.jit.compiled import Kernel
from capsize.checker.linearizability.key_columns import APPEND, CAS, CAS_FAILED, READ, REPLACE, WRITE
from capsize.checker.linearizability.states import IMPOSSIBLE, Appends, follow

WORD = 60
"""Slots per word of a bit set: 64-bit signed integers never overflow."""
IDLE, DONE = 1, 2
"""Indexes in a row, after the state. The covered bits begin `words` after DONE, the uses `2 * words` after it."""
RUNNING, DEAD_END, OUT_OF_STEPS, OUT_OF_ROOM = 0, 1, 2, 3
EVENT, COUNT, UPDATES, STEPS, EPOCH, HEAD_SIZE = 0, 1, 2, 3, 4, 5
"""Indexes in `head`: the next event, the numbers of configurations and of open updates, the steps, the last epoch.

A mark counts only while it has the current epoch, so no array of marks is ever cleared.
"""


class Rules(NamedTuple):
    """The size of a row, and the kind of search."""

    words: int
    width: int
    beam: int  # 0 keeps all configurations
    shallow: bool  # a covered operation is not made visible at its last moment in more than one step
    thrifty: bool  # pending operations are used only if no configuration can continue without them
    relaxed: bool
    steps_max: int


class Operations(NamedTuple):
    """The columns, over states."""

    kind: Any
    a: Any
    ret: Any
    group: Any  # of an update
    slot: Any  # its bit in all bit sets, from its call to its return


class Groups(NamedTuple):
    """The groups of equal updates. A group with operations that never returned has a pending class."""

    kind: Any
    a: Any
    b: Any
    pending_class: Any  # or -1
    of_class: Any  # per pending class: its group


class Open(NamedTuple):
    """The operations that are open at the next event. All but the first two are bit sets."""

    called: Any  # per pending class: how many were called
    by_return: Any  # the updates, the next to return first
    all: Any
    updates: Any
    coverable: Any  # writes and appends
    fails: Any  # failed compare-and-set
    reads_of: Any  # per state: the reads of it
    fails_in: Any  # per state: the failed compare-and-set that expected it


class RowSet(NamedTuple):
    """Rows without repeats, and the hash table that finds them."""

    rows: Any
    table: Any
    epochs: Any


class Marks(NamedTuple):
    """Scratch."""

    tried: Any  # epochs, two per group: for an update that is not covered, and for a covered append
    aimed: Any  # epochs per state
    bucket: Any  # per state + 1
    bucket_epoch: Any
    link: Any  # per row
    gone: Any


# --- calls and returns ---


def flip(x: int, words: int, ops: Operations, now: Open) -> None:
    """Add `x` to its bit sets at its call, or remove it at its return."""
    kind, w, bit = ops.kind[x], ops.slot[x] // WORD, 1 << ops.slot[x] % WORD
    now.all[w] ^= bit
    if kind == READ:
        now.reads_of[ops.a[x] * words + w] ^= bit
    elif kind == CAS_FAILED:
        now.fails[w] ^= bit
        now.fails_in[ops.a[x] * words + w] ^= bit
    else:
        now.updates[w] ^= bit
        if kind != CAS and kind != REPLACE:
            now.coverable[w] ^= bit


def begin(x: int, head: Any, frontier: Any, ops: Operations, now: Open, rules: Rules) -> None:
    """Open `x` in the lowest free slot. If it only observes, it is done wherever the state allows."""
    kind, a, ret, _, slot = ops
    free = 0
    while now.all[free // WORD] >> free % WORD & 1:
        free += 1
    slot[x] = free
    flip(x, rules.words, ops, now)
    if kind[x] == READ or kind[x] == CAS_FAILED:
        for c in range(head[COUNT]):
            at = c * rules.width
            if (frontier[at] == a[x]) == (kind[x] == READ):
                frontier[at + DONE + free // WORD] |= 1 << free % WORD
        return
    index, by_return = head[UPDATES], now.by_return
    while index > 0 and ret[by_return[index - 1]] > ret[x]:
        by_return[index] = by_return[index - 1]
        index -= 1
    by_return[index] = x
    head[UPDATES] += 1


def finish(x: int, head: Any, ops: Operations, now: Open, rules: Rules) -> None:
    """Close `x`, which has returned."""
    flip(x, rules.words, ops, now)
    if head[UPDATES] > 0 and now.by_return[0] == x:
        head[UPDATES] -= 1
        for index in range(head[UPDATES]):
            now.by_return[index] = now.by_return[index + 1]


# --- extending configurations ---


def put_row(source: Any, at: int, target: RowSet, count: int, width: int, epoch: int) -> int:
    """Append the row at `at` of `source` to `target` unless it is there; returns the new count."""
    rows, table, epochs = target
    mask = len(table) - 1
    mix = 1469598103934665603
    for j in range(width):
        mix = ((mix ^ source[at + j]) * 1099511627) & 0xFFFFFFFFFFFF
        mix ^= mix >> 19
    index = mix & mask
    while epochs[index] == epoch:
        other, j = table[index] * width, 0
        while j < width and rows[other + j] == source[at + j]:
            j += 1
        if j == width:
            return count
        index = (index + 1) & mask
    epochs[index], table[index] = epoch, count
    base = count * width
    for j in range(width):
        rows[base + j] = source[at + j]
    return count + 1


def put_without(w: int, bit: int, source: Any, at: int, target: RowSet, count: int, rules: Rules, epoch: int) -> int:
    """Like `put_row`, but for the time after the return of the operation with this bit of word `w`."""
    done_at = at + DONE + w
    covered_at = done_at + rules.words
    idle, done, covered = source[at + IDLE], source[done_at], source[covered_at]
    source[at + IDLE], source[done_at], source[covered_at] = 0, done & ~bit, covered & ~bit
    count = put_row(source, at, target, count, rules.width, epoch)
    source[at + IDLE], source[done_at], source[covered_at] = idle, done, covered
    return count


def has_spare(x: int, head: Any, ops: Operations, groups: Groups, now: Open, relaxed: bool) -> bool:
    """Whether another open operation does the same as the update `x`, so that `x` need not be used yet."""
    group = ops.group[x]
    for index in range(head[UPDATES]):
        if now.by_return[index] != x and ops.group[now.by_return[index]] == group:
            return True
    return bool(relaxed and groups.pending_class[group] >= 0 and now.called[groups.pending_class[group]] > 0)


def aim_at(state: int, appends: Appends, marks: Marks, epoch: int) -> None:
    """Mark `state`, and all states from which appends lead to it."""
    stack, aimed = marks.bucket, marks.aimed
    stack[0], aimed[state], height = state, epoch, 1
    while height > 0:
        height -= 1
        edge = appends.first_in[stack[height]]
        while edge >= 0:
            origin = appends.origin[edge]
            if aimed[origin] != epoch:
                aimed[origin], stack[height] = epoch, origin
                height += 1
            edge = appends.next_in[edge]


def use_once(rows: Any, at: int, kind: int, slot: int, pending_class: int, words: int, coverable: Any) -> bool:
    """Note in a row that the update in `slot`, or else one of a pending class, has happened. A write covers others.

    Returns whether that is of use by itself: a compare-and-set that returns has to happen.
    """
    if slot >= 0:
        rows[at + DONE + slot // WORD] |= 1 << slot % WORD
        rows[at + DONE + words + slot // WORD] &= ~(1 << slot % WORD)
    else:
        rows[at + DONE + 2 * words + pending_class] += 1
    if kind == WRITE:
        for w in range(words):
            rows[at + DONE + words + w] |= coverable[w] & ~rows[at + DONE + w]
    return slot >= 0 and (kind == CAS or kind == REPLACE)  # noqa: SIM109 (compiled: no tuple)


def use_relaxed(
    rows: Any, at: int, kind: int, group: int, updates: int, words: int, ops: Operations, now: Open
) -> bool:
    """Note in a row that all open updates of `group` are done, and all that a write covers; returns if one was not."""
    gained = False
    if kind == WRITE:
        for w in range(words):
            if now.coverable[w] & ~rows[at + DONE + w]:
                rows[at + DONE + w] |= now.coverable[w]
                gained = True
        return gained
    for index in range(updates):
        op = now.by_return[index]
        if ops.group[op] == group:
            w, bit = ops.slot[op] // WORD, 1 << ops.slot[op] % WORD
            if not rows[at + DONE + w] & bit:
                rows[at + DONE + w] |= bit
                gained = True
    return gained


def absorb(rows: Any, at: int, words: int, now: Open) -> bool:
    """Linearize every open read and failed cas that the state of the row allows; returns whether there was one."""
    of_state, gained = rows[at] * words, False
    for w in range(words):
        allowed = now.reads_of[of_state + w] | (now.fails[w] & ~now.fails_in[of_state + w])
        if allowed & ~rows[at + DONE + w]:
            rows[at + DONE + w] |= allowed
            gained = True
    return gained


def extend(
    x: int,
    head: Any,
    frontier: Any,
    survivors: RowSet,
    queue: RowSet,
    ops: Operations,
    groups: Groups,
    appends: Appends,
    now: Open,
    marks: Marks,
    rules: Rules,
) -> tuple[int, int]:
    """Extend the frontier until `x` can return. Returns a status and the number of `survivors`."""
    words, width, beam, shallow, thrifty, relaxed, steps_max = rules
    kind, a, _, group, slot = ops
    work, tried, by_return = queue.rows, marks.tried, now.by_return
    room, work_room = len(survivors.rows) // width - 1, len(work) // width - 2
    updates, classes = head[UPDATES], len(groups.of_class)
    w, bit = slot[x] // WORD, 1 << slot[x] % WORD
    is_update = kind[x] != READ and kind[x] != CAS_FAILED
    spare = is_update and (relaxed or shallow) and has_spare(x, head, ops, groups, now, relaxed)
    repeats = relaxed and is_update and not spare  # x may happen once more before it returns
    head[EPOCH] += 1
    epoch, fresh, queued = head[EPOCH], 0, 0
    for c in range(head[COUNT]):
        at = c * width
        done, covered = frontier[at + DONE + w] & bit, frontier[at + DONE + words + w] & bit
        if done or covered:
            fresh = put_without(w, bit, frontier, at, survivors, fresh, rules, epoch)
        if repeats or not (done or (covered and spare)):
            queued = put_row(frontier, at, queue, queued, width, epoch)
    # A beam that must explain a read follows only states that lead to the value read.
    aiming = beam > 0 and kind[x] == READ and queued > 0 and len(appends.parent) > 0 and appends.parent[a[x]] >= 0
    if aiming:
        aim_at(a[x], appends, marks, epoch)
    i, usable = 0, 0 if thrifty else classes
    while i < queued:
        base = i * width
        i += 1
        head[STEPS] += 1
        head[EPOCH] += 1
        visit = head[EPOCH]
        settled = work[base + DONE + (0 if relaxed else words) + w] & bit  # x could return from this row already
        for candidate in range(updates + usable):
            pending_class, own_slot = candidate - updates, -1
            if pending_class < 0:
                op = by_return[candidate]
                g, own_slot = group[op], slot[op]
                own_at, own_bit = base + DONE + own_slot // WORD, 1 << own_slot % WORD
                if not relaxed and work[own_at] & own_bit:
                    continue
                mark = 2 * g + 1 if kind[op] == APPEND and work[own_at + words] & own_bit else 2 * g
                if tried[mark] == visit:
                    continue
                tried[mark] = visit
            else:
                g = groups.of_class[pending_class]
                if tried[2 * g] == visit or tried[2 * g + 1] == visit:
                    continue
                if work[base + DONE + 2 * words + pending_class] >= now.called[pending_class]:
                    continue
            k = groups.kind[g]
            if (k == WRITE and work[base + IDLE]) or (settled and shallow and g != group[x]):
                continue
            state = follow(work[base], k, groups.a[g], groups.b[g], appends)
            if state == IMPOSSIBLE:
                continue
            head[STEPS] += 1
            if queued >= work_room or fresh >= room:
                if head[STEPS] > steps_max:
                    return OUT_OF_STEPS, fresh
                return RUNNING if beam else OUT_OF_ROOM, fresh  # only a beam may lose configurations
            at = queued * width
            for j in range(width):
                work[at + j] = work[base + j]
            work[at] = state
            if relaxed:
                gained = use_relaxed(work, at, k, g, updates, words, ops, now)
            else:
                gained = use_once(work, at, k, own_slot, pending_class, words, now.coverable)
            gained = absorb(work, at, words, now) or gained
            if aiming and not gained and marks.aimed[state] != epoch:
                continue
            work[at + IDLE] = 0 if gained else 1
            may_return = (work[at + DONE + w] | work[at + DONE + words + w]) & bit != 0
            happened = g == group[x] if relaxed and is_update else work[at + DONE + w] & bit != 0
            if may_return and (happened or not settled):
                fresh = put_without(w, bit, work, at, survivors, fresh, rules, epoch)
            if repeats or not (happened or (may_return and (spare or shallow))):
                queued = put_row(work, at, queue, queued, width, epoch)
        if beam > 0 and fresh >= 4 * beam:
            break
        if head[STEPS] > steps_max:
            return OUT_OF_STEPS, fresh
        if i == queued and fresh == 0 and usable < classes:
            i, usable = 0, classes  # no configuration can continue without a pending operation
    return RUNNING, fresh


# --- dropping configurations ---


def dominates(rows: Any, one: int, other: int, words: int, width: int, now: Open, relaxed: bool) -> bool:
    """Whether configuration `one` can do whatever `other` can: then `other` need not be kept. Same state.

    Linearized reads are better than open ones. A covered write that is not used is better than a used one.
    A compare-and-set is an obligation and a means at once, so both must agree on it. Fewer pending uses are better.
    """
    for w in range(words):
        done_one, done_other = rows[one + DONE + w], rows[other + DONE + w]
        if relaxed:
            if done_other & ~done_one:
                return False
            continue
        covered_one, covered_other = rows[one + DONE + words + w], rows[other + DONE + words + w]
        if done_other & ~done_one & ~(covered_one & now.coverable[w]):
            return False
        if done_one & ~done_other & now.updates[w]:
            return False
        if covered_other & ~covered_one & ~done_one:
            return False
    for j in range(DONE + 2 * words, width):  # noqa: SIM110 (compiled: a loop, not a generator)
        if rows[one + j] > rows[other + j]:
            return False
    return True


def drop_dominated(rows: Any, count: int, head: Any, now: Open, marks: Marks, rules: Rules) -> int:
    """Mark the dominated rows as gone; returns how many are left. Rows of one state form a linked list."""
    _, _, bucket, bucket_epoch, link, gone = marks
    words, width, relaxed = rules.words, rules.width, rules.relaxed
    head[EPOCH] += 1
    kept = count
    for c in range(count):
        state, gone[c] = rows[c * width], 0
        if bucket_epoch[state] != head[EPOCH]:
            bucket_epoch[state], bucket[state] = head[EPOCH], -1
        other, compared = bucket[state], 0
        while other >= 0 and compared < 256:
            compared += 1
            if not gone[other]:
                if dominates(rows, other * width, c * width, words, width, now, relaxed):
                    gone[c] = 1
                    kept -= 1
                    break
                if dominates(rows, c * width, other * width, words, width, now, relaxed):
                    gone[other] = 1
                    kept -= 1
            other = link[other]
        if not gone[c]:
            link[c], bucket[state] = bucket[state], c
        head[STEPS] += compared >> 2
    return kept


def bits(word: int) -> int:
    """How many bits are set."""
    count = 0
    while word:
        word &= word - 1
        count += 1
    return count


def count_up_to(limit: int, count: int, debt: Any, gone: Any) -> int:
    """How many rows that are not gone have a debt of at most `limit`."""
    under = 0
    for c in range(count):
        if not gone[c] and debt[c] <= limit:
            under += 1
    return under


def keep_best(rows: Any, count: int, now: Open, marks: Marks, rules: Rules) -> None:
    """Mark all rows as gone but the beam: those with the fewest pending uses and the least left to do."""
    debt, gone, words = marks.link, marks.gone, rules.words
    low, high = 0, 0
    for c in range(count):
        if gone[c]:
            continue
        at, total = c * rules.width, 0
        for j in range(DONE + 2 * words, rules.width):
            total += 16 * rows[at + j]
        for w in range(words):
            undone = now.all[w] & ~rows[at + DONE + w]
            total += 2 * bits(undone & ~now.coverable[w])
            total += bits(now.coverable[w] & ~(undone & rows[at + DONE + words + w]))
        debt[c], high = total, max(high, total)
    while low < high:  # find the highest debt within the beam
        middle = (low + high) // 2
        if count_up_to(middle, count, debt, gone) >= rules.beam:
            high = middle
        else:
            low = middle + 1
    ties = rules.beam - count_up_to(low - 1, count, debt, gone)
    for c in range(count):
        if not gone[c] and debt[c] == low and ties > 0:
            ties -= 1
        elif debt[c] >= low:
            gone[c] = 1


def advance(
    events: Any,
    until: int,
    head: Any,
    frontier: Any,
    survivors: RowSet,
    queue: RowSet,
    ops: Operations,
    groups: Groups,
    appends: Appends,
    now: Open,
    marks: Marks,
    rules: Rules,
) -> int:
    """Carry the frontier over the `events` (operation * 2 + 1 for a return) up to `until`, and return a status.

    Stops before the event that leaves nothing (DEAD_END), or that the budget does not allow.
    """
    rows, width = survivors.rows, rules.width
    while head[EVENT] < until:
        event = events[head[EVENT]]
        x = event >> 1
        head[STEPS] += head[COUNT] >> 4
        if ops.ret[x] < 0:
            now.called[groups.pending_class[ops.group[x]]] += 1
        elif event & 1 == 0:
            begin(x, head, frontier, ops, now, rules)
        else:
            status, fresh = extend(x, head, frontier, survivors, queue, ops, groups, appends, now, marks, rules)
            if status != RUNNING:
                return status
            if fresh == 0:
                return DEAD_END
            finish(x, head, ops, now, rules)
            if fresh > 1 and drop_dominated(rows, fresh, head, now, marks, rules) > rules.beam > 0:
                keep_best(rows, fresh, now, marks, rules)
            kept = 0
            for c in range(fresh):
                if fresh == 1 or not marks.gone[c]:
                    for j in range(width):
                        frontier[kept * width + j] = rows[c * width + j]
                    kept += 1
            head[COUNT] = kept
        head[EVENT] += 1
    return RUNNING


ADVANCE = Kernel(
    advance,
    (
        *("follow", "flip", "begin", "finish"),
        *("put_row", "put_without", "has_spare", "aim_at", "use_once", "use_relaxed", "absorb", "extend"),
        *("dominates", "drop_dominated", "bits", "count_up_to", "keep_best"),
    ),
)
