"""A fix that removes a finding's crash point is confirmed at the points that the program has now."""

from collections import Counter
from pathlib import Path

from capsize.campaign.finding.confirmation import Replay
from capsize.campaign.finding.file import Finding
from capsize.campaign.finding.outcome import Outcome
from capsize.campaign.finding.rate import Tally
from capsize.campaign.finding.removed_points import MAX_IDLE_RUNS
from capsize.campaign.finding.scenario import RealScenario
from capsize.config import RunConfig
from capsize.history.cluster.crash_points import KnownPoints
from capsize.nemesis.schedule import parse

STEP = '{"duration_s": 1, "when": {"failpoint": "after rename old"}, "fault": {"fault": "crash-point"}}'
SCHEDULE = parse(f'{{"steps": [{STEP}]}}', where="test")
FINDING = Finding("stale-read", RealScenario(RunConfig(seed=1), SCHEDULE), Path(), "buggy", Tally(10, 10))
OPERATIONS = ["write new", "sync new", "rename new"]
POINTS = KnownPoints(Counter(OPERATIONS)).points


def replayed(crashes, fingerprint="fixed"):
    """Return a replay whose first run waited in vain, and whose others crashed at one point each."""
    replay = Replay(FINDING)
    for point in (None, *crashes):
        known = KnownPoints(Counter(OPERATIONS))
        if point:
            known.add_crash(point, "leader", power=False)
        replay.add(Outcome(fingerprint=fingerprint, doubt=None if point else "it never landed"))
        replay.add_points(known)
    return replay


def next_point(replay):
    return replay.points.applied_to(SCHEDULE).steps[0].when.place


def test_only_a_changed_program_gets_other_points():
    assert next_point(replayed([])) == "*"
    assert next_point(replayed([], "buggy")) == "after rename old"


def test_enough_clean_runs_confirm_nothing_while_points_are_left():
    early = replayed(POINTS[:-1])
    assert early.clean > early.needed
    assert (early.valid, early.is_settled) == ("unknown", False)
    assert replayed(POINTS).valid is True


def test_a_point_that_no_run_reaches_does_not_keep_the_replay_going():
    assert replayed(POINTS[:-1] + POINTS[:MAX_IDLE_RUNS]).valid is True


def test_a_point_that_was_only_rare_starts_the_count_again():
    replay = replayed([*POINTS[:-1], "before rename old"])
    assert (replay.clean, next_point(replay)) == (0, "after rename old")
