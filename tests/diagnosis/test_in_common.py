"""What wrong answers have in common is named only if it sets them apart from the other answers."""

from __future__ import annotations

import pytest

from capsize.diagnosis.root_cause.in_common import INSTALLED, InCommon, NodeEvent, as_sentence, with_what_is_common
from capsize.history.columns import History
from capsize.history.operation import Operation
from capsize.history.verdict import Anomaly, Axis, Finding, Verdict

S = 10**9
NODES = ("n1", "n2", "n3", "n4", "n5")


def read(node: str, at_s: float) -> Operation:
    return Operation(int(node[1]), "read", 1, None, int(at_s * S) - 1000, int(at_s * S), "ok", 1, node=node)


HISTORY = History.of(read(node, tenth / 10) for tenth in range(1, 300) for node in NODES)


def stale(node: str, at_s: float) -> Anomaly:
    wrong = {"node": node, "return_ns": int(at_s * S)}
    return Anomaly("stale-read", ("old.",), (read(node, at_s),), details={"wrong": wrong})


def common(anomalies: list[Anomaly], events: list[NodeEvent]) -> InCommon | None:
    verdict = Verdict("run", {Axis.SAFETY: Finding(False)}, tuple(anomalies))
    stored = with_what_is_common(verdict, HISTORY, events).anomalies[0].details.get("in_common")
    return stored and InCommon(**{name: value for name, value in stored.items() if name != "sentence"})


RESTARTS = [NodeEvent(node, "restarted", S) for node in NODES]
SNAPSHOTS = [NodeEvent("n2", INSTALLED, 10 * S), NodeEvent("n4", INSTALLED, 20 * S)]


def test_stale_reads_that_follow_installed_snapshots_say_so() -> None:
    found = common([stale("n2", 10.2), stale("n2", 10.4), stale("n4", 20.5)], RESTARTS + SNAPSHOTS)
    assert found == InCommon(["n2", "n4"], 3, INSTALLED, 0.5, pytest.approx(0.01, abs=0.005))


def test_an_anomaly_that_singles_out_no_answer_is_counted_apart() -> None:
    ambiguous = Anomaly("stale-read", ("old.",), (read("n1", 5), read("n3", 6)))
    found = common([stale("n2", 10.2), stale("n4", 20.5), ambiguous], SNAPSHOTS)
    assert (found.answers, found.unattributed) == (2, 1)
    assert as_sentence(found).startswith("2 of the 3 wrong answers")


def test_an_event_that_most_answers_follow_is_not_named() -> None:
    assert common([stale("n2", 19), stale("n4", 25)], RESTARTS) is None


def test_one_wrong_answer_without_the_event_is_enough_to_drop_it() -> None:
    assert common([stale("n2", 10.2), stale("n4", 20.5), stale("n1", 21)], SNAPSHOTS) is None


def test_many_wrong_answers_of_one_node_name_it() -> None:
    assert common([stale("n3", at_s) for at_s in (4, 12, 27)], RESTARTS) == InCommon(["n3"], 3)


def test_a_lost_write_counts_for_the_node_that_showed_the_loss() -> None:
    write = Operation(9, "write", 1, 2, 8 * S, 9 * S, "ok", None, node="n1")
    lost = Anomaly("lost-write", ("lost.",), (write, read("n2", 10.3)), details={"wrong": {"node": "n1"}})
    found = common([lost], SNAPSHOTS)
    assert (found.nodes, found.event, found.within_s) == (["n2"], INSTALLED, 0.3)
