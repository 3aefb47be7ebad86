"""The conditions of a recorded test, as run.json has them."""

from collections.abc import Mapping
from dataclasses import asdict, dataclass
from typing import Any

CONDITIONS_KEY = "conditions"
NO_EFFECT = "nothing in this test was affected"


@dataclass(frozen=True, slots=True)
class PlayedCondition:
    """A condition that a test has applied, or with `skipped` the reason why it has not."""

    name: str
    says: str
    """Completes "played …" and "only …"."""
    skipped: str | None = None
    is_needed: bool = False
    """Whether shrinking has shown that the test fails only under this condition."""

    def to_json(self) -> dict[str, Any]:
        """Return the condition as JSON values."""
        return asdict(self)


def played_conditions(run: Mapping[str, Any]) -> list[PlayedCondition]:
    """Return each condition of a test's config, from its run.json.

    >>> played_conditions({"config": {"conditions": "late"}})
    [PlayedCondition(name='late', says='late', skipped='nothing in this test was affected', is_needed=False)]
    """
    recorded = {each["name"]: each for each in run.get(CONDITIONS_KEY, ())}
    return [
        PlayedCondition(name, each["says"], each["skipped"], each.get("is_needed", False))
        if (each := recorded.get(name))
        else PlayedCondition(name, name, NO_EFFECT)
        for name in run.get("config", {}).get("conditions", "").replace(",", " ").casefold().split()
    ]
