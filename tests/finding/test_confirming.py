"""When clean runs confirm a fix, and how often that answer is wrong."""

import math
from dataclasses import replace
from itertools import repeat
from pathlib import Path

import pytest
from stand_in_bug import Bug, new_search, original, run_search

from capsize.config import RunConfig
from capsize.finding.confirmation import MAX_DOUBTFUL, Replay, weigh
from capsize.finding.file import Finding
from capsize.finding.outcome import Outcome, Strike, observe_trial
from capsize.finding.rate import LUCK, Tally
from capsize.finding.replay import describe_run
from capsize.finding.replay_memory import ReplayMemory
from capsize.finding.replay_output import replay_as_text
from capsize.finding.reproducer import RealReproducer, SimulatedReproducer
from capsize.nemesis.schedule import Schedule
from capsize.run.trial import Trial, TrialResult

FINDING = Finding("stale-read", RealReproducer(RunConfig(seed=1), Schedule((), 1)), Path(), "old", Tally(9, 10))
SIMULATED = replace(FINDING, reproducer=SimulatedReproducer(Trial(1, {}, Schedule((), 1))))
CLEAN = Outcome(fingerprint="new")
FAILURE = replace(CLEAN, related=("stale-read",))
DOUBTFUL = replace(CLEAN, doubt="kill never landed")
SUSPECT = replace(CLEAN, doubt="n1 ended with code 0", is_suspect=True, run="odd-run")


def replayed(outcomes, finding=FINDING, **more):
    replay = Replay(finding, **more)
    for outcome in outcomes:
        replay.add(outcome)
        if replay.is_settled:
            break
    return replay


def test_a_fix_needs_as_many_clean_runs_as_the_lower_bound_asks():
    replay = replayed(repeat(CLEAN, 100))
    assert (replay.exit_code, replay.clean) == (0, 4)
    short = replayed(repeat(CLEAN, 3))
    assert short.exit_code == 2


@pytest.mark.parametrize(
    "failure", [Outcome(related=("lost-write",)), Outcome(unrelated=("crashed",), doubt="crashed")]
)
def test_any_failure_ends_the_replay(failure):
    replay = replayed([CLEAN, failure, *repeat(CLEAN, 9)])
    assert (replay.exit_code, replay.clean) == (1, 1)


@pytest.mark.parametrize(("before", "now"), [("old", "old"), (None, "new"), ("old", None)])
def test_without_a_known_change_there_is_no_fix(before, now):
    finding, outcomes = replace(FINDING, fingerprint=before), [Outcome(fingerprint=now)] * 100
    assert replayed(outcomes, finding).exit_code == 2
    assert replayed(outcomes, finding, has_changed=True).exit_code == 0


@pytest.mark.parametrize(("fingerprint", "runs"), [("new", 1), ("old", 3)])
def test_a_finding_without_a_rate_confirms_nothing_and_stops_soon(fingerprint, runs):
    replay = replayed(repeat(Outcome(fingerprint=fingerprint), 100), replace(FINDING, tally=Tally(0, 10)))
    assert (replay.exit_code, replay.runs) == (2, runs)


def test_runs_that_prove_nothing_do_not_count():
    unknown = TrialResult(Trial(1, {}, Schedule((), 1)), "unknown", missing="kill never landed")
    replay = replayed([CLEAN, *repeat(observe_trial("stale-read", unknown), 9)])
    assert (replay.exit_code, replay.clean, replay.uncounted.doubt) == (2, 1, "kill never landed")


@pytest.mark.parametrize(("faults", "answers", "counts"), [(2, 100, True), (1, 100, False), (2, 99, False)])
def test_a_starved_run_does_not_count(faults, answers, counts):
    outcome = Outcome(strikes=(Strike("kill", 0, 1, 2),) * faults, answers=answers)
    assert (weigh(outcome, replace(FINDING, after_faults=4, after_answers=400)).doubt is None) is counts


