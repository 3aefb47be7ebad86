"""Switch Python's garbage collector off while many objects are created and kept: that saves much of the time."""

import gc
from collections.abc import Generator
from contextlib import contextmanager


@contextmanager
def uncollected(*, leaves_cycles: bool = False) -> Generator[None]:
    """Switch the search for garbage cycles off during the `with` block, or during a decorated function.

    With `leaves_cycles`, the new objects are searched once at the end. Otherwise their cycles may never be freed.
    """
    was_on = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if was_on:
            if leaves_cycles:
                gc.collect(0)
            if not gc.get_freeze_count():
                gc.freeze()
                gc.unfreeze()  # the new objects count as old ones, so that they are not searched at once
            gc.enable()
