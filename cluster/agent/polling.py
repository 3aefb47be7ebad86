"""Poll a condition until it holds or a timeout expires."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator


def attempts(within_s: float, every_s: float = 0.05) -> Iterator[None]:
    """Yield once for each attempt: at once, and then after pauses of `every_s`, until one ends after `within_s`."""
    deadline = time.monotonic() + within_s
    yield
    while time.monotonic() < deadline:
        time.sleep(every_s)
        yield


def wait_until(holds: Callable[[], object], within_s: float, every_s: float = 0.05) -> bool:
    """Wait until `holds` returns something true, at most `within_s`; return whether it did."""
    return any(holds() for _ in attempts(within_s, every_s))
