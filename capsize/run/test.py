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
    """One test. A test with an `obstacle` does not apply."""

    __test__ = False  # for pytest

    name: str
    config: RunConfig
    setup: Setup
    scenario: str | None = None
    """The scenario that the test plays; None if the test plays several, or none."""
    estimate_s: float = LONG_S
    obstacle: str | None = None
    is_extra: bool = False
    """Whether the generator made the test. Such a test gets no further try after a miss."""
    usual_workload: str | None = None
    """The run's workload, if the test has an untried workload instead. Adapters need not say which workloads work."""
    schedule: Schedule | None = None
    """None if the planner builds the schedule from the faults of `config`."""
    is_variant: bool = False
    """Whether shrinking has changed the test. A variant whose cluster cannot start is no error."""


def seed_for(seed: int, *names: str | int) -> int:
    """Return the seed of a test, or of a further try. The seed is as short as a run's."""
    return stream(seed, "test", *names).randrange(1_000_000)
