"""Replicas that are equally far must be alike, and after all faults are healed none may stay behind."""

from collections.abc import Callable, Mapping
from types import SimpleNamespace
from typing import Any, cast

import nemesis_lines
import pytest
from mentions import mentions_only
from virtual_time import VirtualWaiter

from capsize.checker.cluster.replica_digests import check_replicas, outvoted
from capsize.cluster.cluster import Cluster
from capsize.cluster.groups import KnownGroups
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History
from capsize.history.recorder import Recorder
from capsize.history.verdict import Axis, Verdict
from capsize.test.evidence import replicas as compared
from capsize.test.evidence.replicas import compare_replicas


def judged(**states: tuple[int, object]) -> Verdict:
    value = {"states": {name: list(state) for name, state in states.items()}}
    line = {"index": 0, "time_ns": 1, "process": "nemesis", "type": "info", "f": "replicas", "value": value}
    return check_replicas(History.from_events([line]))


def test_equal_states_at_the_same_point_are_as_it_should_be() -> None:
    assert judged(n1=(7, "a"), n2=(7, "a")).valid is True


def test_different_states_at_the_same_point_have_diverged() -> None:
    verdict = judged(n1=(7, "a"), n2=(7, "b"), n3=(7, "a"))
    assert verdict.valid is False
    (anomaly,) = verdict.anomalies
    assert anomaly.name == "diverged-replicas"
    assert anomaly.details["told"]["states"] == {"n1": [7, "a"], "n2": [7, "b"], "n3": [7, "a"]}
    assert mentions_only(anomaly.because[0], "n2", "other data", "n1", "n3", "same entries", "n1, n3: a", "n2: b")
    (even,) = judged(n1=(7, "a"), n2=(7, "b")).anomalies
    assert mentions_only(even.because[0], "position 7", "different states", "n1: a", "n2: b")


def test_digests_that_look_alike_are_not_the_same() -> None:
    assert judged(n1=(7, "1"), n2=(7, 1)).valid is False
    assert judged(n1=(7, 1), n2=(7, True)).valid is False
    assert judged(n1=(7, 1), n2=(7, 1.0)).valid is True


def test_replicas_at_different_points_prove_nothing() -> None:
    verdict = judged(n1=(7, "a"), n2=(8, "b"), n3=(8, "b"))
    assert verdict.valid is True
    assert list(verdict.figures["unchecked"]) == ["the replica of n1"]


def test_digests_that_differed_only_once_give_unknown() -> None:
    value = {"states": {"n1": [7, "a"], "n2": [7, "b"]}, "differed_once": True}
    line = {"time_ns": 1, "process": "nemesis", "type": "info", "f": "replicas", "value": value}
    assert check_replicas(History.from_events([line])).valid == "unknown"


def test_without_digests_there_is_nothing_to_say() -> None:
    verdict = check_replicas(History.from_events([]))
    assert dict(verdict.axes) == {}


def ended(*more: Mapping[str, Any], still_s: float = 28.0, answered: bool = True, digest_of_n2: str = "x") -> Verdict:
    """Return the verdict on a run in which n3 stood at 7 of 9 for `still_s` when 30 s were over."""

    def line(f: str, value: Mapping[str, Any]) -> dict[str, Any]:
        return {"process": "nemesis", "type": "info", "f": f, "value": value}

    told = {
        "states": {"n1": [9, "x"], "n2": [9, digest_of_n2]}, "failed": {"n3": "future revision"}, "farthest": 9,
        "waited_s": 30.0, "behind": {"n3": {"at": 7, "still_s": still_s}},
    }  # fmt: skip
    read = {"process": 1, "f": "read", "key": 1, "node": "n1"}
    lines = [
        line("phase", {"phase": "recover"}), *(line(str(each["f"]), each["value"]) for each in more),
        line("phase", {"phase": "final"}), {**read, "type": "invoke", "final": True},
        {**read, "type": "ok", "result": 5} if answered else {**read, "type": "fail", "error": "no leader"},
        line("replicas", told), line("phase", {"phase": "done"}),
    ]  # fmt: skip
    events = [{"index": at, "time_ns": at + 1, **each} for at, each in enumerate(lines)]
    return check_replicas(History.from_events(events))


