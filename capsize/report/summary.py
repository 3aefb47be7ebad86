"""The summary of a failure, which the terminal, pytest, `issue.md` and the page all render.

Its order is that of a compiler's error: what was seen, its proof, what happened to those nodes, one possible cause, and
what to do next. It is made from the stored files. Its texts may hold
anything that a server wrote: escape them where they are written.
"""

import logging
import shlex
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from capsize.checker.cluster.expectations import is_expectation, is_timeout
from capsize.checker.liveness.stall import STALLS
from capsize.diagnosis.answering_node import AnsweringNodes
from capsize.diagnosis.catalog import meaning_of
from capsize.diagnosis.cause.sentences import general_clause
from capsize.diagnosis.cause.timers import describe_timer_cause
from capsize.diagnosis.caveat import describe_caveat
from capsize.diagnosis.crash_points import CrashText, describe_crash, last_right_ns
from capsize.diagnosis.exposure import Exposure, exposure_of
from capsize.diagnosis.group import describe_group
from capsize.diagnosis.known_bugs import Match, matches
from capsize.diagnosis.logged import Logged, unusual_lines, with_leaders_lines
from capsize.diagnosis.node_story import Story, describe_story
from capsize.diagnosis.root_cause import first_sentence
from capsize.diagnosis.root_cause.answers import SEEN, failed_assertion
from capsize.diagnosis.root_cause.consequences import DISKS, STOPPED, is_symptom
from capsize.diagnosis.stall_states import describe_recorded_states, describe_states, is_stall, stalled_nodes
from capsize.diagnosis.suspect_scenarios import shown_ns, with_time
from capsize.history.cluster.by_group import focused
from capsize.history.cluster.crash_points import crashes_of
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History
from capsize.history.formats import read_history
from capsize.history.imported import is_imported
from capsize.history.json_object import JsonObject
from capsize.history.store import HISTORY, MEMBERS
from capsize.history.verdict import Anomaly, Axis, Diagnosis, facts_of
from capsize.report.checklist import scenarios_played
from capsize.report.client_text import early_failure_caveat
from capsize.report.rows import Rank, Row, is_outage, most_needed, rows_of, wrong_nodes
from capsize.report.stored_run import FINDING, StoredRun
from capsize.report.story_rows import progress_rows, repeated_query, story_rows
from capsize.trace.clocks.origin import recorded_origin_ns
from capsize.trace.logs.levels import Level
from capsize.trace.logs.reader import open_logs
from capsize.trace.seeking_reader import Traces, open_traces

log = logging.getLogger(__name__)
MAX_ROWS = 8
MAX_WHOLE_LIST = 48
NOT_OBSERVED = ("cause", "other-cause", "no-cause", "cause-log", "crash-time", "group")
"""Lines of the diagnosis that other fields of a summary replace."""
LOG_SLACK_NS = 10**9
"""Some logs have only whole seconds."""
OF_ONE_NODE = ("own-state", "wrong-node")
"""The assumptions that set one node's answers apart from those of all others."""
MIN_OLD_READS = 3
"""A node answers reads itself if at least this many old reads came through it, and none through another node."""


@dataclass(frozen=True, slots=True)
class Summary:
    """A failure in a few lines. `headline` has the one count, and the rest is about the one `example`."""

    headline: str
    example: Anomaly | None = None
    proof: str | None = None
    """A sentence about the example; for a wrong answer, with what was expected."""
    all_rows: tuple[Row, ...] = ()
    max_rows: int = MAX_ROWS
    reasons: tuple[str, ...] = ()
    """The part of the proof that rows cannot show, such as the edges of a cycle."""
    observed: tuple[Diagnosis, ...] = ()
    """What else is recorded about the example's nodes."""
    logged: tuple[Logged, ...] = ()
    cause: str | None = None
    other_causes: int = 0
    caveat: str | None = None
    """Why the failure may be no bug."""
    others: tuple[str, ...] = ()
    """The names of the other anomalies that match no known bug, and a lack of liveness that has no anomaly."""
    known: tuple[Match, ...] = ()
    next_step: str | None = None
    nodes: Sequence[str] = ()
    history: History = field(default_factory=lambda: History.of([]), compare=False, repr=False)
    crash: CrashText | None = None
    """The crash at a crash point that may have damaged the example's node."""
    story: Story | None = None
    """The scenario, and what had happened to the nodes since the key was last right."""
    states: tuple[str, ...] = ()
    """Where the nodes stood at the end of a stall, or when an expectation failed."""
    rule: str | None = None
    """The rule of Raft that the failure of a real test breaks."""

    @property
    def rows(self) -> tuple[Row, ...]:
        """The `max_rows` most needed rows, in the order of time."""
        return most_needed(self.all_rows, self.max_rows)


