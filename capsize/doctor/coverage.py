"""What can be tested on a system: the evidence that it gives, and which faults are possible."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass

from capsize.cluster.backends.backend import Backend
from capsize.cluster.system import OPTIONAL, System, why_without
from capsize.errors import Declined
from capsize.nemesis.faults import FAULTS
from capsize.test.plan.facts import refusals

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
    """The evidence that a system gives, and the faults that are possible with it."""

    level: str
    hooks: Sequence[str]
    """The optional hooks that it has."""
    possible: Sequence[str]
    refused: Mapping[str, Sequence[str]]
    """A reason -> the faults that are refused for it."""

    def summary(self) -> str:
        """Return one line with the evidence and the number of faults."""
        total = len(self.possible) + sum(map(len, self.refused.values()))
        return f"evidence  {self.level}; {len(self.possible)} of {total} faults are possible (--verbose lists them)"

    def lines(self) -> list[str]:
        """Return a line for the evidence, one for the possible faults, and one for each reason to refuse others."""
        written = f" (optional hooks: {', '.join(self.hooks)})" if self.hooks else ""
        refused = [f"refused   {', '.join(names)}: {reason}" for reason, names in self.refused.items()]
        return [f"evidence  {self.level}{written}", f"faults    {', '.join(self.possible) or 'none'}", *refused]


def coverage(system: System, backend: Backend, refuses: Mapping[str, str] | None = None) -> Coverage:
    """Return what can be tested on a system with this backend.

    `refuses` are the capabilities that do not work with the running servers; by default, the adapter says which.
    """
    has = system.capabilities()
    level = next((level for hook, level in LEVELS.items() if hook in has), "L0 client histories only")
    able, spared = (
        backend.capabilities(),
        refusals(system.refuses(backend.name), backend) if refuses is None else refuses,
    )
    possible: list[str] = []
    refused: dict[str, list[str]] = {}
    for word, fault in FAULTS.items():
        reason = next((backend.why_not(need) for need in sorted(fault.needs - able)), "")
        reason = reason or next((spared[need] for need in sorted(fault.needs & spared.keys())), "")
        if not reason and "status" not in has and fault.needs_status():
            reason = why_without(system, ["status"]) or "status() is not written, so the leader is unknown"
        if not reason and fault.hooks - has:
            reason = why_missing(system, fault.hooks)
        if reason:
            refused.setdefault(reason, []).append(word)
        else:
            possible.append(word)
    return Coverage(level, sorted(has), possible, refused)
