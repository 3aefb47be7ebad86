"""A node that logs that its own data is wrong accuses itself, unless a fault damaged the data."""

from __future__ import annotations

from typing import Any

from capsize.checker.cluster.alarms import check_alarms
from capsize.history.columns import History
from capsize.history.verdict import Verdict

ALARMS = {"last sequence mismatch": "its messages do not fit its log"}
BAD, FINE = "[ERR] Error applying entries: last sequence mismatch\n", "[INF] Server is ready\n"


def judged(logs: dict[str, list[str]], *faults: dict[str, Any]) -> Verdict:
    events = [{"time_ns": 1, "process": "nemesis", "type": "info", **fault} for fault in faults]
    return check_alarms(logs, ALARMS, History.from_events(events))


def test_a_node_that_reports_wrong_data_is_an_anomaly() -> None:
    verdict = judged({"n1": [FINE], "n2": [FINE, BAD, BAD], "n3": [BAD]})
    assert verdict.valid is False
    (anomaly,) = verdict.anomalies
    assert anomaly.name == "reported-corruption"
    first, second = anomaly.because
    assert first == f"n2 logged that its messages do not fit its log: {BAD.strip()}"
    assert second == "The same holds for n3."


def test_other_lines_say_nothing() -> None:
    assert judged({"n1": [FINE]}).axes == {}


def test_damaged_data_or_lost_power_explains_it() -> None:
    for name, does in (("bit-flip", ["ends", "damages"]), ("power-loss", ["restarts"])):
        fault = {"f": name, "value": {"id": 1, "phase": "intend", "targets": ["n2"], "does": does}}
        assert judged({"n2": [BAD]}, fault).anomalies == ()
        assert list(judged({"n2": [BAD]}, fault).figures["unchecked"]) == ["the servers' own reports of corruption"]
