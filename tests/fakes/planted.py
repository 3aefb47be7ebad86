"""Plants a bug of a test's own in the reference Raft, for as long as the test needs it."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from capsize.raft.mutants import MUTANTS, Mutant, catalogue
from capsize.simulator.drivers.reference import classes_with


@contextmanager
def planted(override: type[Any]) -> Iterator[str]:
    """Yield the name under which simulated nodes have the class."""
    catalogue()  # loads all others
    name = f"test.{override.__name__}"
    MUTANTS[name] = Mutant(name, str(override.__doc__), (), override)
    try:
        yield name
    finally:
        del MUTANTS[name]
        classes_with.cache_clear()
