"""The clients that ask the idle cluster. `recorded.py` sends those requests that are operations of the history."""

from __future__ import annotations

import itertools
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Any

from capsize.checker.survival.rules import QueryRule
from capsize.checker.survival.stages import Refusal, Round, frozen
from capsize.cluster.client import BoundedClient, Client, in_background
from capsize.cluster.cluster import READY_PROCESS, Cluster
from capsize.errors import DefiniteError, NotLeader
from capsize.history.operation import Invocation, freeze, thaw
from capsize.history.unknown_replies import may_be_answer, unknown_reply
from capsize.run.clients.worker import error_text
from capsize.waiter import Waiter

MAX_FAILURES = 3
"""After this many requests in a row without any response, a node is asked again only in the next round."""
STATUS_FIELDS = ("leader", "term", "commit_index", "applied_index", "last_index")

Send = Callable[[str, Invocation], Any]


class NotConnected(ConnectionError):
    """The client could not connect, so it has sent nothing."""


class Asker:
    """Keeps one client for each of `nodes`."""

    def __init__(self, cluster: Cluster, rules: Mapping[str, QueryRule], timeout_s: float, waiter: Waiter) -> None:
        self.nodes = [node.name for node in cluster.client_nodes]
        self._cluster, self._rules, self._timeout_s, self._waiter = cluster, rules, timeout_s, waiter
        self._clients: dict[str, Client] = {}
        self._processes = itertools.count(2 * READY_PROCESS)

    def ask_all(self, queries: Sequence[Invocation], send: Send | None = None) -> Round:
        """Ask all nodes at once, through `send` if it is given. The round gets its time when it is recorded."""
        statuses = self._statuses()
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
        return Round(0, answers, statuses, errors)

    def send_anywhere(self, request: Invocation) -> Any:
        """Return the JSON answer of the first node that does not refuse; that node is asked first from now on."""
        refusals: list[DefiniteError] = []
        for _ in range(len(self.nodes)):
            try:
                return self.send(self.nodes[0], request)
            except DefiniteError as refusal:
                refusals.append(refusal)
                self.nodes.append(self.nodes.pop(0))
        raise min(refusals, key=lambda refusal: isinstance(refusal, NotLeader))

    def send(self, node: str, request: Invocation) -> Any:
        """Return the JSON answer of a node; raises whatever its client raises."""
        if node not in self._clients:
            client = self._cluster.system.client(self._cluster.node(node), next(self._processes))
            self._clients[node] = BoundedClient(client, self._timeout_s)
            try:
                self._clients[node].open()
            except Exception as error:  # a client may raise anything
                self._disconnect(node)
                raise NotConnected(error_text(error)) from error
        try:
            return thaw(freeze(self._clients[node].invoke(request).result))
        except DefiniteError:
            raise
        except Exception:  # a late answer would be taken for that to the next request
            self._disconnect(node)
            raise

    def close(self) -> None:
        """Disconnect all clients. The next request connects again."""
        for node in list(self._clients):
            self._disconnect(node)

    def _disconnect(self, node: str) -> None:
        if (client := self._clients.pop(node, None)) is not None:
            client.close()

    def _ask(self, node: str, queries: Sequence[Invocation], send: Send) -> tuple[dict[Invocation, Any], str | None]:
        answers: dict[Invocation, Any] = {}
        last_error, failures = None, 0
        for query in queries:
            if failures == MAX_FAILURES or self._waiter.is_cancelled:
                break
            rule = self._rules.get(query.f, QueryRule())
            try:
                if not rule.local or self._has_replica(node, query):
                    answers[query], failures = send(node, query), 0
            except Exception as error:  # a client may raise anything
                last_error = error_text(error)
                failures = 0 if isinstance(error, DefiniteError) or may_be_answer(error) else failures + 1
                if _is_refusal(error):
                    answers[query] = Refusal(str(error))
        if all(isinstance(answer, Refusal) for answer in answers.values()):
            self._disconnect(node)
        return answers, last_error

    def _has_replica(self, node: str, query: Invocation) -> bool:
        """Return whether the node certainly holds the query's object."""
        groups, system = self._cluster.groups, self._cluster.system
        if not groups.are_named or all(node in voters for voters in groups.voter_sets()):
            return True
        group = system.group_of(self._cluster.node(node), query.key) if "group_of" in system.capabilities() else None
        return group is not None and node in groups.voters(group)

    def _statuses(self) -> dict[str, dict[str, Any]]:
        """Return each node's leader, term and indexes, unless they say nothing about the answers through that node."""
        cluster = self._cluster
        if "status" not in cluster.system.capabilities() or cluster.groups.are_named or cluster.system.client_routes:
            return {}
        return {
            node: {name: value for name in STATUS_FIELDS if isinstance(value := getattr(status, name), int | str)}
            for node, status in cluster.statuses().items()
            if status is not None
        }


def _is_refusal(error: Exception) -> bool:
    """Return whether the node itself refused the query, and not because another node leads."""
    if unknown_reply(error) is not None:
        return False
    never_arrived = isinstance(error.__cause__ or error.__context__, OSError)
    return isinstance(error, DefiniteError) and not isinstance(error, NotLeader) and not never_arrived
