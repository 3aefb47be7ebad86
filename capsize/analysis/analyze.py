"""From a history, or from a run with everything in its folder, to a verdict.

Both functions depend on files only, so `capsize check` can repeat them. `checkers.py` lists the checkers of a run,
and `conclusion.py` turns their results into the final verdict.
"""

from collections.abc import Sequence
from dataclasses import replace
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING, Any

from capsize.analysis.conclusion import CheckResults, OnVerdict, conclude
from capsize.analysis.consistency_model import ConsistencyModel, also_possible, undecided
from capsize.checker.budget import Budget
from capsize.checker.checker import checked
from capsize.checker.lack_of_evidence import lack_of_evidence
from capsize.checker.models import Model
from capsize.errors import UsageError
from capsize.history.columns import History
from capsize.history.migrations.runs import missing_evidence
from capsize.history.store import HISTORY, RUN, VERDICT, read_json, write_json
from capsize.history.verdict import Axis, Finding, Verdict, merge

if TYPE_CHECKING:
    from capsize.analysis.evidence import Evidence
    from capsize.workloads import Workload


def import_checkers() -> None:
    """Import what checking a run needs. That happens anyway; this is for a caller that has time before."""
    for module in (
        "analysis.checkers",
        "analysis.known_bugs",
        "checker.linearizability.engines",
        "history.formats.jsonl",
    ):
        import_module(f"capsize.{module}")


def check_stored_run(
    folder: Path,
    *,
    workload: Workload | None = None,
    checker: str = "",
    budget: Budget | None = None,
    on_verdict: OnVerdict | None = None,
    finds_causes: bool = True,
) -> Verdict:
    """Return the verdict on the run in `folder`, which needs at least run.json and history.jsonl.

    Without `workload`, the one in run.json is used, but a user's own workload only if `checker` names it, too: capsize
    never runs code only because a file names it. `checker` is a value of --checker, which checks the run in addition.

    If the history ends in an incomplete line because capsize was killed, the rest is checked.
    Raises StoreError or HistoryError if the files cannot be read.
    """
    from capsize.analysis.checkers import run_checkers
    from capsize.analysis.simulation.evidence import FACTS, incomplete, is_simulated, read_simulated
    from capsize.analysis.stored_verdict import stored_verdict
    from capsize.history import load_history
    from capsize.workloads.framework import loading

    run, limit = read_json(folder / RUN), budget or Budget()
    if not is_simulated(run):
        evidence = _load_evidence(folder, run, workload, checker, limit)
        why = missing_evidence(run, folder)
        if why is None:
            return conclude(run_checkers(evidence), on_verdict=on_verdict, finds_causes=finds_causes)
        own = [] if evidence.workload is None else evidence.workload.judges()
        verdict = stored_verdict(folder, evidence.history, why, own, evidence.user_checkers, limit)
    else:
        user_checkers = loading.judges(checker, flag="--checker") if checker else []
        if (folder / FACTS).exists():
            simulated = read_simulated(folder, run)
            simulated = replace(simulated, user_checkers=user_checkers, budget=budget or simulated.budget)
            return conclude(run_checkers(simulated), on_verdict=on_verdict, finds_causes=finds_causes)
        if not (folder / VERDICT).is_file():
            raise incomplete(folder, f"it has neither {FACTS} nor {VERDICT}", run)
        why = f"it has no {FACTS}, which `{run.get('repeat')}` writes again"
        verdict = stored_verdict(folder, load_history(folder / HISTORY), why, [], user_checkers, limit)
    if on_verdict is not None:
        on_verdict(verdict)
    return verdict


def _load_evidence(
    folder: Path, run: dict[str, Any], workload: Workload | None, checker: str, budget: Budget
) -> Evidence:
    """Return the evidence of a real run, with the code that checks its operations."""
    from capsize.analysis.evidence import Evidence
    from capsize.class_loader import same_class
    from capsize.config import RunConfig
    from capsize.workloads.framework import loading

    name = RunConfig.from_json(run.get("config", {})).workload
    is_named = same_class(name, checker)
    if workload is None and is_named:
        workload = loading.of_run(run, flag="--checker", name=checker)
    elif workload is None and ":" not in name:
        workload = loading.of_run(run, flag=str(folder / RUN))
    user_checkers = [] if is_named or not checker else loading.judges(checker, flag="--checker")
    return Evidence(folder, run, workload, user_checkers, budget)


