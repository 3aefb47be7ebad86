"""What can be tested on a system: the evidence that it gives, and which faults are possible."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass

from capsize.cluster.system import OPTIONAL, System, why_without
from capsize.errors import Declined
from capsize.nemesis.faults import FAULTS
from capsize.test.plan.facts import Facts
from capsize.test.plan.why_not import why_not

LEVELS = {"traces": "L3 event traces", "dump_log": "L2 dumped logs", "status": "L1 polled state"}
"""Optional hook -> the level of evidence that it gives; the highest level first."""


def why_missing(system: System, hooks: Collection[str]) -> str:
    """Return why the system does not have all these optional hooks: its own reason, or that they are not written."""
    missing = [hook for hook in OPTIONAL if hook in hooks and hook not in system.capabilities()]
    written = f"{', '.join(f'{hook}()' for hook in missing)} {'is' if len(missing) == 1 else 'are'} not written"
    return why_without(system, missing) or f"optional: {written}"


def require(system: System, *hooks: str) -> None:
    """Raise Declined, which skips a check, unless the system has all these optional hooks."""
    if not system.capabilities() >= set(hooks):
        raise Declined(why_missing(system, hooks))


@dataclass(frozen=True, slots=True)
class Coverage:
    """The evidence that a system gives, and the faults that are possible with that system."""

    level: str
    hooks: Sequence[str]
    """The optional hooks of the adapter."""
    possible: Sequence[str]
    refused: Mapping[str, Sequence[str]]
    """A reason -> the faults that are refused for that reason."""
    has_groups: bool = False

    def summary(self) -> str:
        """Return one line with the evidence and the number of faults."""
        total = len(self.possible) + sum(map(len, self.refused.values()))
        return f"evidence  {self.level}; {len(self.possible)} of {total} faults are possible (--verbose lists them)"

    def lines(self) -> list[str]:
        """Return a line for the evidence, one for the possible faults, and one for each reason to refuse others."""
        written = f" (optional hooks: {', '.join(self.hooks)})" if self.hooks else ""
        refused = [f"refused   {', '.join(names)}: {reason}" for reason, names in self.refused.items()]
        return [f"evidence  {self.level}{written}", f"faults    {', '.join(self.possible) or 'none'}", *refused]


def coverage(facts: Facts) -> Coverage:
    """Return the evidence that a system gives, and the faults that a user may name, with the reasons of a run."""
    level = next((level for hook, level in LEVELS.items() if hook in facts.hooks), "L0 client histories only")
    refused: dict[str, list[str]] = {}
    for word in FAULTS:
        refused.setdefault(why_not(word, facts, is_named=True), []).append(word)
    possible = refused.pop("", [])
    return Coverage(level, sorted(facts.hooks), possible, refused, facts.has_groups)
