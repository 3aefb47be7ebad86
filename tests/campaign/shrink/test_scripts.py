"""Shrinking repeats the script that failed, with the fault that was its event."""

from types import SimpleNamespace

import pytest

from capsize.campaign.candidate import Candidate
from capsize.campaign.finding.outcome import Outcome, Strike
from capsize.campaign.shrink.moves import one_script
from capsize.nemesis.faults import choose
from capsize.nemesis.schedule import generate_schedule


@pytest.mark.parametrize(
    ("script", "seen_s", "kinds"),
    [
        ("deposed-leader:renew#2.1", 30.0, {"partition"}),
        ("restart:renew#2.1", 30.0, {"kill"}),
        ("snapshot-restart:renew#2.1", 30.0, {"snapshot", "kill"}),
        ("collision:renew#2.1", 30.0, set()),
        ("restart:renew#2.1", None, set()),
    ],
)
def test_only_the_script_and_its_event_remain(script, seen_s, kinds):
    schedule = generate_schedule(1, choose(("kill", "partition", "snapshot")), 30.0)
    strikes = tuple(Strike(step.kind, index, step.at_s, step.at_s + 1) for index, step in enumerate(schedule.steps))
    outcome = Outcome(strikes=strikes, seen_s=seen_s, script=script)
    candidate = one_script(SimpleNamespace(candidate=Candidate(schedule, 30.0), outcome=outcome))
    assert (candidate.aim, set(candidate.kinds)) == (script, kinds)


def test_a_script_for_a_stale_node_is_not_kept_if_it_failed_before_any_fault():
    base = Candidate(generate_schedule(1, choose(("partition",)), 30.0), 30.0)
    candidate = one_script(
        SimpleNamespace(candidate=base, outcome=Outcome(seen_s=0.5, script="deposed-leader:get#1.1"))
    )
    assert not candidate.aim
    assert not candidate.kinds
