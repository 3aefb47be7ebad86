"""Asks all nodes in rounds, records what they say, and knows how long a stage lasts."""

from collections.abc import Callable, Collection, Iterable, Iterator
from dataclasses import asdict, replace
from typing import Any

from capsize.checker.cluster.trouble import trouble_after_heal
from capsize.checker.liveness.limits import ELECTIONS
from capsize.checker.spec.model import SpecModel
from capsize.checker.survival.comparison import LOCAL_FACTOR, Assessment, Comparison, Result
from capsize.checker.survival.control import TICK_S
from capsize.checker.survival.observations import Observations
from capsize.checker.survival.stages import (
    ANSWERS,
    RESTARTS,
    SETTINGS,
    STEP,
    WITH_COMMANDS,
    Answers,
    Refusal,
    Round,
    Settings,
    Stage,
    SurvivalStep,
    frozen,
)
from capsize.cluster.cluster import Cluster
from capsize.cluster.node import Node
from capsize.history.clock import Clock
from capsize.history.json_object import JsonObject
from capsize.history.operation import Invocation, Value
from capsize.history.recorder import Recorder
from capsize.seed import stream
from capsize.test.clients.sender import Sender
from capsize.test.plan.planner import TestPlan
from capsize.test.survival.asking import Asker
from capsize.test.survival.modelled import ModelledAnswers
from capsize.test.survival.recorded import RecordedRequests
from capsize.workloads.framework.spec_requests import SPARE_KEYS
from capsize.workloads.framework.spec_workload import SpecWorkload

MAX_QUERIES = 500
MIN_PAUSE_S, MAX_PAUSE_S = 0.2, 2.0
"""Between two rounds. The pause grows with the length of the stage."""
UNUSED_KEYS = (SPARE_KEYS - 1, SPARE_KEYS - 2)
"""The second one shows which fields only repeat the key."""