def test_a_node_that_stays_behind_although_all_is_healed_is_a_finding() -> None:
    verdict = ended()
    assert verdict.valid is False
    (anomaly,) = verdict.anomalies
    assert anomaly.name == "replica-left-behind"
    assert anomaly.because[0].startswith("n3 lacks changes that n1 and n2 hold")
    assert "n3 at 7, and elsewhere at 9" in anomaly.because[1]


def test_a_node_that_still_catches_up_is_slow_and_no_finding() -> None:
    verdict = ended(still_s=0.4)
    assert verdict.valid is True
    assert verdict.figures["behind"] == {"n3": {"at": 7, "still_s": 0.4}}


def test_a_node_on_a_starved_host_may_be_behind() -> None:
    verdict = ended({"f": "starved", "value": {"node": "n2", "cpus": 0.02}})
    assert verdict.valid == "unknown"
    (reason,) = verdict.axes[Axis.SAFETY].because
    assert mentions_only(reason, "n3", "lacked entries", "n2", "0.02", "processor")


def test_a_node_that_stays_behind_is_not_blamed_for_what_another_finding_explains() -> None:
    assert ended({"f": "phase", "value": {"phase": "not-recovered", "within_s": 30}}).valid is True
    assert ended(answered=False).valid is True
    unhealed = {"id": 0, "does": [], "targets": ["n3"], "phase": "error", "detail": {"error": "agent lost"}}
    assert ended({"f": "partition", "value": unhealed}).valid == "unknown"
    assert ended({"f": "partition", "value": {**unhealed, "targets": ["n1"]}}).valid is False


@pytest.mark.parametrize(("word", "valid"), [("bit-flip", True), ("mine:Mine", "unknown"), ("kill", False)])
def test_a_node_that_capsize_damaged_may_stay_behind(word: str, valid: object) -> None:
    verdict = ended({"f": word, "value": {"id": 0, "fault": {"fault": word}, "targets": ["n3"], "phase": "intend"}})
    assert verdict.valid == valid
    assert ("unchecked" in verdict.figures) == (valid is True)


def recorded(
    replica: Callable[[str, int | None], tuple[int, str]],
    *,
    within_s: float = 0.5,
    recovery_s: float = 0.0,
    clock: VirtualWaiter | None = None,
) -> list[Mapping[str, Any]]:
    def at_once(action: Callable[[Any], Any]) -> dict[str, Any]:
        answers: dict[str, Any] = {}
        for name in ("n1", "n2"):
            try:
                answers[name] = action(SimpleNamespace(name=name))
            except LookupError as error:
                answers[name] = error
        return answers

    def ask(node: Any, at: int | None) -> tuple[int, str]:
        return replica(node.name, at)

    def nemesis(word: str, value: Mapping[str, Any]) -> None:
        assert word == "replicas"
        lines.append(value)

    system = SimpleNamespace(capabilities=lambda: {"replica"}, replica=ask)
    lines: list[Mapping[str, Any]] = []
    recorder = SimpleNamespace(nemesis=nemesis)
    cluster = cast(
        Cluster,
        SimpleNamespace(
            system=system, system_of=lambda node: system, at_once=at_once, nodes=(), groups=KnownGroups(())
        ),
    )
    waiter = clock or VirtualWaiter()
    compare_replicas(cluster, cast(Recorder, recorder), waiter=waiter, within_s=within_s, recovery_s=recovery_s)
    return lines


def test_a_replica_that_lags_is_asked_again_for_where_the_other_one_is() -> None:
    behind = [5, 6]

    def replica(name: str, at: int | None) -> tuple[int, str]:
        if name == "n1":
            return 9, "x"
        if behind:
            return behind.pop(0), "older"
        return (at or 0), "x"

    assert recorded(replica, within_s=5.0) == [{"states": {"n1": [9, "x"], "n2": [9, "x"]}}]


def test_a_difference_that_stays_is_recorded_and_so_is_who_did_not_answer() -> None:
    assert recorded(lambda name, at: (9, name)) == [{"states": {"n1": [9, "n1"], "n2": [9, "n2"]}}]

    def refusing(name: str, at: int | None) -> tuple[int, str]:
        if name == "n2":
            raise LookupError("gone")
        return 9, "x"

    assert recorded(refusing) == [{"states": {"n1": [9, "x"]}, "failed": {"n2": "gone"}}]


