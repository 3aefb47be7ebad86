"""I25: followers respect a leader's lease, and the leader uses it no longer than it lasts."""

from capsize.checker.invariants.invariant import Invariant, by_node
from capsize.trace.events import TraceEvent
from capsize.trace.replica import Replica
from capsize.trace.rounds import Rounds

MS = 1_000_000
DRIFT = 0.1
"""The tolerated relative drift between clocks."""


class LeaseKept(Invariant):
    """I25: after a server hears from a leader, it votes for no other candidate for the shortest election timeout.

    This rule also holds across a restart. The leader's lease lasts for the same timeout. The lease begins at the
    start of a heartbeat round that a majority answered.

    The rule does not apply in a leadership transfer. A candidate may claim a transfer only if a leader of the
    previous term asked it to campaign. Each node is checked by its own clock.
    """

    id = "I25"
    name = "lease-broken"
    title = "leader leases"
    source = "thesis §6.4.1, §4.2.3"
    needs = "lease_ms in recover events, with the messages received"
    receives = frozenset({"AE", "IS", "RV", "AER", "ISR", "TN"})
    sends = frozenset({"AE", "IS", "RV"})
    lease_ns: dict[str, int] = by_node()
    heard: dict[str, TraceEvent] = by_node()
    """By node, the latest message of a leader that it obeyed."""
    chosen: dict[str, tuple[str, int]] = by_node()
    """By node, the last candidate that asked for its vote in a leadership transfer, and the term."""
    called: dict[str, set[int]] = by_node()
    """By node, the terms in which a leader asked it to campaign."""
    rounds: dict[str, Rounds] = by_node()
    """By leader, the rounds of its term."""
    since: dict[str, TraceEvent] = by_node()
    """By leader, the beginning of the newest round that a majority answered."""

    def on_recover(self, event: TraceEvent, replica: Replica) -> None:
        lease_ms = event.x.get("lease_ms")
        if lease_ms is None:
            self.lease_ns.pop(event.node, None)
        else:
            self.lease_ns[event.node] = lease_ms * MS
        heard = self.heard.get(event.node)
        if heard is not None and heard.msg["term"] > event.state.term:
            del self.heard[event.node]  # it had not answered: answers wait until the term is on the disk
        self.since.pop(event.node, None)

    def on_recv(self, event: TraceEvent, replica: Replica) -> None:
        message, node = event.msg, event.node
        kind, term = message["type"], message["term"]
        if kind == "TN":
            self.called.setdefault(node, set()).add(term)
        if node not in self.lease_ns or kind == "TN":
            return
        if kind == "RV":
            if message.get("transfer"):
                self.chosen[node] = message["from"], term
        elif kind in ("AE", "IS"):
            if term >= event.state.term:
                self.heard[node] = event
        elif term == event.state.term and node in self.rounds:
            self.rounds[node].note_answer(message.get("round", 0), message["from"])
            self._extend(event)

    def on_become_leader(self, event: TraceEvent, replica: Replica) -> None:
        self.rounds[event.node] = Rounds()
        self.since.pop(event.node, None)

    def on_config(self, event: TraceEvent, replica: Replica) -> None:
        """Start the lease of a leader that was alone: it needed no answers until now."""
        if event.state.role == "L" and replica.state.cfg == (event.node,) != event.state.cfg:
            self.since[event.node] = event

    def on_send(self, event: TraceEvent, replica: Replica) -> None:
        if event.msg["type"] == "RV":
            self._campaigns(event, replica)
        elif event.node in self.lease_ns and event.node in self.rounds:
            self.rounds[event.node].note_sent(event.msg.get("round", 0), event)

    def _campaigns(self, event: TraceEvent, replica: Replica) -> None:
        message = event.msg
        if not message.get("transfer") or not self.can_check(replica, ("recv", "TN")):
            return
        self.checks += 1
        if message["term"] - 1 not in self.called.get(event.node, ()):
            self.report(
                f"{event.node} asked for votes in term {message['term']} as if leadership were being transferred to "
                f"it, but no leader of term {message['term'] - 1} had asked it to campaign",
                event,
                kind="unrequested-transfer",
            )

    def on_vote_granted(self, event: TraceEvent, replica: Replica) -> None:
        node, state, before = event.node, event.state, replica.state
        lease_ns, heard, candidate = self.lease_ns.get(node), self.heard.get(node), event.x.get("to", state.vote)
        if lease_ns is None or heard is None or candidate in (node, heard.msg["from"]):
            return
        if heard.msg["term"] >= state.term or not self.can_check(replica, ("recv", "RV")):
            return
        if (before.term, before.vote) == (state.term, candidate) or self.chosen.get(node) == (candidate, state.term):
            return
        self.checks += 1
        since_ns = event.own_ns - heard.own_ns
        if since_ns < lease_ns * (1 - DRIFT):
            self.report(
                f"{node} voted for {candidate} in term {state.term}, {since_ns // MS} ms after it had heard from "
                f"{heard.msg['from']}, leader of term {heard.msg['term']}, whose lease lasts {lease_ns // MS} ms",
                heard,
                event,
                kind="vote-during-lease",
            )

    def _extend(self, event: TraceEvent) -> None:
        """Extend the lease to the newest round that a majority of the configuration has answered."""
        rounds = self.rounds[event.node]
        begin = rounds.began.get(rounds.confirmed(event))
        if begin is not None and (event.node not in self.since or begin.own_ns > self.since[event.node].own_ns):
            self.since[event.node] = begin

    def on_read_index(self, event: TraceEvent, replica: Replica) -> None:
        lease_ns, cfg = self.lease_ns.get(event.node), event.state.cfg
        if not event.x.get("lease") or lease_ns is None or event.node not in self.rounds:
            return
        if not cfg or cfg == (event.node,):  # unknown members, or no others
            return
        if not self.can_check(replica, ("recv", "AER"), ("send", "AE")):
            return
        self._extend(event)
        since = self.since.get(event.node)
        self.checks += 1
        age_ns = 0 if since is None else event.own_ns - since.own_ns
        if since is None or age_ns > lease_ns:
            why = (
                "no majority had answered it"
                if since is None
                else f"the newest round that a majority answered began {age_ns // MS} ms earlier"
            )
            rid = str(event.x.get("rid"))
            reason = f"{event.node} accepted read {rid} under a lease of {lease_ns // MS} ms although {why}"
            self.report(reason, since, event, kind="read-after-lease", rid=rid)
