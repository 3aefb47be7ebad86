"""The order of the steps, and how long each survey lasts. `checker/survival/` says what the answers prove."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from typing import Any

from capsize.checker.liveness.limits import ELECTIONS
from capsize.checker.survival.comparison import LOCAL_FACTOR, Assessment, Comparison, Mismatch, Result
from capsize.checker.survival.surveys import ANSWERS, SETTINGS, STEP, STEP_NAMES, Answers, Round, Settings, Step, Survey
from capsize.cluster.agent.polling import attempts
from capsize.cluster.cluster import Cluster
from capsize.cluster.node import Node
from capsize.errors import Declined, DefiniteError
from capsize.history.clock import Clock
from capsize.history.cluster.roster import Roster
from capsize.history.cluster.timeline import Timeline
from capsize.history.json_object import JsonObject
from capsize.history.operation import Invocation, Value, thaw
from capsize.history.recorder import Recorder
from capsize.run.plan.planner import RunPlan
from capsize.run.survival.asking import Asker
from capsize.run.survival.commands import CommandLog
from capsize.run.survival.steps import Steps
from capsize.seed import stream

MAX_QUERIES = 500
SETTLE_S = 5.0
FIRST_WATCH_S = 1.2
"""The first survey lasts at least this long, so that a clock that counts seconds shows."""
MIN_PAUSE_S, MAX_PAUSE_S = 0.3, 2.0
"""Between two rounds. The pause grows with the length of the survey."""
MAX_CONTROL_S = 120.0
MAX_CONTROL_OBJECTS = 8
ASSESS_EVERY = 10
"""A control is assessed only after this many rounds, because each assessment reads all of them."""
REPEATS = 2
"""How often a step is taken again if a late command can explain its change."""


class SurvivalExperiment:
    """Call `ask_empty_cluster` before the load, and `run` or `skip` after all other requests of the run.

    `show` gets what is under way, and `has_crash` records whether a process has ended.
    """

    def __init__(
        self,
        plan: RunPlan,
        cluster: Cluster,
        recorder: Recorder,
        clock: Clock,
        *,
        interrupted: threading.Event,
        show: Callable[[str], object],
        has_crash: Callable[[], object],
    ) -> None:
        self._plan, self._cluster, self._recorder, self._clock = plan, cluster, recorder, clock
        self._interrupted, self._show, self._has_crash = interrupted, show, has_crash
        self._asker = Asker(cluster, plan.workload.query_rules, plan.config.timeout_s, interrupted)
        self._steps = Steps(plan, cluster, interrupted, self._wait_for_service)
        self._commands = CommandLog(plan.workload.reads, clock)
        self._queries: list[Invocation] = []
        self._surveys: list[Survey] = []
        self._recorded: Answers = {}
        self._has_crashed = False
        self._start_s = max(plan.system.start_timeout_s, ELECTIONS * plan.config.recovery_timeout_s)
        recorder.listeners.append(self._commands.hear)

    def ask_empty_cluster(self) -> None:
        """Record the answers about an object without commands. What differs there belongs to the nodes."""
        self._queries = self._plan.workload.state_queries([0])
        try:
            self._ask(self._begin(Step.START))
        finally:
            self._asker.close()

    def skip(self, reason: str) -> None:
        """Record why the state is not compared."""
        self._begin(Step.LOAD, skipped=reason)

    def run(self) -> None:
        """Compare the nodes, then take the steps until one fails."""
        excused = Roster(Timeline(self._recorder.nemesis_lines)).excused()
        self._asker.nodes = [node for node in self._asker.nodes if node not in excused]
        self._queries = self._choose_queries(self._recorder.keys.values())
        self._settings = self._describe()
        self._recorder.nemesis(SETTINGS, self._settings.to_json())
        try:
            first = self._begin(Step.LOAD, queries=sorted({query.f for query in self._queries}))
            if self._watch(first, FIRST_WATCH_S).result is not Result.SAME:
                return
            self._queries = list(first.last.answers)
            for step in self._order():
                if excused:  # the other nodes alone may have no quorum
                    self._begin(step, skipped=f"of {min(excused)}: {excused[min(excused)].reason}")
                elif self._has_crashed or self._interrupted.is_set() or not self._survives(step):
                    return
        finally:
            self._asker.close()

    def _order(self) -> Iterable[Step]:
        """The first restart replays the log. After a snapshot it would not, and could show no bug of the replay."""
        yield from (Step.LEADER_CHANGE, Step.RESTART, Step.SNAPSHOT)
        if "skipped" not in self._surveys[-1].facts:
            yield Step.SNAPSHOT_RESTART
        cluster, rules = self._cluster, self._plan.workload.query_rules.values()
        if cluster.then is None:
            return
        if len(cluster.upgraded) < len(cluster.nodes):
            if (leader := self._steps.leader()) is not None and leader.name in cluster.upgraded:
                yield Step.LEADER_CHANGE  # so that the answers before the upgrade come from the old release
            yield Step.UPGRADE
        elif not all(rule.modelled for rule in rules):
            self._begin(Step.UPGRADE, skipped="all nodes were upgraded during the load")

    def _choose_queries(self, keys: Iterable[Value]) -> list[Invocation]:
        """Return at most `MAX_QUERIES`. Those without arguments come first, because they show whole objects."""
        queries = self._plan.workload.state_queries(list(keys))
        if len(queries) > MAX_QUERIES:
            stream(self._plan.config.seed, "survival").shuffle(queries)
            queries.sort(key=lambda query: bool(query.value))
        return queries[:MAX_QUERIES]

    def _describe(self) -> Settings:
        cluster, workload = self._cluster, self._plan.workload
        rules, extra_s = workload.query_rules, cluster.system.rejoin_s + workload.settles_s
        return Settings(
            settle_s=SETTLE_S + extra_s,
            catch_up_s=self._plan.config.recovery_timeout_s + extra_s,
            local=[f for f, rule in rules.items() if rule.local],
            ordered=[f for f, rule in rules.items() if rule.ordered],
            ignored=[f"{f}.{name.removeprefix('.')}" for f, rule in rules.items() for name in rule.ignore],
            names=self._commands.names(),
            addresses=sorted(
                {text for node in cluster.nodes for text in (node.name, node.address, node.advertised_host)}
            ),
            uncertain=[thaw(key) for key, used in self._commands.objects.items() if used.is_uncertain],
            upgraded=None if cluster.then is None else sorted(cluster.upgraded),
        )

    def _survives(self, step: Step) -> bool:
        """Take a step with the experiments that its answers call for; return whether further steps make sense."""
        survey = self._take(step)
        if survey is None:
            return True
        assessment = self._watch(survey)
        if assessment.result is Result.NEEDS_CONTROL:
            self._control(survey, assessment.mismatches)
        for _ in range(REPEATS):
            if self._assess(survey).result is not Result.NEEDS_REPEAT or self._interrupted.is_set():
                break
            again = self._take(step)
            if again is None:
                break
            assessment = self._watch(again)
            if assessment.result is Result.NEEDS_CONTROL and self._assess(survey).result is Result.NEEDS_REPEAT:
                self._control(again, assessment.mismatches)  # another field has changed this time
        return self._assess(survey).result in (Result.SAME, Result.NEEDS_REPEAT)

    def _take(self, step: Step) -> Survey | None:
        self._show("the next step that the state must survive")
        try:
            return self._begin(step, **self._steps.take(step))
        except Declined as reason:
            self._begin(step, skipped=str(reason))
            return None
        finally:
            self._asker.close()

    def _control(self, suspect: Survey, changes: Sequence[Mismatch]) -> None:
        """Send the last commands of changed objects again, and watch for as long as a timer of theirs can have run."""
        by_age = sorted(changes, key=lambda change: self._commands.first_ns(change.query.key))
        youngest = {change.field: change.query.key for change in by_age}
        keys = list(dict.fromkeys(youngest.values()))[:MAX_CONTROL_OBJECTS]
        changed_by_ns = suspect.last.time_ns - int(self._settings.settle_s * 1e9)
        watch_s = min(MAX_CONTROL_S, (changed_by_ns - min(map(self._commands.first_ns, keys))) / 1e9 + MAX_PAUSE_S)
        for key in keys:
            self._send_again(key)
        self._queries = list(dict.fromkeys([*self._queries, *self._choose_queries(keys)]))
        self._interrupted.wait(MIN_PAUSE_S)
        control = self._begin(Step.CONTROL, keys=[thaw(key) for key in keys], watch_s=round(watch_s, 1))
        for _ in self._rounds(control, watch_s + self._start_s):
            is_due = control.watched_s >= watch_s or len(control.rounds) % ASSESS_EVERY == 0
            if is_due and control.last.answers and self._assess(suspect).result is not Result.NEEDS_CONTROL:
                return

    def _send_again(self, key: Value) -> None:
        for command in self._commands.objects[key].latest if key in self._commands.objects else ():
            try:
                result = self._asker.send_anywhere(command)
            except DefiniteError:
                continue
            except Exception:  # each further command could wait for its timeout, too
                return
            self._plan.workload.on_answer(-1, command, "ok", result)

    def _watch(self, survey: Survey, least_s: float = 0.0) -> Assessment:
        """Ask until the answers are as they should be, or a difference has lasted, or the time is over."""
        settings = self._settings
        longest_s = 2 * max(LOCAL_FACTOR * settings.settle_s, settings.catch_up_s)
        for _ in self._rounds(survey, self._start_s + longest_s):
            result = self._assess(survey).result
            if result is Result.SAME:
                if survey.watched_s >= least_s and self._has_heard_all(survey):
                    break
            elif result not in (Result.UNANSWERED, Result.UNSETTLED) or survey.watched_s >= longest_s:
                break
        return self._assess(survey)

    def _has_heard_all(self, survey: Survey) -> bool:
        """Return whether all nodes have answered that will. In some systems, followers refuse all but local queries."""
        answers = survey.last.answers
        if not survey.last.errors:
            return True
        if survey.step is Step.LOAD:
            needed = {
                query: len(self._asker.nodes) if query.f in self._settings.local else 1 for query in self._queries
            }
            patience_s = self._settings.settle_s
        else:
            before = Comparison(self._settings, self._surveys).before(survey)
            needed = {query: len(by_node) for query, by_node in before.answers.items()}
            patience_s = self._settings.catch_up_s
        return survey.watched_s >= patience_s or all(len(answers.get(query, ())) >= needed[query] for query in needed)

    def _rounds(self, survey: Survey, timeout_s: float) -> Iterable[Round]:
        """Ask again and again, at least once. A crash or a signal ends that early."""
        while True:
            self._show(_activity(survey.step))
            self._ask(survey)
            if survey.last.errors and self._has_crash():
                self._has_crashed = True
                return
            yield survey.last
            pause_s = min(MAX_PAUSE_S, max(MIN_PAUSE_S, survey.watched_s / 8))
            if self._clock.now_ns() - survey.time_ns > timeout_s * 1e9 or self._interrupted.wait(pause_s):
                return

    def _wait_for_service(self, restarted: Node) -> None:
        """Wait until a restarted node responds and the cluster answers, as an operator would in a rolling upgrade."""
        self._asker.close()
        for _ in attempts(self._settings.catch_up_s, MIN_PAUSE_S):
            heard = self._asker.ask_all(self._queries[:1])
            is_back = restarted.name not in heard.errors or restarted.name in heard.statuses
            if (heard.answers and is_back) or self._interrupted.is_set() or not restarted.process().alive:
                return

    def _assess(self, survey: Survey) -> Assessment:
        return Comparison(self._settings, self._surveys).assess(survey)

    def _begin(self, step: Step, **facts: Any) -> Survey:
        line = {"step": step.value, **facts}
        self._surveys.append(Survey(step, self._record(STEP, line), JsonObject(line)))
        return self._surveys[-1]

    def _ask(self, survey: Survey) -> None:
        heard = self._asker.ask_all(self._queries)
        time_ns = self._record(ANSWERS, heard.to_json(self._recorded))
        self._recorded = heard.answers
        survey.rounds.append(replace(heard, time_ns=time_ns))

    def _record(self, word: str, value: dict[str, Any]) -> int:
        """Record a line, and return its time: the checker must see the same times as the run."""
        self._recorder.nemesis(word, value)
        return int(next(line for line in reversed(self._recorder.nemesis_lines) if line["f"] == word)["time_ns"])


def _activity(step: Step) -> str:
    if step is Step.CONTROL:
        return "an answer has changed; watching whether it does that by itself"
    return f"comparing the state after {STEP_NAMES[step]}"