@pytest.mark.parametrize("tries", [1, 2, 3, 5, 10, 30])
def test_the_exact_chance_of_a_false_fix_is_within_the_promise_at_every_rate(tries):
    needed = {failures: Tally(failures, tries).clean_runs_needed for failures in range(1, tries + 1)}
    for rate in (percent / 100 for percent in range(1, 101)):
        chances = (math.comb(tries, k) * rate**k * (1 - rate) ** (tries - k + runs) for k, runs in needed.items())
        assert sum(chances) <= LUCK


@pytest.mark.slow
@pytest.mark.parametrize("rate", [0.05, 0.2, 0.5, 0.8, 1.0])
def test_after_a_whole_search_a_bug_that_is_still_there_is_rarely_called_gone(rate):
    """All candidates fail equally often, so each winner has won by luck: the worst case for the stated rate."""
    codes, with_rate = [], 0
    for seed in range(40):
        bug = Bug(seed, "abc")
        bug.possible = lambda candidate, bug=bug: bug.rng.random() < rate
        search = new_search(bug, original("abc", 4))
        finding, winner = run_search(search, bug), search.best
        bug.fingerprint = "changed, but not fixed"
        codes += [replayed(map(bug, repeat(winner, 1000)), finding).exit_code for _ in range(10)]
        with_rate += 10 * (finding.clean_runs_needed is not None)
    assert codes.count(0) <= LUCK * len(codes)
    assert codes.count(1) >= (1 - LUCK) * with_rate


def test_a_run_that_may_show_the_bug_is_never_dropped():
    assert replayed([DOUBTFUL, *repeat(CLEAN, 9)]).exit_code == 0
    replay = replayed([DOUBTFUL, SUSPECT, DOUBTFUL, *repeat(CLEAN, 9)])
    assert (replay.exit_code, replay.runs, replay.doubtful) == (2, 7, 3)
    assert all(words in replay_as_text(replay, Path()) for words in (SUSPECT.doubt, "odd-run/report.html"))
    assert replayed([SUSPECT, FAILURE]).exit_code == 1


def test_only_useless_runs_in_a_row_end_a_replay():
    assert replayed([DOUBTFUL] * 100).runs == MAX_DOUBTFUL
    assert replayed([*repeat(DOUBTFUL, MAX_DOUBTFUL - 1), CLEAN] * 4).exit_code == 0


@pytest.mark.parametrize("finding", [FINDING, SIMULATED])
def test_a_run_counts_only_if_it_served_the_operations_of_the_anomaly(finding):
    finding = replace(finding, operations=("read", "write"))
    assert "no read" in weigh(Outcome(served=("cas", "write")), finding).doubt
    for outcome in (Outcome(served=("read", "write")), FAILURE, SUSPECT):
        assert weigh(outcome, finding) == outcome


def test_a_run_need_not_serve_more_than_its_load_can_send():
    reproducer = RealReproducer(RunConfig(seed=1, rate=60, time_limit_s=6), Schedule((), 1))
    finding = replace(FINDING, reproducer=reproducer, after_answers=1912)
    assert [weigh(Outcome(answers=answers), finding).doubt is None for answers in (89, 90)] == [False, True]


@pytest.mark.parametrize(
    ("tally", "needed"), [(Tally(8, 8), 24), (Tally(8, 800), 600), (Tally(), 59), (Tally(0, 400), None)]
)
def test_fresh_seeds_confirm_a_simulated_fix_and_its_exact_trial_does_not(tally, needed):
    replay = Replay(replace(SIMULATED, tally=tally))
    replay.add_exact(CLEAN)
    assert (replay.exit_code, replay.clean, replay.needed) == (2, 0, needed)


