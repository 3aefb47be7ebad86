"""A first try at every key: a depth-first search for one legal order, with a little lookahead.

This is Wing & Gong's search ("Testing and verifying concurrent objects", 1993), run from return to return: an operation
takes effect as late as possible (just in time), so there is little to undo. At each return the candidates are ranked by
the value that is observed next. After a dead end the search returns to the nearest choice, and it does not repeat a
failed choice. It answers "legal" if it finds an order, else "undecided": a failed search proves nothing. Hashes of
failed choices may therefore be lost or collide.

An operation may be *covered*: a write took effect while it was open, so it may have happened unobserved just before
that write. A state is *idle* if the update that led to it was of no use yet; a write after it would waste that update.
"""

# ruff: noqa: SIM109 (`in` would build a tuple each time)

from typing import Any, NamedTuple

from capsize.checker.linearizability.jit.compiled import Kernel
from capsize.checker.linearizability.key_columns import APPEND, CAS, CAS_FAILED, READ, REPLACE, WRITE
from capsize.checker.linearizability.states import IMPOSSIBLE, Appends, follow

OPEN, DONE, COVERED = 0, 1, 2
NONE = -1
SKIP, PENDING = -2, -3
"""A candidate is an open operation; or SKIP, to let a covered one return unobserved; or PENDING - c for the class c."""
FAR = 10
"""The distance of a state from which no known path leads to the value that is observed next."""
COST = 40
"""A candidate's rank is its cost shifted left by this many bits, plus a tie-breaker. The lowest goes first."""
CAS_FIRST, WANTED_FIRST, NEAREST_FIRST, USEFUL_ONLY, MODES = 0, 1, 2, 3, 4
"""Each attempt to pass a hard point prefers other candidates."""


class Operations(NamedTuple):
    """The columns, over states; and what the search knows about each operation."""

    kind: Any
    a: Any
    b: Any
    ret: Any
    status: Any  # OPEN, DONE or COVERED
    before: Any  # a ring of the operations that were called and will return; entry `len(status)` is its end
    behind: Any


class Events(NamedTuple):
    """The calls and returns, key by key."""

    start: Any  # per key + 1: where its events begin
    event: Any  # operation * 2 + (1 for a return)
    ahead: Any  # the next event that calls an operation which observes the state, or NONE


class Pending(NamedTuple):
    """The classes of equal operations of one key that never returned."""

    class_of: Any  # per operation
    table: Any  # a hash table of the classes: two entries per pending operation, and one more
    kind: Any
    a: Any
    b: Any
    called: Any
    used: Any


class Choices(NamedTuple):
    """The stack of choices: the situation before each, and the rank of the candidate that was tried last."""

    event: Any
    height: Any  # of the trail
    state: Any
    idle: Any
    digest: Any  # of the situation, or 0
    tried: Any
    trail: Any  # what to undo: operation * 4 + its former status, or PENDING - c; two per event


class Failed(NamedTuple):
    """A hash table of the situations in which all candidates failed. Entries of earlier epochs count as empty."""

    digest: Any
    epoch: Any


class Limits(NamedTuple):
    """When the search of one key changes course or gives up."""

    stall_steps: int  # steps without progress before it backtracks a long way
    attempts: int  # how often it may do so at one point
    effort: int  # steps per event
    thrift: int  # steps without progress before it uses pending operations
    steps: int


def group_events(
    key: Any,
    call: Any,
    ret: Any,
    wanted: Any,  # the columns; which keys to lay out
    at: Any,  # per position: scratch, -1
    start: Any,
    events: Any,  # per key + 1: where its events begin; operation * 2 + (1 for a return)
) -> None:
    """Sort the events of the wanted keys by key, and within a key by position."""
    for i in range(len(key)):
        k = key[i]
        if wanted[k]:
            at[call[i]] = 2 * i
            start[k + 1] += 1
            if ret[i] >= 0:
                at[ret[i]] = 2 * i + 1
                start[k + 1] += 1
    for k in range(len(start) - 1):
        start[k + 1] += start[k]
    for position in range(len(at)):
        event = at[position]
        if event >= 0:
            k = key[event >> 1]
            events[start[k]] = event
            start[k] += 1
    for k in range(len(start) - 1, 0, -1):
        start[k] = start[k - 1]
    start[0] = 0


