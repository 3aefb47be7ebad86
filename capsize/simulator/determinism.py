"""Checks that a core is deterministic: the same events must give the same answers, in every process.

Runs are executed side by side in one process, and then each alone in a new one. So a core fails that reads a clock
or generates its own random numbers, and also one whose nodes share something that they should not.
"""

from collections.abc import Callable, Sequence
from contextlib import closing, suppress
from typing import Any

from capsize.simulator.batch import Start
from capsize.simulator.difference import describe_difference, describe_event
from capsize.simulator.drivers.core import MAX_NODES, Answer, Core, CoreDied, Event
from capsize.simulator.run import Run

Exchange = tuple[Event, Answer]
LATE_HANDLE = 15_625 * MAX_NODES
"""That of a run late in a batch. Its ids have more digits, which alone can change what a core allocates."""


def execute_twice(
    open_core: Callable[[], Core],
    starts: Sequence[Start],
    on_finished: Callable[[Run], object] = lambda run: None,
    *,
    other_ids: bool = True,
) -> str | None:
    """Execute these runs twice; describe the first difference, or return None. `on_finished` gets each run once.

    With `other_ids`, the nodes have other ids each time, as they have alone and in a batch.
    If the core's process ends, nothing can be compared: the runs that follow report the crash.
    """
    with suppress(CoreDied):
        with closing(open_core()) as first:
            journals = _side_by_side(first, starts, on_finished, LATE_HANDLE if other_ids else 0)
        with closing(open_core()) as second:
            for number, (start, journal) in enumerate(zip(starts, journals, strict=True), 1):
                if difference := _compare(second, start(number * MAX_NODES), journal):
                    return difference
    return None


def _side_by_side(
    core: Core, starts: Sequence[Start], on_finished: Callable[[Run], object], handle: int
) -> list[list[Exchange]]:
    runs = [start(handle + number * MAX_NODES) for number, start in enumerate(starts, 1)]
    journals: list[list[Exchange]] = [[] for _ in runs]
    active: list[Any] = []
    for run, journal in zip(runs, journals, strict=True):
        events = run.events()
        active.append((run, journal, events, next(events)))
    while active:
        still: list[Any] = []
        answers = core.exchange([event for *_, event in active])
        for (run, journal, events, event), answer in zip(active, answers, strict=True):
            journal.append((event, answer))
            try:
                still.append((run, journal, events, events.send(answer)))
            except StopIteration:
                on_finished(run)
        active = still
    return journals


def _compare(core: Core, run: Run, journal: Sequence[Exchange]) -> str | None:
    """Execute a run again; return the first answer that differs from the journal."""
    events = run.events()
    event = next(events)
    for before, answered in journal:
        assert event[1:] == before[1:], "the simulator itself is not deterministic"
        (answer,) = core.exchange([event])
        if answer != answered:
            return (
                f"seed {run.seed} gives two different runs. At {event[1] / 1e6:.6f} s, n{event[0] % MAX_NODES} "
                f"answered differently to {describe_event(event)}: {describe_difference(answered, answer)}"
            )
        try:
            event = events.send(answer)
        except StopIteration:
            break
    return None
