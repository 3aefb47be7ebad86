"""`replay` and `bisect` count their runs in the order of the starts, and leave none running."""

from concurrent.futures import Future
from itertools import count, islice

import pytest

from capsize.errors import AdapterError
from capsize.run.in_order import in_order
from capsize.test.interrupts import EndedEarly, Interruption


class NewestFirst:
    """Workers that return each input, or raise it. They finish the newest task first."""

    size = 3

    def __init__(self, monkeypatch):
        self.running = []
        monkeypatch.setattr("capsize.run.loop.wait", self.wait)

    def submit(self, task, given):
        self.running.append((Future(), given))
        return self.running[-1][0]

    def wait(self, *_):
        future, given = self.running.pop()
        (future.set_exception if isinstance(given, Exception) else future.set_result)(given)


def test_results_that_overtake_others_wait_and_those_after_the_answer_do_not_count(monkeypatch):
    results = in_order(None, range(6), workers := NewestFirst(monkeypatch))
    taken = list(islice(results, 4))
    results.close()
    assert (taken, workers.running) == ([0, 1, 2, 3], [])


def test_an_error_is_raised_in_its_turn_once_nothing_runs(monkeypatch):
    workers, taken = NewestFirst(monkeypatch), []
    with pytest.raises(AdapterError):
        taken.extend(in_order(None, [0, 1, AdapterError("no such version"), 3], workers))
    assert (taken, workers.running) == ([0, 1], [])


def test_after_an_interruption_the_runs_that_have_begun_still_count(monkeypatch):
    interruption, taken = Interruption(), []
    given = (interruption.end("SIGINT") or number if number == 2 else number for number in count())
    with pytest.raises(EndedEarly, match="SIGINT"):
        taken.extend(in_order(None, given, NewestFirst(monkeypatch), interruption))
    assert taken == [0, 1, 2]