def summarize(
    run: StoredRun, history: History | None = None, folder: Path | None = None, *, traces: Traces | None = None
) -> Summary:
    """Return the summary of an invalid run. Never raises: what damaged files do not give is left out.

    `folder` has the traces and logs, and the history unless that is given. A bare history has no folder.
    """
    summary = Summary(run.root_cause.sentence.removesuffix(".") or "a checker found the run invalid")
    if folder is not None and "history" not in run.facts.child("config"):
        summary = replace(summary, next_step=shlex.join(["capsize", "shrink", str(folder)]))
    try:
        if history is None:
            has_history = folder is not None and (folder / HISTORY).is_file()
            history = read_history(folder / HISTORY, problems=[]) if folder and has_history else summary.history
        traces = traces or open_traces(folder, run.facts, history)
        summary = _with_sentences(replace(summary, history=history), run, traces)
        summary = replace(summary, caveat=describe_caveat(history, summary.example, is_simulated=run.is_simulated))
        if suspect := early_failure_caveat(run.verdict, run.facts, history):
            summary = replace(summary, caveat="; ".join(filter(None, [suspect, summary.caveat])))
        summary = _with_group(_with_rule(summary, run), run)
        history = summary.history
        if traces.history.group != history.group:
            traces = open_traces(folder, run.facts, history)
        if run.is_simulated or is_imported(history):
            summary = _with_crash(_with_rows(summary, traces))
        else:
            summary = _with_node(summary, run, traces)
        if folder is not None:
            summary = replace(summary, logged=_logged(summary, run, folder))
        if {*_stopped(summary).texts("nodes")} == wrong_nodes(summary.all_rows):  # the rows say the same
            observed = (line for line in summary.observed if line.kind != "stopped-serving")
            summary = replace(summary, observed=tuple(observed))
    except Exception:  # the verdict stands without the rest
        log.debug("the summary is incomplete", exc_info=True)
    return summary


def _with_sentences(summary: Summary, run: StoredRun, traces: Traces) -> Summary:
    """Add what the verdict says."""
    verdict, order = run.verdict, run.root_cause.order
    observed = [line for line in verdict.added_diagnosis if line.kind not in NOT_OBSERVED]
    summary = replace(summary, observed=tuple(observed))
    if not order:
        broken = [axis for axis in (Axis.SAFETY, Axis.LIVENESS) if axis in verdict.axes]
        reasons = [why for axis in broken if verdict.axes[axis].valid is False for why in verdict.axes[axis].because]
        return replace(summary, reasons=tuple(reasons[1:]))
    problem = run.root_cause.problems[0]
    assumed = _assumed(run)
    example = _example(run, assumed, summary.history)
    # A violation that was seen says more than an assumption.
    follows = any(example is effect for effect in problem.follow) and not is_symptom(problem.lead)
    if follows and not _is_after(problem.lead, example, traces):
        meaning = meaning_of(problem.lead.name, problem.lead.details).sentence
        cause = meaning if problem.lead.name in DISKS else problem.sentence
        summary = replace(summary, cause=cause.removesuffix("."))
    elif timer_cause := describe_timer_cause(example, summary.history):
        summary = replace(summary, cause=timer_cause)
    elif _is_answer(example):
        others = sum(line.kind == "other-cause" for line in verdict.added_diagnosis)
        summary = replace(summary, cause=assumed.text("brief") or None, other_causes=others)
    headline, proof = _headline(example, run).removesuffix("."), first_sentence(example).removesuffix(".")
    further = example.because[1:]
    if assertion := JsonObject.of(example.details.get("assertion")):
        keys = sum(each.name == example.name and _is_answer(each) for each in order)
        proof = f"at least {keys:,} keys have a wrong answer" if keys > 1 else headline
        further = (f"State before that answer: {assertion.text('state')}",)
    unknown = [each.name for each in order if not each.known_bug and (each.name != example.name or example.known_bug)]
    liveness = verdict.axes.get(Axis.LIVENESS)
    is_named = any(each.name in STOPPED or is_outage(each) or is_timeout(each) for each in order)
    if liveness and liveness.valid is False and not is_named:
        unknown += liveness.because[:1]
    return replace(
        summary,
        headline=headline,
        example=example,
        proof=None if proof == headline else proof,
        reasons=further,
        others=tuple(dict.fromkeys(unknown)),
        known=tuple(matches(order)),
    )


