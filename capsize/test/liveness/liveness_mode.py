"""Liveness mode: confirm a stall by experiment (docs/decisions/0014-a-stall-is-confirmed-by-experiment.md).

While the workload's requests succeed, this costs nothing. If a working majority, one of its nodes, or its reads give no
service for an election time, the schedule stands still: no fault begins, and none is healed. New clients then try until
one succeeds, or the limit has passed. A `liveness-mode` line records the outcome.

Each Raft group that clients use is watched like the whole cluster. One experiment runs at a time.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field

from capsize.checker.liveness.duty import Duty
from capsize.checker.liveness.limits import ns
from capsize.checker.liveness.majorities import Period
from capsize.checker.liveness.service import MODE, SERVED, STALLED, UNDECIDED
from capsize.checker.liveness.stall import MAJORITY_STALLED, NODE_STALLED, READS_STALLED
from capsize.nemesis.active import ActiveFaults
from capsize.nemesis.schedule_clock import ScheduleClock
from capsize.supervisor import SupervisedThread
from capsize.test.liveness.attempts import Attempts
from capsize.test.liveness.deadlines import Deadline
from capsize.test.liveness.group_probes import GroupProbes
from capsize.test.liveness.write_probes import Probes
from capsize.text.joining import joined
from capsize.waiter import IDLE, Waiter

POLL_S = 0.1
RECENT_S = 1.0
"""A node serves if it has done so within this time."""
SHOW_AFTER_S = 5.0


@dataclass(frozen=True, slots=True)
class Suspect:
    """Nodes that owe service since `since_ns`; one success of any of them clears them all."""

    name: str
    nodes: tuple[str, ...]
    since_ns: int
    limit_s: float

    @property
    def duty(self) -> Duty:
        """What a probe asks each of the nodes for."""
        return Duty(is_read=self.name == READS_STALLED)

    def __str__(self) -> str:
        request = "read" if self.name == READS_STALLED else "write"
        return f"a {request} through {self.nodes[0]}" if len(self.nodes) == 1 else f"a {request}"


@dataclass(slots=True)
class Experiment:
    """One time in liveness mode."""

    probes: Probes
    period: Period
    call_ns: int
    suspects: list[Suspect]
    """The suspects of the latest poll that had any."""
    attempts: dict[tuple[Suspect, str], Attempts] = field(default_factory=dict[tuple[Suspect, str], Attempts])
    first_probe_ns: dict[Suspect, int] = field(default_factory=dict[Suspect, int])
    is_shown: bool = False

    @property
    def has_waited(self) -> bool:
        """Whether a probe has failed, or took so long that another one began."""
        return any(each.failure is not None or each.count > 1 for each in self.attempts.values())


def _has_paused(probes: Probes, suspect: Suspect, now_ns: int) -> bool:
    """Return whether service is missed. A load may have so few writes that single nodes get none for seconds."""
    is_missed = suspect.name != NODE_STALLED or probes.writes.is_failing(suspect.nodes[0])
    return is_missed and suspect.since_ns < now_ns - ns(RECENT_S)


class LivenessMode:
    """Watches the service of one test during its load. `log` shows a message to the user."""

    def __init__(
        self, groups: GroupProbes, active: ActiveFaults, schedule: ScheduleClock, log: Callable[[str], object]
    ):
        self.has_stalled = False
        """Whether an experiment has ended without service. The load should end then; the schedule stays held."""
        self.waits_for = ""
        """What liveness mode waits for; "" outside it."""
        self._groups, self._active, self._schedule, self._log = groups, active, schedule, log
        self._clock, self._limits = groups.whole.clock, groups.whole.limits
        self._experiment: Experiment | None = None
        self._began_ns = 0
        self._not_before_ns: dict[str | None, int] = {}
        """For each group, when the test last stopped waiting for its service. None is owed from earlier."""
        self._connected: tuple[Sequence[Sequence[str]], int] = ((), 0)
        """The sets of connected nodes that may be a majority, and since when."""
        self._waiter = Waiter()
        self._thread = SupervisedThread("liveness-mode", self._watch)

    def start(self) -> None:
        """Test stalls from now on."""
        self._began_ns = self._clock.now_ns()
        if self._limits.election_s:
            self._thread.start()

    def stop(self) -> None:
        """Start no more probes, and end the experiment that is under way. The schedule stays as it is."""
        self._waiter.cancel()
        if self._thread.ident is not None:
            self._thread.join()
        if clients := self._groups.whole.clients:
            clients.end_probes()

    # -- the pace of faults ------------------------------------------------------------------------------------------
    def owed(self) -> bool:
        """Return whether a connected majority exists that does not serve yet, or has a node that does not."""
        sides, now_ns = self._sides(), self._clock.now_ns()
        if sides != self._connected[0]:
            self._connected = sides, now_ns
        return any(self._owes(probes, sides, now_ns) for probes in self._groups.current() if probes.can_write)

    def _sides(self) -> Sequence[Sequence[str]]:
        """Return the sets of connected nodes that may have a majority. A few nodes may, if not all nodes vote."""
        groups = self._active.groups
        connectivity = self._active.quorum.remaining(voters=groups.members)
        if groups.are_named:
            return connectivity.groups
        return [side for side in connectivity.groups if not set(side).isdisjoint(connectivity.leaders)]

    def _owes(self, probes: Probes, sides: Sequence[Sequence[str]], now_ns: int) -> bool:
        """Return whether faults wait for this service. A group may get few writes or none: it counts while asked."""
        recent_ns = now_ns - ns(self._limits.suspect_s)
        if probes.group is not None and probes.writes.last_asked_ns(probes.nodes) < recent_ns:
            return False
        if probes.cluster.groups.are_named:
            probes.deadlines.refresh()
        majority = next(filter(None, map(probes.deadlines.able, sides)), ())
        expected, changed_ns = self._expected_service(probes, majority, probes.nodes, 0, 0), self._connected[1]
        if probes.group is None:
            return any(each.since_ns < changed_ns or _has_paused(probes, each, now_ns) for each in expected)
        asked = (each for each in expected if probes.duties.tally(each.duty).last_asked_ns(each.nodes) >= recent_ns)
        return any(each.since_ns < changed_ns for each in asked)

    # -- who owes service --------------------------------------------------------------------------------------------
    def _expected_service(
        self, probes: Probes, majority: Sequence[str], side: Sequence[str], start_ns: int, serving_ns: int
    ) -> Iterator[Suspect]:
        """Yield what a majority that works since `start_ns` owes, each with the time of its last service.

        Only the nodes on its `side` of a partition serve for it.
        Reads and single nodes are owed only from `serving_ns` on, when the cluster began to take writes.
        """
        writes, reads, limits = probes.writes, probes.reads, probes.limits
        if not limits.with_clients(majority):
            return
        since_ns = max(start_ns, writes.last_served_by_ns(side))
        if probes.can_write or any(writes.failed_ns.get(node, 0) > since_ns for node in majority):
            yield Suspect(MAJORITY_STALLED, tuple(majority), since_ns, limits.cluster_s)
        if not probes.can_write:
            return
        start_ns = max(start_ns, serving_ns)
        since_ns = max(start_ns, reads.last_served_by_ns(side))
        if reads.last_request is not None and any(reads.failed_ns.get(node, 0) > since_ns for node in majority):
            yield Suspect(READS_STALLED, tuple(majority), since_ns, limits.node_s)
        for node in majority if probes.nodes_owe else ():
            if writes.owes(node) and (probes.group is None or writes.is_failing(node)):
                since_ns = max(start_ns, writes.served_ns[node], writes.not_leader_ns.get(node, 0))
                yield Suspect(NODE_STALLED, (node,), since_ns, limits.node_s)
            if reads.owes(node) and reads.is_failing(node) and not (writes.owes(node) and writes.is_failing(node)):
                since_ns = max(start_ns, reads.served_ns[node], reads.not_leader_ns.get(node, 0))
                yield Suspect(READS_STALLED, (node,), since_ns, limits.node_s)

    def _suspects(self, probes: Probes, majority: Sequence[str], side: Sequence[str], start_ns: int) -> list[Suspect]:
        """Return the duties that are overdue. While the cluster takes no write, a node owes nothing of its own."""
        overdue_ns = self._clock.now_ns() - ns(self._limits.suspect_s)
        start_ns = max(start_ns, self._began_ns, self._not_before_ns.get(probes.group, 0))
        duties = self._expected_service(probes, majority, side, start_ns, probes.writes.serving_since_ns)
        suspects = [suspect for suspect in duties if suspect.since_ns <= overdue_ns]
        if probes.group is not None and (self._experiment is None or not probes.choice.has_spare_object):
            suspects = [suspect for suspect in suspects if self._is_awaited(probes, suspect, overdue_ns)]
        if not probes.choice.has_spare_object and not probes.cluster.probe_requests.answers_refusals:
            # A client that gets answers must keep its requests: the next one may release a lock.
            suspects = [each for each in suspects if any(map(probes.duties.tally(each.duty).is_failing, each.nodes))]
        return [suspect for suspect in suspects if suspect.name == MAJORITY_STALLED] or suspects

    def _is_awaited(self, probes: Probes, suspect: Suspect, overdue_ns: int) -> bool:
        """Return whether clients miss this service of a group. Most groups of a large cluster are only idle."""
        tally = probes.duties.tally(suspect.duty)
        if probes.group in self._active.groups.in_use:
            return any(map(tally.is_failing, suspect.nodes))
        # Only a probe can end the wait for a group that the clients have left.
        unserved_ns = tally.unserved_since_ns
        return probes.choice.has_spare_object and unserved_ns is not None and unserved_ns <= overdue_ns

    # -- the experiment ----------------------------------------------------------------------------------------------
    def _watch(self) -> None:
        try:
            while not self.has_stalled and self._waiter.sleep(POLL_S, IDLE):
                self._check_for_stall()
        except Exception:  # a bug here must not hold the faults for ever
            self._schedule.release()
            raise
        finally:
            self._end(UNDECIDED)

    def _check_for_stall(self) -> None:
        watched, sides = self._groups.current(), self._sides() or [self._groups.whole.nodes]
        if experiment := self._experiment:
            period, suspects = (
                self._find_suspects(experiment.probes, sides) if experiment.probes in watched else (None, [])
            )
            if suspects:
                experiment.suspects = suspects
                self._send_probes(experiment)
                return
            self._end(SERVED if period is not None and period.start_ns == experiment.period.start_ns else UNDECIDED)
        for probes in watched:
            period, suspects = self._find_suspects(probes, sides)
            if period is not None and suspects:
                self._schedule.hold()
                self._experiment = Experiment(probes, period, self._clock.now_ns(), suspects)
                self._send_probes(self._experiment)
                return
        self._schedule.release()

    def _find_suspects(self, probes: Probes, sides: Sequence[Sequence[str]]) -> tuple[Period | None, list[Suspect]]:
        period = self._find_period(probes, sides)
        suspects = [] if period is None else self._suspects(probes, period.majority, period.side, period.start_ns)
        if period is not None and not period.do_nodes_owe:
            suspects = [suspect for suspect in suspects if suspect.name == MAJORITY_STALLED]
        if suspects and self._have_all_served(suspects):
            self._not_before_ns[probes.group], suspects = self._clock.now_ns(), []
        return period, suspects

    def _have_all_served(self, suspects: Sequence[Suspect]) -> bool:
        """Return whether all have served during this experiment. Slow nodes take turns, and would never let it end."""
        if self._experiment is None or suspects[0].name == MAJORITY_STALLED:
            return False
        return all(suspect.since_ns > self._experiment.call_ns for suspect in suspects)

    def _find_period(self, probes: Probes, sides: Sequence[Sequence[str]]) -> Period | None:
        """Return the present period if service is overdue, and the system has promised it."""
        if self._experiment is None and not any(self._suspects(probes, probes.nodes, side, 0) for side in sides):
            return None
        period = probes.deadlines.period()
        return None if period is None or period.conditions - self._limits.claims else period

    def _send_probes(self, experiment: Experiment) -> None:
        """Send the next probes, and end the experiment if a suspect has had its time."""
        probes, now_ns = experiment.probes, self._clock.now_ns()
        where = "" if probes.group is None else f" in group {probes.group}"
        if experiment.has_waited:
            self._groups.look_up_again(probes)
        deadlines = [self._deadline(experiment, suspect) for suspect in experiment.suspects]
        for suspect, deadline in zip(experiment.suspects, deadlines, strict=True):
            attempts = [self._attempts(experiment, suspect, node) for node in probes.limits.with_clients(suspect.nodes)]
            if all(each.has_failed(deadline.proof_ns) for each in attempts):
                probes.try_new_process(suspect.duty, [each.node for each in attempts])
                self.has_stalled = True
                self._log(f"stalled   capsize waited {(now_ns - suspect.since_ns) / 1e9:.0f} s for {suspect}{where}")
                self._end(STALLED)
                return
            if now_ns >= deadline.give_up_ns or (now_ns >= deadline.proof_ns and not probes.can_write):
                self._not_before_ns[probes.group] = now_ns
                self._end(UNDECIDED)
                self._schedule.release()
                return
            for each in attempts if probes.can_write else ():
                each.advance(deadline.proof_ns)
        left_s = max(0, deadlines[0].end_ns - now_ns) / 1e9
        self.waits_for = f"{experiment.suspects[0]}{where}, at most {left_s:.0f} s more"
        if not experiment.is_shown and now_ns - experiment.call_ns >= ns(SHOW_AFTER_S):
            experiment.is_shown = True
            faults = f" under {joined(experiment.period.faults)}" if experiment.period.faults else ""
            self._log(f"liveness  the cluster may be stuck{faults}; waiting for {self.waits_for}")
        is_quiet = now_ns - probes.writes.last_served_ns > ns(self._limits.suspect_s / 3)
        # The workload may have few writes.
        if is_quiet and probes.can_write and experiment.suspects[0].name != MAJORITY_STALLED:
            probes.write_beside(experiment.period.majority)
        if experiment.has_waited or now_ns - experiment.call_ns >= ns(RECENT_S):
            probes.measure(experiment.period.majority)

    def _deadline(self, experiment: Experiment, suspect: Suspect) -> Deadline:
        since_ns = suspect.since_ns
        if experiment.probes.group is not None and suspect.name == MAJORITY_STALLED:  # it may have been idle before
            since_ns = experiment.first_probe_ns.setdefault(suspect, self._clock.now_ns())
        return experiment.probes.deadlines.of(suspect.nodes, since_ns, suspect.limit_s)

    def _attempts(self, experiment: Experiment, suspect: Suspect, node: str) -> Attempts:
        if (suspect, node) not in experiment.attempts:
            attempts = Attempts(experiment.probes, suspect.duty, node, suspect.limit_s, final=False)
            experiment.attempts[suspect, node] = attempts
        return experiment.attempts[suspect, node]

    def _end(self, outcome: str) -> None:
        """Record the experiment, unless its first probes succeeded: then the workload had only paused."""
        experiment, self._experiment, self.waits_for = self._experiment, None, ""
        if experiment is not None and (experiment.has_waited or not experiment.probes.can_write):
            suspects = [
                {"name": suspect.name, "nodes": list(suspect.nodes), "since_ns": suspect.since_ns}
                for suspect in experiment.suspects
            ]
            value = {"call_ns": experiment.call_ns, "majority": list(experiment.period.majority), "suspects": suspects}
            experiment.probes.record(MODE, {**value, "outcome": outcome})
