"""Moved to `raft.trace`."""

from ..trace import Tracer, seen_of, shown_entry, state_of

__all__ = ["Tracer", "seen_of", "shown_entry", "state_of"]
