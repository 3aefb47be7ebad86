"""How a suite wants one test played, beyond what the command line can say."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from enum import Enum, auto
from typing import Any


class LastCheck(Enum):
    """The slow checks at the end of a test. A default run makes each of them in only a few tests."""

    EVERY_NODE = auto()
    """After default faults or capsize's own scenarios, each voter leads and answers."""
    HIDDEN_RETRIES = auto()
    STATE = auto()
    """The nodes' answers are compared after changes of leader, restarts and snapshots."""
    DEADLINES = auto()


@dataclass(frozen=True, slots=True)
class Traits:
    """What earlier tests with the same options have learned about the server. They save time, and decide no verdict."""

    elections_s: tuple[float, ...] = ()
    """How long its elections took."""
    snapshot_effort: int = 0
    """How much a node must miss to need a snapshot, as an index of `lagging.EFFORTS`."""
    has_hidden_snapshots: bool = False
    notes: Mapping[str, Any] = field(default_factory=dict[str, Any])
    """`Session.notes`."""
    no_skips: str | None = None
    """Why it cannot take a skip of time."""
    has_groups: bool = False
    """Whether it has several Raft groups."""
    hooks: frozenset[str] | None = None
    """The hooks that it has while it runs; None until a test has shown them."""
    value_sizes: Mapping[str, int] = field(default_factory=dict[str, int])
    """By workload, the size of the values under the condition `large`."""
    intact_texts: Mapping[str, frozenset[str]] = field(default_factory=dict[str, frozenset[str]])
    """By workload, the forms of the condition `text` that come back intact."""

    def after(self, earlier: Traits) -> Traits:
        """Return these traits with what only some tests learn, and another one has learned meanwhile."""
        return replace(
            self,
            value_sizes={**earlier.value_sizes, **self.value_sizes},
            intact_texts={**earlier.intact_texts, **self.intact_texts},
        )


@dataclass(frozen=True, slots=True)
class Setup:
    """The default is a test that stands alone: it makes every check, and writes its report."""

    name: str | None = None
    """Its name among the tests of its run; None if it is the only one."""
    suite: str | None = None
    """The name of its run's record."""
    campaign: str | None = None
    """The name of its campaign or hunt."""
    repeat: str | None = None
    """The command that repeats it, if that of its config does not."""
    is_chosen: bool = False
    """Whether capsize chose its scenarios and faults. They then obey the adapter, and a scenario may be missed."""
    last_checks: frozenset[LastCheck] = frozenset(LastCheck)
    share: tuple[int, int] = (0, 1)
    """`Session.share`."""
    tries: int = 2
    """How often each scenario may try to reach its state on this cluster."""
    traits: Traits = Traits()
    bypass: str | None = None
    """How an earlier test has seen the nodes talk past the proxy. The history of this test records that, too."""
    reports_pass: bool = True
    """Whether it writes its report even if it is valid."""
    changed_once: Mapping[str, Any] = field(default_factory=dict[str, Any])
    """On the second cluster of a test: the figure of that name from the first (`checker/survival/verdict.py`)."""
