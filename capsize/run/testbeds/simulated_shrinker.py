"""Shrinks a failing simulated run: its faults and settings by delta debugging, then requests and messages.

A simulated run repeats exactly, so one try decides. Faults that disturb many messages at random are replaced by a list
of the messages that they disturbed, and that list is shrunk, too.
"""

from collections.abc import Callable
from dataclasses import dataclass, replace

from capsize.checker.explain.minimize.ddmin import fewest
from capsize.history.cluster.fault_table import faults_where
from capsize.nemesis.faults.preemption import Preempt
from capsize.run.candidate import Candidate
from capsize.simulator.nemesis.supported import FAULTS
from capsize.simulator.run import Run

MAX_TRIES = 150
TAIL_S = 0.3
"""Load after the anomaly."""
FIRST_ELECTION_S = 1.0
NETWORK_FAULTS = faults_where(lambda facts: facts.layer in ("messages", "packets"))


@dataclass(frozen=True, slots=True)
class Failing:
    """A finished run that shows the anomaly."""

    run: Run
    keys: frozenset[str] = frozenset()
    """The keys of the operations that contradict each other."""
    seen_at_s: float | None = None
    """When the anomaly was complete."""


class SimulatedShrinker:
    """Makes a failing run smaller. `attempt` simulates a candidate, and returns None if the anomaly is gone."""

    def __init__(self, attempt: Callable[[Candidate], Failing | None], whole: Candidate, failing: Failing) -> None:
        self._attempt = attempt
        self._tried: dict[str, bool] = {}
        """Whether each candidate failed, by its digest."""
        self._max_tries = MAX_TRIES
        self.best, self.failing = whole, failing
        """The latest candidate that failed, which is the smallest, and its run."""

    def shrink(self) -> None:
        """Make `best` as small as possible."""
        self._shorten()
        self._try_without_preemptions()
        self._drop_drills()
        self._drop_faults()
        self._soften_faults()
        self._unify_settings()
        for name in self.best.settings:
            self._fails(self.best.without_setting(name))
        for name in ("spare", "echoes", "voters", "learners", "addresses"):
            if self.best.others.get(name):
                self._fails(self.best.with_options(**{name: 0}))
        for name in ("minority", "claim"):
            if self.best.others.get(name):
                self._fails(self.best.with_options(**{name: ""}))
        self._drop_requests()
        self._drop_messages()
        self._drop_faults()
        self._shorten()
        self._max_tries += MAX_TRIES  # the report names the preemptions, so none may stay for lack of tries
        self._drop_preemptions()
        self._pin_preemptions()

    def _fails(self, candidate: Candidate) -> bool:
        if candidate.digest not in self._tried:
            failing = self._attempt(candidate) if len(self._tried) < self._max_tries else None
            self._tried[candidate.digest] = failing is not None
            if failing is not None:
                self.best, self.failing = candidate, failing
        return self._tried[candidate.digest]

    def _drop_faults(self) -> None:
        whole = self.best
        fewest(whole.schedule.steps, lambda steps: self._fails(whole.only(steps)))

    def _soften_faults(self) -> None:
        """Replace each kind of fault by the mildest one that still shows the anomaly."""
        for kind in self.best.kinds:
            for candidate in self.best.with_milder(kind):
                if all(step.fault.word in FAULTS for step in candidate.schedule.steps):
                    self._max_tries += 1
                    if self._fails(candidate):
                        break

    def _shorten(self) -> None:
        """End the load soon after the anomaly."""
        seen_s = self.failing.seen_at_s
        if seen_s is not None and seen_s + TAIL_S < self.best.time_limit_s:
            self._fails(self.best.until(seen_s, round(seen_s + TAIL_S, 3)))

    def _drop_drills(self) -> None:
        """Keep the drills that are needed. What a drill finds often needs no fault before it."""
        for drill in reversed(self.best.others.get("drills", ())):
            self._fails(
                self.best.with_options(drills=[other for other in self.best.others["drills"] if other != drill])
            )
        if self.best.others.get("drills"):
            self._fails(self.best.until(0.0, FIRST_ELECTION_S))

    def _unify_settings(self) -> None:
        """Give each setting that varies one of its values on all nodes."""
        for name, nodes in self.best.others.get("varied", {}).items():
            values = {repr(value): value for boots in nodes for value in boots}
            varied = {other: own for other, own in self.best.others["varied"].items() if other != name}
            others = {other: value for other, value in self.best.settings.items() if other != name}
            for settings in (others, *({**others, name: value} for value in values.values())):
                self._max_tries += 1
                if self._fails(replace(self.best.with_options(varied=varied), settings=settings)):
                    break

    def _try_without_preemptions(self) -> None:
        """Most anomalies need none."""
        steps = self.best.schedule.steps
        others = [step for step in steps if not isinstance(step.fault, Preempt)]
        if len(others) < len(steps):
            self._fails(self.best.only(others))

    def _drop_preemptions(self) -> None:
        """Drop single preemptions, until the anomaly needs each one that is left."""
        dropped = True
        while dropped:
            steps = self.best.schedule.steps
            dropped = any(
                self._fails(self.best.only([other for other in steps if other is not step]))
                for step in steps
                if isinstance(step.fault, Preempt)
            )

    def _pin_preemptions(self) -> None:
        """Let each preemption wait only at the site that it reached, so it stays there if other code changes."""
        steps = list(self.best.schedule.steps)
        for preempted in self.failing.run.nemesis.preemptions.landed:
            pinned = Preempt(preempted.step.fault.target, preempted.site, 1)
            steps[preempted.number] = replace(preempted.step, fault=pinned)
        if tuple(steps) != self.best.schedule.steps:
            self._fails(self.best.only(steps))

    def _drop_requests(self) -> None:
        """Send only the requests that are needed, first those to the keys of the anomaly."""

        def fails(ids: list[str]) -> bool:
            return self._fails(self.best.with_options(load={**self.best.others.get("load", {}), "only": ids}))

        only = self.best.others.get("load", {}).get("only")  # set if an earlier search has shrunk this trial
        sent = {id: key for id, key in self.failing.run.clients.sent.items() if only is None or id in only}
        ids = [id for id, key in sent.items() if key in self.failing.keys]
        fewest(ids if ids and fails(ids) else list(sent), fails)

    def _drop_messages(self) -> None:
        """Replace random disturbances of messages by a list of them, and shrink the list."""
        undisturbed = self.best.only(
            [step for step in self.best.schedule.steps if step.fault.word not in NETWORK_FAULTS]
        )
        recorded = [list(item) for item in self.failing.run.network.recorded or []]
        if (undisturbed != self.best or undisturbed.others.get("echoes")) and self._fails(
            undisturbed.with_options(disturbed=recorded)
        ):
            fewest(recorded, lambda disturbed: self._fails(undisturbed.with_options(disturbed=disturbed)))
