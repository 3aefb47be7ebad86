"""Judge a history, or a run with everything in its folder.

Both functions depend on files only, so judging can be repeated. A run has more evidence than a history. Its verdict
combines, in this order: health (did the run prove anything?), the polled states of the nodes, the workload's checkers,
and Raft's invariants if the nodes wrote traces. If a checker breaks, safety is unknown, never valid.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING, Any

from capsize.analysis.consistency_model import ConsistencyModel, also_possible, undecided
from capsize.checker.budget import Budget
from capsize.checker.checker import checked, guarded
from capsize.checker.evidence import lack_of_evidence
from capsize.checker.models import Model
from capsize.errors import StoreError, UsageError
from capsize.history import load_history
from capsize.history.columns import History
from capsize.history.store import HISTORY, RUN, VERDICT, read_json, write_json
from capsize.history.verdict import Axis, Finding, Verdict, merge

if TYPE_CHECKING:
    from capsize.analysis.evidence import Evidence
    from capsize.workloads import Workload

Merge = Callable[[Sequence[Verdict]], Verdict]
"""Combines the verdicts of several checkers with other evidence."""
OnVerdict = Callable[[Verdict], object]
"""Called with the verdict before its anomalies are explained."""


def import_checkers() -> None:
    """Import what `judge` needs. It does so itself; this is for a caller that has time before."""
    for module in (
        "checker.cluster.crashed",
        "checker.cluster.health",
        "checker.cluster.digests",
        "checker.cluster.dumped",
        "checker.cluster.polled",
        "checker.linearizability.engines",
        "checker.liveness.progress",
        "checker.cluster.readmission",
        "checker.cluster.replaced_leaders",
        "history.formats.jsonl",
        "analysis.evidence",
        "analysis.known_bugs",
    ):
        import_module(f"capsize.{module}")


def judge(
    folder: Path,
    *,
    workload: Workload | None = None,
    checker: str = "",
    budget: Budget | None = None,
    on_verdict: OnVerdict | None = None,
) -> Verdict:
    """Return the verdict on the run in `folder`, which needs at least run.json and history.jsonl.

    The run is judged by its `workload`. Without one, the workload in run.json is used, but a user's own workload only
    if `checker` names it, too: capsize never runs code only because a file names it. `checker` is a value of --checker,
    which judges the run in addition.

    If the history ends in an incomplete line because capsize was killed, the rest is judged.
    Raises StoreError or HistoryError if the files cannot be read.
    """
    from capsize.analysis.coverage_gaps import most_lost_power, untested, unverified_snapshots
    from capsize.analysis.evidence import Evidence
    from capsize.analysis.known_bugs import with_known_bugs
    from capsize.checker.cluster.crashed import check_crashes
    from capsize.checker.cluster.digests import ReplicaDigests
    from capsize.checker.cluster.health import Health
    from capsize.checker.cluster.polled import PolledState
    from capsize.checker.cluster.readmission import check_readmission
    from capsize.checker.cluster.replaced_leaders import was_asked
    from capsize.checker.liveness.progress import check_progress
    from capsize.config import RunConfig
    from capsize.history.timeline import Timeline
    from capsize.run import library
    from capsize.workloads.framework import loading

    run = read_json(folder / RUN)
    config = RunConfig.from_json(run.get("config", {}))
    path = folder / HISTORY
    if not path.exists():
        raise StoreError(f"{path}: there is no history, because the run ended before its load began")
    history = load_history(path, strict=False)
    kinds = [str(kind) for kind in run.get("kinds", config.faults)]
    if workload is None and (":" not in config.workload or config.workload == checker):
        workload = loading.of_run(run, flag=str(folder / RUN))
    checkers = [] if workload is None else workload.judges()
    if checker not in ("", config.workload):
        checkers += loading.judges(checker, flag="--checker")
    limit, evidence = budget or Budget(), Evidence(folder, run)
    model = workload.model() if workload is not None and workload.model is not None else None
    reads = frozenset[str]() if workload is None else frozenset(workload.reads)
    first = [Health(kinds, evidence.nodes, rate=config.rate, model=model, reads=reads).check(history, limit)]
    first += [guarded(check_crashes, history), checked(PolledState(), history, limit)]
    first += [checked(ReplicaDigests(), history, limit), guarded(check_readmission, history)]
    first += [guarded(check_progress, history, evidence.nodes, reads)]
    last = evidence.verdicts(history, limit)
    landed = [kind for kind, by in first[0].figures["faults"].items() if by["landed"]]
    replaced = not reads & history.asked or was_asked(history, reads)
    timeline = Timeline.of(history)
    powerless = most_lost_power(timeline.landed(), len(evidence.nodes))
    unverified = unverified_snapshots(timeline.faults.values())
    last.append(library.judged(folder))
    simulated = library.tested(last[-1].figures)
    last.append(
        untested(run, landed, replaced=replaced, powerless=powerless, simulated=simulated, unverified=unverified)
    )
    if workload is None:
        last.insert(0, _not_judged(folder, config.workload))

    def whole(judged: Sequence[Verdict]) -> Verdict:
        return merge("run", [*first, *judged, *last])

    judged = [checked(each, history, limit) for each in checkers]
    verdict = _explained(judged, history, model, whole, on_verdict, evidence)
    return with_known_bugs(verdict, evidence.system.known_bugs, run, Timeline.of(history), evidence.logs)


def analyze_history(
    history: History,
    criteria: Sequence[ConsistencyModel],
    *,
    budget: Budget | None = None,
    on_verdict: OnVerdict | None = None,
) -> Verdict:
    """Return the verdict on a history without a run, by the first of `criteria`.

    The others are weaker criteria that also fit its operations (`criterion.fitting`). If the history breaks the first
    criterion but satisfies a weaker one, only the user knows which is right: then UsageError is raised. If a weaker one
    is undecided, the verdict stands, and its figure `also_possible` names that one with its command.

    Raises CapsizeError if a checker does not accept the history.
    """
    criterion, *weaker = criteria
    limit = budget or Budget()
    history, judged = _judged_alone(history, criterion, limit)
    own_lack = _lack_of_evidence(history, criterion)

    def whole(judged: Sequence[Verdict]) -> Verdict:
        alone = len(judged) == 1 and "--checker" not in criterion.options
        verdict = judged[0] if alone else merge(criterion.name, judged)
        if verdict.valid is False or not own_lack:
            return verdict
        coverage = Finding("unknown", (f"{own_lack}: the history proves nothing",))
        return replace(verdict, axes={**verdict.axes, Axis.COVERAGE: coverage})

    unknown: list[ConsistencyModel] = []
    if whole(judged).valid is False:
        for other in weaker:
            marked, its = _judged_alone(history, other, limit)
            if any(verdict.valid is False for verdict in its):
                continue
            lack = _lack_of_evidence(marked, other) if other.only_final_reads else ""
            if all(verdict.valid is True for verdict in its) and not lack:
                raise undecided(history, criteria)
            unknown.append(other)
    verdict = _explained(judged, history, criterion.model, whole, on_verdict)
    if not unknown:
        return verdict
    return replace(verdict, figures={**verdict.figures, "also_possible": also_possible(history, criterion, unknown)})


def _judged_alone(history: History, criterion: ConsistencyModel, budget: Budget) -> tuple[History, list[Verdict]]:
    """Return the history, with marked final reads if needed, and the verdict of each checker."""
    criterion.refuse_unknown(history)
    if criterion.only_final_reads:
        from capsize.analysis.final_reads import with_final_reads

        history = with_final_reads(history)
    if criterion.model is not None:
        _refuse_some_without_key(history, criterion.model)
        criterion.model.refuse_unanswered(history)
    return history, [checked(each, history, budget, refuses=True) for each in criterion.checkers]


def _explained(
    judged: Sequence[Verdict],
    history: History,
    model: Model[Any] | None,
    whole: Merge,
    on_verdict: OnVerdict | None,
    evidence: Evidence | None = None,
) -> Verdict:
    """Return the combined verdict, its anomalies explained as far as possible, and ordered by cause."""
    verdict = whole(judged)
    if on_verdict is not None:
        on_verdict(verdict)
    if model is None or not any(verdict.anomalies for verdict in judged):
        return _in_order(verdict)
    try:
        from capsize.checker.explain import explained

        traces = [] if evidence is None else evidence.traces_on_one_clock()
        origin_ns = None if evidence is None else evidence.origin_ns
        with_reasons = whole([explained(each, history, model, traces=traces, origin=origin_ns) for each in judged])
        if evidence is not None:
            from capsize.checker.explain.common import with_what_is_common

            with_reasons = with_what_is_common(with_reasons, history, evidence.installed_snapshots(history))
    except Exception:  # the verdict stands without an explanation
        import logging

        logging.getLogger(__name__).exception("the anomalies were not explained")
        return _in_order(verdict)
    assert with_reasons.valid == verdict.valid
    return _in_order(with_reasons)


def _in_order(verdict: Verdict) -> Verdict:
    """Return `verdict` with its anomalies ordered by cause."""
    if not verdict.anomalies:
        return verdict
    from capsize.diagnosis.root_cause import in_order

    return in_order(verdict)


def write_verdict(folder: Path, verdict: Verdict) -> None:
    """Write verdict.json."""
    write_json(folder / VERDICT, verdict.to_json())


def _not_judged(folder: Path, word: str) -> Verdict:
    """Return "unknown" for a run with a user's own workload that --checker does not name."""
    reason = (
        f"not judged by its workload {word}, because capsize does not run code that only a file names; use capsize "
        f"check {folder} --checker {word}"
    )
    return Verdict("workload", {Axis.SAFETY: Finding("unknown", (reason,))})


def _lack_of_evidence(history: History, criterion: ConsistencyModel) -> str:
    """Return why this history could not have shown any anomaly; "" if it could."""
    lack = lack_of_evidence(history, criterion.model)
    if criterion.only_final_reads and not lack and not any(op.f == "read" and op.meta.get("final") for op in history):
        return "no read was made after the last write"
    return lack


def _refuse_some_without_key(history: History, model: Model[Any]) -> None:
    """Raise UsageError if only some operations have a key: the others would be judged as a separate object."""
    keyless = next((len(part) for key, part in history.by_key() if key is None), 0)
    if type(model).partition is Model.partition and 0 < keyless < len(history):
        raise UsageError(
            f"{history.source}: {keyless:,} of {len(history):,} operations have no key, but the others do; expected a "
            "key for all operations or for none"
        )
