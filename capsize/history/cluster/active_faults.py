"""The intervals in which faults were active."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from capsize.text.formatting import duration, seconds

RESTARTS = frozenset({"restarts"})
ENDS = frozenset({"ends", "restarts"})
OLD_RECORDINGS: Mapping[str, frozenset[str]] = {
    **dict.fromkeys(("kill", "stop", "crash-loop", "kill-in-order", "rolling-restart"), RESTARTS),
    **dict.fromkeys(("power-loss", "torn-tail"), RESTARTS),
    **dict.fromkeys(("full-disk", "dead-disk", "memory-limit"), ENDS),
    **dict.fromkeys(("bit-flip", "truncate"), ENDS | {"damages"}),
    **dict.fromkeys(("remove-member", "wipe-rejoin"), ENDS | {"forgets"}),
    **dict.fromkeys(("pause-process", "partition", "flapping", "swizzle", "cut-clients", "shape"), frozenset[str]()),
    **dict.fromkeys(("pause-disk", "slow-disk", "cpu-limit", "transfer-leader", "snapshot"), frozenset[str]()),
    **dict.fromkeys(("clock-skew", "clock-jump", "clock-strobe", "clock-rate", "time-rate"), frozenset[str]()),
}
"""What a fault does to its targets, by its name: for old recordings whose lines have no key `does`."""


@dataclass(frozen=True, slots=True)
class ActiveFault:
    """One fault and its time; `end_ns` is None when no end was recorded."""

    name: str
    targets: tuple[str, ...]
    start_ns: int
    end_ns: int | None
    proven: bool = True
    does: frozenset[str] | None = None
    """What it does to its targets (`nemesis.fault.Harm`); None if the recording does not say."""

    def may(self, harm: str) -> bool:
        """Return whether it may do this to its targets; yes if the recording does not say."""
        return self.does is None or harm in self.does

    def __str__(self) -> str:
        until = f"until {seconds(self.end_ns)}" if self.end_ns is not None else "to the end"
        until += "" if self.proven else ", as recorded"
        return f"{self.name} of {', '.join(self.targets) or 'the cluster'} (from {seconds(self.start_ns)} {until})"


def faults_between(faults: Iterable[ActiveFault], start_ns: int, end_ns: int) -> list[ActiveFault]:
    """Return the faults active at some time of the closed interval."""
    return [
        fault for fault in faults if fault.start_ns <= end_ns and (fault.end_ns is None or fault.end_ns >= start_ns)
    ]


def may_have(faults: Iterable[ActiveFault], harm: str, node: str, start_ns: int, end_ns: int) -> bool:
    """Return whether a fault may have done this to the node at some time of the closed interval."""
    return any(node in fault.targets and fault.may(harm) for fault in faults_between(faults, start_ns, end_ns))


def moment(time_ns: int) -> str:
    """Return a time in words that follow a subject; the run's clock starts with the load.

    >>> moment(12_377_000_000), moment(-178_000_000)
    (' at 12.377 s', ', 178.0 ms before the load began,')
    """
    return f" at {seconds(max(time_ns, 0))}" if time_ns > -500_000 else f", {duration(-time_ns)} before the load began,"
