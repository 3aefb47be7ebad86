"""What the anomalies of a verdict are called, and why it proves nothing."""

from capsize.history.verdict import Anomaly, Axis, Finding, Verdict
from capsize.run.alarms import anomaly_names, why_unknown


def test_findings_are_called_by_rule_by_name_and_by_last_words() -> None:
    safe = Finding(True)
    assert anomaly_names(Verdict("run", dict.fromkeys(Axis, safe))) == ()
    assert anomaly_names(Verdict("run", {Axis.SAFETY: Finding("unknown")})) == ()
    assert anomaly_names(Verdict("run", {Axis.LIVENESS: Finding(False)})) == ("did-not-recover",)
    leaders = Anomaly("two-leaders", ("x",), details={"invariant": "I1"})
    panic = Anomaly("crashed", ("x",), details={"signature": "panic: runtime error: index out of range [3]"})
    seen = Verdict("run", {Axis.SAFETY: Finding(False)}, (leaders, panic, leaders, Anomaly("stale-read", ("x",))))
    assert anomaly_names(seen) == ("I1", "crashed-panic-runtime-error-index-out", "stale-read")


def test_a_run_that_proved_nothing_says_what_it_lacked() -> None:
    lacking = Finding(
        "unknown", ("no read saw a written value", "none of 9 incr operations succeeded: there is no incr")
    )
    verdict = Verdict("run", {Axis.SAFETY: Finding(True), Axis.COVERAGE: lacking, Axis.HARNESS: Finding(True)})
    assert why_unknown(verdict) == lacking.because[-1]