def prepare(first: int, last: int, ops: Operations, events: Events, pending: Pending) -> int:
    """Fill `events.ahead`, and sort the pending operations of one key into classes; returns how many there are."""
    kind, a, b, ret, status, before, behind = ops
    _, event, ahead = events
    before[len(status)] = behind[len(status)] = len(status)
    following, classes, size = NONE, 0, 1
    for e in range(last - 1, first - 1, -1):
        ahead[e] = following
        if event[e] & 1 == 0:
            op = event[e] >> 1
            status[op] = OPEN
            if ret[op] < 0:
                size += 2
            elif kind[op] == READ or kind[op] == CAS:
                following = e
    if size == 1:
        return 0
    for index in range(size):
        pending.table[index] = NONE
    for e in range(first, last):
        op = event[e] >> 1
        if ret[op] >= 0:
            continue
        index = ((kind[op] * 1000003 + a[op] + 7) * 1000003 + b[op] + 7) % size
        c = pending.table[index]
        while c != NONE and (pending.kind[c] != kind[op] or pending.a[c] != a[op] or pending.b[c] != b[op]):
            index = index + 1 if index + 1 < size else 0
            c = pending.table[index]
        if c == NONE:
            c = pending.table[index] = classes
            pending.kind[c], pending.a[c], pending.b[c] = kind[op], a[op], b[op]
            pending.called[c] = pending.used[c] = 0
            classes += 1
        pending.class_of[op] = c
    return classes


# --- the rules ---


def may_be_covered(kind: int) -> bool:
    """Whether an operation may have happened unobserved just before a write."""
    return kind == WRITE or kind == APPEND


def within_reach(used: int, called: int) -> bool:
    """Whether an operation of a class that never returned is left."""
    return used < called


def settle(state: int, wrote: bool, height: int, ops: Operations, trail: Any) -> tuple[int, bool]:
    """Let the open operations that `state` answers take effect, and cover others after a write.

    Returns the height of the trail, and whether an operation took effect.
    """
    kind, a, _, _, status, _, behind = ops
    end, gained = len(status), False
    op = behind[end]
    while op != end:
        if status[op] == OPEN:
            k = kind[op]
            if (k == READ and a[op] == state) or (k == CAS_FAILED and a[op] != state):
                status[op], trail[height], gained = DONE, op * 4, True
                height += 1
            elif wrote and may_be_covered(k):
                status[op], trail[height] = COVERED, op * 4
                height += 1
        op = behind[op]
    return height, gained


# --- the candidates, best first ---


def distance(state: int, wanted: int, parent: Any) -> int:
    """How many appends lead from `state` to `wanted`; FAR if they cannot, or if they are many."""
    steps = 0
    while wanted != state:
        if steps == 7 or not 0 <= wanted < len(parent):
            return FAR
        wanted = parent[wanted]
        steps += 1
    return steps


def outlook(state: int, goals: tuple[int, int, int], parent: Any) -> int:
    """How far `state` is from the value that is observed first, or else from the next ones."""
    steps = distance(state, goals[0], parent)
    if steps == FAR and goals[1] != NONE:
        steps = distance(state, goals[1], parent) + 2
        if steps >= FAR:
            steps = distance(state, goals[2], parent) + 4
    return steps if steps < FAR else FAR


def is_wanted(state: int, ops: Operations, parent: Any) -> bool:
    """Whether an open operation observes `state`, or something that appends lead to from there."""
    kind, a, _, _, status, _, behind = ops
    end = len(status)
    op = behind[end]
    while op != end:
        if status[op] == OPEN and (
            distance(state, a[op], parent) < FAR if kind[op] == READ else kind[op] == CAS and a[op] == state
        ):
            return True
        op = behind[op]
    return False


def is_last_chance(x: int, state: int, ops: Operations) -> bool:
    """Whether an open operation observes `state`, to which no open operation leads but `x`."""
    kind, a, b, _, status, _, behind = ops
    end, waited = len(status), False
    op = behind[end]
    while op != end:
        if status[op] != DONE:
            k = kind[op]
            if op != x and ((k == WRITE and a[op] == state) or (k == CAS and b[op] == state)):
                return False
            if a[op] == state and (k == READ or k == CAS):
                waited = True
        op = behind[op]
    return waited


def is_first(op: int, ops: Operations) -> bool:
    """Whether no open operation that does the same returns before `op` (exchange argument)."""
    kind, a, b, ret, status, _, behind = ops
    end = len(status)
    other = behind[end]
    while other != end:
        if (
            a[other] == a[op]
            and kind[other] == kind[op]
            and b[other] == b[op]
            and ret[other] < ret[op]
            and status[other] != DONE
            and (kind[op] != APPEND or status[other] == status[op])
        ):
            return False
        other = behind[other]
    return True


