"""A majority that works must serve; a stall that may have another cause accuses no system."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any

import pytest

from capsize.checker.liveness.progress import check_progress
from capsize.history.columns import History
from capsize.history.verdict import Axis, Verdict

S = 10**9
NODES = ("n1", "n2", "n3")
Events = list[dict[str, Any]]
ISOLATED = {"n1": ["n2", "n3"], "n2": ["n1"], "n3": ["n1"]}
STATUSES = {
    "n2": {"role": "leader", "term": 4, "applied_index": 90},
    "n3": {"role": "follower", "term": 4, "leader": "n2", "applied_index": 90},
}


def line(f: str, at_s: float, **value: Any) -> Events:
    return [{"time_ns": int(at_s * S), "process": "nemesis", "type": "info", "f": f, "value": value}]


def fault(word: str, targets: Sequence[str], start_s: float, end_s: float, **seen: Any) -> Events:
    does = ["restarts"] if word == "kill" else []
    head = {"id": f"{word} {start_s}", "fault": {"fault": word}, "targets": list(targets), "does": does}
    phases = {"intend": start_s, "inject": start_s + 0.01, "probe": start_s + 0.02, "heal": end_s}
    phases["heal-probe"] = end_s + 0.01
    return [
        line(word, at_s, **head, phase=phase, **({"landed": True, "detail": seen} if "probe" in phase else {}))[0]
        for phase, at_s in phases.items()
    ]


def writes(nodes: Iterable[str], start_s: int, end_s: int, outcome: str = "ok") -> Events:
    events: Events = []
    for node in nodes:
        for half in range(2 * start_s, 2 * end_s):
            head = {"process": 1000 * int(node[1]) + half, "f": "write", "key": 1, "value": half, "node": node}
            events.append(head | {"type": "invoke", "time_ns": half * S // 2 + 1})
            events.append(head | {"type": outcome, "time_ns": half * S // 2 + 1000, "result": None})
    return events


def probes(nodes: Iterable[str], start_s: int, end_s: int, **more: Any) -> Events:
    failed = {"outcome": "fail", "error": "no leader is known", "took_writes": True, "followers": "forward"}
    return [
        line("write-probe", at_s + 0.5, node=node, call_ns=at_s * S, **(failed | more))[0]
        for node in nodes
        for at_s in range(start_s, end_s)
    ]


def vitals(*times_s: float, **more: Any) -> Events:
    value = {"cpus": 0.9, "fsync_s": 0.01, "down": [], "statuses": STATUSES} | more
    return [line("vitals", at_s, **value)[0] for at_s in times_s]


def judged(*parts: Events, nodes: Sequence[str] = NODES, **terms: Any) -> Verdict:
    events = line("liveness", 0, **({"election_s": 2.0, "declared": True, "recovery_s": 30.0} | terms))
    events += line("phase", 30, phase="recover") + line("phase", 70, phase="done")
    events += [event for part in parts for event in part]
    return check_progress(History.from_events(sorted(events, key=lambda event: event["time_ns"])), nodes, ["read"])


def stalled(nodes: Sequence[str] = ("n2", "n3"), **measured: Any) -> Events:
    """Return a load in which no write succeeds from second 5 to 20."""
    failing = writes(nodes, 5, 20, "info") + probes(nodes, 7, 20)
    return writes(NODES, 0, 5) + failing + vitals(8, 12, **measured) + writes(NODES, 21, 30)


CUT = fault("partition", ["n1"], 5, 20, dropped=ISOLATED)


@pytest.mark.parametrize("lasting", [CUT, fault("kill", ["n1"], 5, 20), fault("pause-process", ["n1"], 5, 20)])
def test_a_majority_that_takes_no_write_under_a_lasting_fault_is_invalid(lasting: Events) -> None:
    verdict = judged(lasting, stalled())
    (anomaly,) = verdict.anomalies
    assert (verdict.valid, anomaly.name, anomaly.details["nodes"]) == (False, "majority-stalled", ["n2", "n3"])
    text = " ".join(anomaly.because)
    assert "The leader was n2 in term 4" in text
    assert "26 × no leader is known" in text
    assert "n3 was follower in term 4, leader n2, applied index 90" in text


def test_a_majority_that_serves_after_an_election_is_valid() -> None:
    assert judged(CUT, writes(NODES, 0, 5), probes(["n2", "n3"], 7, 9), writes(["n2", "n3"], 9, 30)).valid is True


def test_a_run_of_an_earlier_release_is_not_judged() -> None:
    history = History.from_events(sorted(CUT + stalled(), key=lambda event: event["time_ns"]))
    assert check_progress(history, NODES, ["read"]).axes == {}


@pytest.mark.parametrize(
    ("evidence", "reason"),
    [
        (stalled(cpus=0.05), "got only 0.05 of a processor"),
        (stalled(cpus=0.11), "got only 0.11 of a processor"),
        (stalled(fsync_s=1.0), "an fsync took 1.0 s"),
        (stalled(cpus=None), "was not measured"),
        (stalled(down=["n3"]), "n3 was not running"),
        (stalled() + line("stood-still", 16, for_s=6.0), "stood still for 6 s"),
    ],
)
def test_a_stall_on_a_busy_machine_is_unknown(evidence: Events, reason: str) -> None:
    verdict = judged(CUT, evidence)
    assert (verdict.valid, verdict.anomalies) == ("unknown", ())
    assert reason in verdict.axes[Axis.LIVENESS].because[0]


@pytest.mark.parametrize(
    "other",
    [
        fault("kill", ["n2"], 6, 19),
        fault("shape", ["n2"], 6, 19),
        fault("my:Fault", ["n2"], 6, 19),
        fault("transfer-leader", ["n2"], 10, 10.1) + fault("transfer-leader", ["n2"], 15, 15.1),
        line("crash", 9, node="n3"),
        fault("kill", ["n2"], 1, 2)[:3],
    ],
)
def test_nothing_is_promised_without_a_majority_that_is_known_to_work(other: Events) -> None:
    assert judged(CUT, other, stalled()).valid is True


def test_snapshots_beside_a_fault_excuse_no_stall() -> None:
    snapshots = fault("snapshot", ["n2"], 10, 10.1) + fault("snapshot", ["n2"], 15, 15.1)
    assert judged(CUT, snapshots, stalled()).valid is False


def test_a_restarted_node_counts_only_when_it_has_answered_again() -> None:
    slow_start = fault("kill", ["n2"], 4.7, 4.9)
    assert judged(CUT, slow_start, stalled(), line("status", 15, node="n2")).valid is True
    assert judged(CUT, slow_start, stalled(), line("status", 6, node="n2")).valid is False


def test_failures_of_the_workload_alone_prove_no_stall() -> None:
    """A lock that a dead client holds makes every request fail."""
    assert judged(CUT, writes(NODES, 0, 5), writes(NODES, 5, 20, "fail"), vitals(8)).valid is True


@pytest.mark.parametrize(
    ("lasting", "majority", "claim"),
    [
        (fault("pause-disk", ["n1"], 5, 20), ["n2", "n3"], "survives_stalled_disks"),
        (fault("partition", NODES, 5, 20, dropped={"n1": ["n2", "n3"]}), ["n2", "n3"], "survives_partial_partitions"),
    ],
)
def test_a_stall_that_raft_allows_is_a_note_unless_the_system_claims_more(
    lasting: Events, majority: list[str], claim: str
) -> None:
    verdict = judged(lasting, stalled(majority))
    (note,) = verdict.figures["stalls"]
    assert (verdict.valid, note["seconds"]) == (True, 15.0)
    assert claim in note["note"]
    assert judged(lasting, stalled(majority), **{claim: True}).valid is False


def test_a_system_of_unknown_speed_is_judged_by_the_failovers_that_the_run_saw() -> None:
    unknown = judged(CUT, stalled(), declared=False)
    assert unknown.valid is True
    assert "declare election_s" in unknown.figures["stalls"][0]["note"]
    first = line("leader", 0, leader="n1", term=1)
    assert judged(CUT, stalled(), first, line("leader", 6, leader="n2", term=2), declared=False).valid is False
    assert judged(CUT, stalled(), first, line("leader", 14, leader="n2", term=2), declared=False).valid is True


def test_a_slow_system_gets_more_time_if_it_declares_none() -> None:
    """ZooKeeper fails over in 2.5 s, but an election that fails costs it 10 s more."""
    elected = line("leader", 0, leader="n1", term=1) + line("leader", 7.5, leader="n2", term=2)
    assert judged(CUT, stalled(), elected, declared=False).valid is True
    assert judged(CUT, stalled(), elected).valid is False


def beside_a_leader(**failure: Any) -> Events:
    return CUT + writes(["n2"], 0, 30) + writes(["n3"], 0, 5) + probes(["n3"], 7, 20, **failure)


def test_a_follower_that_no_longer_takes_writes_is_invalid() -> None:
    (anomaly,) = judged(beside_a_leader(), vitals(8, 12)).anomalies
    assert (anomaly.name, anomaly.details["nodes"]) == ("node-stalled", ["n3"])
    assert judged(beside_a_leader(followers="refuse", outcome="info", error="timed out"), vitals(8)).valid is False


@pytest.mark.parametrize(
    "failure",
    [{"error": "not the leader"}, {"took_writes": False}, {"followers": "refuse"}, {"followers": ""}],
)
def test_a_follower_need_not_take_writes_in_every_system(failure: dict[str, Any]) -> None:
    assert judged(beside_a_leader(**failure), vitals(8, 12)).valid is True


def test_a_follower_that_is_catching_up_is_slow_and_not_stalled() -> None:
    def standing(at_s: float, index: int) -> Events:
        return vitals(at_s, statuses={"n2": {"applied_index": 9000}, "n3": {"applied_index": index}})

    assert judged(beside_a_leader(), standing(8, 100), standing(12, 4000)).valid is True
    assert judged(beside_a_leader(), standing(8, 100), standing(12, 100)).valid is False


def test_the_last_write_must_succeed() -> None:
    refused = probes(NODES, 31, 61, final=True)
    assert [anomaly.name for anomaly in judged(refused, vitals(40)).anomalies] == ["did-not-recover"]
    assert judged(refused, vitals(40, cpus=0.04)).valid == "unknown"
    assert judged(refused, vitals(40), line("phase", 65, phase="interrupted")).anomalies == ()
    assert judged(probes(NODES, 31, 40, final=True), probes(NODES, 40, 41, final=True, outcome="ok")).valid is True


def test_followers_that_fail_the_last_write_together_are_one_anomaly() -> None:
    served = probes(["n2"], 31, 32, final=True, outcome="ok")
    (anomaly,) = judged(served, probes(["n1", "n3"], 31, 61, final=True), vitals(40)).anomalies
    assert (anomaly.name, anomaly.details["nodes"]) == ("node-stalled", ["n1", "n3"])


@pytest.mark.parametrize(("still_s", "cpus", "valid"), [(29.0, 0.9, False), (0.4, 0.9, True), (29.0, 0.05, "unknown")])
def test_every_member_must_reach_the_index_of_the_leader(still_s: float, cpus: float, valid: object) -> None:
    behind = {"n3": {"at": 869, "still_s": still_s}}
    waited = line("catch-up", 62, leader="n2", goal=6785, since_ns=32 * S, behind=behind)
    verdict = judged(probes(NODES, 31, 32, final=True, outcome="ok"), waited, vitals(40, cpus=cpus))
    assert verdict.valid == valid
    assert all("n3 did not reach the leader's index 6785" in why for why in verdict.axes[Axis.LIVENESS].because)


def reads(nodes: Iterable[str], start_s: int, end_s: int, error: str = "") -> Events:
    events = writes(nodes, start_s, end_s, "fail" if error else "ok")
    for event in events:
        event |= {"f": "read", "value": None, "process": event["process"] + 500}
        event |= {"error": error} if event["type"] == "fail" else {}
    return events


def test_a_cluster_that_takes_writes_but_refuses_reads_gets_a_note() -> None:
    verdict = judged(writes(NODES, 0, 30), reads(NODES, 0, 5), reads(NODES, 5, 20, "not ready"), reads(NODES, 20, 30))
    (stall,) = verdict.figures["stalls"]
    assert (verdict.valid, stall["name"], stall["nodes"]) == (True, "reads-stalled", list(NODES))
    assert (stall["seconds"], stall["errors"]) == (14.0, {"not ready": 87})


@pytest.mark.parametrize(
    "load",
    [
        writes(NODES, 0, 30),
        writes(NODES, 0, 30) + reads(NODES, 5, 7, "not ready"),
        writes(NODES, 0, 30) + reads(["n1"], 5, 6, "not ready") + reads(["n1"], 15, 16, "not ready"),
        writes(NODES, 0, 30) + reads(NODES, 5, 20, "not the leader"),
        writes(NODES, 0, 30) + reads(["n1"], 5, 20, "not ready") + reads(["n2"], 5, 20),
        writes(["n2", "n3"], 0, 30) + reads(["n1"], 5, 20, "timed out"),
        writes(NODES, 0, 5) + reads(NODES, 5, 20, "timed out") + writes(NODES, 20, 30),
    ],
    ids=["no reads", "short", "few", "not the leader", "another node reads", "cut off", "no writes either"],
)
def test_other_failed_reads_get_no_note(load: Events) -> None:
    assert judged(load).figures["stalls"] == []
