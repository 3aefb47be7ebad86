"""Liveness mode: confirm a stall by experiment (docs/decisions/0014-a-stall-is-confirmed-by-experiment.md).

While the workload's requests succeed, this costs nothing. If a working majority, one of its nodes, or its reads give no
service for an election time, the schedule stands still: no fault begins, and none is healed. New clients then try until
one succeeds, or the limit has passed. A `liveness-mode` line records the outcome.
"""

from __future__ import annotations

import logging
import threading
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field

from capsize.checker.liveness.duty import Duty
from capsize.checker.liveness.limits import ns
from capsize.checker.liveness.majorities import Period
from capsize.checker.liveness.service import MODE, SERVED, STALLED, UNDECIDED
from capsize.checker.liveness.stall import MAJORITY_STALLED, NODE_STALLED, READS_STALLED
from capsize.nemesis.active import ActiveFaults
from capsize.nemesis.schedule_clock import ScheduleClock
from capsize.run.attempts import Attempts
from capsize.run.write_probes import Probes
from capsize.text.joining import joined

logger = logging.getLogger(__name__)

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

    period: Period
    call_ns: int
    suspects: list[Suspect]
    """The suspects of the latest poll that had any."""
    attempts: dict[tuple[Suspect, str], Attempts] = field(default_factory=dict[tuple[Suspect, str], Attempts])
    is_shown: bool = False

    @property
    def has_waited(self) -> bool:
        """Whether a probe has failed, or took so long that another one began."""
        return any(each.error is not None or each.count > 1 for each in self.attempts.values())


