"""The times and line numbers of an imported file, as its report shows them."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

import numpy as np

from capsize.history.columns import History, Ints
from capsize.history.file_times import FileTimes
from capsize.history.store import HISTORY
from capsize.report.plain import duration, seconds, visible

SHORTEST_IN_SECONDS_NS = 10**9
"""Nanoseconds read better as seconds, unless the history is shorter than this."""
LATEST_IN_SECONDS_NS = 10**15
"""Later times do not count from the start of a run."""


def is_imported(history: History) -> bool:
    return Path(history.source).name not in ("", HISTORY)


def has_lines(history: History) -> bool:
    """Return whether the lines of an imported file tell its operations apart; JSON may be one long line."""
    return is_imported(history) and len(history.first_lines) > 0 and bool(history.last_lines.max() > 1)


def own_times(history: History) -> FileTimes | None:
    """Return how to write the times of `history`; None for seconds, as in a run."""
    if not is_imported(history) or not history.timed:
        return None
    times = history.file_times
    return None if times.like_a_run and SHORTEST_IN_SECONDS_NS <= history.last_ns < LATEST_IN_SECONDS_NS else times


def time_text(history: History, time_ns: int) -> str:
    """Return a time of `history` as the page writes it."""
    times = own_times(history)
    if times is None:
        return seconds(time_ns)
    text = times.text(time_ns)
    return re.sub(r"^\d{6,}", lambda digits: f"{int(digits[0]):,}", text) if _is_grouped(history) else text


def _is_grouped(history: History) -> bool:
    """Return whether long times get commas: nanoseconds that count from the start of a run."""
    times = own_times(history)
    return times is not None and times.like_a_run and times.unit == "ns" and history.last_ns < LATEST_IN_SECONDS_NS


def length_text(history: History) -> str:
    """Return how long a history lasts; "" if it has no times, or their unit is a guess."""
    if not is_imported(history) or not len(history):
        return f"{history.last_ns / 1e9:.1f} s"
    measured = history.timed and not history.assumed_unit
    return duration(history.last_ns - int(history.columns.call_ns.min())) if measured else ""


def file_data(history: History) -> dict[str, Any] | None:
    """Return what the script needs to write the file's times; None for a run. Large numbers are texts."""
    if not is_imported(history):
        return None
    times = history.file_times
    return {
        "name": visible(Path(history.source).name, 60), "own": own_times(history) is not None,
        "zero_ns": str(times.zero_ns), "unit_ns": times.unit_ns, "unit": times.unit, "decimals": times.decimals,
        "date": times.date, "adjusted": history.backwards > 0, "grouped": _is_grouped(history),
        "clients": {number: visible(name, 40) for number, name in history.clients.items()},
    }  # fmt: skip


def file_columns(history: History, rows: Ints, end_ns: Ints) -> dict[str, list[int]]:
    """Return the nanoseconds that the page's microseconds leave out, and the lines of each call and its answer."""
    columns: dict[str, list[int]] = {}
    if is_imported(history):
        columns["call_rest_ns"] = (history.columns.call_ns[rows] % 1000).tolist()
        columns["end_rest_ns"] = (np.maximum(end_ns, 0) % 1000).tolist()
    if has_lines(history):
        first = history.first_lines[rows]
        columns |= {"line": first.tolist(), "more_lines": (history.last_lines[rows] - first).tolist()}
    return columns
