"""Diagnose a failed run: the labelled sentences in `verdict.json`, from which reports choose.

The first lines say what would explain the wrong answers (`cause`). Then comes what the traces and the history add to
the first anomaly.
"""

import logging
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property, partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from capsize.checker.cluster.expectations import is_timeout
from capsize.diagnosis.cause import describe_cause
from capsize.diagnosis.cause.members import describe_members
from capsize.diagnosis.cause.stopped import describe_stopped_nodes
from capsize.diagnosis.group import describe_group
from capsize.diagnosis.kinds import line
from capsize.diagnosis.preemptions import describe_preemptions
from capsize.diagnosis.recovery import describe_recovery, rollback_before
from capsize.diagnosis.root_cause import RootCause, find_root_cause, opening_with
from capsize.history.cluster.by_group import focused
from capsize.history.columns import History
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Axis, Diagnosis, Verdict
from capsize.text.formatting import visible
from capsize.trace.logs.reader import NodeLog, open_logs
from capsize.trace.seeking_reader import Traces, open_traces

if TYPE_CHECKING:
    from capsize.trace.node_timeline import NodeTimeline

log = logging.getLogger(__name__)
MAX_TEXT = 600


def with_diagnosis(
    verdict: Verdict, history: History, folder: Path | None = None, run: Mapping[str, Any] | None = None
) -> Verdict:
    """Return `verdict` with its diagnosis. Never raises: a part that fails is logged and left out.

    `folder` holds the nodes' traces, and `run` is the content of its run.json. A bare history needs neither.
    """
    if verdict.valid is True and not verdict.anomalies:
        return verdict
    metadata = JsonObject.of(run)
    try:
        root_cause = opening_with(find_root_cause(verdict), metadata.text("finding"))
        history = focused(history, root_cause.order)
        traces = open_traces(folder, metadata, history)
        logs = [] if folder is None else open_logs(folder, metadata, history)
    except Exception:  # the verdict stands without a diagnosis
        log.debug("the run was not diagnosed", exc_info=True)
        return verdict
    return replace(verdict, diagnosis=diagnose(verdict, root_cause, traces, logs=logs))


def diagnose(
    verdict: Verdict,
    root_cause: RootCause,
    traces: Traces,
    nodes: Sequence[NodeTimeline] | None = None,
    problems: list[str] | None = None,
    logs: Sequence[NodeLog] = (),
) -> tuple[Diagnosis, ...]:
    """Return the lines of the diagnosis. `problems` gets a note for each part that fails.

    Pass `nodes` if they are at hand; otherwise they are read if liveness is broken, which is linear in the traces.
    """
    lines: list[Diagnosis] = []
    for part in _Parts(verdict, root_cause, traces, nodes, logs).in_order():
        try:
            lines += part()
        except Exception as error:  # damaged traces must not cost the other lines
            log.debug("a part of the diagnosis failed", exc_info=True)
            if problems is not None:
                problems.append(f"The diagnosis is incomplete: {type(error).__name__}: {visible(str(error), 120)}.")
    return tuple(replace(each, text=visible(each.text, MAX_TEXT)) for each in lines if each.text)


@dataclass(frozen=True)
class _Parts:
    """The independent parts of a diagnosis. Each imports what it needs: most do not apply to a bare history."""

    verdict: Verdict
    root_cause: RootCause
    traces: Traces
    known_nodes: Sequence[NodeTimeline] | None
    logs: Sequence[NodeLog]

    @cached_property
    def nodes(self) -> Sequence[NodeTimeline]:
        from capsize.trace.node_timeline import node_timelines

        return node_timelines(self.traces, []) if self.known_nodes is None else self.known_nodes

    def in_order(self) -> list[Callable[[], Iterable[Diagnosis]]]:
        verdict, history = self.verdict, self.traces.history
        stopped_nodes = partial(describe_stopped_nodes, verdict, history, self.logs)
        preemptions = partial(describe_preemptions, history)
        if not self.root_cause.problems:
            return [stopped_nodes, preemptions, self.stuck, self.unavailability]
        return [
            lambda: describe_group(self.root_cause.order[0], verdict, history),
            lambda: describe_cause(verdict, history),
            stopped_nodes,
            lambda: describe_members(verdict, history),
            self.broken_rule,
            lambda: describe_recovery(self.root_cause.problems[0].lead, history),
            preemptions,
            self.circumstances,
            self.applied_entries,
            self.stuck,
            self.transfers,
            self.unavailability,
        ]

    @property
    def liveness_is_broken(self) -> bool:
        liveness = self.verdict.axes.get(Axis.LIVENESS)
        return liveness is not None and liveness.valid is False

    def broken_rule(self) -> Iterator[Diagnosis]:
        lead = self.root_cause.problems[0].lead
        if lead.name == "violation":
            from capsize.diagnosis.traces.simulated_core import describe_violation

            yield from describe_violation(lead)

    def circumstances(self) -> Iterator[Diagnosis]:
        lead = self.root_cause.problems[0].lead
        if lead.events or not lead.operations or self.traces.files:
            from capsize.diagnosis.traces.circumstances import circumstances

            yield from circumstances(lead, self.traces)

    def applied_entries(self) -> Iterator[Diagnosis]:
        if not any(problem.lead.events for problem in self.root_cause.problems):
            return
        from capsize.diagnosis.traces.apply import OF_DATA, what_was_applied

        first = self.root_cause.problems[0]
        of_data = next((problem for problem in self.root_cause.problems if problem.lead.name in OF_DATA), first)
        if of_data is first or first.lead.operations:  # wrong responses that no violated invariant explains
            yield from what_was_applied(of_data, self.traces)

    def stuck(self) -> Iterator[Diagnosis]:
        if self.liveness_is_broken:
            from capsize.diagnosis.traces.simulated_core import describe_standstill
            from capsize.diagnosis.traces.stuck import what_is_stuck

            yield line("stuck", what_is_stuck(self.nodes, self.traces))
            yield from describe_standstill(self.verdict.anomalies, self.traces)

    def transfers(self) -> Iterator[Diagnosis]:
        for problem in self.root_cause.problems:
            for anomaly in filter(None, (problem.lead, problem.seen)):
                # The search would blame transfers that a rollback was allowed to lose.
                if anomaly.name == "wrong-total" and rollback_before(anomaly, self.traces.history) is None:
                    from capsize.diagnosis.bank.wrong_total import explain_wrong_total

                    yield from explain_wrong_total(anomaly, self.traces.history)

    def unavailability(self) -> Iterator[Diagnosis]:
        has_facts = any("stall" in anomaly.details or is_timeout(anomaly) for anomaly in self.verdict.anomalies)
        if self.liveness_is_broken and not has_facts:
            from capsize.diagnosis.unavailability import describe_unavailability

            yield from describe_unavailability(self.traces.history, self.nodes)
