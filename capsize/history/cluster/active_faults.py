"""The intervals in which faults were active."""

from collections.abc import Iterable
from dataclasses import dataclass, field

from capsize.history.cluster.fault_table import FaultFacts
from capsize.text.formatting import duration, seconds


@dataclass(frozen=True, slots=True)
class ActiveFault:
    """One fault and its time; `end_ns` is None when no end was recorded."""

    name: str
    targets: tuple[str, ...]
    start_ns: int
    end_ns: int | None
    proven: bool = True
    facts: FaultFacts = field(default_factory=FaultFacts)

    def __str__(self) -> str:
        until = f"until {seconds(self.end_ns)}" if self.end_ns is not None else "to the end"
        until += "" if self.proven else ", as recorded"
        return f"{self.name} of {', '.join(self.targets) or 'the cluster'} (from {seconds(self.start_ns)} {until})"


def faults_between(faults: Iterable[ActiveFault], start_ns: int, end_ns: int) -> list[ActiveFault]:
    """Return the faults active at some time of the closed interval."""
    return [
        fault for fault in faults if fault.start_ns <= end_ns and (fault.end_ns is None or fault.end_ns >= start_ns)
    ]


def moment(time_ns: int) -> str:
    """Return a time in words that follow a subject; the run's clock starts with the load.

    >>> moment(12_377_000_000), moment(-178_000_000)
    (' at 12.377 s', ', 178.0 ms before the load began,')
    """
    return f" at {seconds(max(time_ns, 0))}" if time_ns > -500_000 else f", {duration(-time_ns)} before the load began,"
