"""The result of checking a history again: the assumptions that make it linearizable, as data."""

import json
from dataclasses import asdict, dataclass
from typing import Any, NamedTuple

from capsize.history.json_object import JsonObject

FIGURE = "assumptions"
"""The figure of a verdict that holds an `Attempt`."""
FAMILIES = {
    "old": ("old-reads", "old-comparisons", "old-answers"),
    "lost": ("never-applied", "state-went-back", "keys-went-back"),
    "diverged": ("own-state", "own-states", "two-groups", "wrong-node"),
}
"""Assumptions that are variants of each other."""


def family_of(assumption: str) -> str:
    """Return the kind of bug that an assumption stands for."""
    return next((family for family, names in FAMILIES.items() if assumption in names), assumption)


class Return(NamedTuple):
    """The state went back to that of `to_ns`, at some time from `after_ns` to `before_ns`."""

    to_ns: int
    after_ns: int
    before_ns: int


@dataclass(frozen=True, slots=True)
class Fit:
    """One assumption under which all keys with an anomaly are linearizable. Operations are given by their rows."""

    assumption: str
    size: int
    """How many separate things must have gone wrong: operations, nodes or returns. An estimate unless `minimal`."""
    operations: tuple[int, ...] = ()
    """Those that the assumption changes, or whose effect it loses; for a node's own state, its first own answer."""
    nodes: tuple[str, ...] = ()
    minimal: bool = True
    """No operation can be left out. If the budget ran out, `operations` has only those of some keys."""
    unique: bool = True
    """False if other operations or nodes were found that would do as well, as with equal additions to a counter."""
    narrow: bool = False
    """It changes single operations, and nothing after their answers; or two groups each kept their own writes."""
    as_leader: bool = False
    """`nodes` stands for all operations while it led, whichever node got them."""
    contradicted: int | None = None
    """The first operation of the common history that the own answers of `nodes` contradict."""
    differing: tuple[int, ...] = ()
    """Two reads of one key with different answers and no write between; the first is an own answer of `nodes`."""
    returns: tuple[Return, ...] = ()

    @property
    def family(self) -> str:
        return family_of(self.assumption)

    @classmethod
    def from_json(cls, stored: JsonObject) -> Fit:
        return stored.read(cls, returns=tuple(Return(*times) for times in stored.array("returns")))


@dataclass(frozen=True, slots=True)
class Attempt:
    """What all assumptions gave."""

    fits: tuple[Fit, ...] = ()
    """All that fit, the likeliest first."""
    undecided: tuple[str, ...] = ()
    """The assumptions for which the budget ran out."""
    keys: int = 0
    """The number of keys with an anomaly."""
    whole: bool = True
    """All other keys are known to be linearizable."""
    steps: int = 0
    not_tried: str = ""
    """Why no assumption was tried."""
    skipped: tuple[str, ...] = ()
    """The assumptions that were not tried, because one that says more fits."""
    stands_out: bool = False
    """The first fit is clearly likelier than those of other families."""

    @property
    def cause(self) -> Fit | None:
        """The fit that stands out."""
        return self.fits[0] if self.fits and self.stands_out else None

    @property
    def names(self) -> tuple[str, ...]:
        """The assumptions that fit, each once, the likeliest first."""
        return tuple(dict.fromkeys(fit.assumption for fit in self.fits))

    def to_json(self) -> dict[str, Any]:
        """Return the fields, with lists for tuples."""
        stored: dict[str, Any] = json.loads(json.dumps(asdict(self)))
        return stored

    @classmethod
    def from_json(cls, stored: JsonObject) -> Attempt:
        return stored.read(cls, fits=tuple(map(Fit.from_json, stored.children("fits"))))