def test_a_replica_that_refuses_a_later_index_is_recorded_where_it_stands(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(compared, "STILL_S", 0.1)

    def replica(name: str, at: int | None) -> tuple[int, str]:
        if name == "n2" and at is not None:
            raise LookupError("required revision is a future revision")
        return (9, "x") if name == "n1" else (7, "x")

    clock = VirtualWaiter()
    (line,) = recorded(replica, within_s=0.5, recovery_s=1.5, clock=clock)
    assert clock.now_s() >= 1.5  # a replica that stands still has the whole recovery timeout
    assert line["farthest"] == 9
    assert line["behind"]["n2"]["at"] == 7
    assert line["behind"]["n2"]["still_s"] >= 1.0


def test_a_replica_that_catches_up_late_is_not_behind(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(compared, "STILL_S", 0.1)
    clock = VirtualWaiter()

    def replica(name: str, at: int | None) -> tuple[int, str]:
        return (9, "x") if name == "n1" or clock.now_s() > 0.8 else (7, "y")

    lines = recorded(replica, within_s=0.4, recovery_s=3600.0, clock=clock)
    assert lines == [{"states": {"n1": [9, "x"], "n2": [9, "x"]}}]


def test_a_difference_at_the_deadline_is_asked_for_once_more() -> None:
    clock = VirtualWaiter()

    def replica(name: str, at: int | None) -> tuple[int, str]:
        if name == "n1" or clock.now_s() > 0.7:
            return 9, "x"
        return (9, "half applied") if clock.now_s() > 0.5 else (7, "y")

    assert recorded(replica, clock=clock) == [{"states": {"n1": [9, "x"], "n2": [9, "x"]}}]


def test_a_stuck_replica_that_misses_the_last_poll_is_still_behind() -> None:
    clock = VirtualWaiter()

    def replica(name: str, at: int | None) -> tuple[int, str]:
        if name == "n2" and clock.now_s() > 0.5:
            raise LookupError("busy")
        return (9, "x") if name == "n1" else (7, "y")

    (line,) = recorded(replica, clock=clock)
    assert line["behind"]["n2"]["at"] == 7


def test_equal_replicas_are_asked_twice_and_never_waited_for() -> None:
    asked: list[str] = []

    def replica(name: str, at: int | None) -> tuple[int, str]:
        asked.append(name)
        return 9, "x"

    recorded(replica, within_s=10.0, recovery_s=30.0)
    assert sorted(asked) == ["n1", "n1", "n2", "n2"]


def check_line(**value: Any) -> Verdict:
    return check_replicas(History.from_events([nemesis_lines.line(1, "replicas", **value)]))


def test_a_replica_is_stuck_after_five_seconds_without_progress() -> None:
    assert (ended(still_s=4.9).valid, ended(still_s=5).valid) == (True, False)


def test_a_difference_that_has_passed_is_none() -> None:
    assert check_line(states={"n1": [7, "a"], "n2": [7, "a"]}, differed_once=True).valid is True


def test_a_single_digest_is_unchecked_only_if_there_are_other_nodes() -> None:
    assert "unchecked" not in check_line(states={"n1": [7, "a"]}).figures
    assert len(check_line(states={"n1": [7, "a"]}, failed={"n2": "down"}).figures["unchecked"]) == 2


@pytest.mark.parametrize(("digests", "nodes"), [("aab", {"n3"}), ("aaa", set()), ("aabc", set())])
def test_only_a_majority_outvotes_a_replica(digests: str, nodes: set[str]) -> None:
    states = {f"n{number}": [7, digest] for number, digest in enumerate(digests, 1)}
    assert outvoted(Timeline([nemesis_lines.line(1, "replicas", states=states)])) == nodes
    assert outvoted(Timeline()) == set()


def test_a_doubt_about_one_replica_does_not_excuse_others_that_diverged() -> None:
    assert ended({"f": "starved", "value": {"node": "n2", "cpus": 0.02}}, digest_of_n2="y").valid is False