def _with_rule(summary: Summary, run: StoredRun) -> Summary:
    """Add the rule that the first problem breaks. Only a test that capsize has played is known to be about Raft."""
    if "system" not in run.facts.child("config") or run.is_simulated:
        return summary
    from capsize.diagnosis.broken_rule import broken_rule  # checking a history does without the nemesis

    lead = next(iter(run.root_cause.order), None)
    at_ns = (None if lead is None else shown_ns(lead)) or summary.history.last_ns
    faults = Timeline.of(summary.history).faults.values()
    # Before its first fault, a scenario has arranged nothing that its rule is about.
    is_arranged = any(fault.step is None and fault.start_ns <= at_ns for fault in faults)
    return replace(summary, rule=broken_rule(lead, scenarios_played(run.verdict) if is_arranged else ()))


def _assumed(run: StoredRun) -> JsonObject:
    """Return the details of the possible cause that stands out."""
    return JsonObject.of(next((line.details for line in run.verdict.added_diagnosis if line.kind == "cause"), None))


def _with_node(summary: Summary, run: StoredRun, traces: Traces) -> Summary:
    """Add the story, the rows and the crash point. For a wrong answer, they are about the node whose state gave it."""
    if (example := summary.example) is None:
        return _with_crash(summary)
    timeline, assumed = Timeline.of(summary.history), _assumed(run)
    assumption, named = assumed.text("assumption"), assumed.texts("nodes")
    is_proven = assumption == "old-reads" and len(assumed.array("operations")) >= MIN_OLD_READS
    alone = named if len(named) == 1 and (is_proven or assumption in OF_ONE_NODE) else []
    answering = AnsweringNodes(timeline, traces.nodes if len(traces.nodes) == 1 else alone)
    timed = with_time(example, recorded_origin_ns(run.facts))
    exposure = exposure_of(summary.history, timed, answering)
    story = describe_story(timeline, timed, answering, exposure)
    summary = replace(summary, story=story)
    if is_stall(example):
        summary = replace(summary, states=tuple(describe_states(timeline, example, run.facts.child(MEMBERS))))
        progress = list(progress_rows(example, summary.history))
        summary = _with_rows(summary, traces, stalled_nodes(example) if progress else (), exposure, progress)
        return _with_further_rows(_with_crash(summary, exposure.own.start), story_rows(story))
    if is_expectation(example):
        summary = replace(summary, states=tuple(describe_recorded_states(example)))
    if not _is_answer(example):
        return _with_further_rows(_with_crash(_with_rows(summary, traces)), story_rows(story))
    node = answering.of_anomaly(example)
    if assumption == "old-reads" and summary.cause == assumed.text("brief") and node not in (None, *named):
        summary = replace(summary, cause=general_clause(assumption))
    nodes = facts_of(example).nodes if node is None else [node]
    own, anywhere, right_ns = exposure.own, exposure.anywhere, last_right_ns(example.operations)
    crash = describe_crash(timeline, nodes, own.stop, right_ns, since_ns=own.start)
    crash = crash or describe_crash(
        timeline,
        {each.node for each in crashes_of(timeline).values()},
        anywhere.stop,
        right_ns,
        since_ns=anywhere.start,
    )
    summary = replace(_with_rows(summary, traces, nodes, exposure), crash=crash)
    reads = {"read", "get", *run.facts.texts("reads")}
    return _with_further_rows(summary, [*story_rows(story), *repeated_query(example, summary.history, reads)])


