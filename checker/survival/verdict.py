"""The verdict on whether the state survived.

state-diverged   idle nodes keep giving different answers to the same query
state-changed    a change of leader, a restart, a snapshot or an upgrade changed the answer of an idle cluster
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from capsize.checker.checker import safety_verdict
from capsize.checker.cluster.trouble import trouble_after_heal
from capsize.checker.spec.model import SpecModel
from capsize.checker.spec.text import call_text
from capsize.checker.survival.agreement import agreeing_nodes
from capsize.checker.survival.anomaly import anomaly_of, name_to_declare
from capsize.checker.survival.by_model import ModelOfRun, Role
from capsize.checker.survival.comparison import Assessment, Comparison, Guess, Result
from capsize.checker.survival.control import Cause, Causes
from capsize.checker.survival.observations import Mismatch, Observations
from capsize.checker.survival.rules import QueryRule, Why
from capsize.checker.survival.stages import (
    SETTINGS,
    STEP_NAMES,
    WITH_COMMANDS,
    WITHOUT_STEPS,
    Refusal,
    Settings,
    Stage,
    SurvivalStep,
    read_stages,
)
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Anomaly, Axis, Finding, Verdict
from capsize.text.joining import joined

NAME = "survival"
MAX_NAMED = 3
NO_STATE = "every query answered as it does for an object without commands"
UNTRIED = "the run ended before capsize could try whether that happens by itself"
UNCLEAR = "capsize could not tell whether that happens by itself"
ONCE = "that was seen only once, which a rare periodic task can explain"
CHANGED_ONCE = "changed_once"
"""A figure: for each step, the fields whose change only a new cluster can prove, with the seconds that it took."""
NOT_LED = "that node never led, and no query is local"
NO_SECOND_LEADER = "no query is local, and no two nodes were seen to answer as the leader"
BEHIND = "the nodes are not known to have applied all entries (`applied_index` in the status)"


def check_survival(
    history: History, rules: Mapping[str, QueryRule] | None = None, model: SpecModel | None = None
) -> Verdict | None:
    """Return the verdict on the stages of a run; None if it has none. It names only the first step that failed.

    `rules` replace the recorded ones. The answers that the `model` judges are operations: see `blame_steps`.
    """
    timeline = Timeline.of(history)
    stages = read_stages(timeline)
    if not stages:
        return None
    if not timeline.lines(SETTINGS):
        reason = stages[-1].facts.text("skipped") or "the run ended before"
        return Verdict(NAME, {Axis.COVERAGE: Finding("unknown", (f"the nodes' state was not compared: {reason}",))})
    skipped = {_subject(each.step): each.facts.text("skipped") for each in stages if "skipped" in each.facts}
    # The snapshot comes last, unless it makes further steps possible.
    if not any(WITHOUT_STEPS in each.facts or _stands_for_snapshot(each) for each in stages):
        skipped["the state after further steps"] = "the run stopped before them"
    return _Judgement(_comparison(history, rules, model), history, skipped).verdict()


def _stands_for_snapshot(stage: Stage) -> bool:
    """Return whether a stage is that of the snapshot, has filled the log for one, or leaves it to the scenarios."""
    is_left = SurvivalStep.SNAPSHOT in stage.facts.texts("by_scenarios")
    return stage.step is SurvivalStep.SNAPSHOT or "snapshots" in stage.facts or is_left


def blame_steps(verdict: Verdict, history: History, rules: Mapping[str, QueryRule] | None, model: SpecModel) -> Verdict:
    """Return the model's verdict, in which wrong answers of the idle cluster name their step and what it changed."""
    unordered = (each for each in verdict.anomalies if each.name == "not-linearizable")
    settled = [each for each in unordered if all(op.meta.get("settled") for op in each.operations)]
    if not settled or not Timeline.of(history).lines(SETTINGS):
        return verdict
    comparison = _comparison(history, rules, model)
    first = min((op for each in settled for op in each.operations), key=lambda op: op.call_ns)
    stage = [each for each in comparison.seen.stages if each.time_ns <= first.call_ns][-1]
    keys = {op.key for each in settled for op in each.operations}
    mismatches = [
        each
        for each in comparison.mismatches(stage, lambda each: comparison.role(each) is Role.FIXED)
        if each.query.key in keys
    ]
    if not mismatches:  # all nodes agree on a wrong answer, and no step has changed it
        return verdict
    mismatches = [each for each in mismatches if each.is_between_nodes] or mismatches
    anomaly = anomaly_of(comparison, mismatches, "The cluster was idle, and the class does not allow this answer.")
    named = {each.query.key for each in mismatches}
    others = [each for each in verdict.anomalies if each not in settled or each.operations[0].key not in named]
    return replace(safety_verdict(verdict.checker, [anomaly, *others]), figures=verdict.figures)


