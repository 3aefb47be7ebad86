"""The settings that a core declares in `hello`, and how runs sample them."""

import random
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from capsize.errors import AdapterError

VARIED_SHARE = 0.4
"""Share of runs in which a setting that may vary does so."""
BOOTS = 3
"""A setting that changes at a restart has this many values for each node, which take turns."""


@dataclass(frozen=True, slots=True)
class SettingRange:
    """The values of one setting."""

    values: Sequence[Any]
    """The default comes first. For a range of numbers, its ends follow."""
    between: tuple[int, int] | None = None
    varies: str | None = None
    """With "node", nodes may differ; with "boot", also the incarnations of a node."""

    def sample(self, rng: random.Random) -> Any:
        """Return a value. Within a range, each order of magnitude is equally likely."""
        if self.between is None or rng.random() < 0.6:
            return rng.choice(self.values)
        low, high = self.between
        return min(high, low - 1 + int((high - low + 2) ** rng.random()))

    def sample_varied(self, rng: random.Random, nodes: int) -> list[list[Any]] | None:
        """Return the values for each node's boots; None if this run has one value."""
        if self.varies is None or rng.random() >= VARIED_SHARE:
            return None
        return [[self.sample(rng) for _ in range(BOOTS if self.varies == "boot" else 1)] for _ in range(nodes)]


def parse_ranges(settings: Any) -> dict[str, SettingRange]:
    """Return the `settings` of a `hello`. Raises AdapterError."""
    if not isinstance(settings, dict):
        raise _refusal(settings)
    return {name: _parse_range(name, declared) for name, declared in settings.items()}


def _parse_range(name: str, declared: Any) -> SettingRange:
    form: Mapping[str, Any] = declared if isinstance(declared, dict) else {"values": declared}
    varies = form.get("varies")
    if varies not in (None, "node", "boot"):
        raise AdapterError(f'settings: varies of {name} is {varies!r:.200}; expected "node" or "boot"')
    match form:
        case {"values": [_, *_]}:
            return SettingRange(form["values"], varies=varies)
        case {"default": default, "min": int(low), "max": int(high)} if low <= high:
            return SettingRange([default, high, low], (low, high), varies)  # scripts take the first and the last
        case _:
            raise _refusal({name: declared})


def _refusal(got: object) -> AdapterError:
    example = '{"pre_vote": [false, true], "batch": {"default": 64, "min": 1, "max": 256}}'
    return AdapterError(f"settings must have a list of values or a range for each name: {example}; got {got!r:.200}")
