"""Waits end by their condition, their timeout or a cancellation, and record their seconds."""

import math
import threading
from concurrent.futures import ThreadPoolExecutor

from virtual_time import VirtualWaiter

from capsize.waiter import IDLE, Waiter


def test_a_condition_is_tested_at_once_after_each_pause_and_at_the_timeout():
    waiter, tested_at = VirtualWaiter(), []
    assert not waiter.until(lambda: tested_at.append(waiter.now_s()), 2.5, "a leader", every_s=1)
    assert tested_at == [0, 1, 2, 2.5]
    assert waiter.until(lambda: waiter.now_s() > 3, 60, "a leader", every_s=1)
    assert waiter.times.to_json()["run"] == {"a leader": 3.5}


def test_a_wake_between_the_test_and_the_pause_is_not_lost():
    waiter, answers = Waiter(), [True, False]

    def condition():
        waiter.wake()
        return answers.pop()

    assert waiter.child().until(condition, math.inf, "a leader", every_s=math.inf)


def test_cancelling_ends_the_waits_of_children_but_not_of_parents_or_detached_waiters():
    parent, began = Waiter(), threading.Event()
    waiter = parent.child()
    child, detached = waiter.child().child(), waiter.detached()
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(child.until, began.set, math.inf, "a leader", every_s=math.inf)
        assert began.wait(60)
        waiter.cancel()
        assert waiting.result(60) is False
    assert [each.sleep(0, IDLE) for each in (parent, waiter, child, detached)] == [True, False, False, True]
    assert list(child.ticks(60)) == []


def test_each_second_counts_for_the_innermost_reason_and_other_threads_count_apart():
    waiter = VirtualWaiter()
    with waiter.measure("final reads"):
        waiter.sleep(1, IDLE)
        waiter.detached().sleep(2, "a leader")
    thread = threading.Thread(target=waiter.sleep, args=(4, "a leader"))
    thread.start()
    assert Waiter().join([thread], 60, IDLE)
    assert waiter.times.to_json() == {"run": {"a leader": 2, "final reads": 1}, "background": {"a leader": 4}}


def test_a_join_ends_at_its_timeout_or_when_cancelled():
    waiter, release = Waiter(), threading.Event()
    thread = threading.Thread(target=release.wait, daemon=True)
    thread.start()
    assert not waiter.join([thread], 0.01, "clients")
    waiter.cancel()
    assert not waiter.join([thread], math.inf, "clients")
    release.set()
