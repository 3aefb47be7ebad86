"""Read the times of operations: integers, decimals or ISO 8601. Only their order counts; a unit is for reports.

Rounding keeps the order, because all times are rounded alike: different times may become equal, which can hide an
anomaly but never invent one.
"""

import math
import re
import sys
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from fractions import Fraction
from typing import Any

import numpy as np
import numpy.typing as npt

from capsize.errors import HistoryError
from capsize.history.file_times import SHOWN_UNITS, FileTimes
from capsize.history.formats.mapping.field_names import unit_of
from capsize.history.formats.mapping.options import Chosen, blank, option
from capsize.history.formats.mapping.vocabulary import NULLS, UNITS, Part
from capsize.history.formats.table.cells import (
    Cells,
    Ints,
    Mask,
    among,
    cells_of,
    empty_cells,
    filled,
    first,
    is_packed,
    numbered,
    only,
    unpacked,
)
from capsize.history.formats.table.columns import LogTable
from capsize.history.formats.table.dates import usual_instants
from capsize.history.formats.table.fields import Parts
from capsize.history.formats.table.values import lost_digits

_INTEGER = re.compile(r"[+-]?\d+$")
_NUMBER = re.compile(r"[+-]?\d+(?:[.,]\d*)?(?:[eE][+-]?\d+)?$")
_ISO = re.compile(
    r"(\d{4}-?\d\d-?\d\d[T ]\d\d:?\d\d(?::?\d\d)?)(?:[.,](\d+))?\s?(Z|[+-]\d\d(?::?\d\d)?)?$", re.IGNORECASE
)
_TIME_OF_DAY = re.compile(r"\d\d:\d\d:\d\d(?:[.,]\d+)?$")
_SOME_DAY = "2000-01-01T"
_HALF_A_DAY_NS = 12 * 3600 * 10**9
_FRACTION = re.compile(r"[.,](\d+)")
_WHOLE = re.compile(r"[+-]?\d+(?:[.,]0*)?$")
_THOUSANDS = re.compile(r"[1-9]\d{0,2}(?:[.,]\d{3})+$")
_DURATION = re.compile(r"(\d{1,18}(?:[.,]\d+)?(?:[eE][+-]?\d\d?)?)\s*([^\W\d]*)$")
MAX_TIME_LENGTH = 100
_EXPECTED = "expected an integer, a decimal number or ISO 8601, in one form for all"
_OPEN_UNIT = blank("s", "ms", "us", "ns")
_LONGEST = 10**18
"""The longest time that a log may span. Even in nanoseconds, this is over 30 years."""
_EPOCH = 10**9
"""Smaller numbers are no times since 1970."""
_YEAR_NS = 365 * 24 * 3600 * 10**9
"""Later times count from another beginning than that of the run."""

TIMES: tuple[Part, ...] = ("start", "end", "duration")
NEVER = 1 << 62
"""The end of an operation without an answer."""
_LARGEST = (2**31 - 1, 2**32 - 1, 2**53 - 1, 2**63 - 1, 2**63, 2**64 - 1, 2**64, sys.float_info.max, math.inf)
_NO_END = frozenset({
    *NULLS, "-", "?", "n/a", "N/A", "Infinity", "inf", "Inf", "+Inf", "-1", "-1.0", -1, *_LARGEST, *map(str, _LARGEST),
    *(str(float(number)) for number in _LARGEST), "9223372036854776000",
})  # fmt: skip
"""What programs write as the end of a call that has no answer."""
_NO_DATES = ("0001-01-01", "1970-01-01T00:00:00Z", "9999-12-31")
"""The same for dates: the zero of Go and of Unix, and the last day."""
PEEKED = 2000
"""The number of cells that decide how a file writes its times."""

Numbers = npt.NDArray[Any]
"""Integers or floats."""
Error = Callable[[int, str], HistoryError]
"""Returns the error for a problem in a row."""


@dataclass(frozen=True, slots=True)
class Times:
    """The starts and ends of operations in nanoseconds, the unit if it was assumed, and how the file writes them."""

    start: Ints
    end: Ints
    assumed_unit: str
    form: FileTimes


