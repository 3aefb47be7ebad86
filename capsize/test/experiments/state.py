"""The order of the steps and of the experiments after them. `checker/survival/` says what the answers prove."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from capsize.checker.survival.agreement import leaders_to_return
from capsize.checker.survival.comparison import Result
from capsize.checker.survival.control import MAX_WATCH_S, PERIODIC_S, TICK_S, Cause, Causes, repeat_s
from capsize.checker.survival.observations import Mismatch
from capsize.checker.survival.stages import RESTARTS, WITH_COMMANDS, WITHOUT_STEPS, Settings, Stage, SurvivalStep
from capsize.cluster.cluster import Cluster
from capsize.errors import Declined
from capsize.history.clock import Clock
from capsize.history.cluster.roster import Roster
from capsize.history.cluster.scenarios import EVERY_NODE
from capsize.history.cluster.timeline import SCENARIO
from capsize.history.operation import Value, thaw
from capsize.history.recorder import Recorder
from capsize.test.experiments.idle_steps import Steps
from capsize.test.plan.planner import TestPlan
from capsize.test.survival.commands import Commands
from capsize.test.survival.observer import Observer, unused_keys
from capsize.waiter import Waiter
from capsize.workloads.framework.spec_workload import SpecWorkload

SETTLE_S = 5.0
FILLS = 3
"""How often empty objects get further commands."""
FIRST_CLONES = 3
"""One clone is enough to prove a bug, so the other changed objects get theirs only if these few prove none."""
SETTLED = (Result.SAME, Result.DIFFERENT)
SCENARIO_OBJECTS = 16
"""How many objects of the scenarios are compared, too."""
TRIES_PER_VOTER = 2
"""Without a transfer, an election may choose a node that has led already."""
REPLACED_BY = {
    SurvivalStep.LEADER_CHANGE: EVERY_NODE,
    SurvivalStep.RESTART: "restart",
    SurvivalStep.SNAPSHOT: "restart:snapshot",
}
"""For each step, the scenario that makes the same checks, provided that the class describes every answer."""


class SurvivalExperiment:
    """Compares the state of the idle cluster after the final reads. Its `observer` has asked the empty cluster."""

    def __init__(
        self,
        plan: TestPlan,
        cluster: Cluster,
        recorder: Recorder,
        clock: Clock,
        *,
        waiter: Waiter,
        observer: Observer,
        steps: Steps,
    ) -> None:
        assert isinstance(plan.workload, SpecWorkload)
        self._plan, self._workload, self._cluster, self._recorder = plan, plan.workload, cluster, recorder
        self._observer, self._steps, self._waiter = observer, steps, waiter
        self._commands = Commands(self._workload, observer.requests, clock, waiter)
        self._unused = unused_keys(self._workload)
        self._keys: list[Value] = []
        self._taken: list[SurvivalStep] = []
        self._leaders: list[str | None] = []
        """The leader at the end of each stage since the last commands."""
        self._changes: list[Mismatch] = []
        self._fills = 0

    def run(self, *, takes_steps: bool = True) -> bool:
        """Compare the nodes, and take the steps until one fails. Return whether further requests make sense."""
        observer = self._observer
        with self._recorder.live.timeline() as timeline:
            exempt = Roster(timeline).excused()
            scenarios = [each for each in timeline.faults.values() if each.step == SCENARIO and each.landed]
        reached = {each.name for each in scenarios}
        if all(node.name in exempt for node in self._cluster.client_nodes):
            observer.begin(SurvivalStep.LOAD, skipped=f"no node could be asked: {exempt[min(exempt)].reason}")
            return False
        self._keys = list(dict.fromkeys([0, *reversed(self._recorder.keys.values())]))
        replaced = [step for step, name in REPLACED_BY.items() if name in reached and self._workload.is_fully_modelled]
        observer.start(self._describe(), without=exempt)
        observer.ask_about([*self._unused[:1], *self._keys, *self._keys_of_scenarios()])
        if windows_s := [seconds for fields in self._plan.setup.changed_once.values() for seconds in fields.values()]:
            self._waiter.sleep(2 * max(windows_s), "later steps")  # a task must not meet the same one as last time
        try:
            facts: dict[str, Any] = {"by_scenarios": [step.value for step in replaced]} if replaced else {}
            facts |= {} if takes_steps else {WITHOUT_STEPS: True}
            is_fit = self._compare(observer.begin(SurvivalStep.LOAD, queries=observer.kinds_of_queries(), **facts))
            for step in self._order(replaced) if takes_steps else ():
                if not is_fit:
                    break
                if exempt:  # the other nodes alone may have no quorum
                    observer.begin(step, skipped=f"of {min(exempt)}: {exempt[min(exempt)].reason}")
                else:
                    is_fit = self._fill() and self._compare(self._take(step))
            if observer.is_over or self._proves_a_change():
                return False
            if is_fit and set(self._taken) & set(RESTARTS):  # some state shows in no query
                is_fit = self._compare(self._send_further(), is_last=True)
            return is_fit
        finally:
            observer.disconnect()

    def _keys_of_scenarios(self) -> list[Value]:
        """Return some objects of the scenarios, if the model leaves a part of their answers unjudged."""
        keys = [] if self._workload.is_fully_modelled else sorted(self._recorder.scripted, key=str)
        return keys[:: len(keys) // SCENARIO_OBJECTS + 1]

    def _order(self, replaced: Sequence[SurvivalStep]) -> Iterable[SurvivalStep]:
        """The first restart replays the log. After a snapshot it would not, and could show no bug of the replay."""
        if SurvivalStep.LEADER_CHANGE not in replaced:
            yield from self._leader_changes()
        yield from (step for step in (SurvivalStep.RESTART, SurvivalStep.SNAPSHOT) if step not in replaced)
        if SurvivalStep.SNAPSHOT in self._taken:
            yield SurvivalStep.SNAPSHOT_RESTART
        cluster = self._cluster
        if cluster.then is None:
            return
        if len(cluster.upgraded) < len(cluster.nodes):
            if (leader := cluster.leader()[0]) is not None and leader.name in cluster.upgraded:
                yield SurvivalStep.LEADER_CHANGE  # so that the answers before the upgrade come from the old release
            yield SurvivalStep.UPGRADE
        elif not all(rule.is_checked_under_load for rule in self._workload.query_rules.values()):
            self._observer.begin(SurvivalStep.UPGRADE, skipped="all nodes were upgraded during the load")

    def _leader_changes(self) -> Iterable[SurvivalStep]:
        """Change the leader until each voter has led, and so shown its own state. For local queries, once is enough."""
        yield SurvivalStep.LEADER_CHANGE
        if all(rule.local for rule in self._workload.query_rules.values()) or not any(self._leaders):
            return
        for changes in range(1, TRIES_PER_VOTER * (len(self._steps.voters()) + 2)):  # two may have to lead again
            is_allowed = self._changes or changes < TRIES_PER_VOTER * len(self._steps.voters())
            if is_allowed and self._taken.count(SurvivalStep.LEADER_CHANGE) == changes and self._yet_to_lead():
                yield SurvivalStep.LEADER_CHANGE

    def _yet_to_lead(self) -> list[str]:
        """Return the voters that have not led yet.

        If all have led, return a voter that must lead again because an answer has changed, if there is one.
        """
        asked = {node.name for node in self._cluster.client_nodes}
        if unseen := [name for name in self._steps.voters() if name in asked and name not in self._leaders]:
            return unseen
        seen = self._observer.comparison().seen
        missing = [each for change in self._changes if (each := leaders_to_return(seen, change)) is not None]
        return missing[0][:1] if missing and all(missing) else []

    def _describe(self) -> Settings:
        cluster, workload = self._cluster, self._workload
        extra_s = cluster.system.rejoin_s + workload.settles_s
        history = self._observer.requests.history()
        return Settings(
            settle_s=SETTLE_S + extra_s,
            catch_up_s=self._plan.config.recovery_timeout_s + extra_s,
            rules=dict(workload.query_rules),
            unused=next(iter(self._unused), None),
            uncertain=thaw(list(dict.fromkeys(op.key for op in history if op.outcome == "info"))),
            upgraded=None if cluster.then is None else sorted(cluster.upgraded),
            changed_before=self._plan.setup.changed_once,
        )

    def _take(self, step: SurvivalStep, **facts: Any) -> Stage | None:
        """Take a step, and begin its stage; None if there is nothing to compare."""
        observer, requests = self._observer, self._recorder.outcomes.total()
        try:
            facts |= self._perform(step)
            self._taken.append(step)
        except Declined as reason:
            if step in self._taken and "repeat" not in facts:  # a further change of leader
                return None
            facts["skipped"] = str(reason)
        finally:
            observer.disconnect()
        has_filled = (
            step is SurvivalStep.SNAPSHOT and self._recorder.outcomes.total() > requests and "repeat" not in facts
        )
        stage = observer.begin(step, **facts) if "skipped" in facts or not has_filled else None
        if has_filled:  # the answers may have changed with the commands
            return observer.begin(SurvivalStep.COMMANDS, keys=[], snapshots=facts.get("nodes", []))
        return None if "skipped" in facts else stage

    def _perform(self, step: SurvivalStep) -> dict[str, Any]:
        if step is SurvivalStep.LEADER_CHANGE:
            return self._steps.change_leader(self._yet_to_lead())
        if step is SurvivalStep.SNAPSHOT:  # a server with one state needs its state for the search of a cause
            is_first = SurvivalStep.SNAPSHOT not in self._taken
            return self._steps.snapshot(
                may_send=not (is_first and self._changes and self._workload.definition.one_state)
            )
        if step is SurvivalStep.UPGRADE:
            return self._steps.upgrade(self._observer.wait_for_service)
        return self._steps.restart(step)

    def _compare(self, stage: Stage | None, *, is_last: bool = False) -> bool:
        """Wait until the answers have settled; return whether further steps make sense."""
        if stage is None:
            return True
        assessment = self._observer.watch(stage, at_once=is_last or self._workload.is_fully_modelled)
        self._changes += assessment.changes
        self._leaders = [*(() if stage.step in WITH_COMMANDS else self._leaders), stage.last.leader]
        return assessment.result in SETTLED and not self._observer.is_over

    def _fill(self) -> bool:
        """Send commands while there is no state to lose, and once if some kind of query shows none."""
        observer = self._observer
        while self._fills < FILLS:
            shown = {query.f for query in observer.queries_with_state()}
            if shown and (self._fills or shown >= set(observer.kinds_of_queries())):
                break
            self._fills += 1
            if not self._compare(self._send_further()):
                return False
        return True

    def _send_further(self) -> Stage:
        with_state = {query.key for query in self._observer.queries_with_state()}
        keys = self._commands.send_further(sorted(self._keys, key=lambda key: key not in with_state))
        self._observer.ask_about(keys)
        return self._observer.begin(SurvivalStep.COMMANDS, keys=thaw(keys))

    # -- why all nodes changed alike ----------------------------------------------------------------------------------
    def _proves_a_change(self) -> bool:
        """Run the experiments that the changes call for, until one of them is a bug for certain."""
        for most in (FIRST_CLONES, None):
            if untried := self._pending(Cause.UNTRIED):
                self._control(untried, most)
            for step in dict.fromkeys(change.stage.step for change in self._pending(Cause.NEEDS_REPEAT)):
                if not self._is_decided():
                    self._repeat(step)
            for _ in range(int(PERIODIC_S / SETTLE_S)):  # an old clone could meet a timer that the original did not
                if repeated := self._pending(Cause.NEEDS_NEW_CLONE):
                    self._control(repeated, FIRST_CLONES)
            if still := self._pending(Cause.NEEDS_SECOND_CONTROL):
                self._control_again(still)
        return self._is_decided()

    def _causes(self) -> dict[Mismatch, object]:
        causes = Causes(self._observer.comparison(), self._changes)
        return {change: causes.of(change) for change in self._changes}

    def _pending(self, cause: Cause) -> list[Mismatch]:
        return [] if self._is_decided() else [change for change, its in self._causes().items() if its is cause]

    def _is_decided(self) -> bool:
        return self._observer.is_over or Cause.STEP in self._causes().values()

    def _control(self, changes: Sequence[Mismatch], most: int | None) -> None:
        clones = self._commands.build_clones(changes, most)
        self._observer.ask_about([clone["key"] for clone in clones])
        self._watch(clones)

    def _control_again(self, changes: Sequence[Mismatch]) -> None:
        causes = Causes(self._observer.comparison(), self._changes)
        keys = {change.query.key: clone.key for change in changes if (clone := causes.clone_of(change)) is not None}
        self._watch([{"of": thaw(key), "key": thaw(clone), "watch_s": PERIODIC_S} for key, clone in keys.items()])

    def _watch(self, clones: Sequence[Mapping[str, Any]]) -> None:
        control = self._observer.begin(SurvivalStep.CONTROL, twins=clones)
        longest_s = max((min(clone["watch_s"], MAX_WATCH_S) for clone in clones), default=TICK_S)
        self._observer.watch_until(control, self._has_watched_enough, longest_s)

    def _has_watched_enough(self) -> bool:
        causes = self._causes().values()
        return Cause.STEP in causes or Cause.WATCHING not in causes

    def _repeat(self, step: SurvivalStep) -> None:
        comparison = self._observer.comparison()
        needs_s = max((repeat_s(comparison, change) for change in self._pending(Cause.NEEDS_REPEAT)), default=0.0)
        if (
            step is SurvivalStep.SNAPSHOT_RESTART
            and (snapshot := self._take(SurvivalStep.SNAPSHOT, repeat=True)) is not None
        ):
            self._observer.watch_until(snapshot, lambda: bool(snapshot.last.answers), 0.0)
        if (again := self._take(step, repeat=True)) is not None:
            self._observer.watch_until(again, lambda: again.watched_s >= needs_s, needs_s)
