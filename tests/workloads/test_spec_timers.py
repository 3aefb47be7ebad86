"""The load of a class with timers and events."""

import runpy
from collections import Counter
from itertools import islice
from pathlib import Path
from random import Random

from capsize.history.operation import Invocation
from capsize.spec import Spec, command, query
from capsize.workloads.framework.spec_objects import MAX_TIMERS
from capsize.workloads.framework.spec_watchers import MAX_FAILURES, Watchers
from capsize.workloads.framework.spec_workload import workload_of

Timeouts = runpy.run_path(str(Path(__file__).parents[2] / "examples/jobs/capsize-tests/timeouts.py"))["Timeouts"]


class Lock(Spec):
    def __init__(self):
        self.holders = set()

    @command(name=["a", "b"], ttl=[2, 3600])
    def take(self, name, ttl):
        self.holders.add(name)
        self.after(ttl, self.free, name, late=1)

    def free(self, name):
        self.holders.discard(name)

    @command
    def ping(self):
        return "pong"

    @query(name=["a", "b"])
    def is_held(self, name):
        return name in self.holders


def test_the_nemesis_learns_the_lengths_of_the_timers():
    lock = workload_of(Lock)(1, 2)
    assert lock._timer_lengths_s() == (2, 3600)
    assert not lock.takes_rollbacks()


def test_an_object_gets_few_timers_that_can_be_pending_together():
    workload, claims = workload_of(Timeouts)(1, 1), Counter()
    for op in islice(workload.requests(0), 2000):
        claims[op.key] += op.f == "claim"
        workload.on_answer(0, op, "ok", [] if op.f == "watch" else "j")
    assert 2 <= claims[2] <= MAX_TIMERS + 1


class TestWatchers:
    def ask(self, watchers, thread):
        return watchers.request(thread, [], Random(0))

    def test_each_continues_after_its_last_event_until_it_has_those_of_the_others(self):
        watchers = Watchers()
        watchers.note(0, Invocation("watch", 3, 1), "ok", [[4, "a"], [9, "b"]])
        watchers.note(1, Invocation("watch", 3, 1), "ok", [[4, "a"]])
        assert (self.ask(watchers, 0), self.ask(watchers, 1)) == (None, Invocation("watch", 3, 5))
        watchers.note(1, Invocation("watch", 3, 5), "ok", [[9, "b"]])
        assert not watchers.lacking_keys()

    def test_each_catches_up_only_on_the_objects_that_it_has_begun(self):
        watchers = Watchers()
        watchers.note(0, Invocation("watch", 3, 1), "ok", [[4, "a"]])
        watchers.note(1, Invocation("watch", 7, 1), "ok", [])
        assert self.ask(watchers, 1) is None

    def test_an_empty_answer_does_not_make_up_for_a_failure(self):
        watchers = Watchers()
        watchers.note(0, Invocation("watch", 3, 1), "ok", [[4, "a"]])
        for _ in range(MAX_FAILURES):
            watchers.note(1, Invocation("watch", 3, 1), "ok", [])
            watchers.note(1, Invocation("watch", 3, 1), "fail", None)
        assert self.ask(watchers, 1) is None

    def test_all_wait_for_an_event_that_none_has_unless_their_watches_fail(self):
        watchers = Watchers()
        watchers.note(0, Invocation("watch", 5, 1), "ok", [])
        watchers.await_events([5])
        assert self.ask(watchers, 0) == Invocation("watch", 5, 1)
        for _ in range(MAX_FAILURES):
            assert watchers.lacking_keys()
            watchers.note(0, Invocation("watch", 5, 1), "fail", None)
        assert not watchers.lacking_keys()
