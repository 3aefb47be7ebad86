"""The time of the run at which a server wrote a line of its own log."""

from __future__ import annotations

import re
from datetime import UTC, datetime

TIME = re.compile(r"(\d{4})[-/](\d\d)[-/](\d\d)[T ](\d\d:\d\d:\d\d(?:[.,]\d+)?) ?(Z|[+-]\d\d:?\d\d)?")
ZONE_NS = 900 * 10**9
"""Time zones differ by multiples of this."""


def logged_at_ns(line: str, start_wall_ns: int, length_ns: int) -> int | None:
    """Return the first date and time in the line as a time of the run; None if it has none within the run.

    A time without a zone is taken to be in the zone that puts it into the run.

    >>> logged_at_ns("[7] 1970/01/01 02:00:07.5 [INF] ready", 5 * 10**9, 30 * 10**9)
    2500000000
    """
    if (written := TIME.search(line)) is None:
        return None
    try:
        time = datetime.fromisoformat("{}-{}-{}T{}{}".format(*written.groups(default="")))
    except ValueError:
        return None
    time_ns = round(time.replace(tzinfo=time.tzinfo or UTC).timestamp() * 1e6) * 1000 - start_wall_ns
    if time.tzinfo is None and length_ns < ZONE_NS:
        time_ns %= ZONE_NS
    return time_ns if 0 <= time_ns <= length_ns else None