class LivenessMode:
    """Watches the service of one run during its load. `log` shows a message to the user."""

    def __init__(self, probes: Probes, active: ActiveFaults, schedule: ScheduleClock, log: Callable[[str], object]):
        self.has_stalled = False
        """Whether an experiment has ended without service. The load should end then; the schedule stays held."""
        self.waits_for = ""
        """What liveness mode waits for; "" outside it."""
        self._probes, self._active, self._schedule, self._log = probes, active, schedule, log
        self._clock, self._limits = probes.clock, probes.limits
        self._experiment: Experiment | None = None
        self._not_before_ns = 0
        """No service is owed from earlier: the load had not begun, or the run has stopped waiting for it."""
        self._connected: tuple[tuple[str, ...], int] = ((), 0)
        """The nodes that faults have left as a majority, and since when."""
        self._ending = threading.Event()
        self._thread = threading.Thread(target=self._watch, name="liveness-mode", daemon=True)

    def start(self) -> None:
        """Test stalls from now on."""
        self._not_before_ns = self._clock.now_ns()
        if self._limits.election_s:
            self._thread.start()

    def stop(self) -> None:
        """Start no more probes, and end the experiment that is under way. The schedule stays as it is."""
        self._ending.set()
        if self._thread.ident is not None:
            self._thread.join()

    # -- the pace of faults ------------------------------------------------------------------------------------------
    def owed(self) -> bool:
        """Return whether a connected majority exists that does not serve yet, or has a node that does not."""
        connectivity, now_ns = self._active.quorum.remaining(), self._clock.now_ns()
        majority = connectivity.groups[0] if connectivity.quorum else ()
        if majority != self._connected[0]:
            self._connected = majority, now_ns
        since_ns = max(self._connected[1], now_ns - ns(RECENT_S))
        duties = self._expected_service(self._probes.deadlines.able(majority), self._probes.nodes, 0, 0)
        return self._probes.can_write and any(duty.since_ns < since_ns for duty in duties)

    # -- who owes service --------------------------------------------------------------------------------------------
    def _expected_service(
        self, majority: Sequence[str], side: Sequence[str], start_ns: int, serving_ns: int
    ) -> Iterator[Suspect]:
        """Yield what a majority that works since `start_ns` owes, each with the time of its last service.

        Only the nodes on its `side` of a partition serve for it.
        Reads and single nodes are owed only from `serving_ns` on, when the cluster began to take writes.
        """
        writes, reads, limits = self._probes.writes, self._probes.reads, self._limits
        if not majority:
            return
        since_ns = max(start_ns, writes.last_served_by_ns(side))
        if self._probes.can_write or any(writes.failed_ns.get(node, 0) > since_ns for node in majority):
            yield Suspect(MAJORITY_STALLED, tuple(majority), since_ns, limits.cluster_s)
        if not self._probes.can_write:
            return
        start_ns = max(start_ns, serving_ns)
        since_ns = max(start_ns, reads.last_served_by_ns(side))
        if reads.last_request is not None and any(reads.failed_ns.get(node, 0) > since_ns for node in majority):
            yield Suspect(READS_STALLED, tuple(majority), since_ns, limits.node_s)
        for node in majority:
            if writes.owes(node):
                since_ns = max(start_ns, writes.served_ns[node], writes.not_leader_ns.get(node, 0))
                yield Suspect(NODE_STALLED, (node,), since_ns, limits.node_s)
            if reads.owes(node) and reads.is_failing(node) and not (writes.owes(node) and writes.is_failing(node)):
                since_ns = max(start_ns, reads.served_ns[node], reads.not_leader_ns.get(node, 0))
                yield Suspect(READS_STALLED, (node,), since_ns, limits.node_s)

    def _suspects(self, majority: Sequence[str], side: Sequence[str], start_ns: int) -> list[Suspect]:
        """Return the duties that are overdue. While the cluster takes no write, a node owes nothing of its own."""
        overdue_ns = self._clock.now_ns() - ns(self._limits.suspect_s)
        duties = self._expected_service(
            majority, side, max(start_ns, self._not_before_ns), self._probes.writes.serving_since_ns
        )
        suspects = [suspect for suspect in duties if suspect.since_ns <= overdue_ns]
        return [suspect for suspect in suspects if suspect.name == MAJORITY_STALLED] or suspects

    # -- the experiment ----------------------------------------------------------------------------------------------
    def _watch(self) -> None:
        try:
            while not self.has_stalled and not self._ending.wait(POLL_S):
                self._check_for_stall()
        except Exception:  # a bug here must not hold the faults for ever; the checker then finds the gap left open
            logger.exception("liveness mode broke")
            self._schedule.release()
        finally:
            self._end(UNDECIDED)

    def _check_for_stall(self) -> None:
        period = self._find_period()
        suspects = [] if period is None else self._suspects(period.majority, period.side, period.start_ns)
        if period is not None and period.conditions:  # a single node may be cut off from the leader
            suspects = [suspect for suspect in suspects if suspect.name == MAJORITY_STALLED]
        if suspects and self._have_all_served(suspects):
            self._not_before_ns, suspects = self._clock.now_ns(), []
        if period is None or not suspects:
            experiment = self._experiment
            is_same = experiment is not None and period is not None and period.start_ns == experiment.period.start_ns
            self._end(SERVED if is_same else UNDECIDED)
            self._schedule.release()
            return
        self._schedule.hold()
        if self._experiment is None:
            self._experiment = Experiment(period, self._clock.now_ns(), suspects)
        self._experiment.suspects = suspects
        self._send_probes(self._experiment)

    def _have_all_served(self, suspects: Sequence[Suspect]) -> bool:
        """Return whether all have served during this experiment. Slow nodes take turns, and would never let it end."""
        if self._experiment is None or suspects[0].name == MAJORITY_STALLED:
            return False
        return all(suspect.since_ns > self._experiment.call_ns for suspect in suspects)

    def _find_period(self) -> Period | None:
        """Return the present period if service is overdue, and the system has promised it."""
        connectivity = self._active.quorum.remaining()
        side = connectivity.groups[0] if connectivity.quorum else self._probes.nodes
        if self._experiment is None and not self._suspects(self._probes.nodes, side, 0):
            return None
        period = self._probes.deadlines.period()
        return None if period is None or period.conditions - self._limits.claims else period

    def _send_probes(self, experiment: Experiment) -> None:
        """Send the next probes, and end the experiment if a suspect has had its time."""
        probes, now_ns = self._probes, self._clock.now_ns()
        deadlines = [probes.deadlines.of(each.nodes, each.since_ns, each.limit_s) for each in experiment.suspects]
        for suspect, deadline in zip(experiment.suspects, deadlines, strict=True):
            attempts = [self._attempts(experiment, suspect, node) for node in suspect.nodes]
            if all(each.has_failed(deadline.proof_ns) for each in attempts):
                self.has_stalled = True
                self._log(f"stalled   capsize waited {(now_ns - suspect.since_ns) / 1e9:.0f} s for {suspect}")
                self._end(STALLED)
                return
            if now_ns >= deadline.give_up_ns or (now_ns >= deadline.proof_ns and not probes.can_write):
                self._not_before_ns = now_ns
                self._end(UNDECIDED)
                self._schedule.release()
                return
            for each in attempts if probes.can_write else ():
                each.advance(deadline.proof_ns)
        self.waits_for = f"{experiment.suspects[0]}, at most {max(0, deadlines[0].end_ns - now_ns) / 1e9:.0f} s more"
        if not experiment.is_shown and now_ns - experiment.call_ns >= ns(SHOW_AFTER_S):
            experiment.is_shown = True
            faults = f" with {joined(experiment.period.faults)}" if experiment.period.faults else ""
            self._log(f"liveness  the faults stand still{faults}; waiting for {self.waits_for}")
        is_quiet = now_ns - probes.writes.last_served_ns > ns(self._limits.suspect_s / 3)
        if is_quiet and experiment.suspects[0].name != MAJORITY_STALLED:  # the workload may have few writes
            probes.write_beside(experiment.period.majority)
        if experiment.has_waited or now_ns - experiment.call_ns >= ns(RECENT_S):
            probes.measure(experiment.period.majority)

    def _attempts(self, experiment: Experiment, suspect: Suspect, node: str) -> Attempts:
        if (suspect, node) not in experiment.attempts:
            attempts = Attempts(self._probes, suspect.duty, node, suspect.limit_s, final=False)
            experiment.attempts[suspect, node] = attempts
        return experiment.attempts[suspect, node]

    def _end(self, outcome: str) -> None:
        """Record the experiment, unless its first probes succeeded: then the workload had only paused."""
        experiment, self._experiment, self.waits_for = self._experiment, None, ""
        if experiment is not None and (experiment.has_waited or not self._probes.can_write):
            suspects = [
                {"name": suspect.name, "nodes": list(suspect.nodes), "since_ns": suspect.since_ns}
                for suspect in experiment.suspects
            ]
            value = {"call_ns": experiment.call_ns, "majority": list(experiment.period.majority), "suspects": suspects}
            self._probes.record(MODE, {**value, "outcome": outcome})
