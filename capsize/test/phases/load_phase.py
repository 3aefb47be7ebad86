"""The load of a test: first its scenarios, then random requests under the other steps of its schedule."""

from capsize.analysis.scenario_checklist import PROBLEM
from capsize.config import LOAD_KEY, MAX_DEFAULT_LOAD_S, RunConfig
from capsize.test.clients.optional_operations import can_delete
from capsize.test.clients.warm_up import needs_load
from capsize.test.monitors.early_stop import EarlyStop
from capsize.test.output.progress_listener import Phase
from capsize.test.plan.scenarios import quiet_start_s
from capsize.test.running import RunningTest
from capsize.test.scenarios.player import ScenarioPlayer
from capsize.text.formatting import count
from capsize.text.progress_lines import warning

POLL_S = 0.1
FIRST_WRITE_S = 10.0
"""How long faults and time limit wait for the first acknowledged write: client programs may be slow to start."""
LAST_START_S = 3.0
"""In the last seconds of the load, queues start no optional fault: the final reads would wait for its recovery."""
LATE_S = 15.0
"""Extra seconds of load, at most, while a fault still waits for its target; never more than the time limit."""
AFTER_SCENARIOS_S = 10.0
"""The faults of a given schedule get this time, even if its scenarios have used up the limit."""


