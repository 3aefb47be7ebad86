"""An answer may not name an older revision than a client knew before; overlapping requests accuse nobody."""

from typing import Any

from capsize.checker.workloads.revisions import check_revisions
from capsize.history.columns import History
from capsize.history.verdict import Verdict


def judged(*operations: tuple[int, int, str, int], rollback_ns: int = 0) -> Verdict:
    """Judge operations of key 1: when they began and ended, their name, and the revision in their answer."""
    events: list[dict[str, Any]] = []
    for process, (began, ended, f, revision) in enumerate(operations):
        about = {"process": process, "f": f, "key": 1, "value": 7 if f == "write" else None}
        meta = {"revision": revision} if revision else {}
        events += [
            {**about, "type": "invoke", "time_ns": began},
            {**about, "type": "ok", "time_ns": ended, "result": None, "meta": meta},
        ]
    if rollback_ns:
        events.append({"time_ns": rollback_ns, "process": "nemesis", "type": "info", "f": "rollback", "value": {}})
    return check_revisions(History.from_events(sorted(events, key=lambda event: event["time_ns"])))


def test_an_answer_from_before_an_acknowledged_write_is_too_old() -> None:
    verdict = judged((1, 5, "write", 960), (2, 4, "write", 963), (6, 7, "read", 960), (8, 9, "read", 960))
    assert verdict.valid is False
    (anomaly,) = verdict.anomalies
    assert anomaly.name == "older-revision"
    assert "963" in anomaly.because[0]
    assert "960" in anomaly.because[0]
    assert anomaly.because[1] == "1 more answer was too old."


def test_requests_at_the_same_time_and_answers_without_a_revision_accuse_nobody() -> None:
    assert judged((1, 5, "write", 963), (4, 6, "read", 960), (7, 8, "read", 0)).anomalies == ()


def test_revisions_may_go_back_at_a_rollback_but_not_after_it() -> None:
    assert not judged((1, 2, "write", 963), (6, 7, "read", 960), rollback_ns=4).anomalies
    assert judged((1, 2, "write", 963), (5, 6, "write", 9), (7, 8, "read", 8), rollback_ns=4).valid is False
