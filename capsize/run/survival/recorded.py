"""The requests to the idle cluster that are operations of the history: commands, first answers and settled ones."""

from __future__ import annotations

import itertools
from collections.abc import Sequence
from typing import Any

from capsize.checker.spec.arguments import Arguments
from capsize.checker.survival.by_model import FIRST_PROCESS, SETTLED
from capsize.errors import DefiniteError, NotLeader
from capsize.history.columns import History
from capsize.history.operation import Invocation, Outcome, freeze, thaw
from capsize.history.recorder import Recorder
from capsize.history.unknown_replies import unknown_reply
from capsize.run.clients.worker import error_text
from capsize.run.survival.asking import Asker, NotConnected
from capsize.workloads import Workload


class RecordedRequests:
    """Sends through the clients of an `Asker`."""

    def __init__(self, asker: Asker, recorder: Recorder, workload: Workload) -> None:
        self._asker, self._recorder, self._workload = asker, recorder, workload
        self._answered: set[tuple[str, Invocation]] = set()
        self._numbers = itertools.count(FIRST_PROCESS)
        self._processes: dict[tuple[str, int], int] = {}
        self._unclear: set[str] = set()
        """The nodes whose last reply the client did not know. They may be followers, so commands go to them last."""

    def history(self) -> History:
        """Return all that the run has recorded so far."""
        return self._recorder.live.history()

    def command(self, op: Invocation) -> tuple[Outcome, Any]:
        """Send a command to the first node that does not refuse it; return the outcome and the JSON answer."""
        nodes = self._asker.nodes
        nodes.sort(key=lambda node: node in self._unclear)
        for _ in range(len(nodes)):
            self._recorder.invoke(self._process(nodes[0]), op, nodes[0])
            outcome, result = self._complete(op, nodes[0])
            if outcome != "ok":
                nodes.append(nodes.pop(0))
            if outcome != "fail":
                self._workload.on_answer(-1, op, outcome, result)
                return outcome, result
        return "fail", None

    def begin_stage(self) -> None:
        """Let the next answer of each node to each query count as its first."""
        self._answered.clear()

    def query(self, node: str, query: Invocation) -> Any:
        """Like `Asker.send`. A query that is not local is an operation until the node has answered it once.

        So a wrong first answer after a restart counts, even if the second one is right.
        """
        if not self._workload.query_rules[query.f].is_checked_under_load or (node, query) in self._answered:
            return self._send(node, query)
        self._recorder.invoke(self._process(node), query, node)
        _, result = self._complete(query, node, raises=True)
        self._answered.add((node, query))
        return result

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
            self._processes[node, lane] = next(self._numbers)
        return self._processes[node, lane]

    def _send(self, node: str, op: Invocation) -> Any:
        try:
            result = self._asker.send(node, op)
        except Exception as error:  # a client may raise anything
            if unknown_reply(error) is not None:
                self._unclear.add(node)
            raise
        self._unclear.discard(node)
        return result

    def _complete(self, op: Invocation, node: str, lane: int = 0, *, raises: bool = False) -> tuple[Outcome, Any]:
        process, is_query = self._process(node, lane), op.f in self._workload.reads
        try:
            result = self._send(node, op)
        except Exception as error:  # a client may raise anything
            outcome: Outcome = "fail" if is_query or isinstance(error, DefiniteError | NotConnected) else "info"
            meta = {"not_leader": True} if isinstance(error, NotLeader) else None
            self._recorder.complete(process, op, node, outcome, error=error_text(error), meta=meta)
            if outcome == "info":
                del self._processes[node, lane]
            if raises:
                raise
            return outcome, None
        self._recorder.complete(process, op, node, "ok", result=freeze(result), meta=SETTLED if is_query else None)
        return "ok", result


def _for_client(query: Invocation) -> Invocation:
    """Return a query of a round with its arguments as a dict."""
    arguments: Any = Arguments(thaw(query.value))
    return Invocation(query.f, query.key, arguments)
