"""Find in a server's own log when it installed a snapshot that it had received."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator

from capsize.trace.clocks.log_time import logged_at_ns

INSTALLED = re.compile(r"\b(installed|applied) (\w+ ){0,2}snapshot|snapshot (\w+ )?installed", re.IGNORECASE)
DENIED = re.compile(r"\b(not|failed|cannot)\b", re.IGNORECASE)


def installations_ns(lines: Iterable[str], start_wall_ns: int, length_ns: int) -> Iterator[int]:
    """Yield the times of the run at which these lines report an installed snapshot.

    >>> line = "1970-01-01T02:00:07.5 [INFO] raft: Installed remote snapshot"
    >>> list(installations_ns([line, "1970-01-01T00:00:08Z failed to install snapshot"], 5 * 10**9, 30 * 10**9))
    [2500000000]
    """
    for line in lines:
        if "napshot" not in line or not INSTALLED.search(line) or DENIED.search(line):
            continue
        if (time_ns := logged_at_ns(line, start_wall_ns, length_ns)) is not None:
            yield time_ns
