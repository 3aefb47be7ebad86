"""The search, on a stand-in whose bug shows by chance."""

from dataclasses import replace
from itertools import count

import pytest
from stand_in_bug import Bug, new_search, original, run_search

from capsize.config import RunConfig
from capsize.finding.outcome import Outcome
from capsize.finding.rate import Tally
from capsize.finding.shrink.conclusion import common_causes
from capsize.finding.shrink.other_workloads import other_workloads
from capsize.finding.shrink.search import Search
from capsize.finding.shrink.tries import Purpose, TryLog
from capsize.finding.text import cost_sentence, facts_of
from capsize.nemesis.faults import FAULTS


@pytest.mark.parametrize(
    ("how", "kinds"),
    [
        ({"trigger": "g", "chance": 0.3}, "g"),
        ({"trigger": "g", "after": "c", "chance": 0.5}, "cg"),
        ({"trigger": "d", "delay_s": 6, "chance": 0.5}, "d"),
    ],
)
def test_only_the_needed_kinds_are_left_and_they_fail_more_often_than_the_original(how, kinds):
    bug = Bug(1, **how)
    search = new_search(bug, original())
    run_search(search, bug)
    assert sorted(search.best.kinds) == list(kinds)
    before, after = (sum(bug(each).came_back for _ in range(200)) for each in (search.original, search.best))
    assert after > max(160, before)


def test_needed_nodes_and_settings_stay_with_the_counts_of_tries_without_them():
    bug = Bug(1, "g", possible=lambda candidate: "x" in candidate.settings and candidate.others["nodes"] == 5)
    finding = run_search(new_search(bug, original(settings={"x": "1", "y": "2"})), bug)
    assert (finding.reproducer.config.options, finding.reproducer.config.nodes) == ({"x": "1"}, 5)
    needs = [text for label, text in facts_of(finding) if label == "needs"]
    assert needs == ["g  (without it: 0 of 2)", "x=1  (without it: 0 of 2)"]
    unproved = replace(finding, without={"g": Tally(0, 1)})
    assert [label for label, _ in facts_of(unproved)] == ["with"]


def test_an_easy_bug_ends_the_search_early_on_three_nodes():
    bug = Bug(1, "g")
    search = new_search(bug, original())
    assert run_search(search, bug).reproducer.config.nodes == 3
    assert sum(each.outcome.seconds for each in search.log.tries) < 300


def test_the_tries_that_made_the_winner_win_do_not_count_for_its_rate():
    bug = Bug(1, "g")
    search = new_search(bug, original())
    while (planned := search.next_try(600, 600)).purpose is Purpose.SEARCH:
        search.record(planned, bug(planned.candidate))
    bug.chance = 0
    rate = run_search(search, bug).tally
    assert rate.tries > rate.came_back == 0


def test_a_bug_that_never_returns_leaves_the_original_run():
    bug = Bug(1, "g")
    search = new_search(bug, original())
    bug.chance = 0
    finding = run_search(search, bug)
    assert (finding.reproducer.schedule, finding.tally.came_back) == (original().schedule, 0)


def test_a_try_that_proves_nothing_is_replaced():
    bug, numbers = Bug(1, "g"), count()
    search = new_search(bug, original())

    def starving(candidate):
        is_measuring = search.log.of(candidate, Purpose.MEASURE)
        return Outcome(doubt="starved") if is_measuring and next(numbers) < 3 else bug(candidate)

    assert run_search(search, starving).tally == Tally(10, 10)


def test_several_tries_can_be_under_way():
    bug, running, most = Bug(1, "g"), [], 0
    search = new_search(bug, original())
    for _ in range(200):
        while len(running) < 4 and (planned := search.next_try(600, 600, running)):
            running.append(planned)
        most = max(most, len(running))
        if running:
            search.record(running[0], bug(running.pop(0).candidate))
    assert (most, search.best.kinds, len(search.log.of(search.best, Purpose.MEASURE))) == (4, ("g",), 10)


