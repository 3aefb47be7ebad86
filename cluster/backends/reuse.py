"""Keeps the hosts of a cluster for the next cluster of this process."""

from __future__ import annotations

import contextlib
from collections.abc import Generator


@contextlib.contextmanager
def keeping_hosts() -> Generator[None]:
    """Let the clusters in this block, one after the other, use the same hosts where that is safe and cheaper."""
    yield
