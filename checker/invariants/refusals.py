"""I26: a request that was refused has no effect, ever."""

from capsize.checker.invariants.invariant import Invariant, by_node, fresh
from capsize.trace.events import Entry, TraceEvent
from capsize.trace.replica import Replica


class RefusedForGood(Invariant):
    """I26: a leader does not append a forwarded request after its client got `fail`.

    If a refusal names no log entry (index 0), the request must never be committed.

    A client may repeat a request under the same number; each attempt has its own id (rid).
    """

    id = "I26"
    name = "refused-request-appended"
    title = "a refused request never takes effect"
    source = "Raft paper §8; thesis §6.3"
    needs = "client_reply events and received forwarded requests (FW), both with the attempt's id (rid)"
    receives = frozenset({"FW"})
    refused: dict[str, dict[str, TraceEvent]] = by_node()
    """By the node that received the request, and the attempt's id."""
    passed_on: dict[str, TraceEvent] = by_node()
    appended: dict[str, dict[str, Entry]] = by_node()
    """Entries of unanswered requests, by the node that received the request, and the attempt's id."""
    left: list[tuple[Entry, TraceEvent]] = fresh(list)
    """Entries of refused requests that were already in a log, each with the refusal."""

    def on_client_reply(self, event: TraceEvent, replica: Replica) -> None:
        entry = self.appended.get(event.node, {}).pop(event.x.get("rid", ""), None)
        if event.x.get("outcome") == "fail" and "rid" in event.x:
            self.refused.setdefault(event.node, {})[event.x["rid"]] = event
            if entry is not None and event.x.get("index") == 0:
                self.left.append((entry, event))
                self.on_commit(event, replica)

    def on_commit(self, event: TraceEvent, replica: Replica) -> None:
        for entry, refusal in list(self.left):
            committed = self.cluster.committed.get(entry.index)
            if committed is None:
                continue
            self.checks += 1
            self.left.remove((entry, refusal))
            if committed.entry.term == entry.term:
                self.report(
                    (f"{refusal.node} refused a client's request, but the request was committed as ", entry),
                    committed.event,
                    refusal,
                    kind="refused-request-committed",
                )

    def on_client_submit(self, event: TraceEvent, replica: Replica) -> None:
        self.passed_on[event.node] = event

    on_recv = on_client_submit

    def on_append(self, event: TraceEvent, replica: Replica) -> None:
        request = self.passed_on.pop(event.node, None)
        if request is None or event.state.role != "L" or (event.inc, event.lc) != (request.inc, request.lc + 1):
            return
        if any(entry.kind != "cmd" for entry in event.entries()):  # an operator asked for it
            return
        asked, attempt = request.msg.get("from", event.node), (request.msg or request.x).get("rid", "")
        self.checks += 1
        for entry in event.entries():
            self.appended.setdefault(asked, {})[attempt] = entry
        refusal = self.refused.get(asked, {}).get(attempt)
        if refusal is not None:
            self.report(
                f"{event.node} appended request {attempt} after {refusal.node} had answered the client that it was "
                "refused",
                refusal,
                event,
                kind="refused-request-appended",
            )