def test_an_interrupted_search_repeats_only_one_try(tmp_path):
    bug, path = Bug(1, "g"), tmp_path / "shrink.json"
    whole = new_search(bug, original())
    expected = run_search(whole, bug)
    run_search(new_search(bug, original(), TryLog(path)), bug, max_tries=4)
    continued = new_search(bug, original(), TryLog(path))
    assert run_search(continued, bug) == expected
    assert len(continued.log.tries) == len(whole.log.tries) + 1
    assert TryLog(path, about={"scenario": "another"}).tries == []


def test_no_try_survives_a_change_of_the_program(tmp_path):
    bug, path = Bug(1, "g"), tmp_path / "shrink.json"
    assert run_search(new_search(bug, original(), TryLog(path)), bug).tally == Tally(10, 10)
    again = new_search(bug, original(), TryLog(path))
    bug.chance, bug.fingerprint = 0, "repaired"
    assert run_search(again, bug).tally.came_back == 0


def test_a_build_that_differs_every_time_can_still_be_shrunk():
    bug, builds = Bug(1, "g"), count()
    search = new_search(bug, original())
    finding = run_search(search, lambda candidate: replace(bug(candidate), fingerprint=str(next(builds))))
    assert finding.tally == Tally(10, 10)


@pytest.mark.parametrize(
    ("fits", "causes"),
    [
        (["ab", "bc", "bc"], "b"),
        (["ab", "bc", "cb"], ""),
        (["ab", "bc", "ca"], ""),
        (["a", "a", "a", ""], ""),
        (["a", "a"], ""),
    ],
)
def test_a_cause_must_fit_every_one_of_several_failures_and_stand_out_in_most(fits, causes):
    assert common_causes([Outcome(("stale-read",), fits=tuple(each), cause=each[:1]) for each in fits]) == tuple(causes)


def test_an_anomaly_before_the_first_fault_gets_short_tries_without_faults():
    def bug(candidate):
        return Outcome(("stale-read",), seconds=4 + candidate.time_limit_s, seen_s=0.1)

    search = new_search(bug, original())
    assert run_search(search, bug).tally.came_back == 10
    assert (search.best.kinds, search.best.time_limit_s) == ((), 6.0)
    assert sum(each.candidate.time_limit_s > 6.0 for each in search.log.tries) == 1


def test_a_bug_that_needs_no_fault_loses_them_early_although_it_first_showed_after_some():
    strikes = Bug(1, "g")

    def bug(candidate):
        return replace(strikes(candidate), related=("stale-read",))

    search = new_search(bug, original())
    run_search(search, bug, max_tries=4)
    assert search.best.kinds == ()


def test_a_slow_race_loses_its_faults_although_a_short_try_misses_it():
    strikes = Bug(1, "g")

    def bug(candidate):
        if candidate.time_limit_s < 25:
            return Outcome(seconds=4 + candidate.time_limit_s)
        return replace(strikes(candidate), related=("stale-read",), seconds=29, seen_s=25)

    search = new_search(bug, original())
    run_search(search, bug, max_tries=8)
    assert search.best.kinds == ()


def test_a_rare_bug_gets_the_workload_that_shows_it_often():
    rare = Bug(1, "abcdefghijkl", chance=0.01)

    def bug(candidate):
        is_frequent = candidate.others.get("workload") == "set"
        return Outcome(("lost-write",), seconds=5, seen_s=1) if is_frequent else rare(candidate)

    finding = run_search(new_search(bug, original(), workloads=["set", "kv"]), bug)
    assert (finding.reproducer.config.workload, finding.reproducer.schedule.steps) == ("set", ())
    assert finding.tally == Tally(10, 10)


def test_another_workload_is_tried_as_soon_as_the_original_run_does_not_fail_again():
    search = new_search(Bug(1, "g"), original(), workloads=["set", "kv"])
    run_search(search, lambda candidate: Outcome(seconds=5), max_tries=4)
    workloads = [each.candidate.others.get("workload") for each in search.log.tries]
    assert (workloads[2], workloads.count("set"), workloads.count("kv")) == ("set", 1, 0)


