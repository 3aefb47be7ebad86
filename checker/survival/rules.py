"""What a class declares about the answers to one of its queries, and why else a field may be left out."""

from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Any

from capsize.checker.spec.answers import without_ignored


class Why(StrEnum):
    """Why a difference does not count."""

    DECLARED = "declared"
    BY_ITSELF = "changes by itself"
    PER_NODE = "each node has its own"
    SERVER = "describes the server"
    ORDER = "has no fixed order"
    RELEASE = "differs between the releases"


@dataclass(frozen=True, slots=True)
class QueryRule:
    """How the answers to one query are checked."""

    local: bool = False
    """Whether a node answers from its own state, which may lag."""
    has_body: bool = False
    """Whether the model judges the answers."""
    ignore: tuple[str, ...] = ()
    """Fields that are not compared, at any depth: "ttl", "header.term", "jobs.*.age"."""
    compare: tuple[str, ...] = ()
    """Fields that only commands may change, written like those of `ignore`."""
    ordered: bool | None = None
    """Whether the order of its lists is part of the state; None if the class does not say."""

    @property
    def is_checked_under_load(self) -> bool:
        """Whether the model judges every answer, and not only the settled ones."""
        return self.has_body and not self.local

    def compares(self, path: Sequence[str | int]) -> bool:
        """Return whether `compare` names the place at `path`, or a field around it."""
        skeleton: Any = None
        for step in reversed(path):
            skeleton = {step: skeleton} if isinstance(step, str) else [skeleton]
        return "*" in self.compare or without_ignored(skeleton, self.compare) != skeleton
