"""Explains anomalies of linearizability in sentences that a person can check against the history.

    explain(anomaly, history, model) -> Anomaly        a small witness, an established name, sentences
    explained(verdict, history, model) -> Verdict      the same for every anomaly of a verdict

An anomaly gets a new name only if its witness was reduced and the independent oracle (`wgl`) found that witness
impossible. Any other reads like a failed `assertion`. `anomalies/` has the rules, which read one table of
the key's values; docs/reference/anomalies.md says what each name claims. No name claims more than was seen.
"""

from __future__ import annotations

from importlib import import_module
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from capsize.checker.explain.explanation import explain, explained
    from capsize.checker.explain.proof import NOT_LINEARIZABLE

__all__ = ["NOT_LINEARIZABLE", "explain", "explained"]


def __getattr__(name: str) -> Any:
    """Import the explanations at their first use: the diagnosis needs none of them."""
    if name.startswith("__"):
        raise AttributeError(name)
    return getattr(import_module("capsize.checker.explain.explanation"), name)