def test_failures_before_the_first_fault_do_not_keep_the_search_from_other_workloads():
    of_original = Bug(1, "g")

    def bug(candidate):
        if candidate.digest == original().digest:
            return of_original(candidate)
        is_lucky = candidate.kinds or candidate.others.get("workload") == "set"
        return Outcome(("lost-write",), seconds=5, seen_s=0.5) if is_lucky else Outcome(seconds=10)

    finding = run_search(new_search(bug, original(), workloads=["set"]), bug)
    assert (finding.reproducer.config.workload, finding.reproducer.schedule.steps) == ("set", ())


def test_a_frequent_bug_keeps_its_workload():
    bug = Bug(1, "g")
    assert run_search(new_search(bug, original(), workloads=["set"]), bug).reproducer.config.workload == "register"


def test_a_workload_that_is_built_on_an_operation_of_the_proof_comes_first():
    assert other_workloads(RunConfig(seed=1), ["write", "cas"])[0] == "set"
    assert other_workloads(RunConfig(seed=1), ["write", "read"])[0] != "set"
    assert other_workloads(RunConfig(seed=1, workload="jobs.py:Jobs"), ["claim"]) == []
    assert other_workloads(RunConfig(seed=1, system="maelstrom", workload="echo"), ["echo"]) == []


@pytest.mark.parametrize("needs_all", [False, True])
@pytest.mark.parametrize("mildest", range(3))
def test_the_mildest_fault_that_shows_the_bug_is_left(mildest, needs_all):
    triggers = ("stop", "kill", "power-loss", "power-loss:all")[mildest:]
    whole = original(triggers[-1:], steps=4)
    whole = whole.only([replace(step, fault=FAULTS[step.kind]("all")) for step in whole.schedule.steps])

    def hits_enough(candidate):
        return not needs_all or all(step.fault.target == "all" for step in candidate.schedule.steps)

    bug = Bug(1, triggers, possible=hits_enough)
    (step,) = run_search(new_search(bug, whole), bug).reproducer.schedule.steps
    assert (step.kind, step.fault) == (triggers[0], FAULTS[triggers[0]]("all" if needs_all else "one"))


def test_operations_are_dropped_unless_the_bug_needs_them():
    kinds, witness = {"submit", "claim", "cancel", "finish", "stats"}, ("stats", "submit")
    strikes = Bug(1, "g", possible=lambda candidate: "claim" not in candidate.skipped_operations)

    def bug(candidate):
        return replace(strikes(candidate), served=tuple(kinds - {*candidate.skipped_operations}), witness=witness)

    finding = run_search(new_search(bug, original()), bug)
    assert (finding.reproducer.config.skip_operations, finding.operations) == ("cancel,finish", witness)


@pytest.mark.slow
def test_more_time_makes_the_fix_of_a_rare_bug_cheaper_to_confirm():
    bug, numbers, log = Bug(1, "g"), count(), TryLog()
    first = new_search(bug, original(), log)
    bug.possible = lambda candidate: "g" in candidate.kinds and next(numbers) % 4 == 0
    short = run_search(first, bug)
    second = Search(first.original, first.first, log)
    long = run_search(second, bug, total_s=7200, max_tries=400)
    assert long.tally.came_back >= 8
    assert long.clean_runs_needed < short.clean_runs_needed
    assert f"{long.clean_runs_needed} clean runs, about" in cost_sentence(long)


def test_a_short_session_finishes_the_measurement_that_the_last_one_began(tmp_path):
    bug, path = Bug(1, "g"), tmp_path / "shrink.json"
    search = new_search(bug, original(), TryLog(path))
    search.record(planned := search.next_try(1, 60), bug(planned.candidate))
    assert planned.purpose is Purpose.MEASURE
    for total_s, purpose in ((60, Purpose.MEASURE), (6000, Purpose.SEARCH)):
        continued = new_search(bug, original(), TryLog(path))
        continued.record(check := continued.next_try(total_s, total_s), bug(check.candidate))
        assert continued.next_try(total_s, total_s).purpose is purpose
