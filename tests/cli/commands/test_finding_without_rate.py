"""`shrink` and `replay` say in time that a finding without a rate cannot confirm a fix."""

from pathlib import Path

import pytest

from capsize.cli.commands.shrink import _as_text
from capsize.config import RunConfig
from capsize.finding.file import Finding
from capsize.finding.outcome import Outcome
from capsize.finding.rate import Tally
from capsize.finding.replay import replay_finding
from capsize.finding.reproducer import RealReproducer
from capsize.finding.shrink.destination import Destination
from capsize.finding.shrink.session import Shrinking
from capsize.finding.shrink.tries import Try
from capsize.nemesis.schedule import Schedule

CLEAN, DOUBTFUL, FAILURE = Outcome(), Outcome(doubt="kill never landed"), Outcome(related=("stale-read",))


def finding_with(tally):
    return Finding("stale-read", RealReproducer(RunConfig(seed=1), Schedule((), 1)), Path.cwd(), "old", tally)


@pytest.mark.parametrize(
    ("tally", "outcomes", "headline"),
    [
        (Tally(), [CLEAN, DOUBTFUL, CLEAN], "stale-read did not reproduce in 2 tries"),
        (Tally(), [DOUBTFUL], "the rate of stale-read is not measured yet"),
        (Tally(), [CLEAN, FAILURE], "the rate of stale-read is not measured yet"),
        (Tally(9, 10), [FAILURE], "stale-read reproduces in 9 of 10 runs"),
    ],
)
def test_shrink_says_what_its_tries_showed(tmp_path, tally, outcomes, headline):
    finding, tries = finding_with(tally), [Try(None, "search", outcome) for outcome in outcomes]
    text = _as_text(Shrinking(tmp_path, finding, Destination(tmp_path / "f.json"), tmp_path, print, tries), finding)
    assert text.splitlines()[0].endswith(headline)
    assert ("keep the bug in" in text) is (not tally.came_back)
    assert ("until shrink has reproduced it" in text) is (FAILURE not in outcomes)


@pytest.mark.parametrize(("tally", "warns"), [(Tally(), True), (Tally(0, 10), True), (Tally(9, 10), False)])
def test_replay_warns_before_its_first_run(tmp_path, monkeypatch, tally, warns):
    lines = []
    monkeypatch.setattr("capsize.finding.replay._Session.run_real", lambda self: lines.append("run"))
    replay_finding(finding_with(tally), tmp_path / "store", workers="1", log=lines.append)
    assert any("cannot confirm a fix" in line for line in lines[: lines.index("run")]) is warns
