"""Whether a history was imported from a user's file, and in which form its times are best shown."""

from functools import lru_cache
from pathlib import Path

import numpy as np

from capsize.history.columns import History
from capsize.history.file_times import FileTimes
from capsize.history.store import HISTORY

SHORTEST_IN_SECONDS_NS = 10**9
"""Nanoseconds read better as seconds, unless the history is shorter than this."""
SHORTEST_IN_MILLISECONDS_NS = 10**5
"""Shorter histories keep their nanoseconds: these have at most five digits."""
LATEST_IN_SECONDS_NS = 10**15
"""Later times do not count from the start of a run."""


def is_imported(history: History) -> bool:
    return Path(history.source).name not in ("", HISTORY)


def own_times(history: History) -> FileTimes | None:
    """Return how to write the times of `history`; None for seconds, as in a run."""
    if not is_imported(history) or not history.timed:
        return None
    times = history.file_times
    if times.like_a_run and SHORTEST_IN_SECONDS_NS <= history.last_ns < LATEST_IN_SECONDS_NS:
        return None
    is_short = SHORTEST_IN_MILLISECONDS_NS <= history.last_ns < SHORTEST_IN_SECONDS_NS
    return _milliseconds(history) if times.like_a_run and times.unit == "ns" and is_short else times


@lru_cache(maxsize=1)
def _milliseconds(history: History) -> FileTimes:
    """Return milliseconds, with decimals if the times have any: to the microsecond, unless that makes two equal."""
    columns = history.columns
    times = np.unique(np.concatenate([columns.call_ns, columns.return_ns[columns.ret >= 0]]))
    decimals = 0 if not np.any(times % 10**6) else 3 if np.all(np.diff((times + 500) // 1000)) else 6
    return FileTimes(unit_ns=10**6, unit="ms", decimals=decimals)
