"""I3, I4, I15, I24: leaders only append, (index, term) identifies one entry, and only a conflict truncates a log."""

from capsize.checker.invariants.invariant import Invariant, by_node, fresh
from capsize.checker.invariants.reason import Hash
from capsize.trace.events import Entry, TraceEvent
from capsize.trace.replica import Remembered, Replica


class LeaderAppendOnly(Invariant):
    """I3: a leader only appends entries of its own term; other servers append only entries that a leader sent them."""

    id = "I3"
    name = "leader-rewrote-its-log"
    title = "Leader Append-Only"
    source = "Raft paper §5.3, Figure 3"
    needs = "append events with the node's role"
    receives = frozenset({"AE"})
    sent: dict[str, TraceEvent] = by_node(until_restart=True)

    def on_recv(self, event: TraceEvent, replica: Replica) -> None:
        self.sent[event.node] = event

    def on_truncate(self, event: TraceEvent, replica: Replica) -> None:
        self.checks += 1
        if event.state.role == "L" and replica.state.role == "L":
            self.report(
                f"{event.node} truncated its log while it was leader of term {event.state.term}",
                event,
                kind="leader-truncated",
            )

    def on_append(self, event: TraceEvent, replica: Replica) -> None:
        entries = event.entries()
        if not entries or event.state.role is None:
            return
        self.checks += 1
        if event.state.role == "L":
            alien = next((entry for entry in entries if entry.term != event.state.term), None)
            if alien is not None:
                self.report(
                    (f"{event.node}, leader of term {event.state.term}, appended ", alien, ", not of its own term"),
                    event,
                    kind="leader-appended-other-term",
                )
            if replica.log and replica.last is not None and entries[0].index != replica.last + 1:
                self.report(
                    (
                        f"{event.node}, leader of term {event.state.term}, appended ",
                        entries[0],
                        f" to a log that ended at index {replica.last}",
                    ),
                    event,
                    kind="leader-appended-off-end",
                )
            return
        source = self.sent.get(event.node)
        if source is None:
            return
        first = source.msg.get("prev", (0, 0))[0] + 1
        if not (first <= entries[0].index and entries[-1].index < first + source.msg.get("n", 0)):
            self.report(
                (
                    f"{event.node} appended ",
                    entries[0],
                    f" in term {event.state.term} although it was not leader and no leader had sent it that entry",
                ),
                source,
                event,
                kind=_kind_of_append(source, event, entries[0]),
            )


def _kind_of_append(source: TraceEvent, event: TraceEvent, entry: Entry) -> str:
    """Return the kind of violation of a follower that appended `entry` although the message `source` did not."""
    if source.msg.get("n") and (event.inc, event.lc) == (source.inc, source.lc + 1):
        return "entries-misplaced"
    if entry.cid is not None:
        return "follower-appended-request"
    return "unsent-entries-appended"


class LogMatching(Invariant):
    """I4: two logs with the same index and term at some entry are identical up to and including that entry.

    This must hold over the whole run. capsize compares the hashes of the payloads, so it notices if a leader reuses
    the index and term of a lost entry.
    """

    id = "I4"
    name = "logs-do-not-match"
    title = "Log Matching"
    source = "Raft paper §5.3, Figure 3"
    needs = "append events"
    entries: dict[tuple[int, int], tuple[Entry, int | None, Remembered]] = fresh(dict)

    def on_append(self, event: TraceEvent, replica: Replica) -> None:
        entries = event.entries()
        if not entries:
            return
        before = replica.term_at(entries[0].index - 1)
        for entry in entries:
            position = entry.index, entry.term
            known = self.entries.get(position)
            if known is None:
                known = self.entries[position] = entry, before, self.cluster.remember(event)
            first, first_before, when = known
            self.checks += 1
            if when.event is not event:
                if first.digest is not None and entry.digest is not None and first.digest != entry.digest:
                    self.report(
                        (
                            f"{event.node} appended entry {entry.index} of term {entry.term} with hash ",
                            Hash(entry.digest),
                            f"; {when.node} had appended the same entry with hash ",
                            Hash(first.digest),
                        ),
                        when,
                        event,
                        kind="same-position-differs",
                        at_index=entry.index,
                        mutual=True,
                    )
                elif before is not None and first_before is not None and before != first_before:
                    self.report(
                        (
                            f"{event.node} appended ",
                            entry,
                            f" after an entry of term {before}; on {when.node} the same entry follows one of term "
                            f"{first_before}",
                        ),
                        when,
                        event,
                        kind="previous-entry-differs",
                    )
                elif first_before is None and before is not None:
                    self.entries[position] = (first, before, when)
            before = entry.term


