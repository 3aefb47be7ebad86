"""Find the released versions that introduced and fixed a bug, with as few runs as possible.

Starting from the version in which the bug was found, a binary search goes back to the version that introduced it, and
another one forward to the version that fixed it. One run that shows the bug proves that a version has it. Runs without
the bug prove nothing for certain, so a version gets as many as `capsize replay` needs to confirm a repair.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass, field

from capsize.campaign.finding.rate import Tally
from capsize.errors import AdapterError, UsageError

MAX_TRIES = 30


@dataclass(frozen=True, slots=True)
class Bisected:
    """The versions between which the bug appeared and disappeared; None if all versions on that side have it."""

    introduced: tuple[str, str] | None
    """The last version without the bug, and the first with it."""
    fixed: tuple[str, str] | None
    """The last version with the bug, and the first without it."""
    tallies: Mapping[str, Tally]


@dataclass(slots=True)
class Bisection:
    """A search over versions. `attempts(version)` repeats the finding and yields whether it came back."""

    versions: Sequence[str]
    """All versions, the oldest first."""
    known: str
    """The version in which the bug was found."""
    tries: int
    attempts: Callable[[str], Generator[bool, None, None]]
    tallies: dict[str, Tally] = field(default_factory=dict[str, Tally])
    """Results by version."""
    missing: dict[str, str] = field(default_factory=dict[str, str])
    """Versions that cannot be installed or tested, with the reason."""

    def search(self) -> Bisected:
        """Find both changes. Raises UsageError if `versions` lacks the known one."""
        if self.known not in self.versions:
            raise UsageError(f"--versions: add {self.known}, the version in which the bug was found")
        at = self.versions.index(self.known)
        before = self._edge(list(reversed(self.versions[:at])))
        after = self._edge(list(self.versions[at + 1 :]))
        return Bisected(before and (before[1], before[0]), after, self.tallies)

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
        """Return whether a version has the bug; None if it cannot be installed."""
        tally = self.tallies.get(version, Tally(0, 0))
        if not tally.came_back and tally.tries < self.tries and version not in self.missing:
            with closing(self.attempts(version)) as attempts:
                try:
                    for came_back in attempts:
                        self.tallies[version] = tally = Tally(tally.came_back + came_back, tally.tries + 1)
                        if came_back or tally.tries >= self.tries:
                            break
                    else:
                        self.missing[version] = "its runs proved nothing"
                except AdapterError as error:
                    self.missing[version] = str(error)
        return None if version in self.missing else tally.came_back > 0
