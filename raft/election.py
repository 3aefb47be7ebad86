"""Leader election: pre-vote, candidates, voters, and leaders that step down (§5.2, §5.4.1; thesis §9.6, §6.2)."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from .log import NOOP, Entry, Position
from .membership import Membership
from .messages import PreVote, PreVoteReply, RequestVote, TimeoutNow, VoteReply
from .server import CANDIDATE, FOLLOWER, LEADER, MS, PRE_CANDIDATE


class Election(Membership):
    """Starts elections and votes in them."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.votes: set[str] = set()

    # -- campaigning -----------------------------------------------------------------------------------------
    def election_timed_out(self) -> None:
        """Start an election, because no leader was heard within the timeout (§5.2)."""
        self.reset_election_timer()
        if self.may_campaign():
            if self.settings.pre_vote:
                self.start_pre_vote()
            else:
                self.start_election()

    def may_campaign(self) -> bool:
        """Return whether this server may start an election: only voters do, and only while their disk accepts writes.

        A leader that removed itself may be the only server with that entry, and then no other server can win. So it
        may start elections until the entry is committed (thesis §4.2.2).
        """
        voters = self.configuration.voters
        if self.change_under_way():
            voters += self.configurations.at(self.configurations.index - 1).voters
        return self.name in voters and self.takes_part() and not self.disk_stalled()

    def takes_part(self) -> bool:
        """Return whether this server votes. A wiped server that rejoins must first receive the entry of its removal."""
        return self.log.last_index >= self.settings.votes_from

    def start_pre_vote(self) -> None:
        """Ask the other voters whether they would vote for this server, without a new term (thesis §9.6)."""
        self.role = PRE_CANDIDATE
        self.leader = None
        self.votes = {self.name}
        self.trace("become_candidate", x={"pre": True})
        last = self.log.last
        for peer in self.other_voters():
            self.send(PreVote(self.new_id(), self.name, peer, self.term + 1, last.index, last.term))
        self.check_pre_votes()

    def other_voters(self) -> list[str]:
        return [name for name in self.configuration.voters if name != self.name]

    def check_pre_votes(self) -> None:
        if self.role == PRE_CANDIDATE and self.is_quorum(self.votes):
            self.start_election()

    def start_election(self, *, transfer: bool = False) -> None:
        """Increment the term and vote for itself; once that is durable, request votes (§5.2)."""
        self.role = CANDIDATE
        self.votes = set()
        self.set_term(self.term + 1, self.vote_as_candidate())
        self.reset_election_timer()
        self.trace("become_candidate")
        self.after_meta(lambda: self.ask_for_votes(transfer))

    def vote_as_candidate(self) -> str | None:
        """Return the vote of a candidate in its new term: itself."""
        return self.name

    def ask_for_votes(self, transfer: bool) -> None:
        """Send RequestVote, and count the own vote, which is durable now."""
        if self.role != CANDIDATE:
            return
        last = self.log.last
        self.trace("vote_granted", x={"to": self.name, "last": list(last)})
        for peer in self.other_voters():
            self.send(RequestVote(*self.header(peer), last.index, last.term, transfer))
        self.count_vote(self.name)

    def count_vote(self, voter: str) -> None:
        """Count a vote. Repeated replies of a voter count once."""
        self.votes.add(voter)
        if self.role == CANDIDATE and self.won():
            self.become_leader()

    def won(self) -> bool:
        return self.is_quorum(self.votes)

    def become_leader(self) -> None:
        """Send heartbeats, and append a no-op, so that entries of earlier terms can be committed (§5.4.2, §8)."""
        self.role = LEADER
        self.leader = self.name
        self.trace("become_leader")
        self.start_leading()
        self.broadcast_heartbeat()
        self.open_term()
        self.advance_commit()

    def open_term(self) -> None:
        """Append the no-op of a new leader (thesis §6.4 step 1)."""
        self.append_to_log([Entry(self.log.last_index + 1, self.term, NOOP)])

    # -- voting ----------------------------------------------------------------------------------------------
    def candidate_is_up_to_date(self, index: int, term: int) -> bool:
        """Return whether a candidate's log is at least as up-to-date as this one (§5.4.1)."""
        return Position(index, term).at_least_as_up_to_date_as(self.log.last)

    def has_vote_for(self, candidate: str) -> bool:
        """Return whether `candidate` may get this term's vote: each server votes for one candidate in a term (§5.2)."""
        return self.vote in (None, candidate)

    def on_request_vote(self, message: RequestVote) -> None:
        protected = self.settings.protect_leader and not message.transfer and self.leader_was_heard()
        if protected and (message.term > self.term or (message.term == self.term and self.vote is None)):
            return  # a candidate must not disturb a working leader (thesis §4.2.3)
        if not self.takes_part():
            return
        self.observe_term(message.term)
        granted = (
            message.term == self.term
            and self.role == FOLLOWER
            and self.has_vote_for(message.frm)
            and self.candidate_is_up_to_date(message.last_index, message.last_term)
        )
        if granted:
            self.grant(message)
        self.reply_vote(message, granted)

    def grant(self, message: RequestVote) -> None:
        """Vote for the candidate in this term, and make the vote durable."""
        self.reset_election_timer()
        self.trace(
            "vote_granted",
            x={"to": message.frm, "last": [message.last_index, message.last_term], "own": list(self.log.last)},
        )
        if self.vote != message.frm:
            self.vote = message.frm
            self.persist_meta()

    def reply_vote(self, message: RequestVote, granted: bool) -> None:
        """Reply to a candidate."""
        self.after_vote(lambda: self.send(VoteReply(*self.header(message.frm), granted)))

    def after_vote(self, action: Callable[[], None]) -> None:
        """Run `action` once the vote is durable: a server updates its storage before it replies (Figure 2)."""
        self.after_meta(action)

    def on_vote_reply(self, message: VoteReply) -> None:
        self.observe_reply_term(message.term)
        if self.vote_counts(message) and message.granted:
            self.count_vote(message.frm)

    def vote_counts(self, message: VoteReply) -> bool:
        """Return whether a vote is from the current term (§5.2)."""
        return self.role == CANDIDATE and message.term == self.term

    def on_pre_vote(self, message: PreVote) -> None:
        """Grant a pre-vote if this server hears no leader either, and the log is up-to-date (thesis §9.6)."""
        granted = (
            message.term > self.term
            and self.takes_part()
            and not self.leader_was_heard()
            and self.candidate_is_up_to_date(message.last_index, message.last_term)
        )
        term = message.term if granted else self.term

        def reply() -> None:
            self.send(PreVoteReply(self.new_id(), self.name, message.frm, term, granted))

        if granted:
            reply()  # a pre-vote is no promise, so nothing must be durable
        else:
            self.after_meta(reply)

    def on_pre_vote_reply(self, message: PreVoteReply) -> None:
        if not message.granted:
            self.observe_reply_term(message.term)
        elif self.role == PRE_CANDIDATE and message.term == self.term + 1:
            self.votes.add(message.frm)
            self.check_pre_votes()

    def on_timeout_now(self, message: TimeoutNow) -> None:
        """Start an election at once, without pre-vote: the leader transfers its leadership (thesis §3.10)."""
        self.observe_term(message.term)
        if message.term == self.term and self.role != LEADER and self.may_campaign():
            self.start_election(transfer=True)

    # -- stepping down ---------------------------------------------------------------------------------------
    def hears_majority(self) -> bool:
        """Return whether a majority replied within the upper election timeout (thesis §6.2)."""
        since = self.now_ns - self.settings.election_timeout_ms[1] * MS
        heard = {name for name, progress in self.progress.items() if progress.heard_ns >= since}
        return self.is_quorum(heard | {self.name})

    def heartbeat_due(self) -> None:
        """Send heartbeats, or step down if this leader cannot do its work."""
        if self.settings.check_quorum and not self.hears_majority():
            self.resign("no majority answers")
        elif self.disk_stalled():
            self.resign("the disk stalls")
        elif self.uses_lease() and self.own_term_committed():
            self.next_round()
            self.check_round()
        else:
            self.broadcast_heartbeat()

    def resign(self, why: str) -> None:
        """Step down within the term. If another voter is ready, ask it to start an election."""
        successor = self.successor()
        if successor is not None:
            self.send(TimeoutNow(*self.header(successor)))
        self.become_follower()
        self.trace("become_follower", x={"leader": None, "why": why})

    def successor(self) -> str | None:
        """Return the voter with the longest log of those that replied recently, or None."""
        since = self.now_ns - self.settings.election_timeout_ms[0] * MS
        fit = [
            (progress.match_index, name)
            for name, progress in self.progress.items()
            if progress.heard_ns >= since and name in self.configuration.voters
        ]
        return max(fit)[1] if fit else None
