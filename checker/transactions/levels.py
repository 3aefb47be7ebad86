"""The isolation levels, the levels that each implies, and the contradictions that refute it.

Adya, "Weak Consistency" (1999); Cerone & Gotsman, "Analysing Snapshot Isolation" (2016); Biswas & Enea, "On the
Complexity of Checking Transactional Consistency" (2019). Each level comes in three orders: alone; with *session*, no
transaction may come before an earlier one of its own client; with *strong*, none may come before one that had been
acknowledged when it was called. *No stale reads* asks for the strong order only between transactions that share a key.

Read atomicity and causal consistency include the order of sessions, as in the literature. Without it they have names of
their own, because plain snapshot isolation, prefix and consistent view imply no more than that.
"""

import functools
from collections.abc import Iterator, Mapping
from typing import Literal, NamedTuple

from capsize.checker.transactions import versions as v
from capsize.errors import no_such

Order = Literal["", "session", "key", "strong"]
ORDERS: tuple[Order, ...] = ("strong", "key", "session", "")

IMPLIED: Mapping[str, tuple[str, ...]] = {
    "serializable": ("snapshot-isolation", "repeatable-read"),
    "snapshot-isolation": ("prefix", "consistent-view"),
    "repeatable-read": ("read-committed",),
    "consistent-view": ("causal",),
    "prefix": ("causal",),
    "causal": ("read-atomic",),
    "read-atomic": ("monotonic-read-committed",),
    "monotonic-read-committed": ("read-committed",),
    "read-committed": ("read-uncommitted",),
    "read-uncommitted": (),
}
"""Each level with those right below it, the strongest first."""

REFUTED_BY: Mapping[str, tuple[str, ...]] = {
    v.GARBAGE: ("read-uncommitted",), v.DUPLICATE: ("read-uncommitted",), v.LOST_WRITE: ("read-uncommitted",),
    v.ABORTED: ("read-committed",), v.DIRTY: ("read-committed",), v.INTERMEDIATE: ("read-committed",),
    v.ORDERS: ("read-committed",), v.FUTURE: ("read-committed",),
    v.INTERNAL: ("read-atomic",), v.FUZZY: ("read-atomic", "repeatable-read"),
    v.LOST_UPDATE: ("consistent-view", "repeatable-read"),
}  # fmt: skip
"""For contradictions that are wrong in any order: the weakest levels that each one breaks."""


BY_KNOWLEDGE = ("monotonic-read-committed", "read-atomic", "causal")
"""Levels that depend on what a reader knows of, not on an order of versions."""
WITH_SESSIONS = ("read-atomic", "causal")
"""Levels whose plain name includes the order "session"."""


class Level(NamedTuple):
    """An isolation level, and the order of transactions that it respects."""

    name: str
    order: Order = ""

    def __str__(self) -> str:
        if self == STRICT:
            return "strict-serializable"
        if self.order == "key":
            return "no-stale-reads"
        if self.name in WITH_SESSIONS and self.order != "strong":
            return self.name if self.order else f"{self.name}-without-sessions"
        return {"": "", "session": "strong-session-", "strong": "strong-"}[self.order] + self.name

    def weaker(self) -> Iterator[Level]:
        """Yield the levels right below this one."""
        for name in IMPLIED[self.name]:
            if self.order != "key":
                yield Level(name, self.order)
        if self.order == "strong":
            yield Level(self.name, "session")
            if self.name == "serializable":
                yield Level(self.name, "key")
        elif self.order:
            yield Level(self.name)


STRICT = Level("serializable", "strong")
LEVELS: tuple[Level, ...] = tuple(
    Level(name, order) for name in IMPLIED for order in ORDERS if order != "key" or name == "serializable"
)
"""All levels; each comes after the levels that imply it."""


def parse_level(word: str) -> Level:
    """Return the level called `word`; raises UsageError with the nearest one.

    >>> parse_level("strict-serializable"), str(parse_level("strong-snapshot-isolation"))
    (Level(name='serializable', order='strong'), 'strong-snapshot-isolation')
    >>> parse_level("causal") == parse_level("strong-session-causal")
    True
    """
    known = {str(level): level for level in LEVELS} | {"strong-serializable": STRICT}
    known |= {f"strong-session-{name}": Level(name, "session") for name in WITH_SESSIONS}
    if word not in known:
        raise no_such("level", word, known, flag="--level")
    return known[word]


@functools.cache
def implied_by(level: Level) -> frozenset[Level]:
    """Return `level` and every level that it implies."""
    return frozenset({level}).union(*map(implied_by, level.weaker()))
