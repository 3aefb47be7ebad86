"""Quirks of clusters in which some voters are better candidates than others."""

from __future__ import annotations

from typing import Any

from ..core import Core
from ..messages import AppendEntries, PreVote, PreVoteReply
from ..server import FOLLOWER, MS
from . import quirk


@quirk(
    "elections.priority",
    "the first voter has a higher priority: after 10 s as a follower it replaces a healthy leader",
    settings={"pre_vote": True, "protect_leader": False, "lease_reads": False},
    slowdown=5,
    min_nodes=3,
)
class PriorityTakeover(Core):
    """After MongoDB's member priorities (manual, "Adjust Priority for a Self-Managed Replica Set Member").

    The takeover is an ordinary election. A pre-vote comes first, so a node that cannot win disturbs no leader.
    """

    TAKEOVER_NS = 10_000 * MS
    RETRY_NS = 1_000 * MS

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.takeover_ns: int | None = None
        self.supporters: set[str] = set()
        """The voters that agreed to the takeover; empty if this node attempts none."""
        self.is_preferred_asking = False

    def preferred(self) -> str | None:
        """Return the voter with the higher priority."""
        return min(self.configuration.voters, default=None)

    def term_entered(self) -> None:
        super().term_entered()
        self.takeover_ns = None
        self.supporters = set()

    def on_append_entries(self, message: AppendEntries) -> None:
        super().on_append_entries(message)
        if self.role != FOLLOWER or message.term != self.term or self.name != self.preferred():
            return
        if self.takeover_ns is None:
            self.takeover_ns = self.now_ns + self.TAKEOVER_NS
        elif self.now_ns >= self.takeover_ns and self.verified_index >= message.commit and self.may_campaign():
            self.takeover_ns = self.now_ns + self.RETRY_NS
            self.supporters = {self.name}
            last = self.log.last
            for peer in self.other_voters():
                self.send(PreVote(self.new_id(), self.name, peer, self.term + 1, last.index, last.term))

    def on_pre_vote(self, message: PreVote) -> None:
        self.is_preferred_asking = message.frm == self.preferred() != self.leader
        super().on_pre_vote(message)
        self.is_preferred_asking = False

    def leader_was_heard(self) -> bool:
        return not self.is_preferred_asking and super().leader_was_heard()

    def on_pre_vote_reply(self, message: PreVoteReply) -> None:
        super().on_pre_vote_reply(message)
        if self.role == FOLLOWER and self.supporters and message.granted and message.term == self.term + 1:
            self.supporters.add(message.frm)
            if self.is_quorum(self.supporters) and self.may_campaign():
                self.start_election()


@quirk("elections.step_down_wait", "a leader that steps down by itself starts no election for 10 s", slowdown=10)
class StepDownWait(Core):
    """After Apache Ratis' `raft.server.leaderelection.leader.step-down.wait-time`. The node still votes.

    If it has the longest log of a bare majority, the cluster has no leader until the wait is over.
    """

    WAIT_NS = 10_000 * MS
    eligible_ns: int | None = None

    def resign(self, why: str) -> None:
        self.eligible_ns = self.now_ns + self.WAIT_NS
        super().resign(why)

    def may_campaign(self) -> bool:
        return (self.eligible_ns is None or self.now_ns >= self.eligible_ns) and super().may_campaign()


@quirk(
    "elections.never_stands",
    "n3 votes, but starts no election while there is another voter",
    real_only="the simulator expects a leader from every majority",
)
class NeverStands(Core):
    """Like a node with the election priority 0 in SOFAJRaft.

    If it alone has the longest log of a bare majority, the cluster has no leader until another voter returns.
    """

    def may_campaign(self) -> bool:
        return (self.name != "n3" or not self.other_voters()) and super().may_campaign()
