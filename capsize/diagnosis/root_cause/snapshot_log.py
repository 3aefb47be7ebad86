"""Find in a server's own log when it installed a snapshot that it had received."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from datetime import UTC, datetime

INSTALLED = re.compile(r"\b(installed|applied) (\w+ ){0,2}snapshot|snapshot (\w+ )?installed", re.IGNORECASE)
DENIED = re.compile(r"\b(not|failed|cannot)\b", re.IGNORECASE)
TIME = re.compile(r"(\d{4})[-/](\d\d)[-/](\d\d)[T ](\d\d:\d\d:\d\d(?:[.,]\d+)?) ?(Z|[+-]\d\d:?\d\d)?")
ZONE_NS = 900 * 10**9
"""Time zones differ by multiples of this."""


def installations_ns(lines: Iterable[str], start_wall_ns: int, length_ns: int) -> Iterator[int]:
    """Yield the times of the run at which these lines report an installed snapshot.

    A time without a zone is taken to be in the zone that puts it into the run.

    >>> line = "1970-01-01T02:00:07.5 [INFO] raft: Installed remote snapshot"
    >>> list(installations_ns([line, "1970-01-01T00:00:08Z failed to install snapshot"], 5 * 10**9, 30 * 10**9))
    [2500000000]
    """
    for line in lines:
        if "napshot" not in line or not INSTALLED.search(line) or DENIED.search(line):
            continue
        if (written := TIME.search(line)) is None:
            continue
        try:
            time = datetime.fromisoformat("{}-{}-{}T{}{}".format(*written.groups(default="")))
        except ValueError:
            continue
        time_ns = round(time.replace(tzinfo=time.tzinfo or UTC).timestamp() * 1e6) * 1000 - start_wall_ns
        if time.tzinfo is None and length_ns < ZONE_NS:
            time_ns %= ZONE_NS
        if 0 <= time_ns <= length_ns:
            yield time_ns
