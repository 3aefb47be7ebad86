import threading
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from capsize.run.interrupts import Interruption
from capsize.suite.loop import Supply, play
from capsize.suite.workers import InProcess


@dataclass(frozen=True)
class Call:
    function: object
    given: object

    @property
    def task(self):
        return self

    def execute(self, given):
        return self.function(given)


class Calls(Supply):
    def __init__(self, *calls):
        self.waiting, self.results = list(calls), []

    def next_job(self, running):
        return self.waiting.pop(0) if self.waiting else None

    def finish(self, job, future):
        self.results.append(future.exception() or future.result())


class Threads(ThreadPoolExecutor):
    size = 2

    def submit(self, task, given):
        return super().submit(task.execute, given)


def test_a_job_that_raises_hides_no_other():
    supply = Calls(Call(int, "x"), Call(int, "2"))
    play(supply, InProcess(), Interruption())
    assert [type(result) for result in supply.results] == [ValueError, int]


def test_as_many_jobs_run_at_once_as_there_are_workers():
    both = threading.Barrier(2)
    supply = Calls(*(Call(both.wait, 30) for _ in range(4)))
    with Threads() as workers:
        play(supply, workers, Interruption())
    assert sorted(supply.results) == [0, 0, 1, 1]


def test_after_an_interruption_the_running_job_is_finished_and_no_other_begins():
    interruption = Interruption()
    supply = Calls(Call(interruption.end, "SIGINT"), Call(int, "2"))
    play(supply, InProcess(), interruption)
    assert (supply.results, len(supply.waiting)) == ([None], 1)
