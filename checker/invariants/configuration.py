"""I18: membership changes one server at a time, one after the other, by a leader that has committed in its term."""

from typing import NamedTuple

from capsize.checker.invariants.invariant import Invariant, by_node, fresh
from capsize.trace.events import Entry, Position, TraceEvent
from capsize.trace.replica import Replica

Voters = tuple[str, ...]


class Used(NamedTuple):
    """The voters that a node read from the configuration at index `at` of its log, and the event that shows it."""

    at: int
    voters: Voters
    event: TraceEvent


class Configurations(Invariant):
    """I18: configurations must follow these rules.

    - A node uses the newest configuration in its log. If that entry is truncated, the node returns to the previous
      configuration. Alternatively, a node uses the newest applied configuration, as etcd does.
    - All nodes read the same voters from the same entry.
    - A leader appends a configuration only after the previous one is committed. The leader uses an uncommitted
      configuration only after an entry of its own term is committed.
    - Consecutive configurations differ by at most one voter, so that their majorities overlap.
    """

    id = "I18"
    name = "unsafe-membership-change"
    title = "membership changes"
    source = "thesis §4.1, and its correction of 2015 (the leader's own term first)"
    needs = "configuration entries in append events, and the configuration in the node's state"
    stacks: dict[str, list[Used]] = by_node()
    """By node, the configurations in its log with known voters, newest last."""
    pending: dict[str, TraceEvent] = by_node()
    """By node, a log change after which no event has yet shown which configuration it uses."""
    agreed: dict[Position, Used] = fresh(dict)
    """By (index, term), the voters that the first node read from that entry."""
    when_applied: dict[str, bool] = fresh(dict)
    """By node, True if it uses configurations once applied, False if once appended; missing if not known yet."""

    def on_recover(self, event: TraceEvent, replica: Replica) -> None:
        state = event.state
        self.pending.pop(event.node, None)
        known = self.stacks.pop(event.node, None)
        if state.cfg is None or state.last is None:
            return
        kept = [item for item in known or () if item.at <= state.last[0]]
        if event.x.get("reborn") or (known is not None and not kept):
            self.stacks[event.node] = []  # a new server's start configuration is not in the log
            return
        if replica.term_at(state.last[0]) != state.last[1]:  # it wrote more than its trace shows
            kept.clear()
        elif kept and kept[-1].at > 0:
            self._compare(event, replica, kept, "restarted with", kept[-1].event)
        self.stacks[event.node] = kept or [Used((state.base or (0, 0))[0], state.cfg, event)]

    def on_snapshot_installed(self, event: TraceEvent, replica: Replica) -> None:
        if event.state.cfg is not None:
            self.stacks[event.node] = [Used((event.state.base or (0, 0))[0], event.state.cfg, event)]

    def on_append(self, event: TraceEvent, replica: Replica) -> None:
        entries = event.entries()
        if entries:
            self._cut(event, entries[0].index - 1)
        for entry in entries:
            if entry.kind == "cfg":
                self._appended(event, replica, entry)

    def _appended(self, event: TraceEvent, replica: Replica, entry: Entry) -> None:
        self.pending[event.node] = event
        commit = event.state.commit
        if event.state.role != "L" or commit is None:
            return
        self.checks += 1
        earlier = [
            other for other in replica.log.values() if other.kind == "cfg" and commit < other.index < entry.index
        ]
        if earlier:
            self.report(
                f"{event.node} appended a configuration at index {entry.index} before the previous one, at index "
                f"{earlier[-1].index}, was committed (commit index {commit})",
                event,
                kind="concurrent-config-changes",
                at_index=entry.index,
            )

    def on_truncate(self, event: TraceEvent, replica: Replica) -> None:
        self._cut(event, event.x.get("to", (event.state.last or (0, 0))[0]))

    def _cut(self, event: TraceEvent, to: int) -> None:
        stack = self.stacks.get(event.node)
        if stack and stack[-1].at > to:
            while stack and stack[-1].at > to:
                stack.pop()
            self.pending[event.node] = event

    def on_config(self, event: TraceEvent, replica: Replica) -> None:
        """Handle the configuration that a node now uses; a batch of changes gives one event each."""
        at, voters = event.x.get("index"), event.state.cfg
        stack = self.stacks.get(event.node)
        if not isinstance(at, int) or stack is None or voters is None:
            self._settle(event, replica)
        elif (
            stack
            and at < stack[-1].at
            and stack[-1].at in _config_indices(replica)
            and event.state.base == replica.state.base
        ):
            self.pending[event.node] = event  # it may name the newest next
        elif at <= (event.state.base or (0, 0))[0]:  # it came with a snapshot, which may skip others
            stack[:] = [Used(at, voters, event)]
            if (known := self.cluster.committed.get(at)) is not None:
                self._agree(event, (at, known.entry.term), voters)
        elif not stack:
            stack.append(Used(at, voters, event))
        elif at > stack[-1].at:
            self._use(event, replica, stack, at, voters)
        if isinstance(at, int) and at >= _newest(replica):
            self.pending.pop(event.node, None)

    def on_snapshot_taken(self, event: TraceEvent, replica: Replica) -> None:
        """Check that a snapshot holds the configuration in force at its base: a newer one may still be truncated."""
        voters, stack = event.x.get("cfg"), self.stacks.get(event.node) or []
        end: int = (event.x.get("base") or (0, 0))[0]
        used = next((item for item in reversed(stack) if item.at <= end), None)
        if voters is None or used is None or any(used.at < at <= end for at in _config_indices(replica)):
            return
        if used.event.ev != "config" and (used.event.state.last or (0, 0))[0] > used.at:
            return  # the configuration in force may have been newer
        self.checks += 1
        if set(voters) != set(used.voters):
            self.report(
                f"{event.node} took a snapshot up to index {end} with the configuration {words(voters)}; the one in "
                f"force at that index was {words(used.voters)}, from index {used.at}",
                used.event,
                event,
                kind="snapshot-with-uncommitted-config",
            )

    def on_apply(self, event: TraceEvent, replica: Replica) -> None:
        """Notice a node that uses configurations only once they are applied."""
        before, now = replica.state.cfg, event.state.cfg
        if now is not before and now is not None and before is not None and set(now) != set(before):
            self.when_applied[event.node] = True
            for entry in event.entries():
                if entry.kind == "cfg":
                    self._agree(event, (entry.index, entry.term), now)

    def on_send(self, event: TraceEvent, replica: Replica) -> None:
        if event.node in self.pending:
            self._settle(event, replica)

    on_recv = on_send

    def _settle(self, event: TraceEvent, replica: Replica) -> None:
        """Compare the configuration in use with the newest one in the log, after the node has changed its log."""
        cause = self.pending.pop(event.node, None)
        stack, voters = self.stacks.get(event.node), event.state.cfg
        if cause is None or not stack or voters is None:
            return
        newest = _newest(replica)
        if newest <= stack[-1].at:
            self._compare(event, replica, stack, "used", cause)
        elif set(voters) != set(stack[-1].voters):
            self._use(event, replica, stack, newest, voters)

    def _compare(self, event: TraceEvent, replica: Replica, stack: list[Used], verb: str, cause: TraceEvent) -> None:
        """Compare the configuration in use with the allowed ones: the newest in the log, and the newest applied."""
        voters, newest = event.state.cfg, stack[-1]
        if self.when_applied.get(event.node) or voters is None or _newest(replica) > newest.at:
            return
        self.checks += 1
        applied = next((item for item in reversed(stack) if item.at <= (event.state.applied or 0)), newest)
        allowed = (newest,) if self.when_applied.get(event.node) is False else (newest, applied)
        if all(set(voters) != set(item.voters) for item in allowed):
            self.report(
                f"{event.node} {verb} the configuration {words(voters)}; the newest one in its log was "
                f"{words(newest.voters)}, at index {newest.at}",
                cause,
                event,
                kind="outdated-config-used",
            )

    def _use(self, event: TraceEvent, replica: Replica, stack: list[Used], index: int, voters: Voters) -> None:
        """Check the next configuration of a node's log when it takes effect: at most one voter may change."""
        before, state = stack[-1], event.state
        stack.append(Used(index, voters, event))
        changed = set(before.voters) ^ set(voters)
        applied = index <= (state.applied or 0)
        if changed and not applied:
            self.when_applied.setdefault(event.node, False)
        late = self.when_applied.get(event.node)
        if late or (late is None and not changed and not applied):  # it may not be in force yet
            return
        if not before.voters:  # a server that joins knows no members at first
            return
        self.checks += 1
        between = any(entry.kind == "cfg" and before.at < at < index for at, entry in replica.log.items())
        if len(changed) > 1 and not between:
            self.report(
                f"{event.node} changed its configuration from {words(before.voters)} to {words(voters)} in one step; "
                "majorities of the two need not overlap",
                before.event,
                event,
                kind="several-voters-changed",
                at_index=index,
            )
        term = replica.term_at(index)
        if term is not None:
            self._agree(event, (index, term), voters)
        if state.role == "L":
            self._own_term_first(event, replica, index)
            self._caught_up(event, replica, sorted(set(voters) - set(before.voters)))

    def _agree(self, event: TraceEvent, position: Position, voters: Voters) -> None:
        """Compare the voters that a node read from an entry with those that the first node read."""
        first = self.agreed.setdefault(position, Used(position[0], voters, event))
        if set(first.voters) != set(voters):
            self.report(
                f"{event.node} read the configuration {words(voters)} from the entry at index {position[0]}; "
                f"{first.event.node} had read {words(first.voters)} from the same entry",
                first.event,
                event,
                kind="configs-differ",
                at_index=position[0],
            )

    def _own_term_first(self, event: TraceEvent, replica: Replica, index: int) -> None:
        """Check that a leader commits an entry of its own term before it uses an uncommitted configuration."""
        state = event.state
        term = None if state.commit is None or state.commit >= index else replica.term_at(state.commit)
        if term is not None and term < state.term:
            self.report(
                f"{event.node}, leader of term {state.term}, used the configuration of index {index} before it had "
                f"committed an entry of its own term (commit index {state.commit} is of term {term})",
                event,
                kind="config-change-before-own-term",
                at_index=index,
            )

    def _caught_up(self, event: TraceEvent, replica: Replica, new: list[str]) -> None:
        """Check that a new voter has acknowledged some entry of the leader's log before (thesis §4.2.1)."""
        acknowledged = replica.acknowledged or {}
        if not new or not self.knows_acknowledgements(replica):
            return
        for node in new:
            self.checks += 1
            if node != event.node and not acknowledged.get(node):
                self.report(
                    f"{event.node} made {node} a voter in term {event.state.term} before {node} had acknowledged any "
                    f"entry in that term; commits may stall until {node} has caught up (thesis §4.2.1)",
                    event,
                    kind="voter-not-caught-up",
                )


def _newest(replica: Replica) -> int:
    """Return the index of the newest configuration in a node's log."""
    return max(_config_indices(replica), default=0)


def _config_indices(replica: Replica) -> list[int]:
    """Return the indices of the configurations in a node's log."""
    return [entry.index for entry in replica.log.values() if entry.kind == "cfg"]


def words(cfg: Voters) -> str:
    """Return a configuration as text.

    >>> words(("n1", "n2"))
    '{n1, n2}'
    """
    return "{" + ", ".join(cfg) + "}"
