"""I9, I13, I14: terms, votes and commits never go back; promises are durable when sent, and survive restarts."""

from typing import Any

from capsize.checker.invariants.invariant import Invariant, by_node
from capsize.trace.causality import VOTE_SHOWN
from capsize.trace.events import TraceEvent
from capsize.trace.replica import Replica

PROMISES = frozenset({"RV", "RVR", "AE", "AER", "IS", "ISR"})
"""Messages that bind their sender to its term. Others (pre-votes, forwarded requests) may carry a volatile term."""
LogEnd = tuple[int, int | None, TraceEvent]
"""An index, its term if that is known, and the event which shows that a node's log reached it."""


class Monotonic(Invariant):
    """I9: a node's term and commit index never decrease, and its vote in a term never changes.

    The term must survive a restart, too."""

    id = "I9"
    name = "ran-backwards"
    title = "terms, votes and commit indices only go forward"
    source = "Raft paper §5.1, Figure 2"
    needs = "term, vote or commit index in the node's state"
    seen: dict[str, TraceEvent] = by_node()

    def on_state(self, event: TraceEvent, replica: Replica) -> None:
        before = self.seen.get(event.node)
        self.seen[event.node] = event
        if before is None:
            return
        old, new = before.state, event.state
        self.checks += 1
        if event.ev == "recover":  # it may lose what was neither durable nor sent; I13 checks what was sent
            if replica.meta is not None and new.term < replica.meta[0]:
                self.report(
                    f"{event.node} restarted in term {new.term} after it had reported a sync of term {replica.meta[0]}",
                    before,
                    event,
                    kind="synced-term-lost",
                )
            return
        if new.term < old.term:
            self.report(
                f"{event.node} went back from term {old.term} to term {new.term}",
                before,
                event,
                kind="term-decreased",
            )
        elif new.term == old.term and old.vote is not None and new.vote != old.vote:
            self.report(
                f"{event.node} changed its vote in term {old.term} from {old.vote} to {new.vote or 'none'}",
                before,
                event,
                kind="vote-changed",
            )
        if new.commit is not None and old.commit is not None and new.commit < old.commit:
            self.report(
                f"{event.node} lowered its commit index from {old.commit} to {new.commit}",
                before,
                event,
                kind="commit-decreased",
                at_index=new.commit,
            )


