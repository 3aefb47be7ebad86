"""What `run`, `campaign`, `hunt`, `shrink` and `replay` play on a cluster."""

from dataclasses import dataclass

from capsize.config import RunConfig
from capsize.nemesis.schedule import Schedule
from capsize.seed import stream
from capsize.test.plan.setup import Setup

RANDOM, AGED, STATE, DEADLINES, LIBRARY = "random", "aged", "state", "deadlines", "library"
"""The tests that are not one scenario."""
LONG_S = 20.0
"""About how long such a test takes. Only the order of the tests depends on that."""


@dataclass(frozen=True, slots=True)
class Test:
    """One test. With `obstacle`, it does not apply."""

    __test__ = False  # for pytest

    name: str
    config: RunConfig
    setup: Setup
    scenario: str | None = None
    """The scenario that it plays, if it is that and no more."""
    estimate_s: float = LONG_S
    obstacle: str | None = None
    is_extra: bool = False
    """Whether it comes from the generator. It may then be missed without a further try."""
    usual_workload: str | None = None
    """That of its run, if it has another one that no test has tried yet. Adapters need not say which ones work."""
    schedule: Schedule | None = None
    """None if the planner builds the schedule from the faults of `config`."""
    is_variant: bool = False
    """Whether shrinking has changed it, perhaps into a cluster that cannot start. That is no error."""


def seed_for(seed: int, *names: str | int) -> int:
    """Return the seed of a test, or of its further try. It is short, like that of a run."""
    return stream(seed, "test", *names).randrange(1_000_000)
