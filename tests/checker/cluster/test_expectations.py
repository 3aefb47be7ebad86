"""A failed expectation has a name and facts, and its report opens where things happened."""

from typing import Any

import pytest
from mentions import mentions

from capsize.analysis.ignoring import Ignored
from capsize.checker.cluster.expectations import NAMES, VOTERS_DIFFER, check_expectations
from capsize.diagnosis.catalog import meaning_of
from capsize.history.cluster.timeline import Timeline
from capsize.history.verdict import Axis, Verdict, facts_of
from capsize.report.logs import focus_of
from capsize.run.alarms import anomaly_names

S = 10**9
KILL = {"id": 2, "targets": ["n2"], "fault": {"fault": "kill"}, "phase": "inject", "landed": True}


def failed(**value: Any) -> Verdict:
    """Return the verdict on an expectation that failed at 20 s, after a kill at 1 s."""
    value |= {"file": "members.py", "line": 7, "message": "n2 names other voters"}
    lines = [{"time_ns": S, "f": "kill", "value": KILL}, {"time_ns": 20 * S, "f": "expectation", "value": value}]
    (verdict,) = check_expectations(Timeline(lines))
    return verdict


def test_a_named_failure_has_its_nodes_and_does_not_quote_the_source() -> None:
    verdict = failed(anomaly=VOTERS_DIFFER, nodes=["n2"])
    (anomaly,) = verdict.anomalies
    assert (anomaly.name, anomaly.because, facts_of(anomaly).nodes) == (
        "voters-differ",
        ("n2 names other voters.",),
        ("n2",),
    )
    assert [Ignored.of(verdict, [name]).left for name in ("voters-differ", "expectation-failed")] == [(), ()]
    assert all(meaning_of(name, {}).sentence for name in NAMES)


@pytest.mark.parametrize("value", [{}, {"anomaly": "of-a-later-release"}])
def test_a_failure_without_a_known_name_has_its_file_and_line(value: dict[str, str]) -> None:
    (anomaly,) = failed(**value).anomalies
    assert anomaly.name == "expectation-failed"
    assert mentions(anomaly.because[0], "members.py:7", "n2 names other voters")


@pytest.mark.parametrize(("in_time", "axis"), [(True, Axis.LIVENESS), (False, Axis.SAFETY)])
def test_a_wait_in_vain_breaks_liveness_and_is_one_failure(in_time: bool, axis: Axis) -> None:
    verdict = failed(in_time=in_time)
    assert [name for name, finding in verdict.axes.items() if finding.valid is False] == [axis]
    assert anomaly_names(verdict) == ("expectation-failed",)
    assert Ignored.of(verdict, ["expectation-failed"]).exit_code == 0


@pytest.mark.parametrize(("in_time", "cause_ns"), [(True, S), (False, None)])
def test_the_report_opens_before_a_wait_that_was_in_vain(in_time: bool, cause_ns: int | None) -> None:
    focus = focus_of(failed(in_time=in_time).anomalies[0])
    assert focus is not None
    assert (focus.cause_ns, focus.at_ns) == (cause_ns, 20 * S)