class Recovery(Invariant):
    """I13: a restarted node still has every term, vote and entry that it had promised to other nodes."""

    id = "I13"
    name = "forgot-a-promise"
    title = "what was promised survives a restart"
    source = "Raft paper §5.1, Figure 2 (persistent state); thesis §3.8"
    needs = "recover events after messages that were sent"
    sends = PROMISES
    term_sent: dict[str, TraceEvent] = by_node()
    votes: dict[str, TraceEvent] = by_node()
    promised: dict[str, LogEnd] = by_node()
    written: dict[str, LogEnd] = by_node()
    """By node, the end of the log on its disk at the last `persist` event."""

    def on_persist(self, event: TraceEvent, replica: Replica) -> None:
        if event.x.get("what") == "log" and event.state.dur is not None:
            self.written[event.node] = (event.state.dur[0], replica.term_at(event.state.dur[0]), event)

    def on_send(self, event: TraceEvent, replica: Replica) -> None:
        message, node = event.msg, event.node
        kind = message["type"]
        known = self.term_sent.get(node)
        if known is None or event.state.term > known.state.term:
            self.term_sent[node] = event
        if (kind == "RVR" and message.get("granted")) or kind == "RV":
            self.votes[node] = event
        elif kind in ("AER", "ISR") and message.get("ok"):
            index = message.get("idx", 0)
            before = self.promised.get(node)
            if before is None or index > before[0]:
                self.promised[node] = (index, replica.term_at(index), event)

    def on_truncate(self, event: TraceEvent, replica: Replica) -> None:
        to = event.x.get("to", (event.state.last or (0, 0))[0])
        for kept in (self.promised, self.written):
            if (before := kept.get(event.node)) is not None and to < before[0]:
                kept[event.node] = (to, replica.term_at(to), before[2])

    def on_snapshot_installed(self, event: TraceEvent, replica: Replica) -> None:
        """Limit the promises to the snapshot: the log may end earlier now, or with an older term, but not before it."""
        for kept in (self.promised, self.written):
            before = kept.pop(event.node, None)
            if before is not None and event.state.base is not None:
                kept[event.node] = (min(before[0], event.state.base[0]), None, before[2])

    def on_recover(self, event: TraceEvent, replica: Replica) -> None:
        state, node = event.state, event.node
        self._structure(event)
        sent = self.term_sent.get(node)
        if sent is not None:
            self.checks += 1
            if state.term < sent.state.term:
                self.report(
                    f"{node} restarted in term {state.term} after it had sent messages in term {sent.state.term}",
                    sent,
                    event,
                    kind="term-lost",
                )
        vote = self.votes.get(node)
        if vote is not None and vote.msg["term"] == state.term and self.can_check(replica, VOTE_SHOWN):
            candidate = node if vote.msg.get("type") == "RV" else vote.msg["to"]
            self.checks += 1
            if state.vote != candidate:
                self.report(
                    f"{node} restarted with {vote_words(state.vote)} in term "
                    f"{state.term} after it had voted for {candidate} in the same term",
                    vote,
                    event,
                    kind="vote-lost",
                )
        if state.term > replica.state.term:  # it ran on after its trace ended, and may have truncated the log
            self.promised.pop(node, None)
            self.written.pop(node, None)
        self._log_kept(event)

    def _log_kept(self, event: TraceEvent) -> None:
        """Compare the log after a restart with the entries that were acknowledged and written before.

        If the log ends with an entry of a later term, nothing is wrong: a later leader overwrote the rest. Recorded
        traces may lack the last moments before a crash, when the node may have truncated entries of older terms.
        """
        state, node = event.state, event.node
        promise, written = self.promised.get(node), self.written.pop(node, None)
        if state.last is None:
            return
        if self.cluster.kinds is not None:
            promise, written = (kept if kept and (kept[1] or 0) >= state.term else None for kept in (promise, written))
        end, end_term = state.last

        def lacks(index: int, term: int | None, when: TraceEvent, had: str, kind: str) -> bool:
            self.checks += 1
            if is_short := end < index and (term is None or end_term <= term):
                reason = f"{node} restarted with a log that ends at index {end} after {had} up to index {index}"
                self.report(reason, when, event, kind=kind, at_index=index)
            return is_short

        if written is not None and (promise is None or promise[0] <= end):
            lacks(*written, "its disk had held it", "synced-entries-lost")
        if promise is None or lacks(*promise, "it had acknowledged entries", "acked-entries-lost"):
            return
        index, term, when = promise
        if term is not None and end_term < term:
            self.report(
                f"{node} restarted with a log that ends with an entry of term {end_term} at index {end}, after it had "
                f"acknowledged one of term {term} at index {index}; terms never decrease along a log",
                when,
                event,
                kind="acked-entries-lost",
                at_index=index,
            )

    def _structure(self, event: TraceEvent) -> None:
        state = event.state
        base, last = (state.base or (0, 0))[0], state.last
        if last is None:
            return
        self.checks += 1
        if last[0] < base:
            self.report(
                f"{event.node} restarted with a snapshot up to index {base} and a log that ends at {last[0]}",
                event,
                kind="restart-log-before-snapshot",
            )
        elif (state.commit or 0) > last[0]:
            self.report(
                f"{event.node} restarted with commit index {state.commit}, beyond the end of its log at {last[0]}",
                event,
                kind="restart-commit-beyond-log",
            )


