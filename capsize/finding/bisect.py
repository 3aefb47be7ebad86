"""Find the released versions that introduced and fixed a bug, with as few runs as possible.

Starting from the version in which the bug was found, a binary search goes back to the version that introduced it, and
another one forward to the version that fixed it. One run that shows the bug proves that a version has it. Runs without
the bug prove nothing for certain, so a version gets as many as `capsize replay` needs to confirm a fix.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field

from capsize.errors import AdapterError, UsageError
from capsize.finding.rate import Tally

MAX_TRIES = 30
MEASURED_FAILURES = 4
"""A missing rate is measured up to this many failures."""


@dataclass(frozen=True, slots=True)
class Bisected:
    """The versions between which the bug appeared and disappeared; None if all tested ones on that side have it."""

    introduced: tuple[str, str] | None
    """The last version without the bug, and the first with it."""
    fixed: tuple[str, str] | None
    """The last version with the bug, and the first without it."""
    tallies: Mapping[str, Tally]
    is_unknown: bool = False
    """Whether the older or the newer side has versions, but none of them could be tested."""


@dataclass(slots=True)
class Bisection:
    """A search over versions.

    `attempts(version, take)` repeats the finding, and tells `take` whether it reproduced, until that returns True.
    It returns earlier if the runs prove nothing.
    """

    versions: Sequence[str]
    """All versions, the oldest first."""
    known: str
    """The version in which the bug was found."""
    rate: Tally
    """Its rate in that version. If it has no failure, the search measures it first."""
    attempts: Callable[[str, Callable[[bool], bool]], None]
    tallies: dict[str, Tally] = field(default_factory=dict[str, Tally])
    """Results by version."""
    missing: dict[str, str] = field(default_factory=dict[str, str])
    """Versions that cannot be installed or tested, with the reason."""

    def search(self) -> Bisected:
        """Find both changes. Raises UsageError if `versions` lacks the known one."""
        if self.known not in self.versions:
            raise UsageError(f"--versions: add {self.known}, the version in which the bug was found")
        if not self.rate.came_back:
            self.rate = self._try(self.known, MEASURED_FAILURES, MAX_TRIES)
        if not self.rate.came_back:
            return Bisected(None, None, self.tallies, is_unknown=True)
        at = self.versions.index(self.known)
        before = self._edge(list(reversed(self.versions[:at])))
        after = self._edge(list(self.versions[at + 1 :]))
        sides = self.versions[:at], self.versions[at + 1 :]
        is_unknown = any(side and self.missing.keys() >= set(side) for side in sides)
        return Bisected(before and (before[1], before[0]), after, self.tallies, is_unknown)

    def _edge(self, away: list[str]) -> tuple[str, str] | None:
        """Return the last version with the bug and the first without it, going away from the known one."""
        shows, first = self.known, len(away)
        low = 0
        candidate: str | None = None
        if away and self._shows(away[-1]) is True:  # all versions on this side have the bug
            return None
        while low < first:
            middle = (low + first) // 2
            found = self._shows(away[middle])
            if found is None:
                del away[middle]
                first -= 1
            elif found:
                shows, low = away[middle], middle + 1
            else:
                candidate, first = away[middle], middle
        return None if candidate is None else (shows, candidate)

    def _shows(self, version: str) -> bool | None:
        """Return whether a version has the bug; None if it cannot be tested."""
        if version not in self.tallies and version not in self.missing:
            self._try(version, 1, min(self.rate.clean_runs_needed or MAX_TRIES, MAX_TRIES))
        return None if version in self.missing else self.tallies[version].came_back > 0

    def _try(self, version: str, failures: int, tries: int) -> Tally:
        """Run a version until it has this many failures or tries."""

        def is_enough() -> bool:
            tally = self.tallies.get(version, Tally())
            return tally.came_back >= failures or tally.tries >= tries

        def take(came_back: bool) -> bool:
            self.tallies[version] = self.tallies.get(version, Tally()) + Tally(int(came_back), 1)
            return is_enough()

        try:
            self.attempts(version, take)
            if not is_enough():
                self.missing[version] = "its runs proved nothing"
        except AdapterError as error:
            self.missing[version] = str(error)
        return self.tallies.get(version, Tally())
