"""With several tests at once, a stall, a miss or a doubt decides a run only if its test ran alone."""

import threading
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from unittest.mock import Mock

import pytest
from scripted_tests import ScriptedTests

from capsize.config import RunConfig
from capsize.errors import AdapterError, BackendError, NotReady, Starved
from capsize.history import store
from capsize.history.suite_record import Result
from capsize.nemesis.scenario import SCENARIOS
from capsize.report.ci_cases import case_of_run
from capsize.report.junit import junit_xml
from capsize.report.suite_text import suite_lines
from capsize.run.conclusion import final_record, record_so_far
from capsize.run.listing import Listing
from capsize.run.playing import PlayTest
from capsize.run.result import TestResult
from capsize.run.retries import Again, EndedTry, confirmed_by, further_try, result_of
from capsize.run.runs import Runs
from capsize.run.selection import Selection
from capsize.run.supply import Suite
from capsize.run.workers import InProcess
from capsize.test.interrupts import EndedEarly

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
        play.lines = [call.args[0] for call in listener.log.call_args_list]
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
        (["refused"], "unknown", 2),
        (["unknown", "refused"], "unknown", 2),
    ],
)
def test_what_a_busy_machine_can_cause_is_repeated_alone(play, endings, result, code):
    record, tries = play({"restart": endings})
    assert (record.tests[0].result, record.tests[0].tries, record.exit_code) == (result, len(endings), code)
    assert [each["is_alone"] for each in tries["restart"]] == [False] + [True] * (len(endings) - 1)


@pytest.mark.parametrize(
    ("error", "result"),
    [
        (AdapterError("every node's process has ended: panic"), "unknown"),
        (NotReady("a write was not accepted"), "unknown"),
        (Starved("a write was not accepted; the machine was busy"), "passed"),
        (AdapterError("every node's process has ended: address already in use"), "passed"),
        (BackendError("the engine did not answer"), "passed"),
    ],
)
def test_only_the_machine_is_excused_for_a_start_that_fails(tmp_path, monkeypatch, error, result):
    ScriptedTests(monkeypatch, {"lost-tail": [error, "passed"]})
    listing = Listing(RunConfig(seed=1, faults=("restart", "lost-tail")))
    suite = Suite(listing, PlayTest(tmp_path), selection=Selection())
    for job in iter(lambda: suite.next_job(()), None):
        job.had_company = not job.is_alone
        suite.finish(job, InProcess().submit(job.task, job.given), InProcess())
    row = final_record(suite).tests[1]
    assert row.result == result
    assert str(error) in str([row.reason, *row.other_tries])


def test_a_test_that_the_run_ends_is_left_for_the_reason_of_the_run(tmp_path, monkeypatch):
    ScriptedTests(monkeypatch, {"restart": ["lost-write"], "lost-tail": [EndedEarly("interrupted by SIGTERM")]})
    listing = Listing(RunConfig(seed=1, faults=("restart", "lost-tail"), stop_at_anomaly=True))
    suite = Suite(listing, PlayTest(tmp_path), selection=Selection())
    for job in list(iter(lambda: suite.next_job(()), None)):
        suite.finish(job, InProcess().submit(job.task, job.given), InProcess())
    row = final_record(suite).tests[1]
    assert (row.result, row.reason) == ("left", "--stop-at-anomaly ended the run")


def play_in_company(tmp_path, monkeypatch, scripts, selection=None):
    """Play a test for each script. Return the record, and for each test whether each of its tries ran alone."""
    names = [name for name, kind in SCENARIOS.items() if not kind.snapshots][: len(scripts)]
    listing = Listing(RunConfig(seed=1, faults=tuple(names)))
    names.sort(key=[job.given.name for job in all_first_tries(listing, tmp_path)].index)
    tests = ScriptedTests(monkeypatch, dict(zip(names, scripts, strict=True)))
    suite = Suite(listing, PlayTest(tmp_path), selection=selection(names) if selection else Selection())
    were_alone = {name: [] for name in names}
    for job in iter(lambda: suite.next_job(()), None):
        job.had_company = not job.is_alone
        were_alone[job.given.name].append(job.is_alone)
        suite.finish(job, InProcess().submit(job.task, job.given), InProcess())
    for first, *further in tests.tries.values():
        assert all(first["config"].seed != each["config"].seed for each in further)
    record = final_record(suite)
    results = {row.name: row.result for row in record.tests}
    return record, [(results[name], were_alone[name]) for name in names]


