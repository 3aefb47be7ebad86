"""A system that has a leader must take back a removed member, unless there is a reason to wait."""

from typing import Any

from mentions import mentions_only

from capsize.checker.cluster.health import Health
from capsize.checker.cluster.readmission import check_readmission
from capsize.history.columns import History
from capsize.history.verdict import Axis, Verdict

REFUSED = {"node": "n3", "leader": "n1", "error": "HTTP 503: unhealthy cluster", "tried_s": 30.0, "down": []}


def history(*lines: tuple[str, dict[str, Any]]) -> History:
    return History.from_events(
        {"index": at, "time_ns": at, "process": "nemesis", "type": "info", "f": f, "value": value}
        for at, (f, value) in enumerate(lines)
    )


def judged(*lines: tuple[str, dict[str, Any]]) -> Verdict:
    return check_readmission(history(*lines))


def test_a_run_in_which_every_member_came_back_has_no_finding() -> None:
    assert dict(judged(("phase", {"phase": "done"})).axes) == {}


def test_a_leader_that_refuses_a_removed_member_is_a_finding() -> None:
    verdict = judged(("member-refused", REFUSED))
    assert verdict.axes[Axis.SAFETY].valid is False
    (anomaly,) = verdict.anomalies
    assert anomaly.name == "member-refused"
    assert "refused to take back n3" in anomaly.because[0]
    assert "unhealthy cluster" in anomaly.because[1]


def test_a_refusal_proves_nothing_while_another_member_is_down_or_the_host_is_starved() -> None:
    down = judged(("member-refused", REFUSED | {"down": ["n2"]}))
    assert down.valid == "unknown"
    (reason,) = down.axes[Axis.COVERAGE].because
    assert mentions_only(reason, "not", "n3", "back", "n2", "down")
    assert judged(("starved", {"node": "n1", "cpus": 0.01}), ("member-refused", REFUSED)).valid == "unknown"


def test_a_refusal_of_a_few_seconds_proves_nothing() -> None:
    assert judged(("member-refused", REFUSED | {"tried_s": 1.0})).valid == "unknown"


def test_a_refused_member_is_no_mistake_of_capsize() -> None:
    fault = {"id": 1, "kind": "remove-member", "targets": ["n3"]}
    error = ("remove-member", fault | {"phase": "error", "detail": {"error": "not healed", "n3": "HTTP 503"}})
    done = ("phase", {"phase": "done"})

    def harness(*lines: tuple[str, dict[str, Any]]) -> object:
        return Health(["remove-member"]).check(history(*lines)).axes[Axis.HARNESS].valid

    assert harness(error, done) is False
    assert harness(error, ("member-refused", REFUSED), done) is True


def test_a_refusal_during_the_run_is_left_to_the_system_although_the_member_came_back_later() -> None:
    detail = {"error": "not healed", "n3": "this member exists already"}
    error = {"id": 1, "targets": ["n3"], "phase": "error", "detail": detail, "refused": ["n3"]}
    lines = history(("remove-member", error), ("phase", {"phase": "done"}))
    axes = Health(["remove-member"]).check(lines).axes
    assert (axes[Axis.HARNESS].valid, axes[Axis.COVERAGE].valid) == (True, "unknown")
    assert any("n3" in reason and "exists already" in reason for reason in axes[Axis.COVERAGE].because)


def test_a_refusal_counts_from_ten_seconds_on() -> None:
    verdicts = [judged(("member-refused", REFUSED | {"tried_s": tried_s})) for tried_s in (9.9, 10)]
    assert [verdict.valid for verdict in verdicts] == ["unknown", False]
