"""Plays the scenarios of a schedule, one after the other, in a thread of its own."""

import contextlib
import logging
from collections.abc import Callable
from dataclasses import replace
from functools import partial

from capsize.errors import Refused, StoreError, UsageError, in_words, line_of
from capsize.history.cluster.timeline import SCENARIO
from capsize.nemesis.scenario import MAX_PLAY_S, Scenario
from capsize.nemesis.step import Step
from capsize.seed import stream
from capsize.supervisor import SupervisedThread
from capsize.test.monitors.proxy_check import connections_warning
from capsize.test.plan.scenarios import SUBJECTS
from capsize.test.plan.setup import Traits
from capsize.test.running import RunningTest
from capsize.test.scenarios.builtin import function_of
from capsize.test.scenarios.conditions.setting import has_setting, set_up
from capsize.test.scenarios.control import LeftBehind
from capsize.test.scenarios.manual_nemesis import NotLanded
from capsize.test.scenarios.recording import NoSnapshot, Recording, WorthAnotherTry
from capsize.test.scenarios.session import ExpectationFailed, Session
from capsize.text.joining import joined
from capsize.text.progress_lines import warning
from capsize.waiter import Waiter

log = logging.getLogger(__name__)

NO_TIME, ENDED = "no time was left", "the run ended first"
END_S = 10.0
"""How long a scenario may take to notice that the test ends."""


