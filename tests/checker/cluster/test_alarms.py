"""A node that logs that its own data is wrong accuses itself, unless a fault damaged the data."""

from functools import partial
from typing import Any

import pytest
from mentions import mentions_only

from capsize.checker.cluster.alarms import check_alarms
from capsize.history.columns import History
from capsize.history.verdict import Axis, Verdict
from capsize.trace.clocks.log_time import logged_at_ns

S = 10**9
ALARMS = {"last sequence mismatch": "its messages do not fit its log"}
BAD, FINE = "[ERR] Error applying entries: last sequence mismatch\n", "[INF] Server is ready\n"


def judged(logs: dict[str, list[str]], *faults: dict[str, Any], syncs: bool = True) -> Verdict:
    events = [{"time_ns": 1, "process": "nemesis", "type": "info", **fault} for fault in faults]
    time_of = partial(logged_at_ns, start_wall_ns=0, length_ns=30 * S)
    return check_alarms(logs, ALARMS, History.from_events(events), logged_at_ns=time_of, syncs=syncs)


def test_a_node_that_reports_wrong_data_is_an_anomaly() -> None:
    verdict = judged({"n1": [FINE], "n2": [FINE, BAD, BAD], "n3": [BAD]})
    assert verdict.valid is False
    (anomaly,) = verdict.anomalies
    assert anomaly.name == "reported-corruption"
    first, second = anomaly.because
    assert anomaly.details["line"] == BAD.strip()
    assert mentions_only(first, "n2", "messages", "log", BAD.strip())
    assert mentions_only(second, "same", "n3")


def test_other_lines_say_nothing() -> None:
    assert judged({"n1": [FINE]}).axes == {}


def fault(name: str, *does: str) -> dict[str, Any]:
    value = {"id": name, "phase": "intend", "targets": ["n2"], "does": list(does)}
    return {"time_ns": 10 * S, "f": name, "value": value}


POWER, FLIP = fault("power-loss", "restarts"), fault("bit-flip", "ends", "damages")


@pytest.mark.parametrize(
    ("node", "second", "faults", "syncs", "is_excused"),
    [
        ("n2", 12, [POWER], True, True),
        ("n2", None, [POWER], True, True),
        ("n2", 9, [POWER], True, True),
        ("n2", 5, [POWER], True, False),
        ("n2", 5, [POWER, fault("clock-jump")], True, True),
        ("n1", 12, [POWER], True, False),
        ("n1", 12, [POWER], False, True),
        ("n1", 12, [FLIP], True, True),
        ("n2", 12, [fault("torn-tail", "restarts")], True, True),
        ("n1", 12, [fault("torn-tail", "restarts")], True, False),
        ("n2", 5, [FLIP], True, False),
    ],
)
def test_a_disk_fault_excuses_only_what_it_can_explain(
    node: str, second: int | None, faults: list[dict[str, Any]], syncs: bool, is_excused: bool
) -> None:
    line = BAD if second is None else f"1970/01/01 00:00:{second:02} {BAD}"
    verdict = judged({node: [line]}, *faults, syncs=syncs)
    assert (bool(verdict.anomalies), "unchecked" in verdict.figures) == (not is_excused, is_excused)


def test_an_alarm_after_a_fault_that_declares_nothing_gives_unknown() -> None:
    mine = {"time_ns": 10 * S, "f": "mine:Mine", "value": {"id": 1, "phase": "intend", "targets": ["n2"]}}
    for line in (BAD, f"00:00:05 {BAD}"):  # it may have set the clock back
        assert judged({"n2": [line]}, mine).axes[Axis.SAFETY].valid == "unknown"


def test_a_power_loss_without_an_alarm_leaves_nothing_unchecked() -> None:
    assert judged({"n2": [FINE]}, POWER).figures == {}


def restart(name: str, second: int, **probed: Any) -> list[dict[str, Any]]:
    """Return a fault on n2 that lasts a second, and the node's first answer a second later."""
    value = {**fault(name, "restarts")["value"], "landed": True, "detail": probed}
    phases = {"intend": second, "inject": second, "probe": second, "heal": second + 1, "heal-probe": second + 1}
    write = {"process": 0, "node": "n2", "f": "write", "key": 0, "value": second, "time_ns": (second + 2) * S}
    lines = [{"time_ns": at * S, "f": name, "value": {**value, "phase": phase}} for phase, at in phases.items()]
    return [*lines, {**write, "type": "invoke"}, {**write, "type": "ok"}]


@pytest.mark.parametrize(
    ("files", "excused"), [({"data/log": {"torn": 1}}, [11, 13, 21]), ({}, [])], ids=["torn", "nothing lost"]
)
def test_a_power_loss_excuses_only_the_starts_of_a_node_that_lost_data(files: Any, excused: list[int]) -> None:
    lost = {"n2": {"files": files, "names": []}}
    events = [*restart("stop", 2), *restart("power-loss", 10, lost=lost), *restart("kill", 20)]
    verdicts = {at: judged({"n2": [f"00:00:{at:02} {BAD}"]}, *events) for at in (3, 11, 13, 16, 21, 27)}
    assert [at for at, verdict in verdicts.items() if not verdict.anomalies] == excused


@pytest.mark.parametrize(("node", "outcome", "valid"), [("n2", "ok", False), ("n1", "ok", True), ("n2", "fail", True)])
def test_a_start_ends_only_with_a_success_of_that_node(node: str, outcome: str, valid: bool) -> None:
    *power_loss, call, answer = restart("power-loss", 10)
    request = [call | {"node": node, "time_ns": 11 * S}, answer | {"node": node, "type": outcome}]
    logs = {"n2": [f"00:00:20 {BAD}"]}
    assert (not judged(logs, *power_loss, *request).anomalies) is valid
    assert not judged(logs, POWER, *request).anomalies, "the power never came back"
