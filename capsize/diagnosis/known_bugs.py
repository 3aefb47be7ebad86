"""The sentences about anomalies that match a known bug, for the terminal, the page and the issue."""

import shlex
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass

from capsize.history.verdict import Anomaly, BugReference
from capsize.text.formatting import visible


@dataclass(frozen=True, slots=True)
class Match:
    """A known bug, and how many anomalies of each name match it."""

    bug: BugReference
    counts: Counter[str]

    @property
    def sentence(self) -> str:
        """The match without the link. It says "matches", because the same symptoms may have another cause."""
        anomalies = ", ".join(f"{times} {name}" if times > 1 else name for name, times in self.counts.items())
        verb = "matches" if self.counts.total() == 1 else "match"
        return visible(f"{anomalies} {verb} the known bug {self.bug.name}: {self.bug.title}", 600)

    @property
    def link(self) -> str:
        """Where the bug is described."""
        return visible(self.bug.link, 600)

    @property
    def way_out(self) -> str:
        """How to avoid the bug; "" if that is not known."""
        return visible(self.bug.way_out, 600)

    @property
    def option(self) -> str:
        """The option that accepts this bug, and no other."""
        return shlex.join(["--ignore", visible(self.bug.name, 600)])

    @property
    def is_on_the_web(self) -> bool:
        """Whether a page may link to it."""
        return self.link.startswith(("https://", "http://"))

    def __str__(self) -> str:
        return f"{self.sentence} ({self.link})" if self.link else self.sentence


def matches(anomalies: Iterable[Anomaly]) -> list[Match]:
    """Return the known bugs that these anomalies match, in the order of their first anomalies."""
    counts: dict[BugReference, Counter[str]] = {}
    for anomaly in anomalies:
        if anomaly.known_bug is not None:
            counts.setdefault(anomaly.known_bug, Counter())[anomaly.name] += 1
    return [Match(bug, names) for bug, names in counts.items()]
