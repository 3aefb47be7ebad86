"""The experiments after the last heal: every node must serve, every key must take a write, every member must catch up.

They follow the final reads, so the workload's checkers need not know of their writes. `checker/liveness/after_heal.py`
checks the probes, and the lines `key-writes` and `catch-up`.
"""

from __future__ import annotations

import contextlib
import threading
from collections import deque
from collections.abc import Callable, Collection
from concurrent.futures import Future, wait
from functools import partial
from itertools import cycle, islice
from typing import Any

from capsize.checker.liveness.after_heal import CATCH_UP, KEY_WRITES
from capsize.checker.liveness.limits import ns
from capsize.checker.liveness.requests import MIN_PROBES
from capsize.checker.liveness.service import SERVED, STALLED, UNDECIDED
from capsize.checker.liveness.tally import Tally
from capsize.cluster.client import in_background
from capsize.cluster.cluster import READY_KEY, leading
from capsize.errors import DefiniteError
from capsize.history.operation import Invocation
from capsize.run.deadlines import MARGIN_NS, Deadline
from capsize.run.teardown import is_running
from capsize.run.write_probes import Probes

POLL_S = 0.03
RETRY_S = 0.2
SLOW_S = 1.0
"""After this time without an answer, capsize measures the machine."""
MAX_KEYS = 1_000
"""Of more keys, the latest get a write."""


