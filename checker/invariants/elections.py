"""I1, I2, I5, I21, I22, I23: one leader per term, elected by a majority of votes for an up-to-date log.

I21 to I23 are not in the catalogues' twenty invariants. They check the causes of I1 and of lost liveness directly.
"""

from typing import Any

from capsize.checker.invariants.invariant import Invariant, by_node, fresh
from capsize.trace.causality import VOTE_SHOWN
from capsize.trace.events import TraceEvent
from capsize.trace.replica import Replica

TELLS_TERM = frozenset({"AE", "AER", "IS", "ISR", "RVR", "PVR", "TN"})


class ElectionSafety(Invariant):
    """I1: a term has at most one leader, over the whole run and not only at one moment."""

    id = "I1"
    name = "two-leaders-in-a-term"
    title = "Election Safety"
    source = "Raft paper §5.2, Figure 3"
    needs = "become_leader events"
    leaders: dict[int, TraceEvent] = fresh(dict)
    restarted_in: dict[str, int] = by_node()
    """By node, its term after its last restart."""

    def on_recover(self, event: TraceEvent, replica: Replica) -> None:
        self.restarted_in[event.node] = event.state.term

    def on_become_leader(self, event: TraceEvent, replica: Replica) -> None:
        term = event.state.term
        first = self.leaders.setdefault(term, event)
        self.checks += 1
        if first.node != event.node:
            self.report(
                f"{event.node} became leader of term {term}, which {first.node} already led",
                first,
                event,
                kind="led-a-taken-term",
            )
        elif first is not event and first.inc != event.inc:
            forgot_term = self.restarted_in.get(event.node, term) < term
            self.report(
                f"{event.node} became leader of term {term} again after a restart",
                first,
                event,
                kind="led-a-forgotten-term" if forgot_term else "led-a-term-twice",
            )


class VoteOnce(Invariant):
    """I2: a server votes for at most one candidate per term, itself included, also across restarts.

    Some systems, such as CCF, let a candidate step down and vote again in the same term. Skip this invariant for them.
    """

    id = "I2"
    name = "voted-twice"
    title = "one vote per term"
    source = "Raft paper §5.2"
    needs = "vote_granted or become_candidate events, or sent vote replies"
    sends = frozenset({"RV", "RVR"})
    votes: dict[str, dict[int, tuple[str, TraceEvent]]] = by_node()
    """By node and term."""
    unsent: dict[str, list[tuple[int, str]]] = by_node()
    """By node, its votes (term, candidate) since it last sent one."""

    def _vote(self, event: TraceEvent, term: int, candidate: str, *, sent: bool = False) -> None:
        first, when = self.votes.setdefault(event.node, {}).setdefault(term, (candidate, event))
        if sent:
            self.unsent.pop(event.node, None)
        elif when is event:
            self.unsent.setdefault(event.node, []).append((term, candidate))
        self.checks += 1
        if first != candidate:
            self.report(
                f"{event.node} voted for {candidate} in term {term} after it had voted for {first} in the same term",
                when,
                event,
                kind="voted-twice",
            )

    def on_vote_granted(self, event: TraceEvent, replica: Replica) -> None:
        candidate = event.x.get("to", event.state.vote)
        if candidate is not None:
            self._vote(event, event.state.term, candidate)

    def on_become_candidate(self, event: TraceEvent, replica: Replica) -> None:
        if event.state.vote is not None and not event.x.get("pre"):
            self._vote(event, event.state.term, event.node)

    def on_send(self, event: TraceEvent, replica: Replica) -> None:
        kind = event.msg.get("type")
        if kind == "RVR" and event.msg.get("granted"):
            self._vote(event, event.msg["term"], event.msg["to"], sent=True)
        elif kind == "RV":
            self._vote(event, event.msg["term"], event.node, sent=True)

    def on_recover(self, event: TraceEvent, replica: Replica) -> None:
        """Forget votes that were neither sent nor stored: the node may lose them."""
        for term, candidate in self.unsent.pop(event.node, ()):
            if (term, candidate) != (event.state.term, event.state.vote):
                self.votes[event.node].pop(term, None)


