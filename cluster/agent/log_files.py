"""Finds the log files that a server wrote, wherever it put them. After a failed start, only they may have the cause."""
# ruff: noqa: PTH100, PTH118, PTH123 (paths are strings here)

from __future__ import annotations

import contextlib
import os
import re
import stat
import time
from collections import deque
from collections.abc import Iterable, Iterator

LOG_PATH = re.compile(
    r"/logs?/([^/]+/)?[^/]+$|[/._-](log|logfile|out|err|stdout|stderr|errors?|fatal)([._-][^/]*)?$", re.IGNORECASE
)
NOT_SEARCHED = ("/proc", "/sys", "/dev")
FOUND_SUFFIX = ".found.log"
"""Ends the names of the copies that capsize keeps in the log directory."""
SEARCH_S = 15.0
MAX_FILES = 5
END_BYTES = 1 << 16


def files_below(folders: Iterable[str]) -> Iterator[str]:
    """Yield the files below each of these folders in turn, for at most `SEARCH_S`.

    Shallow files come first: an image has tens of thousands of deep ones, and logs are seldom among them.
    """
    deadline, searched = time.monotonic() + SEARCH_S, {*NOT_SEARCHED}
    for top in folders:
        waiting = deque([top])
        while waiting and time.monotonic() < deadline:
            folder = waiting.popleft()
            if folder in searched:
                continue
            searched.add(folder)
            with contextlib.suppress(OSError), os.scandir(folder) as entries:
                for entry in entries:
                    if entry.is_dir(follow_symlinks=False):
                        waiting.append(entry.path)
                    else:
                        yield entry.path


def paths_named_in(words: Iterable[str], cwd: str) -> list[str]:
    """Return everything in these arguments that may be a path.

    >>> paths_named_in(["server 2>/tmp/err"], "/srv")
    ['/srv/server', '/srv/2', '/tmp/err']
    """
    return [os.path.abspath(os.path.join(cwd, part)) for word in words for part in re.findall(r"[\w./+@-]+", word)]


def read_new_logs(paths: Iterable[str], since_s: float) -> dict[str, str]:
    """Return the ends of the text files that are named like logs and changed after `since_s`, the newest first."""
    changed: dict[str, os.stat_result] = {}
    for path in filter(LOG_PATH.search, paths):
        with contextlib.suppress(OSError):
            status = os.lstat(path)
            if stat.S_ISREG(status.st_mode) and status.st_mtime >= since_s:
                changed[path] = status
    logs: dict[str, str] = {}
    for path in sorted(changed, key=lambda path: -changed[path].st_mtime):
        with contextlib.suppress(OSError), open(path, "rb") as file:
            file.seek(max(0, changed[path].st_size - END_BYTES))
            end = file.read(END_BYTES)
            if end.strip() and b"\0" not in end:
                logs[path] = end.decode(errors="replace")
        if len(logs) == MAX_FILES:
            break
    return logs
