"""Count what a test reads: unlike its duration, that does not depend on the load of the machine."""

import psutil
import pytest


def bytes_read() -> int:
    """Return the bytes that this process has read so far, also from the page cache."""
    if not psutil.LINUX:
        pytest.skip("only Linux counts the bytes that a process reads")
    return int(psutil.Process().io_counters().read_chars)
