"""The experiments after the last heal: a new client must be served each duty, and every member must catch up.

`ending.py` says when they run. `checker/liveness/after_heal.py` checks the probes, and the lines `duties`, `unserved`
and `catch-up`.
"""

import contextlib
from collections import deque
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import replace
from functools import partial
from itertools import chain, cycle, islice
from typing import Any

from capsize.checker.liveness.after_heal import CATCH_UP
from capsize.checker.liveness.assumptions import Assumption
from capsize.checker.liveness.duty import DUTIES, UNSERVED, Duty
from capsize.checker.liveness.limits import ns
from capsize.cluster.client import in_background
from capsize.cluster.cluster import leading
from capsize.errors import NotLeader
from capsize.nemesis.catching_up import Goal
from capsize.test.evidence.hosts import is_running
from capsize.test.liveness.attempts import Attempts
from capsize.test.liveness.deadlines import MARGIN_NS, Deadline
from capsize.test.liveness.write_probes import Failure, Probes
from capsize.waiter import Waiter

POLL_S = 0.03
RETRY_S = 0.2
SLOW_S = 1.0
"""After this time without an answer, capsize measures the machine."""
GROUPS_AT_ONCE = 3
SWEEP_TIMEOUTS = 10
"""A slow cluster gets this many timeouts of a probe to serve all duties once."""


