"""What one cluster plays of a run that may take several."""

from __future__ import annotations

from dataclasses import dataclass, replace

from capsize.run.plan.recipe import Recipe


@dataclass(frozen=True, slots=True)
class Assignment:
    """The default is the whole run, on its only cluster."""

    scenarios: frozenset[str] | None = None
    """None: all of the plan."""
    has_faults: bool = True
    """Whether the random faults follow the scenarios."""
    ends_at_failure: bool = False
    """Whether a failure in a scenario ends the load, so that a new cluster can play the rest."""
    spent_s: float = 0.0
    """How much of a given time limit the earlier clusters have used."""

    def narrow(self, recipe: Recipe) -> Recipe:
        """Return the recipe without what other clusters play."""
        if self.scenarios is not None:
            recipe = replace(recipe, fixed=tuple(step for step in recipe.fixed if step.kind in self.scenarios))
        return recipe if self.has_faults else replace(recipe, kinds=(), span_s=0.0)
