"""I6, I7, I8, I16: committed entries stay, and a leader commits by majority and in its own term.

The rule (I7) is checked as well as its consequence (I6): a leader that commits entries of old terms by counting copies
breaks the rule in most runs, but rarely loses an entry.
"""

from capsize.checker.invariants.invariant import Invariant, by_node
from capsize.checker.invariants.reason import conflict
from capsize.trace.events import TraceEvent
from capsize.trace.replica import Replica, majority_of, same


class LeaderCompleteness(Invariant):
    """I6: a new leader holds every entry that was committed in an earlier term."""

    id = "I6"
    name = "leader-lacks-committed-entry"
    title = "Leader Completeness"
    source = "Raft paper §5.4.3, Figure 3"
    needs = "become_leader, append and commit events"
    leading: dict[str, TraceEvent] = by_node()

    def _compare(self, election: TraceEvent, replica: Replica, index: int) -> bool:
        known = self.cluster.committed.get(index)
        base = (replica.state.base or (0, 0))[0]
        if known is None or known.term >= election.state.term or index <= base:
            return True
        self.checks += 1
        held = replica.log.get(index)
        if held is None and (replica.last is None or index <= replica.last):
            return True  # appended before the trace began
        if held is not None and same(held, known.entry):
            return True
        has = ("held ", held, " there") if held else (f"ended at index {replica.last}",)
        self.report(
            (
                f"{election.node} became leader of term {election.state.term} without ",
                known.entry,
                f", which had been committed in term {known.term} (reported by {known.event.node}); its log ",
                *has,
            ),
            known.event,
            election,
            kind="leader-lacks-committed",
        )
        return False

    def on_become_leader(self, event: TraceEvent, replica: Replica) -> None:
        self.leading[event.node] = event
        for index in range((replica.state.commit or 0) + 1, self.cluster.highest_committed + 1):
            if not self._compare(event, replica, index):
                return

    def on_commit(self, event: TraceEvent, replica: Replica) -> None:
        new = self.cluster.newly_committed(event, replica)
        for node, election in self.leading.items():
            leader = self.cluster.replica(node)
            if node == event.node or leader.state.role != "L" or leader.state.term != election.state.term:
                continue
            if election.state.term > event.state.term and not all(
                self._compare(election, leader, index) for index in new
            ):
                return


class CommitRule(Invariant):
    """I7: a leader advances its commit index only to an entry of its own term; older entries commit with it.

    There is one exception. If a majority has a current entry that the leader has not yet synced, the leader may
    commit up to an older entry.
    """

    id = "I7"
    name = "committed-an-old-term-by-counting"
    title = "commit only in the current term"
    source = "Raft paper §5.4.2, Figure 8"
    needs = "commit and append events with the leader's role"

    def on_commit(self, event: TraceEvent, replica: Replica) -> None:
        state = event.state
        if state.role != "L" or not state.commit:
            return
        term = replica.term_at(state.commit)
        if term is None:
            return
        if not state.cfg or (state.cfg != (event.node,) and not self.knows_acknowledgements(replica)):
            return
        self.checks += 1
        if term != state.term and replica.term_at(replica.acknowledged_by_majority()) != state.term:
            self.report(
                f"{event.node}, leader of term {state.term}, committed up to index {state.commit} by counting copies "
                f"of an entry of term {term}",
                event,
                kind="old-term-committed",
                at_index=state.commit,
            )


