import threading
from concurrent.futures import ThreadPoolExecutor

from capsize.run.loop import Job, Supply, play
from capsize.run.workers import Call, InProcess
from capsize.test.interrupts import Interruption


def call(function, given):
    return Job(Call(function), given)


class Alone(Job):
    is_alone = True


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
    supply = Calls(call(int, "x"), call(int, "2"))
    play(supply, InProcess(), Interruption())
    assert [type(result) for result in supply.results] == [ValueError, int]


def test_as_many_jobs_run_at_once_as_there_are_workers():
    both = threading.Barrier(2)
    supply = Calls(*(call(both.wait, 30) for _ in range(4)))
    with Threads() as workers:
        play(supply, workers, Interruption())
    assert sorted(supply.results) == [0, 0, 1, 1]


def test_after_an_interruption_the_running_job_is_finished_and_no_other_begins():
    interruption = Interruption()
    supply = Calls(call(interruption.end, "SIGINT"), call(int, "2"))
    play(supply, InProcess(), interruption)
    assert (supply.results, len(supply.waiting)) == ([None], 1)


def test_jobs_that_overlap_had_company_and_none_begins_beside_one_that_is_alone():
    asked, both = threading.Event(), threading.Barrier(2)
    jobs = [Alone(Call(asked.wait), 30), call(both.wait, 30), call(both.wait, 30)]
    supply = Calls(*jobs)
    supply.tick = lambda running: asked.set()
    with Threads() as workers:
        play(supply, workers, Interruption())
    assert [job.had_company for job in jobs] == [False, True, True]
