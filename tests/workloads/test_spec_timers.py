"""The load of a class with timers and events."""

import runpy
from collections import Counter
from itertools import islice
from pathlib import Path
from random import Random

import pytest

from capsize.history.operation import Invocation
from capsize.spec import Spec, command, query
from capsize.workloads.framework.spec_objects import MAX_TIMERS
from capsize.workloads.framework.spec_timers import TimerLoad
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


@pytest.fixture
def lock():
    """A workload whose clock is `now_s`."""
    workload = workload_of(Lock)(1, 2)
    workload.now_s, workload.idle_s = 100.0, 0.0
    workload.timers = TimerLoad(["is_held"], lambda: workload.now_s)
    return workload


def take(workload, key, ttl):
    workload.on_answer(0, Invocation("take", key, {"name": "b", "ttl": ttl}), "ok", None)


def kinds(workload, key):
    return {op.f for op in islice(workload.requests(0), 300) if op.key == key}


def looks(workload):
    """Answer the queries that are due, and return them."""
    sent = []
    for op in islice(workload.requests(0), 20):
        if not workload.has_open_looks:
            break
        sent.append((op.key, dict(op.value)))
        workload.on_answer(0, op, "ok", True)
    return sent


def test_the_nemesis_learns_the_lengths_of_the_timers(lock):
    assert lock._timer_lengths_s() == (2, 3600)
    assert not lock.takes_rollbacks()


def test_a_timer_runs_out_while_its_object_stays_busy(lock):
    take(lock, 1, 2)
    assert kinds(lock, 1) == {"ping", "is_held"}
    lock.now_s += 3.5
    looks(lock)
    assert "take" in kinds(lock, 1)


def test_the_load_looks_shortly_before_and_after_a_deadline(lock):
    take(lock, 1, 2)
    for now_s, count in [(101.8, 0), (101.9, 1), (102.1, 0), (102.2, 1), (103.1, 0), (103.2, 1)]:
        lock.now_s = now_s
        assert looks(lock) == [(1, {"name": "b"})] * count


def test_a_timer_that_starts_just_before_a_fault_is_left_alone_and_a_skip_reaches_it(lock):
    take(lock, 2, 3600)
    lock.on_fault()
    assert kinds(lock, 2) == {"is_held"}
    lock._on_skip(3599.9)
    assert looks(lock) == [(2, {"name": "b"})]


def test_a_look_without_an_answer_is_sent_again(lock):
    take(lock, 1, 2)
    lock.now_s += 1.9
    lock.on_answer(0, next(lock.requests(0)), "fail", None)
    assert lock.has_open_looks


def test_the_end_of_a_run_sends_no_command(lock):
    take(lock, 2, 2)
    assert [each.key for each in lock.wind_down(5)] == [2]
    assert {op.f for op in islice(lock.requests(0), 200)} == {"is_held"}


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
        assert not watchers.is_anyone_waiting

    def test_all_wait_for_an_event_that_none_has_unless_their_watches_fail(self):
        watchers = Watchers()
        watchers.note(0, Invocation("watch", 3, 1), "ok", [])
        watchers.await_events([5])
        assert self.ask(watchers, 0) == Invocation("watch", 5, 1)
        for _ in range(MAX_FAILURES):
            assert watchers.is_anyone_waiting
            watchers.note(0, Invocation("watch", 5, 1), "fail", None)
        assert not watchers.is_anyone_waiting
