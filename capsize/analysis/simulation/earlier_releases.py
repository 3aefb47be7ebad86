"""A simulated run without `simulation.json`: earlier releases kept stalls, crashes and rules only in its verdict."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from capsize.analysis.simulation.evidence import FACTS, incomplete
from capsize.checker.budget import Budget
from capsize.checker.checker import Checker, checked
from capsize.diagnosis.legacy import read_verdict
from capsize.history import load_history, store
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Verdict, merge


def stored_verdict(folder: Path, run: Mapping[str, Any], user_checkers: Sequence[Checker], budget: Budget) -> Verdict:
    """Return the verdict in verdict.json, with a note that says so, and with what the checkers of --checker add.

    Raises StoreError or HistoryError.
    """
    if not (folder / store.VERDICT).is_file():
        raise incomplete(folder, f"it has neither {FACTS} nor {store.VERDICT}", run)
    verdict = read_verdict(store.read_json(folder / store.VERDICT))
    history = load_history(folder / store.HISTORY)
    figures = dict(verdict.figures)
    if user_checkers:
        verdict = merge(verdict.checker, [verdict, *(checked(each, history, budget) for each in user_checkers)])
        figures |= {each.name: verdict.figures.get(each.name, {}) for each in user_checkers}
    repeat = JsonObject.of(run).text("repeat")
    why = f"it has no {FACTS}; this is its stored verdict, and `{repeat}` simulates it again"
    figures["stored"] = {"unchecked": {"this simulated run": why}}
    figures["health"] = {**JsonObject.of(figures.get("health")), "keys": len(history.keys())}
    return replace(verdict, figures=figures)
