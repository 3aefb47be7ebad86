"""The steps that a run takes for a class with timers or events."""

from collections.abc import Callable

from capsize.checker.timers.lines import FOLLOWS_SKIPS, LINE, PHASE
from capsize.errors import AdapterError, BackendError, Declined
from capsize.history.cluster.roster import Roster
from capsize.history.operation import Value
from capsize.nemesis.faults.skip_time import SkipTime
from capsize.run.clients.worker import close_clients
from capsize.run.cluster_run import ClusterRun
from capsize.run.experiments.idle_steps import Steps
from capsize.run.output.progress_listener import Phase
from capsize.run.timers.deadlines import DeadlineExperiment
from capsize.run.timers.objects import TimedObjects
from capsize.run.timers.skip_trial import try_skip
from capsize.run.timers.watches import CatchUp
from capsize.workloads.framework.spec_watchers import Watchers

LOAD_OBJECTS = 4
"""At the end, each node's watcher reads this many of the random load's latest objects."""
WATCHED_OBJECTS = 20
"""It also reads about this many objects of the experiment."""
TRIAL_KEYS = 1000
FIRST_POLL_S = 1.0


class TimeSteps:
    """The methods are in the order of a run."""

    def __init__(self, session: ClusterRun) -> None:
        assert session.clients.player is not None
        self._session, self._workload = session, session.clients.player.workload
        self._objects = TimedObjects(session.clients.player, session.clock, session.probes.limits)
        self._has_skips = any(isinstance(step.fault, SkipTime) for step in session.plan.schedule.steps)
        self._experiment = DeadlineExperiment(self._objects, session.nemesis.skip_time if self._has_skips else None)
        self._restarted: list[str] = []
        self._steps: Steps | None = None
        """None if the cluster may not take further steps."""

    @classmethod
    def of(cls, session: ClusterRun) -> TimeSteps | None:
        """Return the steps; None if the workload has neither timers nor events."""
        player = session.clients.player
        return cls(session) if player is not None and player.workload.is_timed else None

    def try_skip(self) -> str | None:
        """Return why the run must start again without skips; None if it can go on."""
        session = self._session
        session.recorder.nemesis(LINE, {FOLLOWS_SKIPS: False})
        if (
            session.plan.setup.traits.no_skips is not None
        ):  # a store outside the nodes' folders may still have the trial's objects
            self._workload.script_objects(TRIAL_KEYS)
        if not self._has_skips:
            return None
        session.show_only(Phase.SKIP_TRIAL)
        self._await_poll()
        result = try_skip(self._objects, session.nemesis.skip_time)
        if result.follows:
            session.recorder.nemesis(LINE, {FOLLOWS_SKIPS: True})
        if result.objection is None or session.plan.system.time_may_jump is True or session.waiter.is_cancelled:
            return None
        session.poller.detect_crashes()
        with session.recorder.live.timeline() as timeline:
            return None if timeline.lines("crash") else result.objection  # no design explains a crash

    def let_watchers_catch_up(self) -> None:
        """Let the watchers of the load get their last events, on the streams that were open during the faults."""
        workers, nodes = self._session.clients.loads[-1].workers, self._nodes()
        if self._workload.watchers.has_answers:
            self._session.show(Phase.EVENTS)
            watching = {number: worker for number, worker in enumerate(workers) if worker.node in nodes}
            CatchUp(self._objects, self._workload.watchers, watching).run()

    def restart_with_timers(self, steps: Steps) -> bool:
        """Start timers, and restart all nodes at once, if the run may do that; return whether they run.

        The comparison of the state cannot lend its restarts: no command may come between its questions and its steps.
        """
        session = self._session
        if not self._workload.delays:
            return True
        self._objects.is_served, self._steps = True, steps
        try:
            steps.restart(before=self._experiment.start_before_restart)
        except Declined:
            return True
        except (AdapterError, BackendError) as error:  # the verdict on the load stands
            session.nemesis.report(f"the test of the deadlines broke off: {error}")
            return False
        self._restarted = [node.name for node in session.cluster.nodes]
        return True

    def test_deadlines(self) -> None:
        """Run the deadline experiment. The nodes must be polled, so that the checker knows of elections."""
        session = self._session
        with session.recorder.live.timeline() as timeline:
            is_by_hand = not timeline.lines(LINE)
        if is_by_hand:  # a test that skips time vouches for that
            session.recorder.nemesis(LINE, {FOLLOWS_SKIPS: True})
        session.recorder.phase(PHASE, restarted=self._restarted)
        if self._workload.delays:
            session.show_only(Phase.TIMERS)
        self._objects.is_served = True
        self._experiment.run(self._workload.live_objects())
        self._experiment.run_across(self._change_leader)

    def _change_leader(self, before: Callable[[], None]) -> bool:
        """Return whether the polls show a new leader. The checker learns of the change only from them."""
        session = self._session
        if self._steps is None:
            return False
        try:
            (leader,) = self._steps.change_leader((), before)["nodes"]
        except Declined:
            return False
        except (AdapterError, BackendError) as error:
            session.nemesis.report(f"the test of the deadlines broke off: {error}")
            return False
        return bool(session.waiter.until(lambda: session.poller.current[0] == leader, FIRST_POLL_S, "a leader"))

    def read_events(self) -> None:
        """Let a new watcher on each node read objects of the load and of the experiment, from their first revision."""
        workload, objects = self._workload, self._objects
        if not workload.has_watches or objects.has_anomaly:
            return
        self._session.show_only(Phase.EVENTS)
        timed = list(dict.fromkeys(target.key for target in self._experiment.targets))
        keys: list[Value] = [0, *workload.watchers.latest_keys()[-LOAD_OBJECTS:]]
        keys += timed[:: len(timed) // WATCHED_OBJECTS + 1]
        workers = dict(enumerate(map(self._session.clients.new_client, self._nodes())))
        try:
            CatchUp(objects, Watchers.rereading(workload.watchers, workers, keys), workers).run()
        finally:
            close_clients(list(workers.values()))

    def _await_poll(self) -> None:
        session = self._session
        if "status" in session.plan.system.capabilities():
            session.waiter.until(lambda: session.poller.current[0], FIRST_POLL_S, "a leader")

    def _nodes(self) -> list[str]:
        """Return the nodes that must serve."""
        with self._session.recorder.live.timeline() as timeline:
            excused = Roster(timeline).excused()
        return [node.name for node in self._session.cluster.client_nodes if node.name not in excused]
