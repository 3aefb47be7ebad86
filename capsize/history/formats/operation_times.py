"""Read the times of operations: integers, decimals or ISO 8601. Only their order counts; a unit is for reports.

Rounding keeps the order, because all times are rounded alike: different times may become equal, which can hide an
anomaly but never invent one.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from fractions import Fraction
from typing import Any

from capsize.history.file_times import FileTimes
from capsize.history.formats.chosen import Chosen, option
from capsize.history.formats.operation_fields import Parts, unit_of
from capsize.history.formats.operation_table import LogTable
from capsize.history.formats.operation_values import lost_digits
from capsize.history.formats.vocabulary import UNITS, Part

_INTEGER = re.compile(r"[+-]?\d+$")
_DECIMAL = re.compile(r"[+-]?\d+[.,]\d*(?:[eE][+-]?\d+)?$|[+-]?\d+[eE][+-]?\d+$")
_ISO = re.compile(
    r"(\d{4}-?\d\d-?\d\d[T ]\d\d:?\d\d(?::?\d\d)?)(?:[.,](\d+))?\s?(Z|[+-]\d\d(?::?\d\d)?)?$", re.IGNORECASE
)
_FRACTION = re.compile(r"[.,](\d+)")
_WHOLE = re.compile(r"[+-]?\d+(?:[.,]0*)?$")
_THOUSANDS = re.compile(r"[1-9]\d{0,2}(?:[.,]\d{3})+$")
_DURATION = re.compile(r"(\d{1,18}(?:[.,]\d+)?(?:[eE][+-]?\d\d?)?)\s*([^\W\d]*)$")
_EXPECTED = "expected an integer, a decimal number or ISO 8601, in one form for all"
_LONGEST = 10**18
"""More passes in no run, whatever the unit."""
_EPOCH = 10**9
"""Smaller numbers are no times since 1970."""
_SHOWN_UNITS = {1: "ns", 10**3: "µs", 10**6: "ms", 10**9: "s"}
_YEAR_NS = 365 * 24 * 3600 * 10**9
"""Later times count from another beginning than that of the run."""

TIMES: tuple[Part, ...] = ("start", "end", "duration")
Time = int | None


def read_times(
    table: LogTable, parts: Parts, names: dict[Part, str], chosen: Chosen
) -> tuple[list[int], list[Time], str, FileTimes]:
    """Return the starts and ends in nanoseconds, None for an empty end, the unit if it was assumed, and their form.

    Beside a duration, one of both is enough. Times since 1970 count from the first one, others as they are.
    Raises HistoryError.
    """
    units = {part: unit_of(name, chosen.places.get(part)) for part, name in names.items() if part in TIMES}
    one: Part = "start" if "start" in parts else "end"
    starts, ends = parts[one], parts["end"] if one == "start" and "end" in parts else [None] * len(parts[one])
    for row, cell in enumerate(starts):
        if cell is None or cell == "":
            raise table.error(row, "an operation without a start; expected the time of its call")
    given = [row for row, cell in enumerate(ends) if cell is not None and cell != ""]
    cells = [*starts, *(ends[row] for row in given)]
    times = _parsed(table, list(map(str, cells)), [*range(len(starts)), *given])
    if not times:
        return [], [], "", FileTimes()
    known = [units.get(one, 0), units.get("end", 0) if given else 0]
    if known[0] != known[1] and 0 not in known:
        times = [time * known[at >= len(starts)] for at, time in enumerate(times)]
        known = [1, 1]
    _refuse_units(table, times, len(starts))
    first, last = min(times), max(times)
    if last - first > _LONGEST:
        raise table.error(0, f"times from {first} to {last}; expected those of one run")
    certain = max(known) or (1 if _ISO.match(str(cells[0])) else 0)
    factor = certain or _nanoseconds(first, last)
    began = first if first < 0 or first * factor > _YEAR_NS else 0
    passed = [int((time - began) * factor) for time in times]
    form = _form(list(map(str, cells)), began, factor, named=bool(certain))
    finished: list[Time] = [None] * len(starts)
    if "duration" in parts:
        if not certain and first < _EPOCH:
            raise table.error(0, f"{names[one]!r} names no unit; add {option(one, names[one])}:ms, or :us, :ns or :s")
        took = _durations(table, parts["duration"], names["duration"], units["duration"])
        while any(each and each * 10**form.decimals % form.unit_ns for each in took):
            form = replace(form, decimals=form.decimals + 1)
        if one == "end":
            return [end - (each or 0) for end, each in zip(passed, took, strict=True)], list(passed), "", form
        finished = [None if each is None else start + each for start, each in zip(passed, took, strict=True)]
        return passed, finished, "", form
    for row, time in zip(given, passed[len(starts) :], strict=True):
        finished[row] = time
        if time < passed[row]:
            raise table.error(row, f"ends at {ends[row]}, before its start at {starts[row]}; expected a later time")
    return passed[: len(starts)], finished, "" if certain else _SHOWN_UNITS[factor], form


def _form(cells: Sequence[str], began: float, unit_ns: int, *, named: bool) -> FileTimes:
    """Return how the cells write their times. `began` is the time that became 0."""
    decimals = max((len(match[1]) for match in map(_FRACTION.search, cells) if match), default=0)
    if match := _ISO.match(cells[0]):
        offset = datetime.fromisoformat(f"{match[1]}{match[3] or 'Z'}".upper()).utcoffset() or timedelta()
        return FileTimes(int(began) + int(offset.total_seconds()) * 10**9, 10**9, "", min(decimals, 9), date=True)
    decimals = min(decimals, len(str(unit_ns)) - 1)
    return FileTimes(int(Fraction(began) * unit_ns), unit_ns, _SHOWN_UNITS.get(unit_ns, "") if named else "", decimals)


def _durations(table: LogTable, column: Sequence[Any], name: str, unit: int) -> list[Time]:
    """Return durations in nanoseconds; None for an empty one. Raises HistoryError if one has no unit."""
    took: list[Time] = []
    for row, cell in enumerate(column):
        match = _DURATION.match(str(cell))
        if cell in (None, ""):
            took.append(None)
        elif match is None or not (each := UNITS.get(match[2].lower(), unit)):
            raise table.error(
                row, f"duration {cell!r} has no unit; add {option('duration', name)}:ms, or :us, :ns or :s"
            )
        else:
            took.append(int(float(match[1].replace(",", ".")) * each))
    return took


def _nanoseconds(first: float, last: float) -> int:
    """Return the likely length of a unit that no name has. It only scales what a report shows."""
    if isinstance(first, float) or first > _EPOCH:
        return next((unit for unit in (10**9, 10**6, 10**3) if last * unit < 1 << 62), 1)
    return 10**6 if last < 10**6 else 1  # a run takes longer than a millisecond


def _refuse_units(table: LogTable, times: Sequence[float], starts: int) -> None:
    """Raise HistoryError if starts and ends are times since 1970 in different units."""
    if starts == len(times) or min(times) < _EPOCH:
        return
    one, other = max(times[:starts]), max(times[starts:])
    if not 0.01 < one / other < 100:
        raise table.error(0, f"starts up to {one}, ends up to {other}; expected one unit for both")


def _parsed(table: LogTable, cells: Sequence[str], rows: Sequence[int]) -> list[int] | list[float]:
    """Return the times in texts. Raises HistoryError unless all have the same form."""
    if all(map(_INTEGER.match, cells)):
        return list(map(int, cells))
    plain = [cell for cell in cells if _INTEGER.match(cell)]
    grouped = next((cell for cell in cells if "." in cell or "," in cell), "")
    if plain and all(_INTEGER.match(cell) or _THOUSANDS.match(cell) for cell in cells):
        problem = f"times like {plain[0]} and {grouped}"
        raise table.error(0, f"{problem}: thousands or decimals? Expected numbers without separators")
    if all(map(_WHOLE.match, cells)):  # as tables of floats write them: 10.0
        return [int(cell.replace(",", ".").partition(".")[0]) for cell in cells]
    if all(_INTEGER.match(cell) or _DECIMAL.match(cell) for cell in cells):
        for row, cell in zip(rows, cells, strict=True):
            if lost_digits(cell):
                raise table.error(row, f"time {cell}, shortened by a spreadsheet; expected all digits")
        return [float(cell.replace(",", ".")) for cell in cells]
    return _instants(table, cells, rows)


def _instants(table: LogTable, cells: Sequence[str], rows: Sequence[int]) -> list[int]:
    """Return ISO 8601 times in nanoseconds since 1970. All must have a zone, or none."""
    times: list[int] = []
    zoned: set[bool] = set()
    for row, cell in zip(rows, cells, strict=True):
        instant, fraction, zone = match.groups() if (match := _ISO.match(cell)) else ("", None, None)
        zoned.add(zone is not None)
        try:
            moment = datetime.fromisoformat(f"{instant}{zone or 'Z'}".upper())
        except ValueError:
            moment = None
        if moment is None or len(zoned) > 1:
            raise table.error(row, f"time {cell!r}; {_EXPECTED}")
        times.append(int(moment.timestamp()) * 10**9 + int((fraction or "")[:9].ljust(9, "0")))
    return times
