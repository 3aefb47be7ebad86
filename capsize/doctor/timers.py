"""What the doctor adds for a class with timers or events: it waits for the short timers, and says what it has seen."""

from collections.abc import Iterator, Sequence

from capsize.checker.cases.script import MAX_WAIT_S
from capsize.checker.spec.timers import WATCH
from capsize.doctor.check_result import CheckResult, good, note
from capsize.history.json_object import JsonObject
from capsize.history.operation import Invocation, Value
from capsize.test.scenarios.session import Session
from capsize.test.timers.objects import patience_s
from capsize.text.formatting import count
from capsize.workloads.framework.spec_workload import SpecWorkload

MAX_OBJECTS = 8
MARGIN_S = 0.15


def requests_after_timers(session: Session, workload: SpecWorkload, keys: Sequence[Value]) -> Iterator[Invocation]:
    """Wait until the short timers have run, and then yield queries and watches about the latest of these objects."""
    short = [delay for delay in workload.delays if delay.seconds <= MAX_WAIT_S]
    session.sleep(max((delay.seconds + patience_s(delay) + MARGIN_S for delay in short), default=0.0))
    keys = keys[-MAX_OBJECTS:]
    yield from workload.final_reads(keys)
    if workload.watchers.has_answers:
        yield from (Invocation(WATCH, key, 1) for key in keys)


def time_results(check: str, figures: JsonObject) -> Iterator[CheckResult]:
    """Yield what the figures of a legal order say about timers and events."""
    timers, events = figures.child("timers"), figures.child("events")
    if seen := timers.whole("seen"):
        yield good(check, f"{count(seen, 'timer')} ran in time")
    elif timers.whole("started"):
        yield note(check, f"no timer was seen to run; the doctor waits only for those of up to {MAX_WAIT_S:g} s")
    if received := events.whole("received"):
        yield good(check, f"the watch got {count(received, 'event')} in order")
    elif events.array("undelivered_keys"):
        yield note(check, "the class emitted events, but no watch got one; a run would report a silent watch")