@pytest.mark.parametrize(("tally", "valid"), [(Tally(8, 8), True), (Tally(), "unknown")])
def test_clean_seeds_confirm_no_fix_of_a_bug_whose_rate_is_unknown(tally, valid):
    replay = Replay(replace(SIMULATED, tally=tally), has_changed=True)
    for _ in range(59):
        replay.add(CLEAN)
    assert (replay.valid, replay.exit_code) == (valid, 0)


@pytest.mark.parametrize(("is_suspect", "exit_code"), [(False, 0), (True, 2)])
def test_an_undecided_exact_trial_forbids_valid(is_suspect, exit_code):
    replay = Replay(replace(SIMULATED, tally=Tally(8, 8)), has_changed=True)
    replay.add_exact(replace(CLEAN, doubt="undecided", is_suspect=is_suspect))
    for _ in range(24):
        replay.add(CLEAN)
    assert replay.exit_code == exit_code


@pytest.fixture
def call(tmp_path):
    """Return a function that makes one replay with a store."""

    def call(outcomes, finding=FINDING, program="new"):
        replay = Replay(finding)
        memory = ReplayMemory(tmp_path, replay, program)
        memory.recall()
        for outcome in outcomes:
            replay.add(outcome)
            memory.save()
        return replay

    return call


def test_clean_runs_of_one_program_add_up_until_the_fix_is_confirmed(call):
    assert call([CLEAN, DOUBTFUL, CLEAN]).exit_code == 2
    assert call([CLEAN], program="another").clean == 1
    assert call([CLEAN], replace(FINDING, reproducer=FINDING.reproducer.changed(None, {"a": "1"}))).clean == 1
    confirmed = call([CLEAN, CLEAN])
    assert (confirmed.exit_code, confirmed.doubtful) == (0, 1)
    assert call([CLEAN]).clean == 1


def test_a_suspect_run_discards_the_earlier_clean_runs(call):
    call([CLEAN, CLEAN, SUSPECT, CLEAN])
    assert call([CLEAN]).clean == 1


@pytest.mark.parametrize(("finding", "exit_code"), [(FINDING, 2), (SIMULATED, 0)])
def test_a_real_program_that_has_failed_cannot_pass_by_trying_again(call, finding, exit_code):
    call([FAILURE], finding)
    assert [call([CLEAN] * 30, finding).exit_code for _ in range(2)] == [exit_code] * 2


def test_a_run_that_skipped_the_step_which_changed_the_state_does_not_count():
    finding = replace(FINDING, must_survive="snapshot")
    assert weigh(Outcome(survived=("restart",)), finding).doubt is not None
    assert weigh(Outcome(survived=("snapshot", "restart")), finding).doubt is None


def test_a_finding_without_a_rate_can_still_fail_under_its_own_name():
    outcomes = [*repeat(Outcome(), 2), Outcome(related=("lost-write", "stale-read"))]
    assert replayed(outcomes, replace(FINDING, tally=Tally())).anomaly == "stale-read"


def test_a_replay_whose_time_ended_in_its_first_run_is_unknown_and_names_the_report():
    assert replay_as_text(replayed([]), Path()).startswith("UNKNOWN")
    cut = replace(CLEAN, doubt="11 keys were not read", run="cut-run")
    text = replay_as_text(replayed([cut], ended_by="the time limit"), Path())
    assert all(words in text for words in ("UNKNOWN", "the time limit", cut.doubt, "cut-run/report.html"))


def test_the_order_of_options_does_not_make_another_program(call):
    for options in ({"a": "1", "b": "2"}, {"b": "2", "a": "1"}):
        replay = call([CLEAN], replace(FINDING, reproducer=FINDING.reproducer.changed(None, options)))
    assert replay.clean == 2


def test_the_progress_of_a_replay_counts_clean_runs_and_names_their_folders():
    outcome = replace(CLEAN, run="second")
    replay = replayed([CLEAN, outcome], has_changed=True)
    line = describe_run(replay, outcome, Path("store/replay"))
    assert line == f"run 2     clean · 2 of {replay.needed} clean runs · store/replay/second"
