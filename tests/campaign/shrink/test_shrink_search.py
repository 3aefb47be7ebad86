"""The search, on a stand-in whose bug shows by chance."""

from dataclasses import replace
from itertools import count

import pytest
from stand_in_bug import Bug, new_search, original, run_search

from capsize.campaign.finding.outcome import Outcome
from capsize.campaign.finding.rate import Tally
from capsize.campaign.finding.text import facts_of
from capsize.campaign.shrink.conclusion import common_causes
from capsize.campaign.shrink.tries import Purpose, TryLog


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
    assert (finding.scenario.config.options, finding.scenario.config.nodes) == ({"x": "1"}, 5)
    needs = [text for label, text in facts_of(finding) if label == "needs"]
    assert needs == ["g  (without it: 0 of 2)", "x=1  (without it: 0 of 2)"]
    unproved = replace(finding, without={"g": Tally(0, 1)})
    assert [label for label, _ in facts_of(unproved)] == ["with"]


def test_an_easy_bug_ends_the_search_early_on_three_nodes():
    bug = Bug(1, "g")
    search = new_search(bug, original())
    assert run_search(search, bug).scenario.config.nodes == 3
    assert sum(each.outcome.seconds for each in search.log.tries) < 300


def test_the_tries_that_made_the_winner_win_do_not_count_for_its_rate():
    bug = Bug(1, "g")
    search = new_search(bug, original())
    while (planned := search.next_try(600, 600)).purpose is Purpose.SEARCH:
        search.record(planned, bug(planned.candidate))
    bug.chance = 0
    assert run_search(search, bug).tally == Tally(0, 10)


def test_a_bug_that_never_returns_leaves_the_original_run():
    bug = Bug(1, "g")
    search = new_search(bug, original())
    bug.chance = 0
    finding = run_search(search, bug)
    assert (finding.scenario.schedule, finding.tally.came_back) == (original().schedule, 0)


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
    [(["ab", "bc", "cb"], "b"), (["ab", "bc", "ca"], ""), (["a", "a", "a", ""], ""), (["a", "a"], "")],
)
def test_a_cause_must_fit_every_one_of_several_failures(fits, causes):
    assert common_causes([Outcome(("stale-read",), fits=tuple(each)) for each in fits]) == tuple(causes)


def test_an_anomaly_before_the_first_fault_gets_short_tries_without_faults():
    def bug(candidate):
        return Outcome(("stale-read",), seconds=4 + candidate.time_limit_s, seen_s=0.1)

    search = new_search(bug, original())
    assert run_search(search, bug).tally.came_back == 10
    assert (search.best.kinds, search.best.time_limit_s) == ((), 6.0)
    assert sum(each.candidate.time_limit_s > 6.0 for each in search.log.tries) == 1