def _with_further_rows(summary: Summary, rows: Iterable[Row]) -> Summary:
    """Add rows that are no part of the proof. Without a proof there is no table for them."""
    shown = {row.number for row in summary.all_rows} - {None}
    further = [row for row in rows if summary.all_rows and row.number not in shown]
    return replace(summary, all_rows=tuple(sorted([*summary.all_rows, *further], key=lambda row: row.time_ns)))


def _is_after(violation: Anomaly, answer: Anomaly, traces: Traces) -> bool:
    """Return whether a violation came after the wrong answer, and so cannot have caused it."""
    violated_ns = traces.time_ns(violation.events[-1]) if violation.events else None
    answered_ns = max((op.return_ns for op in answer.operations if op.return_ns is not None), default=None)
    return violated_ns is not None and answered_ns is not None and violated_ns > answered_ns


def _with_group(summary: Summary, run: StoredRun) -> Summary:
    """Name the example's Raft group, and let the rows show the roles in that group."""
    if summary.example is None:
        return summary
    lines = describe_group(summary.example, run.verdict, summary.history)
    return replace(summary, history=focused(summary.history, [summary.example]), observed=(*lines, *summary.observed))


def _is_answer(anomaly: Anomaly) -> bool:
    return bool(anomaly.operations) and anomaly.name not in DISKS


def _example(run: StoredRun, assumed: JsonObject, history: History) -> Anomaly:
    """Return the run's finding, else what clients saw of its first problem, on the key that the cause names."""
    problem = run.root_cause.problems[0]
    if run.facts.text(FINDING):
        return run.root_cause.effect or problem.lead
    if not _is_answer(problem.lead):
        return problem.seen or problem.lead
    keys = [history[row].key for row in assumed.array("operations")[:1] if 0 <= row < len(history)]
    alike = (each for each in run.root_cause.order if each.name == problem.lead.name and each.key in keys)
    return next(alike, problem.lead)


def _headline(example: Anomaly, run: StoredRun) -> str:
    """Return what was seen. A checker reports only the first anomalies of a key, so a count is a lower bound."""
    if not _is_answer(example):
        return run.root_cause.sentence or first_sentence(example)
    if "timer" in example.details:
        return first_sentence(example)
    if assertion := failed_assertion(example):
        return assertion
    times = sum(each.name == example.name and _is_answer(each) for each in run.root_cause.order)
    if example.name in SEEN:
        one, several = SEEN[example.name]
        return f"At least {times:,} {several}" if times > 1 else f"{'An' if one[0] in 'aeiou' else 'A'} {one}"
    meaning = meaning_of(example.name, example.details).sentence
    sentence = first_sentence(example) if "cycle" in example.details or not meaning else meaning
    return f"{sentence.removesuffix('.')} (at least {times:,} times)" if times > 1 else sentence