def read_times(table: LogTable, parts: Parts, names: dict[Part, str], chosen: Chosen) -> Times:
    """Return the times of a table's operations.

    Beside a duration, a start or an end is enough. Times since 1970 count from the first one, others as they are.
    Raises HistoryError.
    """
    units = {
        part: unit_of(name, (*chosen.fields.get(part, ()), None)[0]) for part, name in names.items() if part in TIMES
    }
    one: Part = "start" if "start" in parts else "end"
    starts, count = parts[one], len(table)
    ends = parts["end"] if one == "start" and "end" in parts else empty_cells(count)
    if "end" in parts and is_packed(starts) != is_packed(ends) and one == "start":
        starts, ends = unpacked(starts), unpacked(ends)
    if not (known := filled(starts) & (starts.dtype != object or starts != "")).all():
        raise table.error(first(~known), f"an operation without its {one}; expected a time in {names.get(one)!r}")
    given = np.flatnonzero(_have_ends(ends))
    cells = np.concatenate([starts, ends[given]]) if len(given) else starts
    times = _numbers(table, cells, np.concatenate([np.arange(count), given]))
    samples = list(map(str, unpacked(cells[:: len(cells) // PEEKED + 1])))
    if (zero := (times[count:] == 0) & (times[given] > 0)).any():  # Go's zero
        given, times = given[~zero], np.concatenate([times[:count], times[count:][~zero]])
    unit, end_unit = units.get(one, 0), units.get("end", 0) if len(given) else 0
    if unit != end_unit and unit and end_unit:
        times = np.concatenate([times[:count].astype(object) * unit, times[count:].astype(object) * end_unit])
        unit = end_unit = 1
    _refuse_units(table, times, count)
    earliest, latest = times[[times.argmin(), times.argmax()]].tolist()
    certain = max(unit, end_unit) or (1 if _ISO.match(samples[0]) or _TIME_OF_DAY.match(samples[0]) else 0)
    factor = certain or likely_unit_ns(earliest, latest)
    if not (latest - earliest) * factor <= _LONGEST:
        raise table.error(0, f"times from {earliest} to {latest}; expected those of one run")
    began = earliest if earliest < 0 or earliest * factor > _YEAR_NS else 0
    passed = ((times - began) * factor).astype(np.int64)
    form = _form(samples, began, factor, named=bool(certain))
    if "duration" in parts and "duration" in names:
        if not certain and earliest < _EPOCH:
            raise table.error(0, f"{names[one]!r} names no unit; add {option(one, names[one])}:{_OPEN_UNIT}")
        took = _durations(table, parts["duration"], names["duration"], units["duration"])
        while form.unit_ns > 10**form.decimals and np.any(took[took >= 0] % (form.unit_ns // 10**form.decimals)):
            form = replace(form, decimals=form.decimals + 1)
        if one == "start":
            return Times(passed, np.where(took < 0, NEVER, passed + took), "", form)
        return Times(np.where(took < 0, passed.min() - took.max(), passed - took), passed, "", form)
    finished = np.full(count, NEVER)
    finished[given] = passed[count:]
    if (early := finished < passed[:count]).any():
        row = first(early)
        (start,), (end,) = unpacked(starts[[row]]), unpacked(ends[[row]])
        raise table.error(row, f"ends at {end}, before its start at {start}; expected a later time")
    return Times(passed[:count], finished, "" if certain else SHOWN_UNITS[factor], form)


def _have_ends(ends: Cells) -> Mask:
    """Return which cells are times, not a program's way to say that no answer came."""
    rows = filled(ends)
    if is_packed(ends):
        unclear = rows & ((ends < b"1971") | (ends >= b"2100"))
        rows[unclear] = [end not in _NO_END and not end.startswith(_NO_DATES) for end in unpacked(ends[unclear])]
        return rows
    unclear = rows.copy()
    if ends.dtype == object:
        with suppress(TypeError):  # only texts can be compared so; these are dates of our time, or ordinary numbers
            texts = ends[rows]
            unclear[rows] = (texts < "1971") | (texts >= "2100")
    rows[unclear] = ~among(ends[unclear], _NO_END)
    if rows.any() and _ISO.match(str(ends[first(rows)])):
        unclear &= rows
        rows[unclear] = [not str(end).startswith(_NO_DATES) for end in ends[unclear].tolist()]
    return rows


def _form(cells: Sequence[str], began: float, unit_ns: int, *, named: bool) -> FileTimes:
    """Return how the cells write their times. `began` is the time that became 0."""
    decimals = max((len(match[1]) for match in map(_FRACTION.search, cells) if match), default=0)
    if match := _ISO.match(cells[0]) or _ISO.match(f"{_SOME_DAY}{cells[0]}" if ":" in cells[0] else ""):
        offset = datetime.fromisoformat(f"{match[1]}{match[3] or 'Z'}".upper()).utcoffset() or timedelta()
        return FileTimes(int(began) + int(offset.total_seconds()) * 10**9, 10**9, "", min(decimals, 9), date=True)
    decimals = min(decimals, len(str(unit_ns)) - 1)
    return FileTimes(int(Fraction(began) * unit_ns), unit_ns, SHOWN_UNITS.get(unit_ns, "") if named else "", decimals)


def _durations(table: LogTable, column: Cells, name: str, unit: int) -> Ints:
    """Return durations in nanoseconds; -1 without an answer. Raises HistoryError if one has no unit."""
    codes, cells = numbered(only(column, _have_ends(column)))
    took: list[int] = []
    for code, cell in enumerate(cells):
        match = _DURATION.match(str(cell))
        if cell is None:
            took.append(-1)
        elif match is None or not (each := UNITS.get(match[2].lower()) if match[2] else unit):
            advice = f"add {option('duration', name)}:{_OPEN_UNIT}"
            raise table.error(first(codes == code), f"duration {cell!r} has no unit; {advice}")
        else:
            took.append(min(int(float(match[1].replace(",", ".")) * each), _LONGEST))
    return np.array(took, dtype=np.int64)[codes]


def likely_unit_ns(first: float, last: float) -> int:
    """Return the likely length of a unit that no name has. It only scales what a report shows."""
    if isinstance(first, float) or first > _EPOCH:
        return next((unit for unit in (10**9, 10**6, 10**3) if last * unit < 1 << 62), 1)
    return 10**6 if last < 10**6 else 1  # a run takes longer than a millisecond


def _refuse_units(table: LogTable, times: Numbers, starts: int) -> None:
    """Raise HistoryError if starts and ends are times since 1970 in different units."""
    if starts == len(times) or times.min() < _EPOCH:
        return
    one, other = times[:starts].max(), times[starts:].max()
    if not 0.01 < one / other < 100:
        raise table.error(0, f"starts up to {one}, ends up to {other}; expected one unit for both")


def _numbers(table: LogTable, cells: Cells, rows: Ints) -> Numbers:
    """Return the times in a column of any kind. Raises HistoryError."""
    if is_packed(cells):
        with suppress(ValueError):
            return usual_instants(cells, cells[0].decode())
        cells = unpacked(cells)
    return parse_times(table.error, cells.tolist(), rows) if cells.dtype == object else cells


def parse_times(error: Error, items: list[Any], rows: Ints) -> Numbers:
    """Return the times in cells. Raises HistoryError unless all have the same form."""
    kinds = set(map(type, items))
    if kinds <= {int, str}:
        with suppress(ValueError, OverflowError):
            return np.fromiter(items if kinds == {int} else map(int, items), dtype=np.int64, count=len(items))
    if kinds <= {int, float} and np.any((floats := np.array(items, dtype=float)) != np.floor(floats)):
        return floats
    cells: list[str] = items if kinds == {str} else list(map(str, items))
    if len(longest := max(cells, key=len)) > MAX_TIME_LENGTH:
        raise error(rows[cells.index(longest)], f"time {longest[:MAX_TIME_LENGTH]!r}…; {_EXPECTED}")
    if _ISO.match(cells[0]) and not _INTEGER.match(cells[0]):
        return _instants(error, cells, rows)
    if all(map(_TIME_OF_DAY.match, cells)):
        times = _instants(error, [f"{_SOME_DAY}{cell}" for cell in cells], rows)
        if times.max() - times.min() > _HALF_A_DAY_NS:
            raise error(0, f"times from {min(cells)} to {max(cells)} may pass midnight; expected them with dates")
        return times
    if all(map(_WHOLE.match, cells)) and not any(map(_THOUSANDS.match, cells)):  # as tables of floats write them: 10.0
        return cells_of(int(cell.replace(",", ".").partition(".")[0]) for cell in cells)
    plain = next(filter(_INTEGER.match, cells), None)
    if plain and all(_INTEGER.match(cell) or _THOUSANDS.match(cell) for cell in cells):
        problem = f"times like {plain} and {next(filter(_THOUSANDS.match, cells))}"
        raise error(0, f"{problem}: thousands or decimals? Expected numbers without separators")
    if all(map(_NUMBER.match, cells)):
        if shortened := next((cell for cell in cells if "E" in cell and lost_digits(cell)), None):
            raise error(
                rows[cells.index(shortened)], f"time {shortened}, shortened by a spreadsheet; expected all digits"
            )
        return np.array([float(cell.replace(",", ".")) for cell in cells])
    odd = next(at for at, cell in enumerate(cells) if not _NUMBER.match(cell))
    raise error(rows[odd], f"time {cells[odd]!r}; {_EXPECTED}")


def _instants(error: Error, cells: Sequence[str], rows: Ints) -> Numbers:
    """Return ISO 8601 times in nanoseconds since 1970. All must have a zone, or none."""
    with suppress(ValueError):
        return usual_instants(cells, cells[0])
    times: list[int] = []
    zoned: set[bool] = set()
    for row, cell in zip(rows.tolist(), cells, strict=True):
        instant, fraction, own_zone = match.groups() if (match := _ISO.match(cell)) else ("", None, None)
        zoned.add(own_zone is not None)
        try:
            moment = datetime.fromisoformat(f"{instant}{own_zone or 'Z'}".upper())
        except ValueError:
            moment = None
        if moment is None or len(zoned) > 1:
            raise error(row, f"time {cell!r}; {_EXPECTED}")
        times.append(int(moment.timestamp()) * 10**9 + int((fraction or "")[:9].ljust(9, "0")))
    return cells_of(times)