class TruncateOnConflict(Invariant):
    """I15: a node truncates its log only where a leader's entry conflicts, and never below its commit index.

    A node must never remove an entry that was committed in that leader's term or earlier. A delayed message from an
    old leader may remove a newer committed entry, but only on a node outside the majority that committed it.
    """

    id = "I15"
    name = "truncated-without-conflict"
    title = "truncation only on conflict"
    source = "Raft paper §5.3, Figure 2 (AppendEntries, receiver's step 3)"
    needs = "truncate events"
    pending: dict[str, TraceEvent] = by_node(until_restart=True)

    def on_truncate(self, event: TraceEvent, replica: Replica) -> None:
        to = event.x.get("to", (event.state.last or (0, 0))[0])
        commit = replica.state.commit or 0
        self.checks += 1
        if to < commit:
            self.report(
                f"{event.node} truncated its log to index {to}, below its commit index {commit}",
                event,
                kind="truncated-below-commit",
                at_index=to,
            )
        for index in range(max(to, commit) + 1, (replica.last or 0) + 1):
            known, held = self.cluster.committed.get(index), replica.log.get(index)
            if known and held and held.term == known.entry.term and known.term <= event.state.term:
                self.report(
                    (
                        f"{event.node} truncated ",
                        held,
                        f" in term {event.state.term} although it had been committed in term {known.term} (reported by "
                        f"{known.event.node})",
                    ),
                    known.event,
                    event,
                    kind="truncated-committed",
                )
                break
        if replica.log.get(to + 1) is not None:
            self.pending[event.node] = event

    def on_append(self, event: TraceEvent, replica: Replica) -> None:
        cut = self.pending.pop(event.node, None)
        entries = event.entries()
        gone = replica.removed[0] if replica.removed else None
        if cut is None or not entries or gone is None:
            return
        if entries[0].index == gone.index and entries[0].term == gone.term:
            self.report(
                (
                    f"{event.node} truncated its log from ",
                    gone,
                    " on, then appended an entry with the same index and term: there was no conflict",
                ),
                cut,
                event,
                kind="truncated-without-conflict",
            )

    def _nothing_followed(self, event: TraceEvent, replica: Replica) -> None:
        cut = self.pending.pop(event.node, None)
        if cut is not None:
            self.report(
                f"{event.node} truncated its log to index {cut.x.get('to')} and appended nothing in place of the "
                "removed entries: there was no conflict",
                cut,
                event,
                kind="truncated-without-conflict",
            )

    on_send = on_recv = _nothing_followed


class FittingEntriesTaken(Invariant):
    """I24: a follower does not refuse entries or a heartbeat that fit its log; otherwise replication to it stops."""

    id = "I24"
    name = "refused-what-fits"
    title = "followers accept entries that fit their log"
    source = "Raft paper §5.3, Figure 2 (AppendEntries, receiver's steps 1 and 2)"
    needs = "AppendEntries received and refusals sent, with the log"
    receives = frozenset({"AE"})
    sends = frozenset({"AER"})
    fitting: dict[str, dict[tuple[str, int, int], tuple[bool, TraceEvent]]] = by_node(until_restart=True)
    """By node and (leader, term, previous index): whether all such messages fitted the log."""

    def on_recv(self, event: TraceEvent, replica: Replica) -> None:
        message, state = event.msg, event.state
        if "prev" not in message or state.last is None:
            return
        index, term = message["prev"]
        fits = message["term"] >= state.term and index <= state.last[0] and replica.term_at(index) == term
        known = self.fitting.setdefault(event.node, {})
        if message["term"] > state.term:
            known.clear()
        key = message["from"], max(message["term"], state.term), index  # one of an older term is refused in the newer
        known[key] = fits and known.get(key, (True, event))[0], event

    def on_send(self, event: TraceEvent, replica: Replica) -> None:
        message = event.msg
        if message.get("ok") or "idx" not in message:
            return
        key = message["to"], message["term"], message["idx"]
        fitted, request = self.fitting.get(event.node, {}).get(key, (False, event))
        self.checks += 1
        if fitted:
            self.report(
                f"{event.node} refused an AppendEntries message from {message['to']}, leader of term "
                f"{message['term']}, although its log matched the leader's at index {message['idx']}",
                request,
                event,
                kind="matching-entries-refused",
                at_index=message["idx"],
            )
