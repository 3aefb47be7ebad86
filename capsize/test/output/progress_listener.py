"""How a test reports its progress."""

from collections.abc import Callable
from dataclasses import dataclass
from enum import StrEnum
from typing import Protocol


class Phase(StrEnum):
    """The phases of a test, in their order. A listener chooses its own words for them."""

    SKIP_TRIAL = "skip-trial"
    LOAD = "load"
    RECOVERY = "recovery"
    FINAL_READS = "final reads"
    FINAL_REQUESTS = "final requests"
    """All other requests after the load: last writes, and the comparison of the state."""
    TIMERS = "timers"
    EVENTS = "events"
    CHECKING = "checking"
    REMOVAL = "removing the cluster"


@dataclass(frozen=True, slots=True)
class RunProgress:
    """The current state of a test, for people who watch it."""

    elapsed_s: float
    time_limit_s: float
    phase: Phase
    outcomes: dict[str, int]
    leader: str | None
    term: int | None
    active: tuple[str, ...]
    waits_for: str = ""
    """What this phase waits for, if that takes long."""
    reports_leader: bool = True
    """Whether the adapter has status(), without which no leader is ever known."""
    scenario: tuple[str, int] | None = None
    """The name of the scenario that is being played, and how many are left."""
    tests: tuple[int, int] | None = None
    """In a run of several tests: how many have ended, and how many it has. `active` then names those that run."""


class ProgressListener(Protocol):
    """Receives the progress of a test. The command line prints it to stderr."""

    def log(self, text: str) -> None:
        """Receive a message, one line."""
        ...

    def show(self, progress: RunProgress) -> None:
        """Receive the current state; called a few times a second."""
        ...


class WatchedListener:
    """Remembers the exception of a caller's listener. That is no bug of capsize, and may be meant to end the test."""

    def __init__(self, listener: ProgressListener) -> None:
        self.raised: Exception | None = None
        self._listener = listener

    def show(self, progress: RunProgress) -> None:
        """Pass the state of the test on."""
        self._call(lambda: self._listener.show(progress))

    def log(self, text: str) -> None:
        """Pass a message on."""
        self._call(lambda: self._listener.log(text))

    def _call(self, call: Callable[[], object]) -> None:
        try:
            call()
        except Exception as error:
            self.raised = error
            raise