def analyze_history(
    history: History,
    consistency_models: Sequence[ConsistencyModel],
    *,
    budget: Budget | None = None,
    on_verdict: OnVerdict | None = None,
    finds_causes: bool = True,
) -> Verdict:
    """Return the verdict on a history without a run, by the first of these consistency models.

    The others are weaker models that also fit its operations (`consistency_model.fitting`). If the history violates
    the first but satisfies a weaker one, only the user knows which is right: then UsageError is raised. If a weaker one
    is undecided, the verdict stands, and its figure `also_possible` names that one with its command.

    Raises CapsizeError if a checker does not accept the history.
    """
    consistency, *weaker = consistency_models
    limit = budget or Budget()
    history, verdicts = _check_history(history, consistency, limit)
    verdicts = _with_limits_of_time(verdicts, history, consistency.model)
    own_lack = _explain_weak_history(history, consistency)

    def merge_with(verdicts: Sequence[Verdict]) -> Verdict:
        alone = len(verdicts) == 1 and "--checker" not in consistency.options
        verdict = verdicts[0] if alone else merge(consistency.name, verdicts)
        if verdict.valid is False or not own_lack:
            return verdict
        coverage = Finding("unknown", (f"{own_lack}: the history proves nothing",))
        return replace(verdict, axes={**verdict.axes, Axis.COVERAGE: coverage})

    unknown: list[ConsistencyModel] = []
    if merge_with(verdicts).valid is False:
        for other in weaker:
            marked, of_other = _check_history(history, other, limit)
            if any(verdict.valid is False for verdict in of_other):
                continue
            lack = _explain_weak_history(marked, other) if other.only_final_reads else ""
            if all(verdict.valid is True for verdict in of_other) and not lack:
                raise undecided(history, consistency_models)
            unknown.append(other)
    results = CheckResults(verdicts, merge_with, history, consistency.model)
    verdict = conclude(results, on_verdict=on_verdict, finds_causes=finds_causes)
    if not unknown:
        return verdict
    return replace(verdict, figures={**verdict.figures, "also_possible": also_possible(history, consistency, unknown)})


def _with_limits_of_time(verdicts: list[Verdict], history: History, model: Model[Any] | None) -> list[Verdict]:
    if not getattr(model, "is_timed", False):  # so that other checks need not import the code for classes
        return verdicts
    from capsize.analysis.timed_history import with_limits_of_time
    from capsize.checker.spec.model import SpecModel

    return [with_limits_of_time(each, history, model) if isinstance(model, SpecModel) else each for each in verdicts]


def _check_history(history: History, consistency: ConsistencyModel, budget: Budget) -> tuple[History, list[Verdict]]:
    """Return the history, with marked final reads if needed, and the verdict of each checker."""
    consistency.refuse_unknown(history)
    if consistency.only_final_reads:
        from capsize.analysis.final_reads import with_final_reads

        history = with_final_reads(history)
    if consistency.model is not None:
        _refuse_some_without_key(history, consistency.model)
        consistency.model.refuse_unanswered(history)
    return history, [checked(each, history, budget, refuses=True) for each in consistency.checkers]


def write_verdict(folder: Path, verdict: Verdict) -> None:
    """Write verdict.json."""
    write_json(folder / VERDICT, verdict.to_json())


def _explain_weak_history(history: History, consistency: ConsistencyModel) -> str:
    """Return why this history could not have shown any anomaly; "" if it could."""
    lack = lack_of_evidence(history, consistency.model)
    if consistency.only_final_reads and not lack and not any(op.f == "read" and op.meta.get("final") for op in history):
        return "no read was made after the last write"
    return lack


def _refuse_some_without_key(history: History, model: Model[Any]) -> None:
    """Raise UsageError if only some operations have a key: the others would be checked as a separate object."""
    keyless = next((len(rows) for key, rows in history.split() if key is None), 0)
    if type(model).partition is Model.partition and 0 < keyless < len(history):
        raise UsageError(
            f"{history.source}: {keyless:,} of {len(history):,} operations have no key, but the others do; expected a "
            "key for all operations or for none"
        )
