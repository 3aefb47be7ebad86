"""A valid run says when the system was silent for long."""

from pathlib import Path

import pytest

from capsize.history.verdict import Axis, Finding, Verdict
from capsize.report.text import remarks, render


def valid(**figures):
    return Verdict("run", {axis: Finding(True) for axis in Axis}, figures=figures)


@pytest.mark.parametrize(("seconds", "is_shown"), [(9.9, False), (10, True)])
def test_only_a_long_stall_within_the_limit_is_shown_in_the_terminal(seconds, is_shown):
    verdict = valid(progress={"stalls": [{"seconds": seconds, "note": "No write succeeded"}]})
    text = render(verdict, workload="register", seed=1, report=Path("report.html"), repeat="capsize run")
    assert ("No write succeeded" in text) == is_shown
    assert remarks(verdict, {}) == ["No write succeeded"]


@pytest.mark.parametrize(("mix", "gap_s", "notes"), [("overlap", 20, 1), ("overlap", 9, 0), ("turns", 20, 0)])
def test_turns_are_advised_only_if_faults_overlapped(mix, gap_s, notes):
    verdict = valid(health={"longest_gap_s": gap_s, "faults": {"kill": {}, "partition": {}}})
    assert len(remarks(verdict, {"config": {"pattern": {"mix": mix}}})) == notes
