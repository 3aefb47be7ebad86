"""Splits what the nodes wrote at the rollbacks: a new cluster uses terms and indexes again, so it is checked apart."""

from bisect import bisect_left
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace

from capsize.history.cluster.rollbacks import Rollback
from capsize.history.verdict import Verdict
from capsize.trace.election_log import Line
from capsize.trace.events import TraceEvent


def cluster_at(rollbacks: Sequence[Rollback], time_ns: int) -> int:
    """Return the number of the cluster that ran at a time. It may start before it serves the restored data."""
    return bisect_left([rollback.stopped_ns for rollback in rollbacks], time_ns)


@dataclass(frozen=True, slots=True)
class TraceOfEra:
    """The incarnations of a node in one era: by `x.era` of their first event, else by its time."""

    trace: Iterable[TraceEvent]
    era: int
    rollbacks: Sequence[Rollback]
    origin_ns: int | None

    def __iter__(self) -> Iterator[TraceEvent]:
        era, incarnation = 0, None
        for event in self.trace:
            if event.inc != incarnation or event.ev == "recover":
                incarnation = event.inc
                if isinstance(marked := event.x.get("era"), int):
                    era = min(marked, len(self.rollbacks))
                elif self.origin_ns is not None and event.mono:
                    era = cluster_at(self.rollbacks, event.mono - self.origin_ns)
            if era == self.era:
                yield event


def shows_eras(traces: Iterable[Iterable[TraceEvent]], origin_ns: int | None) -> bool:
    """Return whether the traces can be split: they name an era, or all incarnations have a time of the run."""
    starts = [event for trace in traces for event in trace if event.ev == "recover"]
    is_timed = origin_ns is not None and bool(starts) and all(event.mono for event in starts)
    return is_timed or any("era" in event.x for event in starts)


def logs_of_eras(
    logs: Sequence[Sequence[Line]], rollbacks: Sequence[Rollback], wall_origin_ns: int
) -> Iterator[list[list[Line]]]:
    """Yield the nodes' lines about elections for each era."""
    for era in range(len(rollbacks) + 1):
        yield [[line for line in log if cluster_at(rollbacks, line.wall - wall_origin_ns) == era] for log in logs]


def of_all_eras(verdicts: Sequence[Verdict]) -> Verdict:
    """Return the verdict on the first era that broke an invariant, else on one that was checked; counts are summed."""
    if len(verdicts) == 1:
        return verdicts[0]
    chosen = min(verdicts, key=lambda verdict: (verdict.valid is not False, verdict.valid is not True))
    if "judged" not in chosen.figures:
        return chosen
    checks = sum((Counter[str](verdict.figures.get("judged", {})) for verdict in verdicts), Counter[str]())
    totals = {
        "events": sum(verdict.figures.get("events", 0) for verdict in verdicts),
        "judged": dict(checks),
        "not_judged": {name: why for name, why in chosen.figures["not_judged"].items() if name not in checks},
        "eras": len(verdicts),
    }
    return replace(chosen, figures={**chosen.figures, **totals})
