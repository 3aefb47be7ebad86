"""The verdict on a run whose folder lacks the evidence to check it as a whole."""

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from capsize.checker.budget import Budget
from capsize.checker.checker import Checker, checked
from capsize.history import store
from capsize.history.columns import History
from capsize.history.json_object import JsonObject
from capsize.history.migrations.verdicts import read_verdict
from capsize.history.verdict import Axis, Finding, Verdict, merge


def stored_verdict(
    folder: Path, history: History, why: str, own: Sequence[Checker], named: Sequence[Checker], budget: Budget
) -> Verdict:
    """Return the verdict in verdict.json, with a note that says `why`; "unknown" if there is none.

    The operations are checked again: the workload's `own` checkers can make the run invalid, and those that the user
    has `named` count as usual. Raises StoreError.
    """
    if (folder / store.VERDICT).is_file():
        verdict = read_verdict(store.read_json(folder / store.VERDICT))
        why += "; this is its stored verdict"
    else:
        verdict = Verdict("run", {Axis.HARNESS: Finding("unknown", (f"{why}, and it has no {store.VERDICT}",))})
    again = [] if verdict.valid is False else [checked(each, history, budget) for each in own]
    added = [each for each in again if each.valid is False] + [checked(each, history, budget) for each in named]
    figures = dict(verdict.figures)
    if added:
        verdict = merge(verdict.checker, [verdict, *added])
        figures |= {each.checker: each.figures for each in added}
    figures["stored"] = {"unchecked": {"the whole run": why}}
    counts = {"operations": len(history), "keys": len(history.keys())}
    figures["health"] = {**JsonObject.of(figures.get("health")), **counts}
    return replace(verdict, figures=figures)