def all_first_tries(listing, root):
    suite = Suite(listing, PlayTest(root), selection=Selection())
    return iter(lambda: suite.next_job(()), None)


ALWAYS_MISSED, PASSED, PASSED_ALONE = ("missed", "missed"), ("passed",), ("missed", "passed")


@pytest.mark.parametrize(
    ("later", "alone", "result"),
    [
        (["missed"], [False, False], "missed"),
        (["passed"], [False, False], "passed"),
        (["unknown", "passed"], [False, False, True], "passed"),
        ([STALL, STALL], [False, False, True], "failed"),
        ([STALL, "passed", STALL], [False, False, True, True], "failed"),
        ([STALL, "passed", "passed"], [False, False, True, True], "unknown"),
    ],
)
def test_after_three_misses_alone_a_miss_is_repeated_in_company(tmp_path, monkeypatch, later, alone, result):
    _, tests = play_in_company(tmp_path, monkeypatch, [*[ALWAYS_MISSED] * 3, ("missed", *later), *[PASSED] * 4])
    assert tests[:4] == [*[("missed", [False, True])] * 3, (result, alone)]


@pytest.mark.parametrize(
    ("before", "passes", "selection"),
    [
        pytest.param([PASSED_ALONE], 4, None, id="the machine causes misses"),
        pytest.param([], 3, None, id="it would be the deciding miss"),
        pytest.param([], 4, lambda names: Selection(("*", names[3])), id="the user has named it"),
    ],
)
def test_a_miss_is_still_repeated_alone_if(tmp_path, monkeypatch, before, passes, selection):
    scripts = [*before, *[ALWAYS_MISSED] * 3, PASSED_ALONE, *[PASSED] * passes]
    record, tests = play_in_company(tmp_path, monkeypatch, scripts, selection)
    assert (tests[len(before) + 3], record.exit_code) == (("passed", [False, True]), 0)


def test_the_reason_of_an_earlier_try_is_in_every_output(play, tmp_path):
    record, _ = play({"restart": ["unknown", "passed"]})
    stored = [path.read_text() for path in (tmp_path / store.SUITES).iterdir()]
    texts = [*stored, "".join(suite_lines(record, tmp_path)), junit_xml([case_of_run(record, {}, tmp_path)], name="")]
    assert ["try 1 unknown: the machine stood still" in text for text in texts] == [True] * 4


def test_the_end_of_a_run_lists_skipped_conditions_but_no_earlier_miss(tmp_path, monkeypatch):
    ScriptedTests(monkeypatch, {})
    listing = Listing(RunConfig(seed=1, faults=("restart", "lost-tail")))
    suite = Suite(listing, PlayTest(tmp_path), selection=Selection())
    passed = TestResult(Result.PASSED, skipped_conditions={"large": "it takes no texts"})
    tries = Mock(played=TestResult(Result.MISSED, "too late")), Mock(played=passed)
    suite.entries["restart"] = replace(suite.entries["restart"], played=passed, tries=tries)
    text = "\n".join(suite_lines(record_so_far(suite), tmp_path, lists_passed=False))
    assert "without +large in 1 test: it takes no texts" in text
    assert "too late" not in text


def test_a_stall_is_printed_before_it_is_confirmed(play):
    play({"restart": [STALL]})
    assert [line for line in play.lines if f"restart: {STALL}, to be confirmed" in line]


@pytest.mark.parametrize(
    ("used_alone", "result"), [({"/var/lock"}, "passed"), ({"/tmp/b"}, "failed"), (set(), "failed")]
)
def test_a_crash_is_excused_only_if_the_clusters_prove_to_share_a_file(used_alone, result):
    tries = [EndedTry(TestResult(Result.FAILED, exit_code=1), had_company=True, foreign={"/var/lock", "/tmp/a"})]
    assert further_try(tries, set()) == Again.ALONE
    assert result_of(tries, set()).result == "failed"
    tries.append(EndedTry(TestResult(Result.PASSED), again=Again.ALONE, foreign=used_alone))
    confirmed = confirmed_by(tries)
    assert (further_try(tries, confirmed), result_of(tries, confirmed).result) == (None, result)
    assert further_try(tries[:1], confirmed) == (Again.ALONE if result == "passed" else None)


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
        suite.finish(job, InProcess().submit(job.task, job.given), InProcess())
    assert (final_record(suite).exit_code, suite.error) == (1, None)
