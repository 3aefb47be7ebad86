"""`shrink FINDING` continues at the run from which an earlier search began."""

import json
from dataclasses import replace

import pytest

from capsize.finding.shrink.source import STANDS_IN, stored_failure
from capsize.finding.sources import finding_of_run
from capsize.history import store
from capsize.history.verdict import Anomaly, Axis, Finding, Verdict


@pytest.fixture
def run(tmp_path):
    (folder := tmp_path / "replay" / "20270101T000000Z-s1").mkdir(parents=True)
    verdict = Verdict("run", {Axis.SAFETY: Finding(False)}, (Anomaly("stale-read", ("n1 was stale.",)),))
    (folder / store.VERDICT).write_text(json.dumps(verdict.to_json()))
    (folder / store.RUN).write_text('{"config": {"seed": 1}}')
    (folder / store.SCHEDULE).write_text('{"steps": []}')
    (folder / store.HISTORY).write_text('{"capsize":"history","version":1}\n')
    return folder


def test_the_run_of_a_finding_is_found_by_its_origin(tmp_path, run):
    finding = finding_of_run(run, "stale-read")
    assert stored_failure(finding, tmp_path) == (run, finding)
    assert stored_failure(replace(finding, anomaly="node-stalled"), tmp_path) is None
    assert stored_failure(replace(finding, rate_is_outdated=True), tmp_path) is None


def test_the_run_of_a_replay_stands_in_for_an_origin_that_is_gone(tmp_path, run):
    finding = replace(finding_of_run(run, "stale-read"), origin="gone")
    assert stored_failure(finding, tmp_path) is None
    (run / STANDS_IN).write_text("gone")
    assert stored_failure(finding, tmp_path) == (run, finding)
