"""The requests to the idle cluster that are operations of the history: commands, first answers and settled ones."""

import itertools
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from capsize.checker.spec.arguments import Arguments
from capsize.checker.survival.by_model import SETTLED
from capsize.history.columns import History
from capsize.history.operation import Invocation, Outcome, thaw
from capsize.history.recorder import Recorder
from capsize.test.clients.answer import Answer
from capsize.test.survival.asking import Asker
from capsize.workloads import Workload


class RecordedRequests:
    """Sends through the workers of an `Asker`."""

    def __init__(self, asker: Asker, recorder: Recorder, workload: Workload) -> None:
        self._asker, self._recorder, self._workload = asker, recorder, workload
        self._answered: set[tuple[str, Invocation]] = set()
        self._processes: dict[tuple[str, int], int] = {}
        self._unclear: set[str] = set()
        """The nodes whose last reply the client did not know. They may be followers, so commands go to them last."""

    def history(self) -> History:
        """Return all that the test has recorded so far."""
        return self._recorder.live.history()

    def command(self, op: Invocation) -> tuple[Outcome, Any]:
        """Send a command to the first node that does not refuse it; return the outcome and the JSON answer."""
        nodes = self._asker.nodes
        nodes.sort(key=lambda node: node in self._unclear)
        for _ in range(len(nodes)):
            sent = self._send(nodes[0], op, record=True)
            if sent.outcome != "ok":
                nodes.append(nodes.pop(0))
            if sent.outcome != "fail":
                return sent.outcome, thaw(sent.frozen)
        return "fail", None

    def begin_stage(self) -> None:
        """Let the next answer of each node to each query count as its first."""
        self._answered.clear()

    def query(self, node: str, query: Invocation) -> Answer:
        """Like `Asker.send`. A query that is not local is an operation until the node has answered it once.

        So a wrong first answer after a restart counts, even if the second one is right.
        """
        if not self._workload.query_rules[query.f].is_checked_under_load or (node, query) in self._answered:
            return self._send(node, query)
        self._recorder.invoke(self._process(node), query, node)
        sent = self._complete(query, node)
        if sent.outcome == "ok":
            self._answered.add((node, query))
        return sent

    def settled_queries(self, queries: Sequence[tuple[Invocation, str]]) -> None:
        """Ask each query of its node. All are called before the first returns, so no node must keep up with another."""
        lanes = {node: itertools.count() for _, node in queries}
        calls = [(_for_client(query), node, next(lanes[node])) for query, node in queries]
        for query, node, lane in calls:
            self._recorder.invoke(self._process(node, lane), query, node)
        for query, node, lane in calls:
            self._complete(query, node, lane)

    def _process(self, node: str, lane: int = 0) -> int:
        if (node, lane) not in self._processes:
            self._processes[node, lane] = next(self._asker.processes)
        return self._processes[node, lane]

    def _send(self, node: str, op: Invocation, *, record: bool = False) -> Answer:
        sent = self._asker.send(node, op, record=record)
        if sent.unknown_reply:
            self._unclear.add(node)
        elif sent.outcome == "ok":
            self._unclear.discard(node)
        return sent

    def _complete(self, query: Invocation, node: str, lane: int = 0) -> Answer:
        """Send a query whose invocation is recorded already."""
        sent = self._send(node, query)
        recorded = replace(sent, meta=SETTLED) if sent.outcome == "ok" else sent
        recorded.record(self._recorder, self._process(node, lane))
        return sent


def _for_client(query: Invocation) -> Invocation:
    """Return a query of a round with its arguments as a dict."""
    arguments: Any = Arguments(thaw(query.value))
    return Invocation(query.f, query.key, arguments)
