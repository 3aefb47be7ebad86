"""With several tests at once, a stall, a miss and a doubt are believed only from a test that ran alone."""

import threading
from concurrent.futures import ThreadPoolExecutor
from unittest.mock import Mock

import pytest
from scripted_tests import ScriptedTests

from capsize.config import RunConfig
from capsize.errors import NotReady
from capsize.suite.conclusion import final_record
from capsize.suite.listing import Listing
from capsize.suite.playing import PlayTest
from capsize.suite.runs import Runs
from capsize.suite.selection import Selection
from capsize.suite.suite import Suite
from capsize.suite.workers import InProcess

STALL = "majority-stalled"


class Threads(ThreadPoolExecutor):
    size = 2

    def submit(self, task, given):
        return super().submit(task.execute, given)

    def end(self, by):
        pass


@pytest.fixture
def play(tmp_path, monkeypatch):
    """Return a function that plays two tests, first side by side. It returns the record and the tries."""

    def play(script, more=(), ignore=()):
        tests, both, listener = ScriptedTests(monkeypatch, script), threading.Barrier(2), Mock()
        tests.before = lambda name: name not in more and len(tests.tries[name]) == 1 and both.wait(60)
        listing = Listing(RunConfig(seed=1, faults=("restart", "lost-tail", *more)))
        with Threads() as workers:
            Runs([Suite(listing, PlayTest(tmp_path, ignore=ignore), selection=Selection())], listener).play(workers)
        return listener.run_ended.call_args.args[1], tests.tries

    return play


@pytest.mark.parametrize(
    ("endings", "result", "code"),
    [
        ([STALL, STALL], "failed", 1),
        ([STALL, "passed", STALL], "failed", 1),
        ([STALL, "passed", "passed"], "unknown", 2),
        ([STALL, "lost-write"], "failed", 1),
        (["missed", "passed"], "passed", 0),
        (["missed", "missed"], "missed", 0),
        (["unknown", "passed"], "passed", 0),
        (["unknown", "unknown"], "unknown", 2),
        (["lost-write"], "failed", 1),
    ],
)
def test_what_a_busy_machine_can_cause_is_repeated_alone(play, endings, result, code):
    record, tries = play({"restart": endings})
    assert (record.tests[0].result, record.tests[0].tries, record.exit_code) == (result, len(endings), code)
    assert [each["is_alone"] for each in tries["restart"]] == [False] + [True] * (len(endings) - 1)


def test_a_stall_is_proved_only_once(play):
    record, tries = play({"restart": [STALL], "lost-tail": [STALL]})
    assert [row.result for row in record.tests] == ["failed", "failed"]
    assert sorted(map(len, tries.values())) == [1, 2]


@pytest.mark.parametrize("first", [STALL, f"stale-read {STALL}"])
def test_an_ignored_bug_neither_confirms_a_stall_nor_refutes_it(play, first):
    record, _ = play({"restart": [first, "stale-read"]}, ignore=("stale-read",))
    assert (record.tests[0].result, record.tests[0].tries, record.exit_code) == ("unknown", 3, 2)


def test_a_test_that_cannot_start_hides_no_failure_beside_it(tmp_path, monkeypatch):
    ScriptedTests(monkeypatch, {"restart": [NotReady("n1 exited")], "lost-tail": ["lost-write"]})
    suite = Suite(
        Listing(RunConfig(seed=1, faults=("restart", "lost-tail"))), PlayTest(tmp_path), selection=Selection()
    )
    for job in [suite.next_job(()), suite.next_job(())]:
        suite.finish(job, InProcess().submit(job.task, job.given))
    assert (final_record(suite).exit_code, suite.error) == (1, None)