class LoadPhase:
    """`run` returns when the time is over, an anomaly is seen, a signal comes, or the test cannot continue."""

    def __init__(self, test: RunningTest, scenarios: ScenarioPlayer) -> None:
        self._test, self._config, self._scenarios = test, test.config, scenarios
        self._early_stop: EarlyStop | None = None
        self._began_ns = 0

    def run(self) -> None:
        """Start the load, follow the schedule, and heal everything."""
        test, workload = self._test, self._test.plan.workload
        if "delete" in workload.optional and can_delete(test.cluster):
            workload.confirmed = frozenset({"delete"})
        load = test.clients.new_load()
        load.start(one_per_node=not needs_load(test.plan))
        self._wait_for_first_write()
        self._began_ns = test.watch.now_ns()
        test.liveness.start()
        if self._stops_at_anomaly():
            self._early_stop = EarlyStop(test.recorder.live, workload.judges())
            self._early_stop.start()
        try:
            if self._play_scenarios() and (limit_s := self._random_s()):
                load.resume()
                self._follow_faults(limit_s)
        finally:
            self._end()

    def _elapsed_s(self, since_ns: int | None = None) -> float:
        return (self._test.watch.now_ns() - (self._began_ns if since_ns is None else since_ns)) / 1e9

    def _stops_at_anomaly(self) -> bool:
        """Return whether an anomaly ends the load. It does in a test of a default run, unless it may be ignored."""
        config, plan = self._config, self._test.plan
        is_default = plan.setup.is_chosen and not config.ignores_anomalies
        return config.stop_at_anomaly or (is_default and plan.workload.model is not None)

    def _wait_for_first_write(self) -> None:
        test, load = self._test, self._test.clients.loads[-1]
        began_ns, timeout_s = test.watch.now_ns(), min(FIRST_WRITE_S, self._config.time_limit_s)
        while not load.has_written and test.failure is None and self._elapsed_s(began_ns) < timeout_s:
            if not test.waiter.sleep(POLL_S / 2, "the first write"):
                return
            if not load.has_written:
                test.show(Phase.LOAD, "the first write")

    def _play_scenarios(self) -> bool:
        """Play the scenarios; return whether the load goes on afterwards."""
        test, config, scenarios = self._test, self._config, self._scenarios
        if not test.plan.has_scenarios:
            return True
        while self._elapsed_s() < quiet_start_s(config):
            if not self._goes_on(POLL_S, "the load"):
                return False
            test.show(Phase.LOAD)
        early_stop = self._early_stop
        if early_stop is not None:  # a scenario's objects are checked once, when it ends
            early_stop.is_deferred = True
        scenarios.start_scenarios(config.time_limit_s, has_anomaly=bool if early_stop is None else early_stop.catch_up)
        while scenarios.is_playing:
            if not self._goes_on(POLL_S, "the scenarios"):
                return False
            test.show(Phase.LOAD, test.liveness.waits_for, scenario=scenarios.progress)
        if early_stop is not None:
            early_stop.is_deferred = False
        return self._goes_on(0.0, "the scenarios") and scenarios.problem is None

    def _random_s(self) -> float:
        """Return how long the random load lasts from now on."""
        plan, limit_s = self._test.plan, self._config.time_limit_s
        if plan.recipe is not None:
            return plan.recipe.span_s
        if not plan.has_scenarios:
            return limit_s
        if plan.has_only_scenarios:
            return 0.0
        return max(limit_s - self._elapsed_s(), min(limit_s, AFTER_SCENARIOS_S))

    def _follow_faults(self, limit_s: float) -> None:
        test = self._test
        nemesis, liveness = test.nemesis, test.liveness
        began_ns, held_before_s = test.watch.now_ns(), nemesis.clock.held_s

        def time_left() -> float:
            """Return how many seconds the load still lasts.

            The load never ends during liveness mode. While required faults are outstanding, or with a given schedule,
            the time in liveness mode does not count toward the limit.
            """
            left_s = limit_s - self._elapsed_s(began_ns)
            if nemesis.late or self._config.schedule:
                left_s += nemesis.clock.held_s - held_before_s
            if nemesis.late:
                left_s += _late_allowance_s(self._config)
            return POLL_S if liveness.waits_for else max(0.0, left_s)

        nemesis.start(optional_until_s=limit_s - LAST_START_S)
        while left_s := time_left():
            is_late = self._elapsed_s(began_ns) > limit_s
            if not self._goes_on(min(POLL_S, left_s), "faults that are late" if is_late else "the load"):
                return
            test.show(Phase.LOAD, liveness.waits_for or (self._faults_left() if is_late else ""))

    def _goes_on(self, seconds: float, reason: str) -> bool:
        """Wait a moment; return False if the load must end."""
        test = self._test
        if test.failure is not None or test.has_failed or test.has_removed_members:
            return False
        if not test.waiter.sleep(seconds, "the end of a stall" if test.liveness.waits_for else reason):
            return False
        if self._early_stop is not None and (anomaly := self._early_stop.anomaly) is not None:
            test.record_stop(anomaly)
            return False
        return True

    def _faults_left(self) -> str:
        """Return what the load waits for after its time limit."""
        without_turn, steps = self._test.nemesis.without_turn, self._test.plan.schedule.steps
        kinds = list(dict.fromkeys(step.kind for step in steps if not step.optional and step.kind in without_turn))
        return f"{count(len(kinds), 'more fault')}: {', '.join(kinds)}" if kinds else "the last faults"

    def _end(self) -> None:
        test, config, load_s = self._test, self._config, self._elapsed_s()
        with test.waiter.measure("the last heal"):
            self._scenarios.stop()
            test.quiesce()
        if self._early_stop is not None:
            self._early_stop.stop()
            if config.stop_at_anomaly and (problem := self._early_stop.warning()):
                test.log(warning(problem))
        if self._scenarios.problem is not None:
            test.record.update(**{PROBLEM: self._scenarios.problem})
        if config.is_open_ended and load_s - test.nemesis.clock.held_s > config.time_limit_s + LATE_S:
            test.record.update(**{LOAD_KEY: float(round(load_s))})


def _late_allowance_s(config: RunConfig) -> float:
    """Return how many seconds the load may last beyond the time limit."""
    limit_s = config.time_limit_s
    if config.is_open_ended and config.pattern.mix == "brisk":
        return MAX_DEFAULT_LOAD_S - limit_s
    if config.schedule:  # the cluster sets the pace of queued faults, and may be slower than in the stored run
        return min(limit_s, max(LATE_S, limit_s / 2))
    return min(limit_s, LATE_S)