def _with_rows(
    summary: Summary,
    traces: Traces,
    suspects: Sequence[str] = (),
    exposure: Exposure | None = None,
    more_proof: Sequence[Row] = (),
) -> Summary:
    """Add the rows, and drop the sentences that would repeat them."""
    example = summary.example
    suspects = suspects or _stopped(summary).texts("nodes")
    if example is None or not (rows := rows_of(example, traces, suspects, exposure, more_proof)):
        return summary
    summary = replace(summary, all_rows=tuple(rows), nodes=traces.nodes)
    # The reasons say whether a user's log may have recorded an unknown outcome as a failure.
    is_doubtful = is_imported(summary.history) and any(op.outcome == "fail" for op in example.operations)
    if is_doubtful or "assertion" in example.details or all(row.kind == "fault" for row in rows):
        return summary
    if any("shown_as" in event for event in example.events):  # the reasons add to the rows that the checker worded
        return summary
    if "cycle" in example.details:
        return replace(summary, proof=None)
    if any(isinstance(op.result, tuple) and len(str(op.result)) > MAX_WHOLE_LIST for op in example.operations):
        return summary  # the rows may cut the very element that is wrong
    is_evident = example.name == "crashed" and any(row.is_wrong for row in rows)
    return replace(summary, proof=None if is_evident else summary.proof, reasons=())


def _with_crash(summary: Summary, since_ns: int = 0) -> Summary:
    """Add the crash point of the nodes that went wrong; if none is singled out, of any node of the example."""
    proof = [row for row in summary.all_rows if row.is_wrong or row.rank == Rank.PROOF]
    nodes = {node for row in proof if row.is_wrong for node in row.nodes}
    if not nodes and summary.example is not None:
        nodes = {*facts_of(summary.example).nodes, *(node for row in proof for node in row.nodes)}
    until_ns = max((row.time_ns for row in proof), default=summary.history.last_ns)
    if summary.example is not None and any(event.get("ev") == "recover" for event in summary.example.events[1:]):
        since_ns = max(since_ns, min((row.time_ns for row in proof), default=0))  # the proof has the guilty restart
    right_ns = None if summary.example is None else last_right_ns(summary.example.operations)
    crash = describe_crash(Timeline.of(summary.history), nodes or summary.nodes, until_ns, right_ns, since_ns=since_ns)
    return replace(summary, crash=crash)


def _stopped(summary: Summary) -> JsonObject:
    """Return the `nodes` that stopped serving, and their `from_ns`, unless the example is something else."""
    if summary.example is not None and "stall" not in summary.example.details:
        return JsonObject()
    return JsonObject.of(next((line.details for line in summary.observed if line.kind == "stopped-serving"), None))


def _logged(summary: Summary, run: StoredRun, folder: Path) -> tuple[Logged, ...]:
    """Return what only the stalled or crashed nodes, or those of an expectation, logged during the rows.

    For other anomalies, return any node's panics, and the errors of the nodes that it names unless it is an answer.
    """
    example, logs = summary.example, open_logs(folder, run.facts, summary.history)
    times_ns = [row.time_ns for row in summary.all_rows if row.rank <= Rank.LOSS_OF_STATE]
    if not (wrong := wrong_nodes(summary.all_rows)):
        times_ns = [0, summary.history.last_ns]
    is_expected = example is not None and is_expectation(example)
    if example is not None and is_expected:
        times_ns = [JsonObject(example.details).whole("since_ns") or 0, facts_of(example).time_ns or 0]
    period = min(times_ns) - LOG_SLACK_NS, max(times_ns) + LOG_SLACK_NS
    every_node = {each.node for each in logs}
    if example is not None and not is_outage(example) and not is_expected:
        panics = [each for each in unusual_lines(logs, every_node, *period) if each.level == Level.CRASH]
        suspects = () if _is_answer(example) else facts_of(example).nodes
        own = unusual_lines(logs, suspects, 0, summary.history.last_ns + LOG_SLACK_NS) if suspects else []
        return (*panics, *(each for each in own if each.level == Level.ERROR))
    named = () if example is None else facts_of(example).nodes  # nodes that crashed later are not healthy either
    nodes = _stopped(summary).texts("nodes") or {*wrong, *named} or every_node
    lines = unusual_lines(logs, nodes, *period)
    leaders = [each.node for each in Timeline.of(summary.history).leaders if each.node and each.time_ns <= period[1]]
    if example is not None and example.name in STALLS and leaders and leaders[-1] not in nodes:
        lines = with_leaders_lines(lines, logs, leaders[-1], *period)
    return tuple(each for each in lines if each.text not in summary.headline)
