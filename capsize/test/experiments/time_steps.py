"""The steps that a test takes for a class with timers or events."""

from collections.abc import Callable

from capsize.checker.timers.lines import FOLLOWS_SKIPS, LINE, PHASE
from capsize.errors import AdapterError, BackendError, Declined
from capsize.history.cluster.roster import Roster
from capsize.history.operation import Value
from capsize.nemesis.faults.skip_time import SkipTime
from capsize.test.clients.worker import close_clients
from capsize.test.experiments.idle_steps import Steps
from capsize.test.output.progress_listener import Phase
from capsize.test.running import RunningTest
from capsize.test.timers.deadlines import DeadlineExperiment
from capsize.test.timers.objects import TimedObjects
from capsize.test.timers.skip_trial import try_skip
from capsize.test.timers.watches import CatchUp
from capsize.workloads.framework.spec_watchers import Watchers

LOAD_OBJECTS = 4
"""At the end, each node's watcher reads this many of the random load's latest objects."""
WATCHED_OBJECTS = 20
"""It also reads about this many objects of the experiment."""
TRIAL_KEYS = 1000
FIRST_POLL_S = 1.0


class TimeSteps:
    """The methods are in the order of a test."""

    def __init__(self, test: RunningTest) -> None:
        assert test.clients.player is not None
        self._test, self._workload = test, test.clients.player.workload
        self._objects = TimedObjects(test.clients.player, test.clock, test.probes.limits)
        self._has_skips = any(isinstance(step.fault, SkipTime) for step in test.plan.schedule.steps)
        self._experiment = DeadlineExperiment(self._objects, test.nemesis.skip_time if self._has_skips else None)
        self._restarted: list[str] = []
        self._steps: Steps | None = None
        """None if the cluster may not take further steps."""

    @classmethod
    def of(cls, test: RunningTest) -> TimeSteps | None:
        """Return the steps; None if the workload has neither timers nor events."""
        player = test.clients.player
        return cls(test) if player is not None and player.workload.is_timed else None

    def try_skip(self) -> str | None:
        """Return why the test must start again without skips; None if it can go on."""
        test = self._test
        test.recorder.nemesis(LINE, {FOLLOWS_SKIPS: False})
        if (
            test.plan.setup.traits.no_skips is not None
        ):  # a store outside the nodes' folders may still have the trial's objects
            self._workload.script_objects(TRIAL_KEYS)
        if not self._has_skips:
            return None
        test.show_only(Phase.SKIP_TRIAL)
        self._await_poll()
        result = try_skip(self._objects, test.nemesis.skip_time)
        if result.follows:
            test.recorder.nemesis(LINE, {FOLLOWS_SKIPS: True})
        if result.objection is None or test.plan.system.time_may_jump is True or test.waiter.is_cancelled:
            return None
        test.poller.detect_crashes()
        with test.recorder.live.timeline() as timeline:
            return None if timeline.lines("crash") else result.objection  # no design explains a crash

    def let_watchers_catch_up(self) -> None:
        """Let the watchers of the load get their last events, on the streams that were open during the faults."""
        workers, nodes = self._test.clients.loads[-1].workers, self._nodes()
        if self._workload.watchers.has_answers:
            self._test.show(Phase.EVENTS)
            watching = {number: worker for number, worker in enumerate(workers) if worker.node in nodes}
            CatchUp(self._objects, self._workload.watchers, watching).run()

    def restart_with_timers(self, steps: Steps) -> bool:
        """Start timers, and restart all nodes at once, if the test may do that; return whether they run.

        The comparison of the state cannot lend its restarts: no command may come between its questions and its steps.
        """
        test = self._test
        if not self._workload.delays:
            return True
        self._objects.is_served, self._steps = True, steps
        try:
            steps.restart(before=self._experiment.start_before_restart)
        except Declined:
            return True
        except (AdapterError, BackendError) as error:  # the verdict on the load stands
            test.nemesis.report(f"the test of the deadlines broke off: {error}")
            return False
        self._restarted = [node.name for node in test.cluster.nodes]
        return True

    def test_deadlines(self) -> None:
        """Run the deadline experiment. The nodes must be polled, so that the checker knows of elections."""
        test = self._test
        with test.recorder.live.timeline() as timeline:
            is_by_hand = not timeline.lines(LINE)
        if is_by_hand:  # a test that skips time vouches for that
            test.recorder.nemesis(LINE, {FOLLOWS_SKIPS: True})
        test.recorder.phase(PHASE, restarted=self._restarted)
        if self._workload.delays:
            test.show_only(Phase.TIMERS)
        self._objects.is_served = True
        self._experiment.run(self._workload.live_objects())
        self._experiment.run_across(self._change_leader)

    def _change_leader(self, before: Callable[[], None]) -> bool:
        """Return whether the polls show a new leader. The checker learns of the change only from them."""
        test = self._test
        if self._steps is None:
            return False
        try:
            (leader,) = self._steps.change_leader((), before)["nodes"]
        except Declined:
            return False
        except (AdapterError, BackendError) as error:
            test.nemesis.report(f"the test of the deadlines broke off: {error}")
            return False
        return bool(test.waiter.until(lambda: test.poller.current[0] == leader, FIRST_POLL_S, "a leader"))

    def read_events(self) -> None:
        """Let a new watcher on each node read objects of the load and of the experiment, from their first revision."""
        workload, objects = self._workload, self._objects
        if not workload.has_watches or objects.has_anomaly:
            return
        self._test.show_only(Phase.EVENTS)
        timed = list(dict.fromkeys(target.key for target in self._experiment.targets))
        keys: list[Value] = [0, *workload.watchers.latest_keys()[-LOAD_OBJECTS:]]
        keys += timed[:: len(timed) // WATCHED_OBJECTS + 1]
        workers = dict(enumerate(map(self._test.clients.new_client, self._nodes())))
        try:
            CatchUp(objects, Watchers.rereading(workload.watchers, workers, keys), workers).run()
        finally:
            close_clients(list(workers.values()))

    def _await_poll(self) -> None:
        test = self._test
        if "status" in test.plan.system.capabilities():
            test.waiter.until(lambda: test.poller.current[0], FIRST_POLL_S, "a leader")

    def _nodes(self) -> list[str]:
        """Return the nodes that must serve."""
        with self._test.recorder.live.timeline() as timeline:
            excused = Roster(timeline).excused()
        return [node.name for node in self._test.cluster.client_nodes if node.name not in excused]