class PersistBeforeSend(Invariant):
    """I14: votes, terms and entries are on stable storage before a message or an answer to a client relies on them.

    A leader may send its entries while it writes them to its own disk (thesis §10.2.1).
    """

    id = "I14"
    name = "promised-before-durable"
    title = "persist before answering"
    source = "Raft paper §5.1, Figure 2 (persistent state); thesis §3.8"
    needs = "persist events, and sent votes or acknowledgements"
    sends = frozenset({"RV", "RVR", "AER", "ISR"})
    snapshots: dict[str, int] = by_node()
    """By node, the last index of its durable snapshot since it recovered."""

    def on_recover(self, event: TraceEvent, replica: Replica) -> None:
        self.snapshots[event.node] = (event.state.base or (0, 0))[0]

    def on_persist(self, event: TraceEvent, replica: Replica) -> None:
        if event.x.get("what") == "snap" and event.node in self.snapshots:
            base = event.x.get("base") or event.state.base or (0, 0)
            self.snapshots[event.node] = max(self.snapshots[event.node], base[0])

    def on_send(self, event: TraceEvent, replica: Replica) -> None:
        message = event.msg
        kind = message.get("type")
        if kind == "RVR":
            if message.get("granted"):
                self._meta(event, replica, (message["term"], message["to"]), f"granted its vote to {message['to']}")
        elif kind == "RV":
            self._meta(event, replica, (message["term"], event.node), "asked for votes")
        elif kind == "AER" and message.get("ok"):
            self._log(event, replica, message)
        elif kind == "ISR" and message.get("idx"):
            self._snapshot(event, replica, message["idx"])

    def _meta(self, event: TraceEvent, replica: Replica, needed: tuple[int, str], action: str) -> None:
        if replica.meta is None or not self.can_check(replica, ("persist", "meta"), VOTE_SHOWN):
            return
        self.checks += 1
        term, vote = replica.meta
        if (term, vote) != needed:
            self.report(
                f"{event.node} {action} in term {needed[0]} while its disk held term {term} and {vote_words(vote)}",
                event,
                kind="election-before-sync",
            )

    def _snapshot(self, event: TraceEvent, replica: Replica, index: int) -> None:
        snapshot, durable = self.snapshots.get(event.node), event.state.dur
        if snapshot is None or durable is None or not all(replica.writes("persist", of) for of in ("snap", "log")):
            return
        self.checks += 1
        if index > max(snapshot, durable[0]):
            self.report(
                f"{event.node} acknowledged a snapshot up to index {index} while its disk held a snapshot up to "
                f"{snapshot} and the log up to {durable[0]}",
                event,
                kind="snapshot-ack-before-sync",
                at_index=index,
            )

    def _log(self, event: TraceEvent, replica: Replica, message: Any) -> None:
        index, durable = message.get("idx", 0), event.state.dur
        if durable is not None:
            self.checks += 1
            if index > durable[0]:
                self.report(
                    f"{event.node} acknowledged entries up to index {index} while its disk held them up to "
                    f"{durable[0]}",
                    event,
                    kind="ack-before-sync",
                    at_index=index,
                )
        if replica.meta is not None and self.can_check(replica, ("persist", "meta")):
            self.checks += 1
            if replica.meta[0] < message["term"]:
                self.report(
                    f"{event.node} acknowledged entries of term {message['term']} while its disk held term "
                    f"{replica.meta[0]}",
                    event,
                    kind="ack-before-term-sync",
                )

    def on_client_reply(self, event: TraceEvent, replica: Replica) -> None:
        if event.x.get("outcome") != "ok":
            return
        entries = event.entries()
        if not entries and event.state.role == "L":
            # Only this leader can commit entries of its own term. Another node may have confirmed an older entry.
            confirmed = replica.log.get(event.x.get("index", 0))
            entries = [confirmed] if confirmed is not None and confirmed.term == event.state.term else []
        for entry in entries:
            self.checks += 1
            if event.state.commit is not None and entry.index > event.state.commit:
                self.report(
                    (
                        f"{event.node} confirmed ",
                        entry,
                        f" to the client while its commit index was {event.state.commit}",
                    ),
                    event,
                    kind="reply-before-commit",
                )
                continue
            held = replica.log.get(entry.index)
            if held is not None and entry.digest is not None and held.digest != entry.digest:
                self.report(
                    (f"{event.node} confirmed ", entry, " to the client; its log held ", held, " at that index"),
                    event,
                    kind="reply-for-other-entry",
                )


def vote_words(vote: str | None) -> str:
    """Return a vote as text."""
    return f"a vote for {vote}" if vote else "no vote"