class CommittedStays(Invariant):
    """I8: all nodes that commit an index hold the same entry there."""

    id = "I8"
    name = "committed-logs-differ"
    title = "State Machine Safety, committed entries never change"
    source = "Raft paper §5.4.3, Figure 3"
    needs = "commit and append events"
    receives = frozenset({"AE", "IS"})
    compared: dict[str, tuple[int, int]] = by_node()
    """By node, a leader's term and the last index up to which that leader's messages compared both logs."""

    def on_recv(self, event: TraceEvent, replica: Replica) -> None:
        message = event.msg
        if message["type"] == "AE" and "prev" in message:
            reached = message["term"], message["prev"][0] + message.get("n", 0)
            self.compared[event.node] = max(reached, self.compared.get(event.node, (0, 0)))
        else:
            self.compared.pop(event.node, None)

    def _is_beyond_match(self, event: TraceEvent, index: int) -> bool:
        """Return whether a follower committed an index that its leader's messages had not compared yet."""
        term, end = self.compared.get(event.node, (0, 0))
        return event.state.role == "F" and term == event.state.term and index > end

    def on_commit(self, event: TraceEvent, replica: Replica) -> None:
        for index in self.cluster.newly_committed(event, replica):
            known, held = self.cluster.committed.get(index), replica.log.get(index)
            if known is None:
                continue
            if held is None:
                if replica.last is not None and index > replica.last:
                    self.report(
                        f"{event.node} reported index {index} as committed although its log ended at index "
                        f"{replica.last}",
                        event,
                        kind="commit-beyond-log",
                        at_index=index,
                    )
                    return
                continue
            self.checks += 1
            if not same(held, known.entry):
                beyond_match = self._is_beyond_match(event, index)
                self.report(
                    conflict(f"{event.node} committed", held, f"{known.event.node} had committed", known.entry),
                    known.event,
                    event,
                    kind="commit-beyond-match" if beyond_match else "committed-entries-differ",
                    mutual=not beyond_match,
                )
                return

    def on_recover(self, event: TraceEvent, replica: Replica) -> None:
        self.compared.pop(event.node, None)
        if event.state.commit:
            self.on_commit(event, replica)


class QuorumCommit(Invariant):
    """I16: when a leader commits an entry, a majority has acknowledged it in that term and holds it durably."""

    id = "I16"
    name = "committed-without-a-majority"
    title = "commit needs a majority's durable copies"
    source = "Raft paper §5.3, Figure 2 (matchIndex); thesis §3.8"
    needs = "the leader's commit events with its configuration"

    def on_commit(self, event: TraceEvent, replica: Replica) -> None:
        state = event.state
        index = state.commit
        if state.role != "L" or not state.cfg or not index:
            return
        term = replica.term_at(index)
        if term is None or replica.state.role != "L":
            return
        acknowledged = replica.acknowledged if self.knows_acknowledgements(replica) else None
        self.checks += 1
        confirmed = replica.acknowledged_by(index)
        holders: list[str] = []
        why_not: dict[str, str] = {}
        durable_terms: dict[str, int] = {}  # of nodes without a durable copy; 0: their disks have no entry there
        silent = 0
        for node in state.cfg:
            if acknowledged is not None and node not in confirmed:
                why_not[node] = f"had acknowledged up to index {acknowledged.get(node, 0)} in this term"
                silent += 1
                continue
            other = self.cluster.replicas.get(node)
            if other is not None and other is not replica and other.acknowledges < (state.term, index):
                other = None  # its trace ends before the acknowledgement
            durable = term if other is None else other.durable_term_at(index)
            if durable is None or durable == term:
                holders.append(node)
                continue
            durable_terms[node] = durable
            if durable == 0:
                end = (other.state.dur or other.state.last or (0, 0))[0] if other else 0
                why_not[node] = f"held its log durably up to index {end}"
            else:
                why_not[node] = f"held an entry of term {durable} there"
        need = majority_of(len(state.cfg))
        if len(holders) < need:
            if len(state.cfg) - silent < need:
                kind = "commit-without-acks"
            elif durable_terms.get(event.node) == 0:
                kind = "own-copy-unsynced"
            elif any(durable_terms.values()):
                kind = "acked-copies-differ"
            else:
                kind = "acked-copies-unsynced"
            missing = ", ".join(f"{node} {reason}" for node, reason in why_not.items())
            self.report(
                f"{event.node}, leader of term {state.term}, committed index {index} with confirmed copies on only "
                f"{len(holders)} of {len(state.cfg)} voters; a majority is {need} "
                f"({', '.join(holders) or 'no server'} held it; {missing})",
                event,
                index=index,
                holders=holders,
                missing=why_not,
                kind=kind,
                at_index=index,
            )
