"""Quirks of clusters in which not every node has a vote."""

from __future__ import annotations

from typing import Any

from ..configuration import Configuration
from ..core import Core
from ..log import CONFIGURATION, Entry
from ..server import LEADER, MS
from . import quirk

VOTERS = 3
SILENT_MS = 2_000
"""A voter that does not answer for this long loses its vote in `members.moving_votes`."""


@quirk("members.learners", "only the first three nodes are voters; the others are learners", min_nodes=5)
class Learners(Core):
    def __init__(self, name: str, initial: Configuration, *args: Any, **kwargs: Any) -> None:
        members = initial.members
        super().__init__(name, Configuration(members[:VOTERS], members[VOTERS:]), *args, **kwargs)


@quirk(
    "members.moving_votes",
    "three nodes are voters; the leader gives the vote of one that is silent for 2 s to a learner",
    declares={"moves_votes": True},
    without=("add_member", "remove_member"),
    slowdown=3,
    min_nodes=5,
)
class MovingVotes(Learners):
    def heartbeat_due(self) -> None:
        super().heartbeat_due()
        if self.role != LEADER or self.why_not_append() or self.why_not_change():
            return
        wanted = self.next_configuration()
        if wanted is not None:
            self.append_to_log([Entry(self.log.last_index + 1, self.term, CONFIGURATION, wanted.to_json())])

    def next_configuration(self) -> Configuration | None:
        """Return the next step of a move, if one is due: first promote a learner, then demote the quietest voter."""
        voters, learners = self.configuration
        quietest = min(self.other_voters(), key=lambda name: self.progress[name].heard_ns, default=None)
        if quietest is None:
            return None
        if len(voters) > VOTERS:
            return Configuration(tuple(name for name in voters if name != quietest), (*learners, quietest))
        ready = [name for name in learners if not self.is_silent(name) and self.has_caught_up(name)]
        if ready and self.is_silent(quietest):
            return self.changed("add_voter", ready[0])
        return None

    def is_silent(self, peer: str) -> bool:
        return self.now_ns - self.progress[peer].heard_ns >= SILENT_MS * MS
