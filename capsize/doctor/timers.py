"""What the doctor adds for a class with timers or events: it waits for the short timers, and says what it has seen."""

from __future__ import annotations

import time
from collections.abc import Iterator

from capsize.checker.spec.timers import WATCH
from capsize.doctor.check_result import CheckResult, good, note
from capsize.history.json_object import JsonObject
from capsize.history.operation import Invocation
from capsize.text.formatting import count
from capsize.workloads.framework.spec_timers import MAX_SHORT_S, wait_s
from capsize.workloads.framework.spec_workload import SpecWorkload

MAX_OBJECTS = 8


def last_looks(workload: SpecWorkload) -> Iterator[Invocation]:
    """Wait until the short timers have run, and then yield queries and watches about their objects."""
    objects = workload.wind_down(MAX_OBJECTS)
    waits_s = [wait_s(each.delay) for each in workload.timers.started(objects)]
    time.sleep(max((each for each in waits_s if each <= MAX_SHORT_S), default=0.0))
    keys = [each.key for each in objects]
    yield from workload.final_reads(keys)
    if workload.watchers.has_answers:
        yield from (Invocation(WATCH, key, 1) for key in keys)


def time_results(check: str, figures: JsonObject) -> Iterator[CheckResult]:
    """Yield what the figures of a legal order say about timers and events."""
    timers, events = figures.child("timers"), figures.child("events")
    if seen := timers.whole("seen"):
        yield good(check, f"{count(seen, 'timer')} ran in time")
    elif timers.whole("started"):
        yield note(check, f"no timer was seen to run; the doctor waits only for those of up to {MAX_SHORT_S:g} s")
    if received := events.whole("received"):
        yield good(check, f"the watch got {count(received, 'event')} in order")
    elif events.array("undelivered_keys"):
        yield note(check, "the class emitted events, but no watch got one; a run would report a silent watch")
