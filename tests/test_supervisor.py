"""A thread that fails is reported to the supervisor of its run, and to no other."""

import contextvars
import threading

import pytest

from capsize.supervisor import Part, Reporter, SupervisedThread, Supervisor


@pytest.fixture
def supervise():
    started = []

    def start():
        supervisor, ends = Supervisor(), []
        started.append(supervisor)
        supervisor.start()
        supervisor.listen(ends.append)
        return supervisor, ends

    yield start
    for supervisor in reversed(started):
        supervisor.stop()


def complete(thread):
    thread.start()
    thread.join()


def fail():
    complete(SupervisedThread("broken", {}.pop, "oops"))


def test_a_thread_of_a_thread_reports_to_its_own_run(supervise):
    _, ends = supervise()
    _, of_other_run = contextvars.Context().run(supervise)
    complete(SupervisedThread("sound", fail))
    assert [(end.part, end.reason) for end in ends] == [
        (Part.WATCHER, "capsize's thread 'broken' failed: KeyError: 'oops'")
    ]
    assert of_other_run == []


def test_a_thread_of_a_pool_reports_to_every_run(supervise):
    _, ends = supervise()
    complete(threading.Thread(target=fail))
    assert len(ends) == 1


def test_an_end_counts_once_and_only_before_the_stop(supervise):
    (_, of_outer), (inner, ends) = supervise(), supervise()
    report = Reporter()
    report(Part.STORAGE, "early")
    report(Part.STORAGE, "early")
    inner.stop()
    report(Part.STORAGE, "late")
    fail()
    inner.listen(ends.append)
    assert [end.reason for end in ends] == ["early", "early"]  # the second time for the new listener
    assert len(of_outer) == 1


def test_without_a_run_python_shows_the_error(monkeypatch):
    shown = []
    monkeypatch.setattr(threading, "excepthook", shown.append)
    monkeypatch.setattr("capsize.supervisor._running", set())
    contextvars.Context().run(fail)
    assert [failure.exc_type for failure in shown] == [KeyError]