class Observer:
    """`ask_empty_cluster` and `begin` work at any time; all else needs `start`.

    `has_crash` records whether a process has ended.
    """

    def __init__(
        self,
        plan: TestPlan,
        cluster: Cluster,
        recorder: Recorder,
        clock: Clock,
        sender: Sender,
        on_round: Callable[[], object],
        has_crash: Callable[[], object],
    ) -> None:
        self.has_begun = False
        """Whether the comparison has begun, or was skipped."""
        self.is_fit = False
        """Whether the cluster can take further requests after the comparison."""
        self._plan, self._recorder, self._clock = plan, recorder, clock
        self._waiter, self._on_round, self._has_crash = sender.waiter, on_round, has_crash
        self._asker = Asker(cluster, plan.workload.query_rules, plan.config.timeout_s, sender, recorder)
        self.requests = RecordedRequests(self._asker, recorder, plan.workload)
        self._start_s = max(plan.system.start_timeout_s, ELECTIONS * plan.config.recovery_timeout_s)
        self._seen = Observations(Settings(0.0, 0.0))
        self._modelled: ModelledAnswers | None = None
        self._queries: list[Invocation] = []
        self._empty: list[Stage] = []
        self._latest = Round(0, {})
        """The last round as it was recorded, with its ignored fields."""
        self._has_crashed = self._has_failed = False
        self._earlier_crashes = 0

    @property
    def is_over(self) -> bool:
        """Whether the verdict is certain, a node has crashed, or the test was interrupted."""
        is_refuted = self._modelled is not None and self._modelled.is_refuted
        return is_refuted or self._has_failed or self._has_crashed or self._waiter.is_cancelled

    def ask_empty_cluster(self, keys: Iterable[Value]) -> None:
        """Record one round before the first command."""
        self._queries = self._plan.workload.state_queries(keys)[:MAX_QUERIES]
        try:
            start = Stage(SurvivalStep.START, self._record(STEP, {"step": SurvivalStep.START.value}))
            self._empty = [replace(start, rounds=[self._ask()])]
        finally:
            self._queries = []
            self.disconnect()

    def start(self, settings: Settings, *, without: Collection[str]) -> None:
        """Record the settings. The nodes in `without` are not asked."""
        self._asker.nodes = [node for node in self._asker.nodes if node not in without]
        self._earlier_crashes = self._crashes()
        self._recorder.nemesis(SETTINGS, asdict(settings))
        self._seen = Observations(settings, self._empty)
        make_model = self._plan.workload.model
        if make_model is not None and isinstance(model := make_model(), SpecModel):
            self._modelled = ModelledAnswers(model, settings, self.requests, self._clock, self._plan.config)

    def ask_about(self, keys: Iterable[Value]) -> None:
        """Add at most `MAX_QUERIES` about these objects. Those without arguments show whole objects, and come first."""
        queries = self._plan.workload.state_queries(list(keys))
        if len(queries) > MAX_QUERIES:
            stream(self._plan.config.seed, "survival").shuffle(queries)
            queries.sort(key=lambda query: (query.key != self._seen.settings.unused, bool(query.value)))
        self._queries = list(dict.fromkeys([*self._queries, *queries[:MAX_QUERIES]]))

    def kinds_of_queries(self) -> list[str]:
        """Return the names of the queries that are asked."""
        return sorted({query.f for query in self._queries})

    def queries_with_state(self) -> list[Invocation]:
        """Return the queries whose latest answers show some state."""
        return self.comparison().queries_with_state(self._seen.stages[-1].last)

    def comparison(self) -> Comparison:
        """Return the comparison of all rounds so far."""
        with self._recorder.live.timeline() as timeline:
            has_trouble = trouble_after_heal(timeline) is not None
        return Comparison(self._seen, None if self._modelled is None else self._modelled.model, has_trouble=has_trouble)

    def begin(self, step: SurvivalStep, **facts: Any) -> Stage:
        """Record that a step is over, or was `skipped`."""
        line, self.has_begun = {"step": step.value, **facts}, True
        self.requests.begin_stage()
        if self._modelled is not None and step in (SurvivalStep.COMMANDS, SurvivalStep.CONTROL):
            self._modelled.after_commands()
        return self._seen.add(Stage(step, self._record(STEP, line), JsonObject(line)))

    def disconnect(self) -> None:
        """Close all clients. The next request connects again."""
        self._asker.close()

    # -- how long a stage lasts --------------------------------------------------------------------------------------
    def watch(self, stage: Stage, *, at_once: bool = False) -> Assessment:
        """Ask until the answers have settled, or the time is over. The model's answers then become operations.

        With `at_once`, it does not wait for late effects of commands: no later comparison could mistake them.
        """
        settings = self._seen.settings
        longest_s = 2 * max(LOCAL_FACTOR * settings.settle_s, settings.catch_up_s)
        assessment = Assessment(Result.UNANSWERED)
        for _ in self._rounds(stage, self._start_s + 2 * longest_s):
            comparison = self.comparison()
            assessment = comparison.assess(stage)
            if assessment.result is Result.UNEXPLAINED:
                self._record_answers(assessment.queries)
            elif assessment.result in (Result.SAME, Result.DIFFERENT):
                if (at_once or self._has_waited(comparison, stage)) and self._has_heard_all(stage):
                    break
            elif assessment.result in (Result.DIVERGED, Result.BEHIND):
                break
            # An answer may turn wrong just before the end, and then still needs its time to settle.
            if stage.watched_s >= (2 * longest_s if stage.last.unexplained else longest_s):
                break
        self._has_failed = assessment.result is Result.DIVERGED
        if not self.is_over:
            self._record_answers(())
        if stage.step is SurvivalStep.LOAD:  # each further round would wait for their timeouts
            self._queries = [query for query in self._queries if frozen(query) in stage.last.answers]
        return assessment

    def watch_until(self, stage: Stage, is_done: Callable[[], bool], expected_s: float) -> None:
        """Ask until an experiment is done, or has taken far longer than expected."""
        for _ in self._rounds(stage, self._start_s + 2 * expected_s):
            if is_done():
                return

    def wait_for_service(self, restarted: Node) -> None:
        """Wait until a restarted node responds and the cluster answers, as an operator would in a rolling upgrade."""
        self.disconnect()
        self.requests.begin_stage()
        answered = [query for query in self._queries if _answering(self._latest.answers, frozen(query))]

        def is_done() -> bool:
            heard = self._asker.ask_all(answered[:1], self.requests.query)
            is_back = restarted.name not in heard.errors or restarted.name in heard.statuses
            serves = any(_answering(heard.answers, query) for query in heard.answers)
            return (serves and is_back) or not restarted.process().alive

        self._waiter.until(is_done, self._seen.settings.catch_up_s, "an upgraded node", every_s=MIN_PAUSE_S)

    def _has_waited(self, comparison: Comparison, stage: Stage) -> bool:
        """Return whether late effects of commands, or of a step on local copies, have had their time."""
        settings = self._seen.settings
        if stage.watched_s < settings.settle_s and comparison.is_applying(stage, TICK_S):
            return False
        if stage.step in WITH_COMMANDS:
            return comparison.is_quiet(stage, TICK_S) or stage.watched_s >= LOCAL_FACTOR * settings.settle_s
        can_lag = stage.step in RESTARTS and any(rule.local for rule in settings.rules.values())
        return not can_lag or stage.watched_s >= TICK_S

    def _has_heard_all(self, stage: Stage) -> bool:
        """Return whether all nodes have answered that will. In some systems, followers refuse all but local queries."""
        settings, answers = self._seen.settings, stage.last.answers
        if not stage.last.errors:
            return True
        if stage.step in WITH_COMMANDS:
            nodes = len(self._asker.nodes)
            needed = {frozen(query): nodes if settings.rule(query).local else 1 for query in self._queries}
            patience_s = settings.settle_s
        else:
            needed = {query: len(by_node) for query, by_node in self._seen.before(stage).answers.items()}
            patience_s = settings.catch_up_s
        return stage.watched_s >= patience_s or all(len(answers.get(query, ())) >= needed[query] for query in needed)

    def _rounds(self, stage: Stage, timeout_s: float) -> Iterator[None]:
        """Ask again and again, at least once, until the verdict is certain or the time is over."""
        reason = "a clone to change" if stage.is_experiment else "answers to settle"
        while True:
            self._on_round()
            self._seen.add_round(self._ask(is_judged=not stage.is_experiment))
            if (stage.last.errors and self._has_crash()) or self._crashes() > self._earlier_crashes:
                self._has_crashed = True
            if self.is_over:
                return
            yield
            pause_s = min(MAX_PAUSE_S, max(MIN_PAUSE_S, stage.watched_s / 8))
            is_late = self._clock.now_ns() - stage.time_ns > timeout_s * 1e9
            if is_late or self.is_over or not self._waiter.sleep(pause_s, reason):
                return

    def _crashes(self) -> int:
        """Return the number of recorded crashes. A step may have found one."""
        with self._recorder.live.timeline() as timeline:
            return len(timeline.lines("crash"))

    # -- recording ----------------------------------------------------------------------------------------------------
    def _ask(self, *, is_judged: bool = False) -> Round:
        heard = self._asker.ask_all(self._queries, self.requests.query if is_judged else None)
        if self._modelled is not None and is_judged:
            heard = self._modelled.judge(heard)
        self._latest = replace(heard, time_ns=self._record(ANSWERS, heard.to_json(self._latest.answers)))
        return self._latest

    def _record_answers(self, settled: Collection[Invocation]) -> None:
        if self._modelled is not None:
            self._modelled.record(self._latest, settled)

    def _record(self, word: str, value: dict[str, Any]) -> int:
        """Record a line, and return its time: the checker must see the same times as the test."""
        self._recorder.nemesis(word, value)
        return int(next(line for line in reversed(self._recorder.nemesis_lines) if line["f"] == word)["time_ns"])


def _answering(answers: Answers, query: Invocation) -> list[str]:
    return [node for node, answer in answers.get(query, {}).items() if not isinstance(answer, Refusal)]


def unused_keys(workload: SpecWorkload) -> tuple[int, ...]:
    """Return the objects that never get a command."""
    return () if workload.definition.one_state else UNUSED_KEYS