class LogTerms(Invariant):
    """I5: a node votes only for a candidate whose log is at least as up to date as its own.

    The terms in a log also never decrease, and never exceed the node's current term."""

    id = "I5"
    name = "vote-for-a-stale-log"
    title = "up-to-date check"
    source = "Raft paper §5.4.1"
    needs = "append events, or vote_granted events with the vote requests received"
    receives = frozenset({"RV"})
    requests: dict[str, dict[str, TraceEvent]] = by_node()
    """By node and candidate."""

    def on_recv(self, event: TraceEvent, replica: Replica) -> None:
        self.requests.setdefault(event.node, {})[event.msg["from"]] = event

    def on_vote_granted(self, event: TraceEvent, replica: Replica) -> None:
        """Check a vote only when it is first given: the voter's log may have grown before it repeats the vote."""
        candidate, own, before = event.x.get("to", event.state.vote), event.state.last, replica.state
        request = self.requests.get(event.node, {}).get(candidate or "")
        if candidate == event.node or request is None or own is None:
            return
        if not self.can_check(replica, VOTE_SHOWN) or (before.term, before.vote) == (event.state.term, candidate):
            return
        message: Any = request.msg
        if message.get("term") != event.state.term or "last" not in message:
            return
        index, term = message["last"]
        self.checks += 1
        if (term, index) < (own[1], own[0]):
            self.report(
                f"{event.node} voted for {candidate} in term {event.state.term} although {candidate}'s log was behind: "
                f"it ended at index {index} of term {term}, that of {event.node} at index {own[0]} of term {own[1]}",
                request,
                event,
                kind="vote-for-stale-log",
            )

    def on_append(self, event: TraceEvent, replica: Replica) -> None:
        before = replica.term_at(event.entries()[0].index - 1) if event.e else None
        for entry in event.entries():
            self.checks += 1
            if before is not None and entry.term < before:
                self.report(
                    (f"{event.node} appended ", entry, f" after an entry of the later term {before}"),
                    event,
                    kind="log-term-decreased",
                )
            if entry.term > event.state.term > 0:
                self.report(
                    (f"{event.node} appended ", entry, f" while it was in term {event.state.term}"),
                    event,
                    kind="entry-from-future-term",
                )
            before = entry.term


class ElectedByMajority(Invariant):
    """I21: a new leader has votes of its own term from a majority, with each voter counted once.

    This invariant finds more bugs than I1, because a miscounted election rarely produces two leaders.
    """

    id = "I21"
    name = "elected-without-a-majority"
    title = "a leader has a majority's votes of its term"
    source = "Raft paper §5.2"
    needs = "become_leader events with the configuration, and the vote replies received"
    receives = frozenset({"RVR", "PVR"})
    votes: dict[str, dict[int, dict[str, TraceEvent]]] = by_node()
    """By candidate, term and voter."""
    idle: dict[str, bool] = by_node()
    """By node, whether it has not been a candidate since its restart."""
    beside: dict[str, set[str]] = by_node()
    """By candidate, the kinds of replies since its candidacy began that do not count as votes."""

    def on_recv(self, event: TraceEvent, replica: Replica) -> None:
        message, node = event.msg, event.node
        if not message.get("granted"):
            return
        beside = self.beside.setdefault(node, set())
        if message["type"] == "PVR":
            if event.state.role == "C":
                beside.add("late-pre-votes")
            return
        votes = self.votes.setdefault(node, {}).setdefault(message["term"], {})
        if message["term"] < event.state.term:
            beside.add("votes-of-earlier-term")
        elif message["from"] in votes:
            beside.add("duplicate-vote")
        votes[message["from"]] = event

    def on_recover(self, event: TraceEvent, replica: Replica) -> None:
        self.votes.pop(event.node, None)
        self.idle[event.node] = event.inc > 1

    def on_become_candidate(self, event: TraceEvent, replica: Replica) -> None:
        self.idle[event.node] = False
        if not event.x.get("pre"):
            self.beside.pop(event.node, None)

    def on_become_leader(self, event: TraceEvent, replica: Replica) -> None:
        cfg, term = event.state.cfg, event.state.term
        if not cfg or (set(cfg) != {event.node} and not self.can_check(replica, ("recv", "RVR"))):
            return
        self.checks += 1
        replies = self.votes.get(event.node, {}).get(term, {})
        voters = [node for node in cfg if node == event.node or node in replies]
        need = len(cfg) // 2 + 1
        if len(voters) < need:
            beside = self.beside.get(event.node, set())
            if self.idle.get(event.node) and replica.writes("become_candidate"):
                kind, after = "led-without-election", None
            else:
                kind, after = "elected-by-minority", next(iter(beside)) if len(beside) == 1 else None
            self.report(
                f"{event.node} became leader of term {term} with only {len(voters)} of {len(cfg)} votes "
                f"({', '.join(voters) or 'none'}); a majority is {need}",
                *replies.values(),
                event,
                voters=voters,
                kind=kind,
                after=after,
            )


