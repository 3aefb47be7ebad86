"""When clean runs confirm a repair, and how often that answer is wrong."""

import math
from dataclasses import replace
from itertools import repeat
from pathlib import Path

import pytest
from stand_in_bug import Bug, new_search, original, run_search

from capsize.campaign.finding.file import Finding
from capsize.campaign.finding.outcome import Outcome, Strike, observe
from capsize.campaign.finding.rate import LUCK, Tally
from capsize.campaign.finding.replay import Replay, weigh
from capsize.campaign.finding.scenario import RealScenario
from capsize.campaign.trial import Trial, TrialResult
from capsize.config import RunConfig
from capsize.nemesis.schedule import Schedule

FINDING = Finding("stale-read", RealScenario(RunConfig(seed=1), Schedule((), 1)), Path(), "old", Tally(9, 10))
CLEAN = Outcome(fingerprint="new")


def replayed(outcomes, finding=FINDING, **more):
    replay = Replay(finding, **more)
    replay.follow(outcomes)
    return replay


def test_a_repair_needs_as_many_clean_runs_as_the_lower_bound_asks():
    replay = replayed(repeat(CLEAN, 100))
    assert (replay.exit_code, replay.clean) == (0, 4)
    short = replayed(repeat(CLEAN, 3))
    assert short.exit_code == 2
    assert "up to 6 %" in short.sentences[1]


@pytest.mark.parametrize(
    "failure", [Outcome(related=("lost-write",)), Outcome(unrelated=("crashed",), doubt="crashed")]
)
def test_any_failure_ends_the_replay(failure):
    replay = replayed([CLEAN, failure, *repeat(CLEAN, 9)])
    assert (replay.exit_code, replay.clean) == (1, 1)


@pytest.mark.parametrize(("before", "now"), [("old", "old"), (None, "new"), ("old", None)])
def test_without_a_known_change_there_is_no_repair(before, now):
    finding, outcomes = replace(FINDING, fingerprint=before), [Outcome(fingerprint=now)] * 100
    assert replayed(outcomes, finding).exit_code == 2
    assert replayed(outcomes, finding, has_changed=True).exit_code == 0


def test_a_finding_without_a_rate_confirms_nothing():
    assert replayed(repeat(CLEAN, 100), replace(FINDING, tally=Tally(0, 10))).exit_code == 2


def test_runs_that_prove_nothing_do_not_count():
    unknown = TrialResult(Trial(1, {}, Schedule((), 1)), "unknown", missing="kill never landed")
    replay = replayed([CLEAN, *repeat(observe("stale-read", unknown, Path("nowhere")), 9)])
    assert (replay.exit_code, replay.clean, replay.doubt) == (2, 1, "kill never landed")


@pytest.mark.parametrize(("faults", "answers", "counts"), [(2, 100, True), (1, 100, False), (2, 99, False)])
def test_a_starved_run_does_not_count(faults, answers, counts):
    outcome = Outcome(strikes=(Strike("kill", 0, 1, 2),) * faults, answers=answers)
    assert (weigh(outcome, replace(FINDING, after_faults=4, after_answers=400)).doubt is None) is counts


@pytest.mark.parametrize("tries", [1, 2, 3, 5, 10, 30])
def test_the_exact_chance_of_a_false_repair_is_within_the_promise_at_every_rate(tries):
    needed = {failures: Tally(failures, tries).clean_runs_needed for failures in range(1, tries + 1)}
    for rate in (percent / 100 for percent in range(1, 101)):
        chances = (math.comb(tries, k) * rate**k * (1 - rate) ** (tries - k + runs) for k, runs in needed.items())
        assert sum(chances) <= LUCK


@pytest.mark.slow
@pytest.mark.parametrize("rate", [0.05, 0.2, 0.5, 0.8, 1.0])
def test_after_a_whole_search_a_bug_that_is_still_there_is_rarely_called_gone(rate):
    """All candidates fail equally often, so each winner has won by luck: the worst case for the stated rate."""
    codes = []
    for seed in range(40):
        bug = Bug(seed, "abc")
        bug.possible = lambda candidate, bug=bug: bug.rng.random() < rate
        search = new_search(bug, original("abc", 4))
        finding, winner = run_search(search, bug), search.best
        bug.fingerprint = "changed, but not repaired"
        codes += [replayed(map(bug, repeat(winner, 1000)), finding).exit_code for _ in range(10)]
    assert codes.count(0) <= LUCK * len(codes)
    assert codes.count(1) >= (1 - LUCK) * len(codes)
