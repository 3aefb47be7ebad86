"""The time of the run at which a server wrote a line of its own log.

Only the time of day is read, because the usual formats differ in little but their dates: ISO 8601, Go, glog, Redis,
syslog, and none at all. Seconds since 1970 are read too, as zap and pino write them.
"""

import re
from typing import NamedTuple

SECOND_NS = 10**9
DAY_NS = 86_400 * SECOND_NS
ZONE_NS = 900 * SECOND_NS
"""Time zones differ by multiples of this."""
TIME_WITHIN = 160
"""A line has its time within this many characters."""
TIME = re.compile(
    r"(?:(?<=\d{4}:)|(?<![\d:]))(?P<hour>[01]\d|2[0-3]):(?P<minute>[0-5]\d):(?P<second>[0-5]\d)"
    r"(?:[.,](?P<fraction>\d{1,9}))?(?![\d:]\d)"
    r"""|(?:^\[?|\b(?:ts|time|timestamp)"?[=:] ?)(?P<epoch>[12]\d{9})(?:\.?(?P<epoch_fraction>\d{1,9}))?(?![\de])"""
)


class WrittenTime(NamedTuple):
    """A time of day in the log's zone. The true time is less than `step_ns` later."""

    of_day_ns: int
    step_ns: int


def written_time(line: str) -> WrittenTime | None:
    """Return the first time in the line; None if it has none.

    >>> written_time("3617:M 27 Dec 2026 00:00:02.116 * Ready")
    WrittenTime(of_day_ns=2116000000, step_ns=1000000)
    """
    match = TIME.search(line, 0, TIME_WITHIN)
    if match is None:
        return None
    if match["epoch"]:
        whole = int(match["epoch"])
    else:
        whole = 3600 * int(match["hour"]) + 60 * int(match["minute"]) + int(match["second"])
    fraction = match["fraction"] or match["epoch_fraction"] or ""
    return WrittenTime((whole * SECOND_NS + int(fraction.ljust(9, "0"))) % DAY_NS, 10 ** (9 - len(fraction)))


def nearest(time_ns: int, near_ns: int, period_ns: int) -> int:
    """Return the time that is nearest to `near_ns` and differs from `time_ns` by whole periods."""
    return near_ns + (time_ns - near_ns + period_ns // 2) % period_ns - period_ns // 2


def logged_at_ns(line: str, start_wall_ns: int, length_ns: int) -> int | None:
    """Return the first time in the line as a time of the run; None if it has none within the run.

    The line is taken to be in the zone that puts it into the run. In a long run several do, and it is taken as UTC.

    >>> logged_at_ns("[7] 1970/01/01 02:00:07.5 [INF] ready", 5 * 10**9, 30 * 10**9)
    2500000000
    """
    written = written_time(line)
    if written is None:
        return None
    time_ns = (written.of_day_ns - start_wall_ns) % (ZONE_NS if length_ns < ZONE_NS else DAY_NS)
    return time_ns if time_ns <= length_ns < DAY_NS else None
