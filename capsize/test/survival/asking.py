"""The clients that ask the idle cluster. `recorded.py` says which of their requests are operations of the history."""

import itertools
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Any

from capsize.checker.survival.by_model import FIRST_PROCESS
from capsize.checker.survival.rules import QueryRule
from capsize.checker.survival.stages import Refusal, Round, frozen
from capsize.cluster.client import in_background
from capsize.cluster.cluster import Cluster, leading
from capsize.cluster.system import NodeStatus
from capsize.errors import in_words
from capsize.history.operation import Invocation, thaw
from capsize.history.recorder import Recorder
from capsize.history.unknown_replies import may_be_answer
from capsize.test.clients.answer import Answer
from capsize.test.clients.sender import Sender
from capsize.test.clients.worker import Worker, clients_of

MAX_FAILURES = 3
"""After this many requests in a row without any response, a node is asked again only in the next round."""
STATUS_FIELDS = ("leader", "term", "commit_index", "applied_index", "last_index")

Send = Callable[[str, Invocation], Answer]


class Asker:
    """Keeps one worker for each of `nodes`. They take their process ids from `processes`.

    It borrows none of the sender's clients. After Ctrl-C it would get none, and a query whose invocation is recorded
    already would have no answer.
    """

    def __init__(
        self, cluster: Cluster, rules: Mapping[str, QueryRule], timeout_s: float, sender: Sender, recorder: Recorder
    ) -> None:
        self.nodes = [node.name for node in cluster.client_nodes]
        self.processes = itertools.count(FIRST_PROCESS)
        self._cluster, self._rules, self._sender, self._waiter = cluster, rules, sender, sender.waiter
        self._new_worker = partial(
            Worker.bounded,
            make=clients_of(cluster),
            timeout_s=timeout_s,
            processes=self.processes,
            reads=rules,
            recorder=recorder,
        )
        self._workers: dict[str, Worker] = {}

    def ask_all(self, queries: Sequence[Invocation], send: Send | None = None) -> Round:
        """Ask all nodes at once, through `send` if it is given. The round gets its time when it is recorded."""
        statuses = self._statuses()
        leader, term = leading(statuses)
        nodes = sorted(self.nodes)[:1] if self._cluster.system.client_routes else sorted(self.nodes)
        tasks = {
            node: in_background(f"state-{node}", partial(self._ask, node, queries, send or self.send)) for node in nodes
        }
        answers: dict[Invocation, dict[str, Any]] = {}
        errors: dict[str, str] = {}
        for node, task in tasks.items():
            with self._waiter.measure("answers about the state"):
                of_node, error = task.result()
            for query, answer in of_node.items():
                answers.setdefault(frozen(query), {})[node] = answer
            if error is not None:
                errors[node] = error
        if leader is not None and leading(self._statuses(only=leader)) != (leader, term):
            leader = None
        return Round(0, answers, {node: _fields(each) for node, each in statuses.items()}, errors, leader=leader)

    def send(self, node: str, request: Invocation, *, record: bool = False) -> Answer:
        """Send one request to a node."""
        if node not in self._workers:
            self._workers[node] = self._new_worker(node)
        return self._sender.send_with(self._workers[node], request, record=record)

    def close(self) -> None:
        """Disconnect all clients. The next request connects again."""
        for worker in self._workers.values():
            worker.close()

    def _ask(self, node: str, queries: Sequence[Invocation], send: Send) -> tuple[dict[Invocation, Any], str | None]:
        answers: dict[Invocation, Any] = {}
        last_error, failures = None, 0
        for query in queries:
            if failures >= MAX_FAILURES or self._waiter.is_cancelled:
                break
            try:
                if self._rules.get(query.f, QueryRule()).local and not self._has_replica(node, query):
                    continue
            except Exception as error:  # the adapter's `group_of` may raise anything
                last_error, failures = in_words(error), failures + 1
                continue
            sent = send(node, query)
            if sent.outcome == "ok":
                answers[query], failures = thaw(sent.frozen), 0
                continue
            has_responded = sent.asked_ns is not None and (sent.is_definite or may_be_answer(sent.unknown_reply))
            last_error, failures = sent.error, 0 if has_responded else failures + 1
            if sent.is_refused:
                answers[query] = Refusal(str(sent.error))
        if node in self._workers and all(isinstance(answer, Refusal) for answer in answers.values()):
            self._workers[node].close()
        return answers, last_error

    def _has_replica(self, node: str, query: Invocation) -> bool:
        """Return whether the node certainly holds the query's object."""
        groups, system = self._cluster.groups, self._cluster.system
        if not groups.are_named or all(node in voters for voters in groups.voter_sets()):
            return True
        group = system.group_of(self._cluster.node(node), query.key) if "group_of" in system.capabilities() else None
        return group is not None and node in groups.voters(group)

    def _statuses(self, only: str | None = None) -> dict[str, NodeStatus]:
        """Return the nodes' statuses, unless they say nothing about the answers through a node."""
        cluster = self._cluster
        if "status" not in cluster.system.capabilities() or cluster.groups.are_named or cluster.system.client_routes:
            return {}
        statuses = cluster.statuses(without=[node.name for node in cluster.nodes if only not in (None, node.name)])
        return {node: status for node, status in statuses.items() if status is not None}


def _fields(status: NodeStatus) -> dict[str, Any]:
    return {name: value for name in STATUS_FIELDS if isinstance(value := getattr(status, name), int | str)}
