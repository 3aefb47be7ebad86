"""Read many dates of the usual form at once: `2026-01-31T10:00:00.5`, all in one zone.

The times are computed from the digits. numpy's own parser is slower, and crashes on a wrong date in a long array.
"""

import re
from collections.abc import Sequence
from datetime import date, datetime, timedelta

import numpy as np

from capsize.history.formats.table.cells import Cells, Ints

BLOCK = 4096
"""The number of dates that are read at once; their text stays in the processor's cache."""
_ZONE = re.compile(r"\s?(?:Z|[+-]\d\d:?\d\d)$|$")
_DIGITS_AS_ZEROS = bytes.maketrans(b"123456789", b"0" * 9)
_FORM = rb"0000-00-00[T ]00:00:00(?:\.0{1,9})?"
_YEARS = range(1900, 2200)
"""Their nanoseconds fit into 64 bits."""


def usual_instants(cells: Sequence[str] | Cells, example: str) -> Ints:
    """Return the nanoseconds since 1970 of dates in the zone of the `example`. Raises ValueError for other forms."""
    zone = match[0] if (match := _ZONE.search(example)) else ""
    offset = datetime.fromisoformat(f"2000-01-01T00:00{zone.strip()}").utcoffset() or timedelta()
    local = [local_times(cells[at : at + BLOCK], zone) for at in range(0, len(cells), BLOCK)]
    return np.concatenate(local) - int(offset.total_seconds()) * 10**9


def local_times(cells: Sequence[str] | Cells, zone: str) -> Ints:
    """Return the nanoseconds of the times before `zone`. Raises ValueError for other forms and for wrong dates."""
    digits = _digits(np.asarray(cells, dtype="S"), zone.encode("ascii"))

    def number(begin: int, length: int) -> Ints:
        total = np.zeros(len(digits), dtype=np.int64)
        for at in range(begin, begin + length):
            total *= 10
            if at < digits.shape[1]:
                total += digits[:, at]
        return total

    hours, minutes, seconds = number(11, 2), number(14, 2), number(17, 2)
    if hours.max() > 23 or minutes.max() > 59 or seconds.max() > 59:
        raise ValueError("no time of day")
    dates, which = np.unique(number(0, 4) * 10_000 + number(5, 2) * 100 + number(8, 2), return_inverse=True)
    days = np.array([_days(each) for each in dates.tolist()], dtype=np.int64)[which]
    times: Ints = (((days * 24 + hours) * 60 + minutes) * 60 + seconds) * 10**9 + number(20, 9)
    return times


def _digits(packed: Cells, zone: bytes) -> Cells:
    """Return the digits of each date as a row, with zeros behind its end. Raises ValueError for other forms."""
    data = packed.tobytes()
    masked = data.translate(_DIGITS_AS_ZEROS)
    is_even = masked == masked[: packed.itemsize] * len(packed)
    forms = set(np.frombuffer(masked, dtype=packed.dtype)[: 1 if is_even else None].tolist())
    usual = re.compile(_FORM + re.escape(zone.translate(_DIGITS_AS_ZEROS)))
    if not all(map(usual.fullmatch, forms)) or (zone and data.count(zone) != len(packed)):
        raise ValueError("another form or zone")
    signs = np.frombuffer(data.replace(zone, bytes(len(zone))) if zone else data, dtype=np.uint8)
    return (signs & 0x0F).reshape(len(packed), packed.itemsize)


def _days(digits: int) -> int:
    """Return the days since 1970 of a date like 20260131. Raises ValueError if there is no such day."""
    day = date(digits // 10_000, digits // 100 % 100, digits % 100)
    if day.year not in _YEARS:
        raise ValueError("no time that fits into 64 bits")
    return (day - date(1970, 1, 1)).days
