"""Which unknown runs may show the bug of a finding, and what a stored run says about its anomaly."""

import json

import pytest
from stored_result import result_in

from capsize.checker.cluster import readmission
from capsize.checker.cluster.crashed import check_crashes
from capsize.errors import UsageError
from capsize.finding.outcome import observe
from capsize.finding.sources import named_anomaly
from capsize.history import store
from capsize.history.columns import History
from capsize.history.verdict import Anomaly, Axis, Finding, Verdict
from capsize.nemesis.schedule import Schedule

STALL = {"node-stalled"}
ALL = {"stale-read", "crashed-nil-map", *STALL}


def line(f, **value):
    return {"time_ns": 1, "process": "nemesis", "type": "info", "f": f, "value": value}


def unknown(axis, checker="health", **final_reads):
    return Verdict(checker, {axis: Finding("unknown", ("why",))}, figures={"health": {"final_reads": final_reads}})


def exited(code):
    return check_crashes(History.from_events([line("crash", node="n1", code=code, last_words="panic: nil map")]))


def observed(run, anomaly, verdict, lines=()):
    (run / store.RUN).write_text("{}")
    (run / store.VERDICT).write_text(json.dumps(verdict.to_json()))
    (run / store.HISTORY).write_text("".join(json.dumps(each) + "\n" for each in lines))
    alarms = tuple(each.name for each in verdict.anomalies)
    result = result_in(run, verdict.valid, alarms)
    return observe(anomaly, result, Schedule((), 1))


@pytest.mark.parametrize(
    ("verdict", "lines", "may_be"),
    [
        (exited(0), [], ALL),
        (exited(-9), [], ALL),
        (unknown(Axis.SAFETY), [], ALL),
        (unknown(Axis.LIVENESS), [], STALL),
        (unknown(Axis.COVERAGE, readmission.NAME), [], STALL),
        (unknown(Axis.COVERAGE, asked=9, answered=8), [], STALL),
        (unknown(Axis.COVERAGE, asked=9, answered=6, refused=3), [], set()),
        (unknown(Axis.HARNESS), [], set()),
        (unknown(Axis.LIVENESS), [line("phase", phase="interrupted")], set()),
        (unknown(Axis.COVERAGE), [line("liveness-mode"), line("phase", phase="interrupted")], STALL),
        (Verdict("run", {Axis.SAFETY: Finding(True, ("a note",))}), [], set()),
    ],
)
def test_an_unproved_exit_hint_or_stall_may_be_the_bug(tmp_path, verdict, lines, may_be):
    assert {name for name in ALL if observed(tmp_path, name, verdict, lines).is_suspect} == may_be


def test_answers_count_only_until_a_stall_began(tmp_path):
    stall = Anomaly("node-stalled", ("n2 stalled",), details={"stall": {"start_ns": 30}})
    verdict = Verdict("run", {Axis.LIVENESS: Finding(False)}, (stall,), {"health": {"outcomes": {"read": {"ok": 99}}}})
    answers = [{"time_ns": time_ns, "process": 0, "type": "ok", "f": "read"} for time_ns in range(1, 100)]
    outcome = observed(tmp_path, stall.name, verdict, answers)
    assert (outcome.answers, outcome.served) == (30, ("read",))


def test_the_user_can_name_any_anomaly_of_the_run(tmp_path):
    anomalies = Anomaly("lost-write", ("lost",)), Anomaly("crashed", ("ended",), details={"signature": "nil map"})
    observed(tmp_path, "lost-write", Verdict("run", {Axis.SAFETY: Finding(False)}, anomalies))
    assert [named_anomaly(tmp_path, word) for word in ("Lost-Write", "crashed")] == ["lost-write", "crashed-nil-map"]
    with pytest.raises(UsageError, match="lost-write, crashed-nil-map"):
        named_anomaly(tmp_path, "stale-read")