def is_only_update(x: int, ops: Operations) -> bool:
    """Whether no open operation but `x` can change the state."""
    kind, status, behind = ops.kind, ops.status, ops.behind
    end = len(status)
    op = behind[end]
    while op != end and (op == x or status[op] == DONE or kind[op] == READ or kind[op] == CAS_FAILED):
        op = behind[op]
    return bool(op == end)


def goals_after(e: int, a: Any, events: Events, strings: bool) -> tuple[int, int, int]:
    """The value that is observed next after event `e`; for strings the next three. NONE if there is none."""
    _, event, ahead = events
    first = ahead[e]
    if first == NONE:
        return NONE, NONE, NONE
    second = ahead[first] if strings else NONE
    if second == NONE:
        return a[event[first] >> 1], NONE, NONE
    third = ahead[second]
    return a[event[first] >> 1], a[event[second] >> 1], NONE if third == NONE else a[event[third] >> 1]


def best_open(
    x: int,
    state: int,
    idle: bool,
    goals: tuple[int, int, int],
    detour: int,
    tried: int,
    mode: int,
    ops: Operations,
    appends: Appends,
) -> tuple[int, int, int]:
    """Rank the open operations at the return of `x`; all but `x` cost a `detour`.

    Returns the lowest rank above `tried`, its candidate (or NONE), and the state after it.
    """
    kind, a, b, ret, status, before, behind = ops
    parent = appends.parent
    end, goal, strings = len(status), goals[0], len(parent) > 0
    best, chosen, chosen_state = 1 << 62, NONE, state
    if status[x] == COVERED:
        rank = (20 * outlook(state, goals, parent) + 2) << COST
        if tried < rank:
            best, chosen = rank, SKIP
    op = end
    while behind[op] != end:
        op = behind[op]
        k = kind[op]
        if k == READ or k == CAS_FAILED or status[op] == DONE or (idle and k == WRITE):
            continue
        result = a[op] if k == WRITE else follow(state, k, a[op], b[op], appends)
        if result == IMPOSSIBLE:
            continue
        far = 0 if result == goal else outlook(result, goals, parent) if strings else FAR
        if op == x:
            urgent = far > 0 and mode != USEFUL_ONLY and behind[x] != before[x] and is_last_chance(x, result, ops)
            cost = 0 if urgent else 20 * far + 2
        elif (mode == CAS_FIRST and k == CAS) or (mode == WANTED_FIRST and is_wanted(result, ops, parent)):
            cost = 0
        elif k == APPEND and kind[x] == APPEND:  # one more item before x
            far = outlook(follow(result, k, a[x], b[x], appends), goals, parent)
            cost = 20 * far + 12
        else:
            cost = 20 * far + 2 + detour
        rank = (cost << COST) + ret[op]
        if (
            tried < rank < best
            and (tried < 0 or is_first(op, ops))
            and (mode != USEFUL_ONLY or op == x or far < FAR or kind[x] == CAS_FAILED or is_wanted(result, ops, parent))
        ):
            best, chosen, chosen_state = rank, op, result
    return best, chosen, chosen_state


def best_pending(
    x: int,
    state: int,
    idle: bool,
    goal: int,
    detour: int,
    tried: int,
    so_far: tuple[int, int, int],
    any_will_do: bool,
    classes: int,
    pending: Pending,
    ops: Operations,
    appends: Appends,
) -> tuple[int, int, int]:
    """Return the best of the pending classes and of `so_far`, the answer of `best_open`."""
    _, _, kind, a, b, called, used = pending
    parent = appends.parent
    best, chosen, chosen_state = so_far
    price = 100 if len(parent) else 3  # each pending operation can be used once; strings need many
    for c in range(classes):
        if not within_reach(used[c], called[c]) or (idle and kind[c] == WRITE):
            continue
        result = follow(state, kind[c], a[c], b[c], appends)
        if result == IMPOSSIBLE or result == state:
            continue
        if kind[c] == APPEND and ops.kind[x] == APPEND:  # one more item before x
            far = distance(follow(result, kind[c], ops.a[x], ops.b[x], appends), goal, parent)
            cost = 20 * far + price + 10
        else:
            far = distance(result, goal, parent)
            cost = 20 * far + price + 2 * detour
        rank = (cost << COST) + (1 << COST - 1) + c
        if tried < rank < best and (far < FAR or any_will_do or is_wanted(result, ops, parent)):
            best, chosen, chosen_state = rank, PENDING - c, result
    return best, chosen, chosen_state


