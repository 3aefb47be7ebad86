"""Moved to `raft.persistence.failpoints`."""

from ..persistence.failpoints import PLACES, Failpoints

__all__ = ["PLACES", "Failpoints"]
