"""A run that lacks the evidence for today's checkers keeps its verdict, but its operations are checked again."""

import pytest
from specimens import unpack

from capsize.analysis.analyze import check_stored_run
from capsize.report.text import unchecked


@pytest.fixture
def run(tmp_path):
    return unpack("0.1", tmp_path) / "store/valid/20261221T025401Z-s3"


def test_a_note_says_that_the_verdict_is_the_stored_one(run):
    verdict = check_stored_run(run)
    assert verdict.valid is True
    assert "stored verdict" in unchecked(verdict)[0]


def test_without_a_stored_verdict_sound_operations_prove_nothing(run):
    (run / "verdict.json").unlink()
    assert check_stored_run(run).valid == "unknown"


@pytest.mark.parametrize("has_verdict", [True, False])
def test_wrong_operations_make_it_invalid(run, has_verdict):
    (run.parents[1] / "invalid/20261221T025149Z-s1/history.jsonl").replace(run / "history.jsonl")
    if not has_verdict:
        (run / "verdict.json").unlink()
    verdict = check_stored_run(run)
    assert (verdict.valid, verdict.anomalies[0].name) == (False, "not-linearizable")