class LastRequests:
    """Create it when all faults are healed. `has_stalled`: a stall is proved, so nothing lengthens the waits."""

    def __init__(self, probes: Probes, waiter: Waiter, *, has_stalled: bool) -> None:
        self._probes, self._now_ns, self._waiter = probes, probes.clock.now_ns, waiter
        self._healed_ns = probes.clock.now_ns()
        self._node_s = probes.limits.after_heal_s(of_cluster=False)
        self._cluster_s = probes.limits.after_heal_s(of_cluster=not has_stalled)
        self._has_stalled = has_stalled
        self.has_failed = False
        """Whether a write or a duty stayed unserved."""
        self._has_written = False
        self._living = probes.limits.with_clients(probes.nodes)
        self._excused: set[str] = set()
        """The nodes that owe nothing, or nothing more because they already have a stall."""

    def cluster_left_s(self) -> float:
        """Return how much longer the cluster may take to serve."""
        return self._left_s(self._cluster_s)

    def nodes_left_s(self) -> float:
        """Return how much longer the last node may take to serve, while the cluster does."""
        return self._left_s(self._node_s)

    def _left_s(self, limit_s: float) -> float:
        return max(0.0, (self._deadline(self._probes.nodes, self._healed_ns, limit_s).end_ns - self._now_ns()) / 1e9)

    def dead(self) -> set[str]:
        """Return the nodes that have crashed and do not run. Nothing restarts them now, so no wait can help."""
        return {node for node in self._probes.deadlines.crashed() if not is_running(self._probes.cluster.node(node))}

    def is_hopeless(self) -> bool:
        """Return whether so few voters are left that the cluster cannot serve again."""
        dead = self.dead()
        return bool(dead) and not self._probes.deadlines.may_be_majority(set(self._probes.nodes) - dead)

    def send(self, groups: Sequence[Probes] = (), *, only_failing: bool = False) -> None:
        """Run the experiments for each of these groups, and then for the cluster.

        The first group that fails ends them: each further one could take as long. With `only_failing`, answers are
        still to be checked, so the objects get only the changes that the load has left failing.
        """
        for probes in (*groups, self._probes):
            probes.choice.is_healed, probes.choice.is_after_last_answer = True, not only_failing
        at_once = 1 if self._probes.starts_programs else GROUPS_AT_ONCE  # the load has left only a few programs
        lasts = [self._of_group(probes) for probes in groups if probes.group is not None and probes.can_write]
        lasts = [last for last in lasts if not last.is_hopeless()]
        for first in range(0, len(lasts), at_once):
            batch = lasts[first : first + at_once]
            caught_up = [
                task.result() for task in [in_background("group", partial(last._send, only_failing)) for last in batch]
            ]
            self.has_failed |= any(last.has_failed for last in batch)
            if not all(caught_up) or self.has_failed or self._waiter.is_cancelled:
                return
        self._send(only_failing)

    def ask_for_reads(self) -> None:
        """Ask for the duties that change nothing. Call it after `send` with `only_failing`, and the final reads."""
        if not self.has_failed:
            self._ask_for_duties(lambda duty: duty.is_read)

    def ask_for_changes(self) -> None:
        """Ask for all other duties, when no answer is left to check. The nodes may have been restarted meanwhile."""
        probes, since_ns = self._probes, self._now_ns()
        probes.choice.is_after_last_answer = True
        if self.has_failed:
            return
        writes = self._attempts(Duty(), self._cluster_s) if self._has_written else []
        if writes and self._insist({Duty(): writes}, since_ns):
            self._record_unserved(Duty(), since_ns, writes)
            return
        self._wait(lambda: not any(each.is_asking for each in writes), "the last writes")
        # The limits do not know of these restarts, so a node that does not serve yet may still be starting.
        self._excused.update(each.node for each in writes if not each.is_served)
        self._ask_for_duties(lambda duty: not duty.is_read)

    def _of_group(self, probes: Probes) -> LastRequests:
        last = LastRequests(probes, self._waiter, has_stalled=self._has_stalled)
        last._healed_ns = self._healed_ns
        return last

    def _send(self, only_failing: bool) -> bool:
        probes, dead = self._probes, self.dead()
        is_wanted: Callable[[Duty], bool] = self._is_failing_change if only_failing else lambda duty: True
        self._living = [node for node in self._living if node not in dead]
        self._excused = probes.deadlines.excused() | dead
        writes = self._attempts(Duty(), self._cluster_s) if probes.can_write else []
        if writes and self._insist({Duty(): writes}, self._healed_ns):
            return True
        self._has_written = any(each.is_served for each in writes)
        excused_members = set(self._excused)
        if not probes.nodes_owe:
            self._excused.update(probes.nodes)
        if not self._has_written:
            self._ask_for_duties(is_wanted)
            return True
        caught_up = in_background("members", lambda: not self.wait_for_members(excused_members))
        followers = [each for each in writes if probes.writes.has_served_as_follower(each.node)]
        of_nodes = {Duty(node=each.node): [each] for each in followers if each.node not in self._excused}
        for each in followers:
            each.limit_s = self._node_s
        for duty in self._insist(of_nodes, self._healed_ns):
            self._record_unserved(duty, self._healed_ns, of_nodes[duty])
            self._excused.update(duty.own_nodes)
        self._ask_for_duties(is_wanted)
        with self._waiter.measure("a node to catch up"):
            return caught_up.result()

    def _is_failing_change(self, duty: Duty) -> bool:
        probes = self._probes
        is_failing = probes.duties.is_failing(duty, has_many_objects=probes.choice.has_spare_object)
        return is_failing and not duty.is_read and probes.choice.repetition(duty, 0) is not None

    def _deadline(self, nodes: Collection[str], since_ns: int, limit_s: float) -> Deadline:
        if self._has_stalled:  # the fault was held for a whole limit, and its outage would count
            end_ns = since_ns + ns(limit_s) + MARGIN_NS
            return Deadline(end_ns, end_ns, end_ns)
        return self._probes.deadlines.of(nodes, since_ns, limit_s)

    def _wait(self, is_done: Callable[[], bool], reason: str) -> None:
        """Poll until it is done or the test is interrupted, and measure the machine if that takes long."""
        slow_ns = self._now_ns() + ns(SLOW_S)
        while not is_done() and self._waiter.sleep(POLL_S, reason):
            if self._now_ns() >= slow_ns:
                self._probes.measure(self._probes.nodes)

    # -- duties ------------------------------------------------------------------------------------------------------
    def _ask_for_duties(self, is_wanted: Callable[[Duty], bool]) -> None:
        """Ask for these duties once, then insist on those that failed. The widest one that stays unserved ends that."""
        probes, end_ns = self._probes, self._now_ns() + 2 * self._sweep_ns()
        owed = probes.duties.owed(self._healed_ns, by_hand=probes.deadlines.has_begun("by-hand"))
        owed = [duty for duty in owed if duty.node not in self._excused and is_wanted(duty)]
        left = self._sweep(owed)
        while left and (since_ns := self._now_ns()) < end_ns and not self._waiter.is_cancelled:
            batch = left[:1]
            if left[0].node is not None:  # nodes often fail in the same way
                batch = [duty for duty in left if replace(duty, node=left[0].node) == left[0]]
            left = [duty for duty in left if duty not in batch]
            attempts = {duty: self._attempts(duty, self._node_s) for duty in batch}
            for duty in self._insist(attempts, since_ns):
                self._record_unserved(duty, since_ns, attempts[duty])
                left = []
        probes.record(DUTIES, {"owed": len(owed), "left": len(left)})

    def _record_unserved(self, duty: Duty, since_ns: int, attempts: Sequence[Attempts]) -> None:
        probes, errors = self._probes, [each.failure.error for each in attempts if each.failure is not None]
        must_succeed = probes.choice.uses_new_keys(duty) or any(probes.duties.is_certain(duty, each) for each in errors)
        # Without another write beside it, the stall may be an election, whose limit is longer.
        is_certain = self._has_written and must_succeed
        value: dict[str, Any] = {**duty.to_json(), "since_ns": since_ns, "is_certain": is_certain}
        if probes.duties.is_inferred(duty):
            value["assumes"] = Assumption.NEVER_REFUSED.value
        if self._has_written:
            value["other_ns"] = probes.writes.last_served_ns
        probes.record(UNSERVED, value)

    def _sweep_ns(self) -> int:
        return ns(max(self._node_s, SWEEP_TIMEOUTS * self._probes.timeout_s))

    def _sweep(self, owed: Sequence[Duty]) -> list[Duty]:
        """Ask for each duty once, with one new client for each node; return those that are left."""
        probes, end_ns = self._probes, self._now_ns() + self._sweep_ns()
        shared, cleared = deque(duty for duty in owed if duty.node is None), set[Duty]()

        def ask_until_error(number: int, node: str, duties: Iterator[Duty]) -> bool:
            """Return whether a new client should go on. If not, the remaining duties of this node are left."""
            with probes.client(node, probes.timeout_s) as client:
                for duty in duties:
                    if self._now_ns() >= end_ns or self._waiter.is_cancelled:
                        break
                    if duty in cleared:
                        continue
                    request = probes.choice.repetition(duty, 2 * number)
                    sent = None if request is None else client.send(request)
                    if sent is None or sent.asked_ns is None:
                        break
                    if sent.raised is None:
                        probes.duties.note_repeated(str(duty.f))
                        cleared.update((duty, replace(duty, node=None)))
                        continue
                    is_quick = sent.took_s < probes.timeout_s / 2
                    is_answer = sent.is_definite or (is_quick and not isinstance(sent.raised, OSError))
                    if is_answer and self._is_excuse(duty, node, Failure(sent.raised, None)):
                        cleared.add(duty)
                    if not sent.is_definite:  # the node may be stuck
                        return duty in cleared
            return False

        def sweep(number: int, node: str, duties: Iterator[Duty]) -> None:
            for _ in owed:
                if not ask_until_error(number, node, duties):
                    return

        serving = self._serving()
        nodes = sorted({*serving, *(duty.node for duty in owed if duty.node is not None)})
        shares = [(node, [duty for duty in owed if duty.node == node]) for node in nodes]
        shares += [(node, []) for node in islice(cycle(serving), len(probes.nodes) - len(nodes))]
        tasks = [
            in_background("duties", partial(sweep, number, node, chain(own, _drain(shared) if node in serving else ())))
            for number, (node, own) in enumerate(shares if owed else ())
        ]
        self._wait(lambda: all(task.done() for task in tasks), "the duties")
        return [duty for duty in owed if duty not in cleared]

    def _serving(self) -> list[str]:
        """Return the nodes that have served since the heal, and not failed since; all if there are none."""
        for tally in (self._probes.writes, self._probes.reads):
            served = [node for node in self._living if tally.served_ns.get(node, 0) >= self._healed_ns]
            if serving := [node for node in served if not tally.is_failing(node)]:
                return serving
        return self._living

    def _is_excuse(self, duty: Duty, node: str, failure: Failure | None) -> bool:
        """Return whether a failure clears the duty. A node that serves nothing says no to everything."""
        if failure is None:
            return False
        if isinstance(failure.error, NotLeader):
            return duty.node is not None
        if duty.node is None and node not in self._serving():
            return False
        if failure.is_refusal:
            return True
        return not self._probes.choice.uses_new_keys(duty) and self._probes.duties.is_honest_no(duty, failure.error)

    def _attempts(self, duty: Duty, limit_s: float) -> list[Attempts]:
        """Return attempts through every node that may serve the duty."""
        return [Attempts(self._probes, duty, node, limit_s, final=True) for node in duty.own_nodes or self._living]

    def _insist(self, attempts: dict[Duty, list[Attempts]], since_ns: int) -> list[Duty]:
        """Probe for each duty until it is served or excused, or its limit has passed; return the latter ones."""
        probes, left, unserved = self._probes, dict(attempts), list[Duty]()
        least_ns = self._now_ns() + ns(probes.limits.usual_s)  # the final reads may have used up the limit

        def advance() -> bool:
            for duty, its in list(left.items()):
                deadline_ns = max(least_ns, self._duty_end_ns(duty, since_ns))
                if any(each.is_served or self._is_excuse(duty, each.node, each.failure) for each in its):
                    del left[duty]
                elif all(each.has_failed(deadline_ns) for each in its):
                    del left[duty]
                    unserved.append(duty)
                else:
                    for each in its:
                        each.advance(deadline_ns)
                    self._write_control(duty, since_ns)
            return not left

        self._wait(advance, "the last writes" if Duty() in attempts else "a duty that failed")
        self.has_failed |= bool(unserved)
        for duty in unserved:
            probes.try_new_process(duty, [each.node for each in attempts[duty]])
        return unserved

    def _write_control(self, duty: Duty, since_ns: int) -> None:
        """Show in the second half of the limit that the cluster still takes other writes."""
        probes, half_ns = self._probes, since_ns + ns(self._node_s / 2)
        if duty != Duty() and self._has_written and probes.writes.last_served_ns < half_ns <= self._now_ns():
            probes.write_beside(self._living)

    def _duty_end_ns(self, duty: Duty, since_ns: int) -> int:
        if duty == Duty():
            return self._deadline(self._probes.nodes, since_ns, self._cluster_s).end_ns
        return self._deadline(duty.own_nodes, since_ns, self._node_s).end_ns

    # -- members -----------------------------------------------------------------------------------------------------
    def wait_for_members(self, excused: Collection[str]) -> list[str]:
        """Wait until every node has the index that the leader has now; return those that have not in time.

        A missed poll changes nothing. A node that gave a status before, and now neither gives one nor serves, is
        behind. Followers may learn of a commit only with the next entry, so the leader then gets more writes.
        """
        probes = self._probes
        found = self._find_goal()
        if found is None:
            return []
        leader, goal = found
        since_ns = self._now_ns()
        behind: dict[str, tuple[int | None, int]] = dict.fromkeys(probes.nodes, (None, since_ns))  # index, since when
        while True:
            statuses = probes.statuses()
            behind = {node: position for node, position in behind.items() if node in statuses}
            for node, status in statuses.items():
                index = None if status is None else goal.position(status)
                if node not in behind:
                    continue
                if node in excused or goal.is_reached(status):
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
                probes.write_beside([leader])
            if not self._waiter.sleep(RETRY_S if is_slow else POLL_S, "a node to catch up"):
                return []
        now_ns = self._now_ns()
        lagging = {
            node: {"at": at, "still_s": round((now_ns - at_ns) / 1e9, 1)} for node, (at, at_ns) in behind.items()
        }
        probes.record(CATCH_UP, {"leader": leader, "goal": goal.index, "since_ns": since_ns, "behind": lagging})
        return list(behind)

    def _find_goal(self) -> tuple[str, Goal] | None:
        """Return the leader, and the index that it has now."""
        end_ns = self._now_ns() + ns(self._probes.limits.usual_s)
        while True:
            statuses = self._probes.statuses()
            leader, _ = leading(statuses)
            if leader is not None:
                return leader, Goal.of([statuses[leader]])
            if not self._probes.deadlines.had_leader() or self._now_ns() >= end_ns:
                return None
            if not self._waiter.sleep(RETRY_S, "a leader"):
                return None

    def _needs_no_status(self, node: str) -> bool:
        """Return whether a node's silence shows nothing: it never gave a status, or it serves all the same."""
        probes = self._probes
        served_ns = max(probes.writes.served_ns.get(node, 0), probes.reads.served_ns.get(node, 0))
        return served_ns >= self._healed_ns or node not in probes.deadlines.polled()


def _drain(duties: deque[Duty]) -> Iterator[Duty]:
    """Take duties until none is left; other threads may do the same."""
    with contextlib.suppress(IndexError):
        for _ in range(len(duties)):
            yield duties.popleft()
