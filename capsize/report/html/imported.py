"""The times and line numbers of an imported file, as its report shows them."""

from itertools import islice
from pathlib import Path
from typing import Any

import numpy as np

from capsize.history.columns import History, Ints
from capsize.history.formats.mapping.omissions import shown
from capsize.history.imported import is_imported, own_times
from capsize.text.formatting import duration, seconds, visible

FIELDS_SHOWN = 12
LONGEST_FIELD = 120


def has_lines(history: History) -> bool:
    """Return whether the lines of an imported file tell its operations apart; JSON may be one long line."""
    lines = history.first_lines
    return is_imported(history) and len(lines) > 0 and bool(history.last_lines.max() > lines.min())


def location_text(history: History, row: int, *, answer: bool = False) -> str:
    """Return where an operation's call or answer stands: "line 5", with the file if there are several; else ""."""
    line = f"line {(history.last_lines if answer else history.first_lines)[row]}" if has_lines(history) else ""
    return " of ".join(filter(None, (line, visible(history.files[row], 60) if history.files else "")))


def own_fields(history: History, row: int) -> str:
    """Return the fields of an imported operation that capsize does not read, as "request_id 7, zone eu"."""
    fields = {} if history.own_fields is None else history.own_fields(row)
    texts = (
        f"{visible(str(name), 30)} {visible(shown(item, LONGEST_FIELD), LONGEST_FIELD)}"
        for name, item in fields.items()
    )
    return ", ".join(islice(texts, FIELDS_SHOWN))


def time_text(history: History, time_ns: int) -> str:
    """Return a time of `history` as the page writes it."""
    times = own_times(history)
    return seconds(time_ns) if times is None else times.text(time_ns)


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
    own = own_times(history)
    times = own or history.file_times
    return {
        "name": visible(Path(history.source).name, 60),
        "own": own is not None,
        "zero_ns": str(times.zero_ns),
        "unit_ns": times.unit_ns,
        "unit": times.unit,
        "decimals": times.decimals,
        "date": times.date,
        "adjusted": history.backwards > 0,
        "from_ns": times != history.file_times,
        "clients": {number: visible(name, 40) for number, name in history.clients.items()},
    }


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