class ScenarioPlayer:
    """Plays the scenarios of a test: call `start_scenarios`, poll `is_playing`, and then call `stop`."""

    def __init__(self, test: RunningTest) -> None:
        self._current: str | None = None
        self._left = 0
        self.problem: str | None = None
        """Why the load should end: the cluster did not recover from a scenario, or a user's scenario broke."""
        self._test = test
        self._steps = [
            each for each in enumerate(test.plan.schedule.steps, start=1) if isinstance(each[1].fault, Scenario)
        ]
        self._hooks = frozenset(test.plan.system.capabilities())
        """An adapter may ask its servers for these, so they are read while the cluster runs."""
        self._session = Session(test)
        self._session.connect()
        self._session.recall(test.plan.setup)
        self._waiter = test.waiter.child()
        self._thread: SupervisedThread | None = None
        self._last_subject: str | None = None
        self._has_asked_laggard = False
        self._is_abandoned = False
        """Whether a user's scenario ran past its time limit. Its thread cannot be killed, so the test abandons it."""

    @property
    def session(self) -> Session:
        """The session, with all that it has learned about the system."""
        return self._session

    @property
    def is_playing(self) -> bool:
        """Whether the scenarios are still under way."""
        return self._thread is not None and self._thread.is_alive() and not self._is_abandoned

    @property
    def progress(self) -> tuple[str, int] | None:
        """The name of the scenario that is being played, and how many are left."""
        return None if self._current is None else (self._current, self._left)

    def traits(self) -> Traits:
        """Return what is known about the server now."""
        return replace(self._session.traits(), has_groups=self._test.plan.has_groups, hooks=self._hooks)

    def start_scenarios(self, seconds: float, has_anomaly: Callable[[], bool]) -> None:
        """Pause the random load, and start to play the scenarios.

        No optional scenario begins after `seconds`. The exception is one that precedes a required scenario in a given
        schedule, because the required one may depend on the state that it leaves. `has_anomaly` is called between
        scenarios; if it returns True, no further scenario is played.
        """
        requests = self._session.requests
        requests.paused_load = self._test.clients.loads[0]
        requests.paused_load.pause(self._session.passing)
        self._thread = SupervisedThread("scenarios", self._play_all, seconds, has_anomaly)
        self._thread.start()

    def stop(self) -> None:
        """End the scenario that is under way, and begin no other."""
        self._waiter.cancel()
        if self._thread is not None and not self._is_abandoned:
            self._waiter.detached().join([self._thread], END_S, "the end of a scenario")

    def _play_all(self, seconds: float, has_anomaly: Callable[[], bool]) -> None:
        self._set_up()
        steps, until_s = self._steps, self._waiter.now_s() + seconds
        required = [number for number, step in steps if not step.optional and self._test.config.schedule]
        for index, (number, step) in enumerate(steps):
            assert isinstance(step.fault, Scenario)
            line = {"id": number, "step": SCENARIO, "fault": step.fault.to_json()}
            recording = Recording(self._test.recorder, step.kind, line)
            self._left = sum(later.nth == step.nth for _, later in steps[index + 1 :])
            is_late = step.optional and number > max(required, default=0) and self._waiter.now_s() >= until_s
            if not (is_late or self._waiter.is_cancelled or self.problem is not None):
                self._await_recovery(number)
            is_over = self._waiter.is_cancelled or self.problem is not None
            if is_over or is_late:
                reason = (self.problem or ENDED) if is_over else NO_TIME
                if step.nth == 0:
                    recording.skip(reason, left=reason == NO_TIME, ended=is_over)
                continue
            kind = type(step.fault)
            self._session.rng = stream(self._test.plan.schedule.seed, "scenario", step.kind, step.nth)
            self._session.is_repeated = step.nth > 0
            self._choose_subject(step)
            self._play(
                recording,
                number,
                function_of(kind),
                step.duration_s or MAX_PLAY_S,
                tries=self._test.plan.setup.tries,
                kind=kind,
            )
            if index + 1 < len(steps) and has_anomaly():
                self._waiter.cancel()

    def _set_up(self) -> None:
        """Apply the conditions that change the cluster before the first scenario."""
        if not self._steps or not has_setting(self._session):
            return
        kinds = [type(step.fault) for _, step in self._steps if isinstance(step.fault, Scenario)]
        number, session = self._steps[0][0], self._session
        self._await_recovery(number)
        if self.problem is None:
            playing = session.playing(None, number, self._waiter)
            with self._waiter.measure("the conditions"), contextlib.suppress(NotLanded, StoreError), playing:
                set_up(session, *kinds)

    def _await_recovery(self, number: int) -> None:
        """Wait for all voters before a scenario begins: a node that stays behind is no result of that scenario."""
        with contextlib.suppress(NotLanded), self._session.playing(None, number, self._waiter):
            self._await_whole_cluster()
        self._depend_on_laggard(number, self._waiter)

    def _choose_subject(self, step: Step) -> None:
        session, target = self._session, step.fault.target
        name = self._last_subject if target == "recovered" else target if isinstance(target, str) else target[0]
        session.subject = session.node(name) if name in session.names else None
        session.has_used_subject = target in (*SUBJECTS, "leader")

    def _play(
        self,
        recording: Recording,
        number: int,
        function: Callable[[Session], object],
        within_s: float,
        *,
        tries: int,
        kind: type[Scenario],
    ) -> None:
        """Play and record one scenario. An exception other than NotLanded or Refused makes the verdict unknown."""
        name, waiter, playing = recording.name, self._waiter.child(), self._waiter.child()
        self._current = name
        users = kind.function
        SupervisedThread("scenario-limit", self._limit, recording, within_s, waiter, playing, users is not None).start()
        try:
            with self._waiter.measure(f"the scenario {name}"), recording.recorded():
                self._try(function, recording, number, waiter, tries, kind)
        except NotLanded, Refused, StoreError:
            pass
        except BaseException as error:  # pytest's failures are no Exception
            log.exception("the scenario %s broke", name)
            where = line_of(error, None if users is None else users.__code__.co_filename)
            self._report(recording, f"the scenario {name} raised {in_words(error)}{where}")
        finally:
            playing.cancel()
            waiter.cancel()
            self._last_subject = next(iter(recording.targets), self._last_subject)

    def _report(self, recording: Recording, problem: str) -> None:
        self.problem = problem
        recording.write("error", landed=False, detail={"error": problem})
        self._test.log(warning(problem))

    def _limit(self, recording: Recording, seconds: float, waiter: Waiter, playing: Waiter, is_users: bool) -> None:
        """Enforce a scenario's time limit: cancel `waiter` after `seconds`, not counting time in liveness mode.

        The caller cancels `playing` when the scenario ends.
        """
        clock, name = self._test.nemesis.clock, recording.name
        clock.sleep(seconds, waiter)
        waiter.cancel()
        if not is_users:  # built-in scenarios have only bounded waits
            return
        clock.sleep(END_S, playing)
        if not playing.is_cancelled:
            advice = "let it wait only with the session's until and sleep"
            self._report(recording, f"the scenario {name} did not end within {seconds:g} s; {advice}")
            self._session.nemesis.close()
            self._is_abandoned = True

    def _try(
        self,
        function: Callable[[Session], object],
        recording: Recording,
        number: int,
        waiter: Waiter,
        tries: int,
        kind: type[Scenario],
    ) -> None:
        """Call the scenario's function, and retry after NotLanded. Each try first waits for all voters to catch up."""
        session = self._session
        session.tries = 1
        while True:
            try:
                with session.playing(recording, number, waiter, kind=kind):
                    self._await_whole_cluster()
                    function(session)
                    session.require(not self._is_abandoned, ENDED)
                    if session.left_behind:
                        raise LeftBehind(f"{session.left_behind[0].name} did not catch up")
                    if kind.function is not None and not session.has_used_subject:
                        raise UsageError("its step has a target, which only follower() and subject_leader() return")
                return
            except ExpectationFailed as failure:
                raise NotLanded(f"its expectation failed in {failure}") from None
            except NotLanded as reason:
                log.info("%s, try %d: %s", self._current, session.tries, reason)
                self._test.warn_if_bypassed(connections_warning)
                if waiter.is_cancelled and not self._waiter.is_cancelled:
                    raise NotLanded("it did not end within its duration_s") from None
                self._depend_on_laggard(number, waiter)
                is_last = session.tries == tries and not isinstance(reason, WorthAnotherTry)
                is_last |= isinstance(reason, NoSnapshot)
                if is_last or waiter.is_cancelled or self.problem is not None:
                    raise
                session.tries += not isinstance(reason, WorthAnotherTry)

    def _depend_on_laggard(self, number: int, waiter: Waiter) -> None:
        """If a node has stayed behind, end the load. First let it answer, lead or vote: it may have lost data, too."""
        session, objects = self._session, self._session.requests.latest
        if not session.left_behind or self._has_asked_laggard:
            return
        node, self._has_asked_laggard = session.left_behind[0], True
        with contextlib.suppress(NotLanded, Refused), session.playing(None, number, waiter):
            if objects is not None:
                session.leadership.depend_on_laggard(
                    node, lambda via: session.until(session.beside(partial(objects.query, via)).done)
                )
        self.problem = f"the cluster had not recovered: {node.name} did not catch up"

    def _await_whole_cluster(self) -> None:
        """Wait until all voters have caught up; if one does not, set `problem`, which ends the load.

        The liveness check has then judged the lagging node, before another election could repair it.
        """
        session = self._session
        if not session.has("status"):
            return
        try:
            held = [name for name in session.names if self._test.active.impaired(name)]
            session.require(not held, f"a fault on {joined(held)} could not be healed")
            session.caught_up()
        except NotLanded as reason:
            if not session.waiter.is_cancelled:
                self.problem = f"the cluster had not recovered: {reason}"
            raise
