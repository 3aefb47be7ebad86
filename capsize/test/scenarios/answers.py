"""Knows which requests a leader owes an answer, and insists on them. `checker/cluster/refusals.py` checks the result.

A server may rightly refuse a query, such as one about an object that does not exist. So a query is owed only if it has
succeeded before, and nothing can have changed its object since. Some command is owed for each object that has taken
one before: an application's refusal is an answer, and has the outcome `ok`.
"""

import threading
from collections.abc import Callable

from capsize.checker.cluster.refusals import REFUSED_QUERY
from capsize.cluster.node import Node
from capsize.history.operation import Invocation, Outcome, thaw
from capsize.test.plan.time_faults import timer_lengths_s
from capsize.test.scenarios.control import ClusterControl
from capsize.workloads import Workload

RETRY_S = 0.2


class Answers:
    """The queries of a session that have succeeded. Safe from any thread."""

    def __init__(self, workload: Workload) -> None:
        self._reads, self._has_timers = frozenset(workload.reads), bool(timer_lengths_s(workload))
        self._has_failed: dict[str, dict[Invocation, bool]] = {}
        """For each key, the queries that have succeeded since its last command, and whether their last try failed."""
        self._unsure: set[str] = set()
        """The keys of commands that may still take effect."""
        self._refused_command: dict[str, Invocation | None] = {}
        """For each key that has taken a command, its last command if that failed."""
        self._errors: dict[Invocation, str] = {}
        self._lock = threading.Lock()
        self.has_reported = False

    def note_any(self, op: Invocation, node: str, outcome: Outcome, error: str, not_leader: bool) -> None:
        """Take a completed request of any client, as a listener of the recorder."""
        with self._lock:
            if op.f in self._reads:
                if error and op in self._has_failed.get(repr(op.key), ()):
                    self._errors[op] = error
            elif outcome == "fail":
                if repr(op.key) in self._refused_command and not not_leader:
                    self._refused_command[repr(op.key)], self._errors[op] = op, error
            else:
                self._refused_command[repr(op.key)] = None
                self._has_failed.pop(repr(op.key), None)
                if outcome == "info":
                    self._unsure.add(repr(op.key))

    def note_query(self, op: Invocation, outcome: Outcome) -> None:
        """Take a request of the session itself. Those of the random load may overlap with commands."""
        key = repr(op.key)
        if op.f not in self._reads or self._has_timers:
            return
        with self._lock:
            if outcome == "ok" and key not in self._unsure:
                self._has_failed.setdefault(key, {})[op] = False
            elif op in self._has_failed.get(key, ()):
                self._has_failed[key][op] = True

    def learn(self, session: ClusterControl, leader: Node, queries: list[Invocation]) -> None:
        """Ask the leader those queries that have not succeeded since the last command for their key."""
        for op in queries if not self._has_timers else ():
            with self._lock:
                is_known = op in self._has_failed.get(repr(op.key), ()) or repr(op.key) in self._unsure
            if not is_known:
                answer = session.send(op, leader)
                self.note_query(op, answer.outcome)
                if not session.sender.is_final(op, answer):
                    return

    def owed(self, queries: list[Invocation]) -> list[Invocation]:
        """Return those of the queries whose last try failed, although they had succeeded before."""
        with self._lock:
            return [op for op in queries if self._has_failed.get(repr(op.key), {}).get(op)]

    def insist(self, session: ClusterControl, leader: Node, queries: list[Invocation]) -> bool:
        """Repeat the owed queries for as long as the liveness check allows; return False if one still fails."""

        def repeat(op: Invocation) -> bool:
            self.note_query(op, outcome := session.send(op, leader).outcome)
            return outcome == "ok"

        return self._insist(session, leader, lambda: self.owed(queries), repeat)

    def insist_on_commands(
        self, session: ClusterControl, leader: Node, keys: list[int], send: Callable[[int], bool]
    ) -> bool:
        """Like `insist`, for the keys whose last command failed. `send` tries a new command for a key."""

        def owed() -> list[Invocation]:
            with self._lock:
                return list(filter(None, (self._refused_command.get(repr(key)) for key in keys)))

        return self._insist(session, leader, owed, lambda op: send(next(key for key in keys if key == op.key)))

    def _insist(
        self,
        session: ClusterControl,
        leader: Node,
        find_owed: Callable[[], list[Invocation]],
        try_again: Callable[[Invocation], bool],
    ) -> bool:
        """A request that keeps failing is recorded if the node has led all the time, and no fault was active."""
        began_s = session.waiter.now_s()
        while owed := find_owed():
            if self.has_reported or session.nemesis.active or session.leader() is not leader:
                return False
            if (tried_s := session.waiter.now_s() - began_s) >= session.test.probes.limits.node_s:
                self.has_reported = True
                query = {"f": owed[0].f, "key": thaw(owed[0].key), "error": self._errors.get(owed[0], "")}
                line = {"node": leader.name, "query": query, "queries": len(owed), "tried_s": round(tried_s, 1)}
                session.test.recorder.nemesis(REFUSED_QUERY, {**line, "is_command": owed[0].f not in self._reads})
                return False
            if not try_again(owed[0]):
                session.append_entry(leader)  # some leaders answer only after a commit in their own term
                session.sleep(RETRY_S)
        return True
