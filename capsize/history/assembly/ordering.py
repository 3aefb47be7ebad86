"""Order the events of a recording whose clock may stand still or run back.

See docs/reference/history-format.md, "Order".
"""

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Any

import numpy as np
from numpy.typing import NDArray

from capsize.history.operation import FAIL
from capsize.history.recording import Columns, Ints, Recording

UNTIMED_NS = 1_000_000
"""Distance between the events of a recording without times, so that the report can draw them."""
TIME_LIMIT = 1 << 62
"""Times must be nearer to 0 than this: a century."""


def in_order[AnyRecording: Recording](history: AnyRecording, *, may_sort: bool) -> AnyRecording:
    """Return `history` with times that never decrease, and with positions such that intervals are closed.

    Before, `call` and `ret` number the events as they were recorded. They keep this order, except that at equal times
    all calls come before all returns. With `may_sort`, they are sorted by time if their order means nothing.
    """
    times = _by_event(history.columns, history.columns.call_ns, history.columns.return_ns)
    backwards = int(np.count_nonzero(times[1:] < times[:-1])) if history.timed else 0
    if backwards and may_sort and (sort_by := _times_to_sort_by(history, times)) is not None:
        order = np.argsort(sort_by, kind="stable")
        history = _moved(history, sort_by, order)
        history, times = rearranged(history, np.argsort(history.columns.call)), sort_by[order]
    columns = history.columns
    # If all times are equal, only the order of the lines counts.
    timed = history.timed and (len(columns.call) < 2 or bool(np.any(times != times[0])))
    if not timed:
        times = np.arange(len(times)) * UNTIMED_NS
    elif backwards:
        times = without_steps_back(times, _by_event(columns, columns.process, columns.process))
    tied = bool(np.any(times[1:] == times[:-1]))
    returns = np.ones(len(times), dtype=bool)
    returns[columns.call] = False
    history = _moved(history, times, np.lexsort((returns, times)) if tied else np.arange(len(times)))
    return replace(history, timed=timed, backwards=backwards, tied=tied, gave_up=history.gave_up if timed else {})


def rearranged[AnyRecording: Recording](history: AnyRecording, rows: Ints) -> AnyRecording:
    """Return a recording with all its rows in the order `rows`. Of a repeated row, the first copy keeps the extras."""
    numbers = np.arange(len(rows))
    new_row = np.empty_like(history.columns.row)
    new_row[rows[::-1]] = numbers[::-1]
    own_fields = history.own_fields
    if own_fields is not None:
        own_fields = partial(_of_old_row, own_fields, rows)
    return replace(
        history.take(rows).with_columns(row=numbers),
        extras=history.extras.renumbered(new_row),
        gave_up={int(new_row[row]): time_ns for row, time_ns in history.gave_up.items()},
        first_lines=history.first_lines[rows],
        last_lines=history.last_lines[rows],
        files=[history.files[row] for row in rows.tolist()] if history.files else (),
        own_fields=own_fields,
    )


def _of_old_row(lookup: Callable[[int], Any], rows: NDArray[Any], row: int) -> Any:
    return lookup(int(rows[row]))


def _by_event(columns: Columns, of_calls: Ints, of_returns: Ints) -> Ints:
    """Return one item for each event, from the items of each operation's call and return."""
    returned = columns.ret >= 0
    items = np.empty(len(returned) + int(np.count_nonzero(returned)), dtype=np.int64)
    items[columns.call] = of_calls
    items[columns.ret[returned]] = of_returns[returned]
    return items


def _moved[AnyRecording: Recording](history: AnyRecording, times: Ints, order: Ints) -> AnyRecording:
    """Return `history` with a new time for each event, and with its events in this order."""
    positions = np.empty_like(order)
    positions[order] = np.arange(len(order))
    call, ret = history.columns.call, history.columns.ret
    return history.with_columns(
        call=positions[call],
        ret=np.where(ret < 0, -1, positions[ret]),
        call_ns=times[call],
        return_ns=np.where(ret < 0, -1, times[ret]),
    )


def _own_steps(items: Ints, processes: Ints) -> Ints:
    """Return the differences between the items of consecutive events of one process."""
    order = np.argsort(processes, kind="stable")
    steps: Ints = np.diff(items[order])[np.diff(processes[order]) == 0]
    return steps


def without_steps_back(times: Ints, processes: Ints) -> Ints:
    """Return `times` without decreases.

    If the time of one process decreases, the clock was set back: this event and all later ones are moved after all
    earlier ones. Any other earlier time is replaced by the latest time so far, which makes the events concurrent: the
    order of their lines may be an accident of recording.

    >>> without_steps_back(np.array([5, 6, 1, 2]), np.array([0, 0, 0, 0])).tolist()
    [5, 6, 7, 8]
    >>> without_steps_back(np.array([5, 6, 1, 2]), np.array([0, 0, 1, 1])).tolist()
    [5, 6, 6, 6]
    """
    if np.all(_own_steps(times, processes) >= 0):  # no clock was set back
        return np.maximum.accumulate(times)
    mended: list[int] = []
    own: dict[int, int] = {}
    latest, moved = int(times[0]), 0
    for time, process in zip(times.tolist(), processes.tolist(), strict=True):
        if process in own and time + moved < own[process]:
            moved = latest + 1 - time
        own[process] = time + moved
        latest = max(latest, time + moved)
        mended.append(latest)
    return np.array(mended) if latest < TIME_LIMIT else np.arange(len(times))  # else nonsense: use only the order


def _times_to_sort_by(history: Recording, times: Ints) -> Ints | None:
    """Return the time of each event if a file must be sorted by time, because its lines are not in order.

    That is so for whole logs of different processes, joined one after the other: the time runs back only where one log
    ends, so no process has events before and after. If each process has one operation, this proves nothing.
    It is also so if each call is followed by its own return although the times overlap: then a client writes both lines
    when the operation has ended. If a return is earlier than one before, the clock may have been set back, so it gets
    the latest time so far: that makes operations concurrent, but never changes their order.
    The same lines result if the clock was set back just when the last process gave up, but files are hardly ever so.
    """
    columns = history.columns
    if any(time < columns.call_ns[row] for row, time in history.gave_up.items()):  # a client's clock was set back
        return None
    processes = _by_event(columns, columns.process, columns.process)
    log = np.cumsum(np.diff(times, prepend=times[0]) < 0, dtype=np.int64)
    if not np.any(_own_steps(log, processes)) and len(set(columns.process.tolist())) < len(columns.process):
        return times
    returned = columns.ret >= 0
    returns = columns.ret[returned]
    if np.any(returns != columns.call[returned] + 1) or np.any(_own_steps(times, processes) < 0):
        return None
    ended = times.copy()
    ended[returns] = np.maximum.accumulate(np.maximum(times[returns], times[0]))
    return ended


def own_order(columns: Columns) -> dict[int, int]:
    """Return row -> previous row of the same process, for pairs whose positions overlap.

    This happens if one operation returned in the same nanosecond in which the next one was called. They are still in
    order, because a process runs one operation at a time.
    """
    rows = np.flatnonzero(columns.outcome != FAIL)
    rows = rows[np.lexsort((columns.call[rows], columns.process[rows]))]
    before, after = rows[:-1], rows[1:]
    overlap = (columns.process[before] == columns.process[after]) & (columns.ret[before] > columns.call[after])
    overlap &= columns.return_ns[before] <= columns.call_ns[after]
    return dict(zip(after[overlap].tolist(), before[overlap].tolist(), strict=True))