# --- going back ---


def weight(candidate: int) -> int:
    """What one use of a pending class adds to the digest of a situation."""
    return (candidate + 1) * (candidate + 1) * 48271


def digest_of(e: int, state: int, idle: bool, uses: int, ops: Operations) -> int:
    """A hash of the situation at event `e`; `uses` is the weight of the pending operations used."""
    status, behind = ops.status, ops.behind
    end = len(status)
    mix = ((e * 1099511627 + state * 2 + idle + 99991) * 1099511627 + uses) & 0xFFFFFFFFFFFF
    op = behind[end]
    while op != end:
        mix = ((mix ^ (mix >> 17)) * 1099511627 + status[op] + 1) & 0xFFFFFFFFFFFF
        op = behind[op]
    return mix


def find_slot(digest: int, epoch: int, failed: Failed) -> int:
    """The slot of `digest` in `failed`, or the empty slot where it belongs."""
    mask = len(failed.digest) - 1
    index = (digest ^ (digest >> 23)) & mask
    while failed.epoch[index] == epoch and failed.digest[index] != digest:
        index = (index + 1) & mask
    return index


def rewind(e: int, back_to: int, event: Any, ops: Operations, pending: Pending) -> None:
    """Take back the calls and returns from event `back_to` on, up to but without `e`."""
    before, behind = ops.before, ops.behind
    while e > back_to:
        e -= 1
        op = event[e] >> 1
        if event[e] & 1:
            behind[before[op]] = before[behind[op]] = op
        elif ops.ret[op] < 0:
            pending.called[pending.class_of[op]] -= 1
        else:
            behind[before[op]], before[behind[op]] = behind[op], before[op]


def undo(height: int, low: int, trail: Any, status: Any, used: Any) -> int:
    """Take back the trail down to the height `low`; returns the weight of the pending operations that it frees."""
    freed = 0
    while height > low:
        height -= 1
        entry = trail[height]
        if entry < 0:
            used[PENDING - entry] -= 1
            freed += weight(entry)
        else:
            status[entry >> 2] = entry & 3
    return freed


# --- the search ---


