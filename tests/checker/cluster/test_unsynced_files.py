"""A node that went on before its vote was on disk has broken a promise; a restart or another file accuses nobody."""

from typing import Any

import pytest
from mentions import mentions_only

from capsize.checker.cluster.unsynced_files import Unsynced, check_synced_files
from capsize.history.columns import History
from capsize.history.verdict import Verdict

S = 10**9
VOTES = {"data/*/tav.idx": "its term and vote"}


def judged(*changes: Unsynced, faults: tuple[dict[str, Any], ...] = ()) -> Verdict:
    events = [{"process": "nemesis", "type": "info", **fault} for fault in faults]
    return check_synced_files(History.from_events(events), changes, VOTES)


def change(node: str = "n2", file: str = "data/nats/group/tav.idx") -> Unsynced:
    return Unsynced(node, file, 5 * S, 8 * S)


def kill(node: str, at_s: int) -> dict[str, Any]:
    value = {"id": 1, "phase": "intend", "targets": [node], "does": ["restarts"]}
    return {"f": "kill", "time_ns": at_s * S, "value": value}


def test_a_node_that_went_on_without_syncing_its_vote_has_broken_a_promise() -> None:
    verdict = judged(change(), change("n3"), faults=(kill("n1", 6),))
    assert verdict.valid is False
    (anomaly,) = verdict.anomalies
    assert anomaly.name == "promised-before-durable"
    assert anomaly.details["file"] == "data/nats/group/tav.idx"
    assert mentions_only(
        anomaly.because[0], "n2", "term and vote", anomaly.details["file"], "5.000 s", "not synced", "3.0 s"
    )
    assert mentions_only(anomaly.because[-1], "same", "n3")


@pytest.mark.parametrize("fault", [kill("n2", 6), {"f": "crash", "time_ns": 6 * S, "value": {"node": "n2"}}])
def test_a_process_that_ended_could_not_sync(fault: dict[str, Any]) -> None:
    assert judged(change(), faults=(fault,)).anomalies == ()


def test_other_files_may_stay_unsynced() -> None:
    assert judged(change(file="data/nats/group/msgs/1.blk")).anomalies == ()


@pytest.mark.parametrize(("at_s", "is_excused"), [(4, False), (9, True)])
def test_a_crash_may_be_noticed_late(at_s: int, is_excused: bool) -> None:
    crash = {"f": "crash", "time_ns": at_s * S, "value": {"node": "n2"}}
    assert (not judged(change(), faults=(crash,)).anomalies) is is_excused


def test_the_first_change_of_a_node_is_reported() -> None:
    (anomaly,) = judged(Unsynced("n2", change().file, 6 * S, 9 * S), change()).anomalies
    assert [event["at_s"] for event in anomaly.events] == [5]