class LastRequests:
    """Create it when all faults are healed. `has_stalled`: a stall is proved, so nothing lengthens the waits."""

    def __init__(self, probes: Probes, interrupted: threading.Event, *, has_stalled: bool) -> None:
        self._probes, self._clock, self._interrupted = probes, probes.clock, interrupted
        self._healed_ns = probes.clock.now_ns()
        self._node_s = probes.limits.after_heal_s(of_cluster=False)
        self._cluster_s = probes.limits.after_heal_s(of_cluster=not has_stalled)
        self._has_stalled = has_stalled
        self._served = threading.Event()
        """Set when a last write has succeeded."""
        self._served_ns = 0
        self._other_key_ns = 0
        """When another key last took a write while one key refused."""

    def cluster_left_s(self) -> float:
        """Return how much longer the cluster may take to serve."""
        return max(0.0, (self._end_ns(self._probes.nodes, self._healed_ns, self._cluster_s) - self._now_ns()) / 1e9)

    def nodes_left_s(self) -> float:
        """Return how much longer the last node may take to serve, while the cluster does."""
        return max(0.0, (self._end_ns(self._probes.nodes, self._healed_ns, self._node_s) - self._now_ns()) / 1e9)

    def dead(self) -> set[str]:
        """Return the nodes that have crashed and do not run. Nothing restarts them now, so no wait can help."""
        return {node for node in self._probes.deadlines.crashed() if not is_running(self._probes.cluster.node(node))}

    def is_hopeless(self) -> bool:
        """Return whether so few voters are left that the cluster cannot serve again."""
        dead = self.dead()
        return bool(dead) and not self._probes.deadlines.may_be_majority(set(self._probes.nodes) - dead)

    def send(self) -> bool:
        """Run the experiments; return False if a member is still behind."""
        probes = self._probes
        if not probes.can_write:
            return True
        dead = self.dead()
        excused = probes.deadlines.excused() | dead
        living = [node for node in probes.nodes if node not in dead]
        writers = {node: in_background(f"write-{node}", partial(self._write, node, excused)) for node in living}
        self._wait(writers.values(), self._served.is_set)
        if not self._served.is_set():
            return True
        owed = [writer for node, writer in writers.items() if probes.writes.owes(node) and node not in excused]
        for node in probes.nodes:
            if probes.reads.owes(node) and probes.reads.is_failing(node) and node not in excused:
                owed.append(in_background(f"read-{node}", partial(self._read, node)))
        self._write_keys()
        caught_up = self._wait_for_members(excused)
        self._wait(owed)
        return caught_up

    def _now_ns(self) -> int:
        return self._clock.now_ns()

    def _end_ns(self, nodes: Collection[str], since_ns: int, limit_s: float) -> int:
        return self._deadline(nodes, since_ns, limit_s).end_ns

    def _deadline(self, nodes: Collection[str], since_ns: int, limit_s: float) -> Deadline:
        if self._has_stalled:  # the fault was held for a whole limit, and its outage would count
            end_ns = since_ns + ns(limit_s) + MARGIN_NS
            return Deadline(end_ns, end_ns, end_ns)
        return self._probes.deadlines.of(nodes, since_ns, limit_s)

    def _wait(self, tasks: Collection[Future[Any]], is_enough: Callable[[], bool] = bool) -> None:
        """Wait for the tasks, and measure the machine if they are slow."""
        slow_ns = self._now_ns() + ns(SLOW_S)
        while not is_enough() and not self._interrupted.is_set() and wait(tasks, POLL_S).not_done:
            if self._now_ns() >= slow_ns:
                self._probes.measure(self._probes.nodes)

    # -- nodes -------------------------------------------------------------------------------------------------------
    def _write(self, node: str, excused: Collection[str]) -> None:
        """Write through the node until any node has taken a write; then go on if this one owes that, too."""
        probes = self._probes
        least_ns = self._now_ns() + ns(probes.limits.usual_s)  # the final reads may have used up the limit
        while not self._interrupted.is_set():
            call_ns = self._now_ns()
            if probes.probe(probes.writes, node, final=True):
                self._served_ns = self._served_ns or self._now_ns()
                self._served.set()
                return
            if self._served.wait(RETRY_S):
                if node not in excused:
                    self._insist(probes.writes, node)
                return
            if call_ns >= max(least_ns, self._end_ns(probes.nodes, self._healed_ns, self._cluster_s)):
                return

    def _read(self, node: str) -> None:
        if not (self._probes.writes.owes(node) and self._probes.writes.is_failing(node)):
            self._insist(self._probes.reads, node)

    def _insist(self, tally: Tally, node: str) -> None:
        """Probe a node for as long as it owes service, and has time."""
        since_ns = max(self._healed_ns, tally.served_ns.get(node, 0))
        least_ns = self._served_ns + ns(self._probes.limits.usual_s)
        while tally.owes(node):
            call_ns = self._now_ns()
            if self._probes.probe(tally, node, final=True) or self._interrupted.wait(RETRY_S):
                return
            if call_ns >= max(least_ns, self._end_ns([node], since_ns, self._node_s)):
                return

    # -- keys --------------------------------------------------------------------------------------------------------
    def _write_keys(self) -> None:
        """Write every key once more. One that refuses is tried through every node, until the limit."""
        probes, began_ns = self._probes, self._now_ns()
        writes = list(probes.overwrites.values())[-MAX_KEYS:]
        if not any(successes > 1 for _, successes in writes):  # perhaps a key takes only one write
            return
        by_hand = probes.deadlines.has_begun("by-hand")  # a test may send a write that must be refused
        left = deque(op for op, successes in writes if successes or not by_hand)
        value: dict[str, Any] = {"keys": len(left), "outcome": SERVED}
        serving = [node for node in probes.nodes if probes.writes.served_ns.get(node, 0) >= self._healed_ns]
        serving = [node for node in serving if not probes.writes.is_failing(node)] or serving
        end_ns = began_ns + ns(self._node_s)
        refused: list[Invocation] = []
        through = islice(cycle(serving), len(probes.nodes))  # often only one node has served yet
        self._wait(
            [in_background(f"keys-{node}", partial(self._sweep, node, left, refused, end_ns)) for node in through]
        )
        left.extend(refused)
        while left and not self._interrupted.is_set():
            since_ns, op = self._now_ns(), left[0]
            is_late = since_ns >= end_ns + ns(self._node_s)
            if is_late or not self._insist_on_key(op, since_ns):
                outcome = UNDECIDED if is_late else STALLED
                value |= {"outcome": outcome, "key": op.key, "since_ns": since_ns, "left": len(left)}
                value["other_ns"] = self._other_key_ns
                break
            left.popleft()
        probes.record(KEY_WRITES, value)

    def _sweep(self, node: str, left: deque[Invocation], refused: list[Invocation], end_ns: int) -> None:
        """Send writes through one client, until none is left or one gets no answer."""
        with contextlib.suppress(Exception), self._probes.client(node) as client:  # a client may raise anything
            while left and self._now_ns() < end_ns and not self._interrupted.is_set():
                op = left.popleft()
                try:
                    client.invoke(op)
                except Exception as error:
                    refused.append(op)
                    if not isinstance(error, DefiniteError):
                        return

    def _insist_on_key(self, op: Invocation, since_ns: int) -> bool:
        """Return whether a node takes this write within the limit. Meanwhile another key is written, as a control."""
        served = threading.Event()

        def write(node: str) -> None:
            tries = 0
            while not self._interrupted.is_set():
                call_ns, tries = self._now_ns(), tries + 1
                if self._probes.probe_key(node, op):
                    served.set()
                else:
                    self._write_other_key(node)
                is_late = tries >= MIN_PROBES and call_ns >= self._end_ns((), since_ns, self._node_s)
                if served.wait(RETRY_S) or is_late:
                    return

        self._wait([in_background(f"key-{node}", partial(write, node)) for node in self._probes.nodes], served.is_set)
        return served.is_set()

    def _write_other_key(self, node: str) -> None:
        with contextlib.suppress(Exception), self._probes.client(node) as client:  # a client may raise anything
            client.invoke(Invocation("write", READY_KEY, 1))
            self._other_key_ns = self._now_ns()

    # -- members -----------------------------------------------------------------------------------------------------
    def _wait_for_members(self, excused: Collection[str]) -> bool:
        """Wait until every node has the index that the leader has now; return False if one has not in time.

        A missed poll changes nothing. A node that gave a status before, and now neither gives one nor serves, is
        behind. Followers may learn of a commit only with the next entry, so the leader then gets more writes.
        """
        probes = self._probes
        found = self._find_goal()
        if found is None:
            return True
        leader, word, goal = found
        since_ns = self._now_ns()
        behind: dict[str, tuple[int | None, int]] = dict.fromkeys(probes.nodes, (None, since_ns))  # index, since when
        while True:
            for node, status in probes.cluster.statuses().items():
                index: int | None = None if status is None else getattr(status, word)
                if node not in behind:
                    continue
                if node in excused or (status is not None and (index is None or goal is None or index >= goal)):
                    del behind[node]
                elif status is not None and index != behind[node][0]:
                    behind[node] = index, self._now_ns()
                elif behind[node][0] is None and self._needs_no_status(node):
                    del behind[node]
            is_slow = self._now_ns() - since_ns >= ns(SLOW_S)
            if not behind or (is_slow and self._now_ns() >= self._deadline(behind, since_ns, self._node_s).first_ns):
                break  # a node that still makes progress is only slow, and gets no more time
            if is_slow:
                probes.measure(probes.nodes)
                probes.begin(f"write-{leader}", partial(probes.probe, probes.writes, leader))
            if self._interrupted.wait(RETRY_S if is_slow else POLL_S):
                return True
        now_ns = self._now_ns()
        lagging = {
            node: {"at": at, "still_s": round((now_ns - at_ns) / 1e9, 1)} for node, (at, at_ns) in behind.items()
        }
        probes.record(CATCH_UP, {"leader": leader, "goal": goal, "since_ns": since_ns, "behind": lagging})
        return not behind

    def _find_goal(self) -> tuple[str, str, int | None] | None:
        """Return the leader, the field of the status that nodes are compared by, and its value at the leader."""
        end_ns = self._now_ns() + ns(self._probes.limits.usual_s)
        while True:
            statuses = self._probes.cluster.statuses()
            leader, _ = leading(statuses)
            if leader is not None and (status := statuses[leader]) is not None:
                word = "commit_index" if status.applied_index is None else "applied_index"
                return leader, word, getattr(status, word)
            if not self._probes.deadlines.had_leader() or self._now_ns() >= end_ns or self._interrupted.wait(RETRY_S):
                return None

    def _needs_no_status(self, node: str) -> bool:
        """Return whether a node's silence shows nothing: it never gave a status, or it serves all the same."""
        probes = self._probes
        served_ns = max(probes.writes.served_ns.get(node, 0), probes.reads.served_ns.get(node, 0))
        return served_ns >= self._healed_ns or node not in probes.deadlines.polled()
