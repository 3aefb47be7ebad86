"""The interface between a hunt and whatever runs its trials."""

from abc import ABC, abstractmethod
from collections.abc import Iterator
from pathlib import Path

from capsize.suite.trial import Trial, TrialResult

SCHEDULES = "schedules"
"""The folder of a hunt that has the schedules of its trials on real nodes."""


class Testbed(ABC):
    """Generates and runs trials. It is sent to workers, so it must be picklable.

    The defaults suit real nodes, whose runs do not repeat exactly.
    """

    __slots__ = ()

    @property
    @abstractmethod
    def about(self) -> str:
        """A description of the system under test."""

    @property
    @abstractmethod
    def faults(self) -> tuple[str, ...]:
        """The names of the faults that its trials may contain."""

    @abstractmethod
    def generate(self, seed: int) -> Trial:
        """Generate a trial; the same seed gives the same trial."""

    @abstractmethod
    def execute(self, trial: Trial) -> TrialResult:
        """Run a trial and check it. Raises CapsizeError if it cannot run at all."""

    @abstractmethod
    def command(self, trial: Trial, folder: Path) -> str:
        """Return the command that repeats the trial whose trial.json and schedule are in `folder`."""

    def first_trials(self) -> Iterator[Trial]:
        """Yield the trials that every hunt begins with, always the same."""
        return iter(())

    def for_variants(self) -> Testbed:
        """Return the testbed for the candidates of shrinking. One that cannot run is then unknown, and no error."""
        return self