def _comparison(history: History, rules: Mapping[str, QueryRule] | None, model: SpecModel | None) -> Comparison:
    timeline = Timeline.of(history)
    settings = Settings.from_json(JsonObject.of(timeline.lines(SETTINGS)[-1].value)).with_rules(rules or {})
    return Comparison(
        Observations(settings, read_stages(timeline)),
        None if model is None else ModelOfRun(model, history),
        has_trouble=trouble_after_heal(timeline) is not None,
    )


class _Judgement:
    """Goes through the stages once."""

    def __init__(self, comparison: Comparison, history: History, skipped: dict[str, str]) -> None:
        self._history, timeline = history, Timeline.of(history)
        self._comparison, self._seen, self._unchecked = comparison, comparison.seen, skipped
        self._was_cut_short = "interrupted" in timeline.phases or "done" not in timeline.phases
        self._trouble = trouble_after_heal(timeline)
        self._assessments = {each: comparison.assess(each) for each in self._seen.stages if not each.is_experiment}
        self._causes = Causes(comparison, [each for one in self._assessments.values() for each in one.changes])
        self._survived: list[Stage] = []
        self._doubts: list[str] = []
        self._once: dict[str, dict[str, float]] = {}

    def verdict(self) -> Verdict:
        for stage, assessment in self._assessments.items():
            if (anomaly := self._anomaly(stage, assessment)) is not None:
                return safety_verdict(NAME, [anomaly], self._figures())
            self._weigh(stage, assessment)
        self._doubts = self._doubts or self._doubts_about_refusals() or self._doubts_of_first_cluster()
        if self._doubts:
            doubts = Finding("unknown", tuple(dict.fromkeys(self._doubts)))
            return Verdict(NAME, {Axis.SAFETY: doubts}, figures=self._figures())
        if gap := self._gap():  # no answer differed, so this is no sign of a bug
            return Verdict(NAME, {Axis.COVERAGE: Finding("unknown", (gap,))}, figures=self._figures())
        return safety_verdict(NAME, [], self._figures())

    def _doubts_about_refusals(self) -> list[str]:
        """Return the objects that may have been lost before the first stage, so that no comparison shows it."""
        last = next((stage.last for stage in reversed(self._assessments)), None)
        if last is None:
            return []
        return [
            f"all nodes refused {query.f} for key {query.key}, although the class has state to show there; "
            f"the error was: {last.answer(query, '').error}; if that is an answer, let the client return it with `ok`"
            for query in self._comparison.refused_with_state(last)[:MAX_NAMED]
        ]

    def _doubts_of_first_cluster(self) -> list[str]:
        return [
            f"after {STEP_NAMES[SurvivalStep(step)]}, {name} changed on the first cluster, but {ONCE}"
            for step, names in self._seen.settings.changed_before.items()
            for name in names
            if name not in self._comparison.ignored
        ][:MAX_NAMED]

    def _gap(self) -> str | None:
        if self._was_cut_short:
            return "the run ended while it checked that the state survives"
        if any(WITHOUT_STEPS in each.facts for each in self._seen.stages):
            return None
        if self._assessments and not any(self._comparison.queries_with_state(each.last) for each in self._assessments):
            return f"comparing the state proved nothing: {NO_STATE}; add a query that shows the state"
        return None

    def _anomaly(self, stage: Stage, assessment: Assessment) -> Anomaly | None:
        if assessment.result is Result.DIVERGED:
            proof = f"The cluster was healed and idle, and the nodes still differed after {stage.watched_s:.0f} s."
            return anomaly_of(self._comparison, assessment.mismatches, proof)
        proved = [change for change in assessment.changes if self._causes.of(change) is Cause.STEP]
        if not proved:
            return None
        clone = self._causes.clone_of(proved[0])
        proof = "The cluster was idle, and the class declares this field in `compare`."
        if of_leaders := list(filter(self._causes.follows_leader, proved)):
            proved, old, new = of_leaders, of_leaders[0].left_round.leader, stage.last.leader
            proof = (
                f"The cluster was idle. {old} and {new} have different states: each kept its value when it led again."
            )
        elif clone is not None:
            proof = (
                f"The cluster was idle. capsize sent the object's commands again, and watched for "
                f"{clone.control.watched_s:.0f} s: no timer makes this change."
            )
            if proved[0].name in self._seen.settings.changed_before.get(stage.step, ()):
                proof += " An earlier cluster changed at the same step."
        untried = (Cause.UNTRIED, Cause.WATCHING)
        fields = {change.field for change in proved}
        alike = [each for each in assessment.changes if each.field in fields and self._causes.of(each) in untried]
        return anomaly_of(self._comparison, proved, proof, alike)

    def _weigh(self, stage: Stage, assessment: Assessment) -> None:
        """Note the doubts about a stage without an anomaly, or else what it has shown."""
        if assessment.result is Result.UNEXPLAINED and any(
            self._comparison.is_recorded(stage, query, self._history) for query in assessment.queries
        ):
            return  # the check of the operations has the verdict
        if assessment.result is Result.UNANSWERED and self._was_cut_short:
            return
        if assessment.result in (Result.SAME, Result.DIFFERENT):
            doubts = list(filter(None, map(self._doubt_about, assessment.mismatches)))
        else:
            doubts = [self._why_unsettled(stage, assessment)]
        self._doubts += [f"after {STEP_NAMES[stage.step]}, {each}" for each in list(dict.fromkeys(doubts))[:MAX_NAMED]]
        compared = stage.last if stage.step in WITH_COMMANDS else self._seen.before(stage)
        if doubts or _subject(stage.step) in self._unchecked:
            return
        if self._comparison.queries_with_state(compared):
            self._survived.append(stage)
        elif stage.step not in WITH_COMMANDS:
            self._unchecked[_subject(stage.step)] = f"before it, {NO_STATE}"
        self._unchecked |= self._unanswered_parts(stage)
        if passing := sorted({each.name for each in self._comparison.passing_changes(stage)}):
            self._unchecked[f"the first answers after {STEP_NAMES[stage.step]}"] = (
                f"{joined(passing[:MAX_NAMED])} changed and came back, which may be a stale read; "
                "give the query a body to check that"
            )

    def _doubt_about(self, mismatch: Mismatch) -> str | None:
        """Return why a settled mismatch is neither exempt nor proved."""
        cause = None if mismatch.is_between_nodes else self._causes.of(mismatch)
        if isinstance(cause, Why):
            self._comparison.ignored.setdefault(mismatch.name, cause)
            return None
        if cause is Cause.LATE_COMMAND:
            reason = f"{mismatch.name} changed once, which a late command with an unknown outcome can explain"
            self._unchecked[_subject(mismatch.stage.step)] = reason
            return None
        guess = self._comparison.guess(mismatch)
        reason = guess.value if guess is not None else UNCLEAR if cause is Cause.UNCLEAR else UNTRIED
        if cause is Cause.ONCE:
            reason, stage = ONCE, mismatch.stage
            self._once.setdefault(stage.step.value, {})[mismatch.name] = round(stage.since_s(mismatch.left_round), 1)
        verb = "differed between the nodes" if mismatch.is_between_nodes else "changed"
        return f"{mismatch.name} {verb}, but {reason}; {_advice(mismatch, guess)}"

    def _why_unsettled(self, stage: Stage, assessment: Assessment) -> str:
        if assessment.result is Result.UNANSWERED:
            query = next((f"{call_text(each)} of key {each.key}" for each in assessment.queries), "a query")
            errors = "; ".join(f"{node}: {error}" for node, error in stage.last.errors.items())
            return f"no node answered {query} within {(stage.last.time_ns - stage.time_ns) / 1e9:.0f} s ({errors})"
        names = [*(each.name for each in assessment.mismatches), *(each.f for each in assessment.queries)]
        fields = joined(sorted(set(names))[:MAX_NAMED])
        if assessment.result is Result.UNEXPLAINED:
            return f"the class refused an answer to {fields}, but capsize did not get that answer a second time"
        if assessment.result is Result.BEHIND:
            return f"{fields} was not as expected, but {BEHIND if self._trouble is None else self._trouble.reason}"
        advice = "" if assessment.queries else "; if that is expected, name the field in the query's `ignore`"
        return f"{fields} did not settle{advice}"

    def _unanswered_parts(self, stage: Stage) -> dict[str, str]:
        """Return what a stage without a difference could not compare, each with the reason."""
        last, rule = stage.last, self._seen.settings.rule
        answers = {
            query: nodes
            for query, by_node in last.answers.items()
            if (nodes := [node for node, answer in by_node.items() if not isinstance(answer, Refusal)])
        }
        answered = {query.f for query in answers}
        parts = {f"the query {f}": "no node answered it" for f in stage.facts.texts("queries") if f not in answered}
        if last.undecided:
            parts["the local answers of some objects"] = "the model could not decide their history in time"
        if heard := {node for query, nodes in answers.items() if rule(query).local for node in nodes}:
            for node in sorted(last.errors.keys() - heard):
                parts[f"the state of {node}"] = f"it did not answer: {last.errors[node]}"
        return parts

    def _figures(self) -> dict[str, Any]:
        settings = self._seen.settings
        ignored = {f"{f}.{name}": Why.DECLARED.value for f, rule in settings.rules.items() for name in rule.ignore}
        ignored |= {name: why.value for name, why in sorted(self._comparison.ignored.items())}
        first = next((stage.last.answers for stage in self._assessments), {})
        by_query = agreeing_nodes(self._assessments, self._survived, settings)
        agreeing = [by_query.get(query, set()) for query in first if query.key != settings.unused]
        nodes = max(map(len, agreeing), default=0)
        return {
            "queries": len(agreeing),
            "nodes": nodes,
            "on_these_nodes": sum(len(each) == nodes for each in agreeing),
            "survived": list(dict.fromkeys(each.step.value for each in self._survived)),
            "ignored": ignored,
            "unchecked": self._unchecked | self._unseen_nodes(agreeing) | self._unchecked,
            **({CHANGED_ONCE: self._once} if self._once else {}),
        }

    def _unseen_nodes(self, agreeing: Sequence[set[str]]) -> dict[str, str]:
        """Return the nodes whose own state no query has shown, each with the reason."""
        if not self._survived or SurvivalStep.LEADER_CHANGE in self._seen.stages[0].facts.texts("by_scenarios"):
            return {}
        first = self._survived[0].last
        asked = {*first.errors, *(node for by_node in first.answers.values() for node in by_node)}
        if len(asked) == 1:
            return {"that the nodes agree": "only one node could be asked"}
        has_local = any(self._seen.settings.rule(query).local for query in first.answers)
        if all(len(each) < 2 for each in agreeing):
            return {"that the nodes agree": "only one node answered a local query" if has_local else NO_SECOND_LEADER}
        return {} if has_local else {f"the state of {node}": NOT_LED for node in sorted(asked.difference(*agreeing))}


def _subject(step: SurvivalStep) -> str:
    return f"the state after {STEP_NAMES[step]}"


def _advice(mismatch: Mismatch, guess: Guess | None) -> str:
    """Return the declarations that settle a doubt, either way."""
    f, name = mismatch.query.f, name_to_declare(mismatch)
    if guess is Guess.ORDER:
        return f"declare {f} with @query(ordered=True) or @query(ordered=False)"
    is_state = f'declare {f} with @query(compare=["{name or "*"}"]) if that is a bug'
    if guess is Guess.REFUSAL:
        return f"the error was: {mismatch.refusals[0].error}; if that is an answer, let the client return it with `ok`"
    if guess is Guess.BLANK:
        return f"{is_state}, or else let the client always return the same one"
    if name is None:
        return f"{is_state}, or else let the client leave that part out"
    return f'{is_state}, or else with @query(ignore=["{name}"])'
