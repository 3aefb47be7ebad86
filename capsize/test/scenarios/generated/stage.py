"""What the parts of a generated scenario share while it is played once."""

from concurrent.futures import Future
from dataclasses import dataclass, field
from typing import Any

from capsize.cluster.node import Node
from capsize.nemesis.parts import Combination
from capsize.test.scenarios.objects import Objects
from capsize.test.scenarios.session import Session


@dataclass
class Stage:
    """`node` goes away, and `objects` change meanwhile."""

    session: Session
    parts: Combination
    node: Node
    objects: Objects
    was_leader: bool
    is_tail_longer: bool = False
    """Whether an old leader gets more commands than its successor."""
    via: Node | None = None
    """The node that gets the commands meanwhile; None for the leader."""
    leaving: Node | None = None
    """The voter whose removal the node has begun."""
    tail: Objects | None = None
    """The objects of the commands that waited at the node when it went away as the leader."""
    commands: list[Future[Any]] = field(default_factory=list[Future[Any]])
    """The answers to these commands."""
    has_refused: bool = False
    """Whether the node woke up, and refused all of them."""
    queries: list[Future[Any]] = field(default_factory=list[Future[Any]])
    """The requests that the node got after the changes, and before its return."""

    @property
    def changed(self) -> Objects:
        """The objects that change meanwhile. Two of an old leader's commands are the only ones for their objects."""
        objects = self.objects[2:] if self.was_leader else self.objects
        return objects[:1] if self.parts.size == "one" else objects[:2] if self.is_tail_longer else objects

    def leader(self) -> Node:
        """Return the leader. A node that only lags may still be that."""
        is_present = self.parts.away in ("slow-sync", "slow-apply")
        return self.session.leader(without=() if is_present else self.node)
