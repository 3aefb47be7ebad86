"""What a workload declares about the answers to one of its queries."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class QueryRule:
    """How the answers to one query are compared."""

    local: bool = False
    """Whether a node answers from its own state, which may lag."""
    ignore: tuple[str, ...] = ()
    """Fields that are not compared, at any depth: "ttl", "header.term", "jobs.*.age"."""
    ordered: bool = False
    """Whether the order of its lists is part of the state."""
    modelled: bool = False
    """Whether a model checks its answers during the load."""