def find_order(
    key: int,
    initial: int,
    epoch: int,
    limits: Limits,
    ops: Operations,
    events: Events,
    appends: Appends,
    pending: Pending,
    choices: Choices,
    failed: Failed,
) -> tuple[bool, int, int]:
    """Search one key. Returns whether it found an order, the steps spent, and the last epoch of `failed`."""
    kind, a, b, ret, status, before, behind = ops
    event, trail, end, strings = events.event, choices.trail, len(status), len(appends.parent) > 0
    stall_steps, attempts_max, effort, thrift, steps_max = limits
    first, last = events.start[key], events.start[key + 1]
    classes = prepare(first, last, ops, events, pending)
    limit = effort * (last - first) + stall_steps
    e, state, idle, uses = first, initial, False, 0  # the situation
    height, depth = 0, 0  # of the trail and of the choices
    furthest, since, stuck_at, attempts = first, 0, first, 0  # `since` counts the steps without progress
    failures = 0  # 0 until the first one: up to then no situation needs a digest
    fresh = True  # whether the search moves forward, or returns to the nearest choice
    spent = 0
    while spent < steps_max:
        spent += 1
        since += 1
        if e > furthest:
            furthest, since = e, 0
            if attempts > 0 and e > stuck_at + 32:
                attempts, failures, epoch = 0, 1, epoch + 1
        elif since == thrift + 1:
            # Pending operations may be used from here on, so choices that failed without them may now succeed.
            failures, epoch = 1, epoch + 1
        elif since > stall_steps and since > stall_steps << min(attempts, 6):
            # The wrong choice was made earlier: go back a long way, and continue with other preferences.
            attempts += 1
            if attempts > attempts_max or spent > limit or depth == 0:
                break
            stuck_at, since, failures, epoch = furthest, 0, 1, epoch + 1
            while depth > 1 and choices.event[depth - 1] > furthest - (32 << min(attempts, 6)):
                depth -= 1
            choices.tried[depth - 1], fresh = -1, False

        digest = 0
        if fresh:
            if e == last:
                return True, spent, epoch
            x = event[e] >> 1
            if event[e] & 1 == 0:
                if ret[x] < 0:
                    pending.called[pending.class_of[x]] += 1
                else:
                    before[x], behind[x] = before[end], end
                    behind[before[x]] = before[end] = x
                    if (kind[x] == READ and a[x] == state) or (kind[x] == CAS_FAILED and a[x] != state):
                        status[x], trail[height] = DONE, x * 4
                        height += 1
                e += 1
                continue
            if status[x] == DONE:
                behind[before[x]], before[behind[x]] = behind[x], before[x]
                e, idle = e + 1, False
                continue
            if failures:
                digest = digest_of(e, state, idle, uses, ops)
                fresh = failed.epoch[find_slot(digest, epoch, failed)] != epoch
        if fresh:
            choices.event[depth], choices.height[depth], choices.state[depth] = e, height, state
            choices.idle[depth], choices.digest[depth], tried = idle, digest, -1
        else:
            if depth == 0 and since > thrift:
                attempts, stuck_at = attempts + 1, furthest
                if attempts > attempts_max or spent > limit:
                    break
            back_to, low = (choices.event[depth - 1], choices.height[depth - 1]) if depth else (first, 0)
            rewind(e, back_to, event, ops, pending)
            uses -= undo(height, low, trail, status, pending.used)
            e, height = back_to, low
            if depth == 0:
                # No order without pending operations, or in this mode: start again.
                state, idle, since, failures, epoch, fresh = initial, False, thrift + 1, 1, epoch + 1, True
                continue
            depth -= 1
            state, idle, tried = choices.state[depth], choices.idle[depth] != 0, choices.tried[depth]

        # x returns, but has not taken effect. Its choice is at `depth`, and stays only if a candidate is chosen.
        x = event[e] >> 1
        k = kind[x]
        blocked = k == READ or (k == CAS and a[x] != state)  # x needs the state `a[x]` first
        avoids = k == CAS_FAILED or (k == REPLACE and a[x] == state)  # x needs any other state first
        if classes == 0 and status[x] == OPEN and not blocked and not avoids and is_only_update(x, ops):
            chosen, state = x, follow(state, k, a[x], b[x], appends)
        else:
            goals = (a[x], NONE, NONE) if blocked else goals_after(e, a, events, strings)
            detour = 0 if blocked else 10 if avoids else 210
            best = best_open(x, state, idle, goals, detour, tried, attempts % MODES, ops, appends)
            if best[0] >= 3 << COST and since > thrift and (blocked or avoids or k == APPEND or tried >= 0):
                any_will_do = avoids or attempts >= MODES
                best = best_pending(
                    x, state, idle, goals[0], detour, tried, best, any_will_do, classes, pending, ops, appends
                )
            choices.tried[depth], chosen, state = best
            if chosen == NONE:
                if choices.digest[depth]:
                    index = find_slot(choices.digest[depth], epoch, failed)
                    failed.digest[index], failed.epoch[index] = choices.digest[depth], epoch
                failures, fresh = failures + 1, False
                if 2 * failures >= len(failed.digest):
                    failures, epoch = 1, epoch + 1
                continue
            depth += 1

        fresh = True
        if chosen == SKIP:
            behind[before[x]], before[behind[x]] = behind[x], before[x]
            e, idle = e + 1, False
            continue
        if chosen >= 0:
            k, trail[height] = kind[chosen], chosen * 4 + status[chosen]
            status[chosen] = DONE
        else:
            k, trail[height] = pending.kind[PENDING - chosen], chosen
            pending.used[PENDING - chosen] += 1
            uses += weight(chosen)
        height, gained = settle(state, k == WRITE, height + 1, ops, trail)
        idle = not (gained or ((k == CAS or k == REPLACE) and chosen >= 0))
    return False, spent, epoch


def find_orders(
    initial: Any,
    wanted: Any,
    found: Any,
    steps: Any,
    limits: Limits,
    ops: Operations,
    events: Events,
    appends: Appends,
    pending: Pending,
    choices: Choices,
    failed: Failed,
) -> None:
    """Search every wanted key; note in `found` whether it has an order, and in `steps` what that took."""
    epoch = 0
    for key in range(len(wanted)):
        if wanted[key]:
            found[key], steps[key], epoch = find_order(
                key, initial[key], epoch + 1, limits, ops, events, appends, pending, choices, failed
            )


GROUP_EVENTS = Kernel(group_events)
FIND_ORDERS = Kernel(
    find_orders,
    (
        *("follow", "prepare", "may_be_covered", "within_reach", "settle"),
        *("distance", "outlook", "is_wanted", "is_last_chance", "is_first", "is_only_update", "goals_after"),
        *("best_open", "best_pending", "weight", "digest_of", "find_slot", "rewind", "undo", "find_order"),
    ),
)
