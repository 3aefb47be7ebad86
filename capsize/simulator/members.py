"""A configuration of members, as a core reports it or the operator wants it."""

from collections.abc import Sequence, Set
from dataclasses import dataclass
from typing import Any

from capsize.errors import AdapterError

MEMBERS_CHANGED = "members_changed"
"""The failpoint at which a running node reports another configuration."""


@dataclass(frozen=True, slots=True)
class Configuration:
    """The numbers of the members."""

    voters: frozenset[int]
    learners: frozenset[int] = frozenset()
    outgoing: frozenset[int] = frozenset()
    """The old voters, if it is joint."""

    def has_majority(self, nodes: Set[int]) -> bool:
        """Return whether these nodes are a majority of the voters, and of the old voters if it is joint."""
        voters, outgoing = self.voters, self.outgoing
        return 2 * len(voters & nodes) > len(voters) and (not outgoing or 2 * len(outgoing & nodes) > len(outgoing))

    def to_json(self) -> dict[str, list[str]]:
        """Return the names of the nodes in each part that has some."""
        parts = {"voters": self.voters, "learners": self.learners, "outgoing": self.outgoing}
        return {part: [f"n{number}" for number in sorted(numbers)] for part, numbers in parts.items() if numbers}


def parse_configuration(step: Sequence[Any]) -> Configuration:
    """Return the configuration in ["members", voters, learners, outgoing]. Raises AdapterError."""
    parts: list[Any] = [[] if part is None else part for part in step[1:]]  # Go encodes an empty slice as null
    if len(parts) != 3 or not all(isinstance(part, list) and all(type(n) is int for n in part) for part in parts):
        raise AdapterError(f'expected ["members", voters, learners, outgoing] with lists of numbers; got {step!r:.200}')
    return Configuration(*map(frozenset, parts))
