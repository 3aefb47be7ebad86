"""How an adapter declares the known bugs of its system (docs/how-to/ignore-known-bugs.md)."""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field


@dataclass(frozen=True, slots=True)
class KnownBug:
    """A known bug, and the facts by which an anomaly matches it. All facts that are given must hold."""

    name: str
    """Its name for `--ignore`."""
    title: str
    link: str
    anomalies: tuple[str, ...]
    """The names of the anomalies that it causes."""
    since: str = ""
    """The first release that has it."""
    fixed_in: tuple[str, ...] = ()
    """The first release without it, for each series that got the fix."""
    faults: tuple[str, ...] = ()
    """One of these began before the anomaly. Each is the name of a fault, or something that faults do or need."""
    within_s: float = 0.0
    """The anomaly came at most this long after that fault was healed; 0 for any time."""
    operations: tuple[str, ...] = ()
    """One of the operations that prove the anomaly is of such a type."""
    options: Mapping[str, str] = field(default_factory=dict[str, str])
    """Option -> a regular expression for its whole value. An option that was not given has the value ""."""
    output: str = ""
    """A regular expression for what the server itself wrote in the anomaly: its crash output, refusal or log line."""
    logged: str = ""
    """A regular expression for a line in the log of any node."""
    node_logged: tuple[str, ...] = ()
    """The anomaly is a stall, and one node logged these texts in this order, the last one during the stall."""
    leaderless: bool = False
    """The anomaly is a stall, at whose end the nodes reported their roles, and none was the leader."""
    way_out: str = ""
    """How to avoid the bug, or to recover from it."""

    def __post_init__(self) -> None:
        """Raise ValueError if a fact cannot be used."""
        if isinstance(self.anomalies, str) or not self.anomalies:
            raise ValueError(f"known bug {self.name}: anomalies is {self.anomalies!r}; expected a list of names")
        if isinstance(self.node_logged, str) or not all(self.node_logged):
            raise ValueError(f"known bug {self.name}: node_logged is {self.node_logged!r}; expected a list of texts")
        for release in filter(None, (self.since, *self.fixed_in)):
            if isinstance(self.fixed_in, str) or _numbers(release) is None:
                raise ValueError(f"known bug {self.name}: {release!r} is not a release; expected one such as '3.5.8'")
        for pattern in (self.output, self.logged, *self.options.values()):
            try:
                re.compile(pattern)
            except re.error as error:
                raise ValueError(f"known bug {self.name}: {pattern!r} is not a regular expression: {error}") from None

    def affects(self, release: str) -> bool:
        """Return whether this release has the bug. An unknown release has only bugs that name no release.

        A series without a fix of its own has the bug if it is older than the newest fix.

        >>> bug = KnownBug("a", "", "", ("crashed",), since="3.4.0", fixed_in=("3.5.31", "3.6.12"))
        >>> [release for release in ("3.3.9", "3.4.40", "3.5.31", "3.6.11", "3.7.0", "") if bug.affects(release)]
        ['3.4.40', '3.6.11']
        """
        if not self.since and not self.fixed_in:
            return True
        tested = _numbers(release)
        if tested is None or tested < (_numbers(self.since) or ()):
            return False
        fixes = [fix for fix in map(_numbers, self.fixed_in) if fix is not None]
        own = [fix for fix in fixes if fix[:2] == tested[:2]]
        return not fixes or tested < max(own or fixes)


def _numbers(release: str) -> tuple[int, ...] | None:
    """Return at least three numbers of a release; None for other text. A suffix such as "-rc.1" does not count."""
    match = re.match(r"v?(\d+(?:\.\d+)+)(?![\d.])", release.strip())
    if match is None:
        return None
    numbers = tuple(map(int, match[1].split(".")))
    return numbers + (0,) * (3 - len(numbers))
