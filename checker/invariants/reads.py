"""I19: a read is answered from a state that includes everything committed when the read arrived."""

from collections import deque
from collections.abc import Sequence

from capsize.checker.invariants.invariant import Invariant, by_node
from capsize.trace.events import TraceEvent
from capsize.trace.replica import Replica, majority_of


class ReadIndex(Invariant):
    """I19: a ReadIndex read must follow these steps.

    - The leader sets the read's index to its commit index, after it has committed an entry of its own term.
    - A majority confirms the leader in a round of acknowledgements. That round must begin after the index was set,
      and in the same term.
    - The node that serves the read waits until it has applied the read's index.
    - A node acknowledges a round only after receiving that round.

    This invariant needs no clock. The linearizability checker finds answers that were stale in real time.
    """

    id = "I19"
    name = "unsafe-read"
    title = "ReadIndex reads"
    source = "thesis §6.4; Raft paper §8"
    needs = "read_index or read_served events"
    receives = frozenset({"AER", "ISR", "AE", "IS", "RIR"})
    sends = frozenset({"AE", "IS", "RIR", "AER", "ISR"})
    asked: dict[str, dict[tuple[str | None, str], deque[TraceEvent]]] = by_node()
    """By leader, then by the node whose client reads (None: the leader's own client) and the read's id. A request
    that arrives twice is stored twice."""
    rounds_sent: dict[str, tuple[int, int, TraceEvent]] = by_node()
    answered: dict[str, tuple[int, dict[str, int]]] = by_node()
    """By leader: its term, and the newest round that each other node answered in it."""
    rounds_heard: dict[str, tuple[int, int]] = by_node()
    """By node, the term and number of the newest round that it has received since it recovered."""
    confirmed: dict[str, dict[str, TraceEvent]] = by_node()
    """By node, the leader's confirmations of its clients' reads; of two for one read, that with the lower index."""

    def on_recover(self, event: TraceEvent, replica: Replica) -> None:
        self.rounds_heard[event.node] = (0, 0)
        self.confirmed.pop(event.node, None)
        self.asked.pop(event.node, None)

    def on_become_leader(self, event: TraceEvent, replica: Replica) -> None:
        self.rounds_sent.pop(event.node, None)
        self.answered[event.node] = (event.state.term, {})
        self.asked.pop(event.node, None)  # earlier reads were refused and may be repeated

    def on_recv(self, event: TraceEvent, replica: Replica) -> None:
        message = event.msg
        if message["type"] == "RIR":
            if message.get("ok") and message.get("idx") is not None:
                confirmed, rid = self.confirmed.setdefault(event.node, {}), message.get("rid", "")
                if rid not in confirmed or confirmed[rid].msg["idx"] > message["idx"]:
                    confirmed[rid] = event
            return
        number = message.get("round")
        if number is None:
            return
        if message["type"] in ("AE", "IS"):
            if event.node in self.rounds_heard:
                self.rounds_heard[event.node] = max(self.rounds_heard[event.node], (message["term"], number))
            return
        term, rounds = self.answered.get(event.node, (0, {}))
        if message.get("term") == term and number > rounds.get(message["from"], -1):
            rounds[message["from"]] = number

    def on_read_index(self, event: TraceEvent, replica: Replica) -> None:
        rid, state = event.x.get("rid"), event.state
        if rid is None:
            return
        self.asked.setdefault(event.node, {}).setdefault((event.x.get("origin"), rid), deque()).append(event)
        self.checks += 1
        number, sent = event.x.get("round"), self.rounds_sent.get(event.node)
        if number is not None and sent is not None and sent[0] == state.term and sent[1] >= number:
            reason = (
                f"{event.node} relied on round {number} to confirm read {rid}, although that round had begun before "
                "the read arrived"
            )
            self.report(reason, sent[2], event, kind="read-with-old-acks", rid=rid)

    def on_send(self, event: TraceEvent, replica: Replica) -> None:
        message = event.msg
        kind = message.get("type")
        if kind == "AE" or kind == "IS":
            number = message.get("round")
            if number is None:
                return
            known = self.rounds_sent.get(event.node)
            if known is None or known[0] != event.state.term or known[1] < number:
                self.rounds_sent[event.node] = (event.state.term, number, event)
        elif kind == "AER" or kind == "ISR":
            self._acknowledged(event, replica)
        elif kind == "RIR" and message.get("ok"):
            rid = message.get("rid", "")
            asked = self._take(event.node, message["to"], rid) or self._take(event.node, None, rid)
            leads = self.answered.get(event.node, (0, {}))[0] == event.state.term
            if asked is None and leads and self.can_check(replica, ("read_index", None)):
                self.checks += 1
                reason = (
                    f"{event.node} confirmed read {rid} for {message['to']} without recording a read index first: no "
                    "round of acknowledgements had begun after the read arrived"
                )
                self.report(reason, event, kind="read-without-round", rid=rid)
            if asked is not None:
                self._confirmed(event, replica, asked, message.get("idx"))
                if asked.state.term != event.state.term:
                    reason = (
                        f"{event.node} confirmed read {rid} in term {event.state.term} after it had accepted the read "
                        f"in term {asked.state.term}"
                    )
                    self.report(reason, asked, event, kind="read-across-terms", rid=rid)

    def _acknowledged(self, event: TraceEvent, replica: Replica) -> None:
        """Check that a node has received the round that it acknowledges."""
        number, known = event.msg.get("round"), self.rounds_heard.get(event.node)
        if not number or known is None or not (replica.writes("recv", "AE") and replica.writes("recv", "IS")):
            return
        self.checks += 1
        if (event.msg["term"], number) > known:
            self.report(
                f"{event.node} acknowledged round {number} of term {event.msg['term']} to {event.msg['to']} before it "
                f"had received that round; the newest it had received was round {known[1]} of term {known[0]}",
                event,
                kind="round-acked-early",
            )

    def on_read_served(self, event: TraceEvent, replica: Replica) -> None:
        index, rid = event.x.get("index"), event.x.get("rid", "")
        if index is None:
            return
        word = self.confirmed.get(event.node, {}).pop(rid, None)
        if word is not None:
            self.checks += 1
            if index < word.msg["idx"]:
                reason = (
                    f"{event.node} served read {rid} at index {index}; {word.msg['from']} had confirmed it for index "
                    f"{word.msg['idx']}"
                )
                self.report(reason, word, event, kind="read-below-confirmed-index", at_index=index, rid=rid)
        asked = self._take(event.node, None, rid)
        if event.state.applied is not None:
            self.checks += 1
            if event.state.applied < index:
                reason = (
                    f"{event.node} served read {rid} when it had applied entries only up to index "
                    f"{event.state.applied}; the read index was {index}"
                )
                self.report(reason, asked, event, kind="read-before-apply", at_index=index, rid=rid)
        if asked is not None:
            self._confirmed(event, replica, asked, index)

    def _take(self, leader: str, origin: str | None, rid: str) -> TraceEvent | None:
        reads = self.asked.get(leader, {})
        waiting = reads.get((origin, rid))
        if waiting is None:
            return None
        if len(waiting) == 1:
            del reads[origin, rid]
        leased = "lease" in waiting[-1].x  # answered at once, before reads that wait for a round
        return waiting.pop() if leased else waiting.popleft()

    def _confirmed(self, event: TraceEvent, replica: Replica, asked: TraceEvent, index: int | None) -> None:
        """Check a read that the leader of `asked` confirmed for `index`."""
        rid, term = asked.x["rid"], asked.state.term
        self.checks += 1
        if index is not None:
            if asked.state.commit is not None and index < asked.state.commit:
                reason = (
                    f"{event.node} set the index of read {rid} to {index} although its commit index was already "
                    f"{asked.state.commit} when the read arrived"
                )
                self.report(reason, asked, event, kind="read-below-commit", at_index=index, rid=rid)
            held = replica.term_at(index)
            if held is not None and held < term:
                reason = (
                    f"{event.node}, leader of term {term}, set the index of read {rid} to "
                    f"{index}{f', an entry of term {held},' if index else ''} before it had committed an entry of its "
                    "own term; its commit index could be out of date"
                )
                self.report(reason, asked, event, kind="read-before-own-term", at_index=index, rid=rid)
        cfg, number = asked.state.cfg, asked.x.get("round")
        answered_term, rounds = self.answered.get(event.node, (0, {}))
        if cfg is None or number is None or answered_term != term or not self.can_check(replica, ("recv", "AER")):
            return

        def confirming(voters: Sequence[str]) -> int:
            return sum(node == event.node or rounds.get(node, -1) >= number for node in voters)

        # The members may have changed in between. Majorities of consecutive configurations overlap, so a majority of
        # either one is enough.
        if all(confirming(voters) < majority_of(len(voters)) for voters in (cfg, event.state.cfg or cfg)):
            verb = "served" if event.ev == "read_served" else "confirmed"
            reason = (
                f"{event.node} {verb} read {rid} after only {confirming(cfg)} of {len(cfg)} servers had confirmed it "
                f"as leader in round {number}"
            )
            self.report(reason, asked, event, kind="read-without-majority", rid=rid)