class VoteNotRefused(Invariant):
    """I22: a follower that has not voted in a term does not refuse a candidate whose log is up to date.

    A server may ignore such a request while it hears from a leader (thesis §4.2.3). But it must not refuse the
    vote, because the cluster may then be unable to elect a leader.
    """

    id = "I22"
    name = "refused-an-electable-candidate"
    title = "servers vote for an up-to-date candidate"
    source = "Raft paper §5.4.1, Figure 2 (RequestVote, receiver 2)"
    needs = "vote requests received and vote replies sent"
    receives = frozenset({"RV"})
    sends = frozenset({"RVR"})
    due: dict[str, dict[tuple[str, int], tuple[bool, TraceEvent]]] = by_node(until_restart=True)
    """By voter, candidate and term: whether every such request deserved the vote when it arrived."""

    def on_recv(self, event: TraceEvent, replica: Replica) -> None:
        message, state = event.msg, event.state
        own, term = state.last, message["term"]
        granted = False
        if own is not None and "last" in message and term >= state.term:
            index, last_term = message["last"]
            free = term > state.term or (
                state.role == "F" and state.vote in (None, message["from"]) and self.can_check(replica, VOTE_SHOWN)
            )
            granted = free and (last_term, index) >= (own[1], own[0])
        due = self.due.setdefault(event.node, {})
        key = (message["from"], max(term, state.term))  # one of an older term is refused in the newer
        due[key] = (granted and due.get(key, (True, event))[0], event)

    def on_send(self, event: TraceEvent, replica: Replica) -> None:
        message = event.msg
        if message["term"] != event.state.term:
            return
        due, request = self.due.get(event.node, {}).get((message["to"], message["term"]), (False, event))
        if not due:
            return
        self.checks += 1
        if not message.get("granted"):
            index, term = request.msg["last"]
            own = request.state.last or (0, 0)
            self.report(
                f"{event.node} refused to vote for {message['to']} in term {message['term']} although it had not voted "
                f"for another candidate and {message['to']}'s log was up to date: it ended at index {index} of term "
                f"{term}, that of {event.node} at index {own[0]} of term {own[1]}",
                request,
                event,
                kind="vote-refused",
            )


class NewerTermTaken(Invariant):
    """I23: a server that receives a newer term adopts it before it receives the next message.

    There are two exceptions. A server may ignore requests for votes while it hears from a leader (thesis §4.2.3). It
    also does not adopt the term of a granted pre-vote, because that term has not begun.
    """

    id = "I23"
    name = "ignored-a-newer-term"
    title = "servers adopt newer terms"
    source = "Raft paper §5.1, Figure 2 (rules for all servers)"
    needs = "messages received, with the node's term"
    newer: dict[str, TraceEvent] = by_node(until_restart=True)

    def on_recv(self, event: TraceEvent, replica: Replica) -> None:
        message, term = event.msg, event.state.term
        newer = self.newer.pop(event.node, None)
        if newer is not None:
            self.checks += 1
            if 0 < term < newer.msg["term"]:
                self.report(
                    f"{event.node} was only in term {term} after it had received a message of term {newer.msg['term']} "
                    f"from {newer.msg['from']}",
                    newer,
                    event,
                    kind="newer-term-ignored",
                )
        kind = message["type"]
        if kind in TELLS_TERM and message["term"] > term and not (kind == "PVR" and message.get("granted")):
            self.newer[event.node] = event
