"""Shrinking repeats the script that failed, alone."""

from types import SimpleNamespace

from capsize.campaign.candidate import Candidate
from capsize.campaign.finding.outcome import Outcome
from capsize.campaign.shrink.moves import one_script
from capsize.nemesis.faults import choose
from capsize.nemesis.schedule import generate_schedule


def test_only_the_script_remains():
    base = Candidate(generate_schedule(1, choose(("kill", "partition")), 30.0), 30.0)
    candidate = one_script(SimpleNamespace(candidate=base, outcome=Outcome(script="collision:renew#2.1")))
    assert (candidate.aim, candidate.kinds) == ("collision:renew#2.1", ())
