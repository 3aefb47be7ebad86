"""A majority that works must serve; a stall that may have another cause accuses no system."""

from typing import Any

import pytest
from service_events import (
    CUT,
    ISOLATED,
    NODES,
    Events,
    S,
    fault,
    judged,
    line,
    probes,
    reads,
    stalled,
    vitals,
    writes,
)

from capsize.checker.cluster.health import Health
from capsize.checker.liveness.duty import Duty
from capsize.checker.liveness.progress import check_progress
from capsize.history.columns import History
from capsize.history.verdict import Axis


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


def test_a_history_without_limits_is_not_judged() -> None:
    history = History.from_events(sorted(CUT + stalled(), key=lambda event: event["time_ns"]))
    assert check_progress(history, NODES, ["read"]).axes == {}


@pytest.mark.parametrize(
    ("evidence", "reason"),
    [
        (stalled(cpus=0.05), "got only 0.05 of a processor"),
        (stalled(cpus=0.11), "got only 0.11 of a processor"),
        (stalled(fsync_s=1.0), "an fsync took 1.0 s"),
        (stalled(held_connections=3), "use --backend docker"),
        (stalled() + line("proxy-bypassed", 25, reason="they talk past the proxy"), "past the proxy"),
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
    slow_start = fault("kill", ["n2"], 4.7, 4.9) + stalled(statuses={})
    assert judged(CUT, slow_start, line("status", 15, node="n2", role="follower")).valid is True
    assert judged(CUT, slow_start, line("status", 6, node="n2", role="follower")).valid is False


def test_failures_of_the_workload_alone_prove_no_stall() -> None:
    """A lock that a dead client holds makes every request fail."""
    load = [event | {"f": "acquire"} for event in writes(NODES, 0, 5) + writes(NODES, 5, 20, "fail")]
    assert judged(CUT, load, vitals(8)).valid == "unknown"
    assert judged(CUT, load, probes(NODES, 7, 20, outcome="ok")).valid is True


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


def cut_for(stall_s: int, cut_s: int) -> Events:
    """Return a load in which n1 is cut off from second 5 on, and the others take no write for a while."""
    cut = fault("partition", ["n1"], 5, 5 + cut_s, dropped=ISOLATED) + line("leader", 0, leader="n1", term=1)
    served = writes(NODES, 0, 5) + writes(["n2", "n3"], 5 + stall_s, 9 + cut_s)
    return cut + served + probes(["n2", "n3"], 7, 5 + stall_s) + vitals(8, 12)


@pytest.mark.parametrize(
    ("stall_s", "cut_s", "terms", "valid"),
    [
        (50, 55, {}, False),
        (12, 15, {"declared": False}, True),
        (60, 63, {"declared": False}, False),
        (60, 63, {"declared": False, "unknown_election_s": 30.0}, True),
        (15, 15, {"declared": False}, "unknown"),
        (15, 15, {"election_s": 3.0}, False),
    ],
    ids=["no stall sets its own limit", "slow", "no limits", "generous", "healed too early", "declared"],
)
def test_the_limit_is_fixed_before_the_run(stall_s: int, cut_s: int, terms: dict[str, Any], valid: object) -> None:
    assert judged(cut_for(stall_s, cut_s), until_s=9 + cut_s, **terms).valid == valid


def test_a_stall_that_was_healed_too_early_names_the_option_that_settles_it() -> None:
    assert "election_s" in judged(cut_for(15, 15), declared=False).axes[Axis.LIVENESS].because[0]


def test_the_time_after_the_load_is_no_stall() -> None:
    assert judged(writes(NODES, 0, 18), writes(NODES, 18, 20, "info")).valid is True


def test_a_late_leader_line_shortens_no_limit() -> None:
    paused = line("leader", 0, leader="n2") + fault("pause-process", ["n2"], 1, 2) + line("leader", 1.15, leader="n1")
    assert judged(paused, cut_for(12, 15), declared=False).valid is True


def test_a_stall_beyond_the_limit_is_a_note_if_liveness_mode_saw_it_end() -> None:
    """It waits longer on a busy machine."""
    verdict = judged(cut_for(8, 15), line("liveness-mode", 13.1, call_ns=7 * S, outcome="served"))
    assert (verdict.valid, verdict.figures["stalls"][0]["seconds"]) == (True, 8.0)


def test_liveness_mode_that_ended_without_service_is_never_valid() -> None:
    assert judged(line("liveness-mode", 13, call_ns=7 * S, outcome="stalled")).valid == "unknown"


@pytest.mark.parametrize(("killed", "valid"), [(["n2", "n3"], True), (["n3", "n4"], False)])
def test_only_voters_make_a_majority(killed: list[str], valid: bool) -> None:
    five = (*NODES, "n4", "n5")
    voters, rest = line("voters", 0, node="n1", voters=list(NODES)), [node for node in five if node not in killed]
    assert judged(voters, fault("kill", killed, 5, 20), stalled(rest), nodes=five).valid is valid


@pytest.mark.parametrize(("word", "valid"), [("bit-flip", True), ("kill", False)])
def test_a_node_that_capsize_damaged_makes_no_majority(word: str, valid: bool) -> None:
    back = line("status", 3.5, node="n3", role="follower", term=1)
    assert judged(fault(word, ["n3"], 2, 3), back, CUT, stalled()).valid is valid


def n3_is_out(start_s: int, end_s: int, **failure: Any) -> Events:
    served = writes(["n1", "n2"], 0, end_s + 3) + writes(["n3"], 0, 5) + writes(["n3"], end_s, end_s + 3)
    return served + probes(["n3"], start_s + 2, end_s, **failure) + vitals(start_s + 3, start_s + 7, statuses={})


@pytest.mark.parametrize(
    ("status", "out_s", "terms", "valid"),
    [
        ({"role": "starting"}, 15, {}, True),
        ({"role": "follower", "term": 0}, 15, {}, True),
        ({"role": "starting"}, 50, {"start_timeout_s": 60.0}, True),
        ({"role": "starting"}, 70, {"start_timeout_s": 60.0}, False),
        ({"role": "follower", "term": 1}, 15, {"start_timeout_s": 60.0}, False),
        ({"role": "follower", "term": 1}, 15, {"first_start_s": 14.0}, True),
    ],
)
def test_a_restarted_node_owes_service_once_it_has_a_role_or_its_time_is_over(
    status: dict[str, Any], out_s: int, terms: dict[str, Any], valid: bool
) -> None:
    restart = fault("kill", ["n3"], 5, 6) + line("status", 6.5, node="n3", **status)
    assert judged(restart, n3_is_out(7, 7 + out_s), until_s=10 + out_s, **terms).valid is valid


@pytest.mark.parametrize(("cut_s", "out_s", "valid"), [(40, 20, True), (1, 60, False)])
def test_a_node_gets_as_long_as_its_outage_lasted(cut_s: int, out_s: int, valid: bool) -> None:
    cut = fault("partition", ["n3"], 5, 5 + cut_s, dropped={"n3": ["n1", "n2"], "n1": ["n3"], "n2": ["n3"]})
    verdict = judged(cut, n3_is_out(5 + cut_s, 5 + cut_s + out_s), until_s=8 + cut_s + out_s)
    assert verdict.valid is valid
    assert [anomaly.details["stall"]["after"] for anomaly in verdict.anomalies] == ([] if valid else ["partition"])


def test_the_parts_of_a_stall_add_up_in_a_run_that_did_not_hold_its_faults() -> None:
    verdict = judged(n3_is_out(5, 45), fault("lose-replies", ["n3"], 24, 26), until_s=48, declared=False)
    assert [anomaly.details["stall"]["across"] for anomaly in verdict.anomalies] == [["lose-replies"]]


@pytest.mark.parametrize(
    ("failure", "valid"),
    [
        ({"error": "cannot reach leader", "not_leader": True}, True),
        ({"error": "not the leader"}, False),
        ({"served_as_follower": False}, True),
    ],
)
def test_the_wording_of_an_error_does_not_count(failure: dict[str, Any], valid: bool) -> None:
    assert judged(n3_is_out(5, 25, **failure)).valid is valid


def beside_a_leader(**failure: Any) -> Events:
    return CUT + writes(["n2"], 0, 30) + writes(["n3"], 0, 5) + probes(["n3"], 7, 20, **failure)


def test_a_follower_that_no_longer_takes_writes_is_invalid() -> None:
    (anomaly,) = judged(beside_a_leader(), vitals(8, 12)).anomalies
    assert (anomaly.name, anomaly.details["nodes"]) == ("node-stalled", ["n3"])
    assert judged(beside_a_leader(outcome="info", error="timed out"), vitals(8)).valid is False


@pytest.mark.parametrize("misses_polls", [False, True])
@pytest.mark.parametrize(("per_s", "valid"), [(300, True), (0, False)])
def test_a_follower_that_is_catching_up_is_slow_and_not_stalled(per_s: int, misses_polls: bool, valid: bool) -> None:
    polls: Events = []
    for at_s in range(7, 20, 2):
        own = {} if misses_polls and at_s % 4 == 1 else {"n3": {"applied_index": 100 + per_s * at_s}}
        polls += vitals(at_s, statuses={"n2": {"applied_index": 9000}, **own})
    assert judged(beside_a_leader(), polls).valid is valid


@pytest.mark.parametrize(("election_s", "recovery_s", "valid"), [(20.0, 5.0, "unknown"), (2.0, 30.0, False)])
def test_a_cluster_that_answers_no_final_read_must_have_had_its_limit(
    election_s: float, recovery_s: float, valid: object
) -> None:
    events = line("liveness", 0, election_s=election_s, declared=True, recovery_s=recovery_s)
    for phase, at_s in {"recover": 0, "not-recovered": recovery_s, "final": recovery_s, "done": 99}.items():
        events += line("phase", at_s, phase=phase)
    events += [event | {"final": True} for event in reads(NODES, int(recovery_s), int(2 * recovery_s), "no leader")]
    history = History.from_events(sorted(events, key=lambda event: event["time_ns"]))
    assert Health(nodes=NODES).check(history).axes[Axis.LIVENESS].valid == valid


def test_keys_for_which_no_time_was_left_are_unknown() -> None:
    left = line("duties", 60, owed=90, left=12)
    assert judged(probes(NODES, 31, 32, final=True, outcome="ok"), left).valid == "unknown"


def test_the_last_write_must_succeed() -> None:
    refused = probes(NODES, 31, 61, final=True)
    assert [anomaly.name for anomaly in judged(refused, vitals(40)).anomalies] == ["did-not-recover"]
    assert judged(refused, vitals(40, cpus=0.04)).valid == "unknown"
    assert judged(refused, vitals(40), line("phase", 65, phase="interrupted")).anomalies == ()
    assert judged(probes(NODES, 31, 40, final=True), probes(NODES, 40, 41, final=True, outcome="ok")).valid is True


@pytest.mark.parametrize(
    ("reply", "valid"), [("409 held", "unknown"), ("200 replaced", "unknown"), ("503 busy", False)]
)
def test_an_unknown_reply_proves_a_stall_only_by_its_status(reply: str, valid: object) -> None:
    unknown = probes(NODES, 31, 61, final=True, outcome="info", error=f"{reply} (not in REPLIES of client.py)")
    assert judged(unknown, vitals(40)).valid == valid


BROKE = {"outcome": "info", "error": "KeyError: 'index'", "broke": True}
LAST_WRITE = probes(["n2"], 31, 32, final=True, outcome="ok")


def key_refuses(**failure: Any) -> Events:
    duty = Duty("write", key=7).to_json()
    tried = [event | {"f": "key-probe"} for event in probes(NODES, 33, 64, final=True, duty=duty, **failure)]
    return LAST_WRITE + tried + line("unserved", 65, **duty, since_ns=33 * S, other_ns=64 * S, is_certain=True)


def reads_fail(**failure: Any) -> Events:
    tried = [event | {"f": "read-probe"} for event in probes(NODES, 7, 20, **failure)]
    return writes(NODES, 0, 30) + tried


@pytest.mark.parametrize(
    ("name", "evidence"),
    [
        ("majority-stalled", lambda **failure: CUT + stalled() + probes(["n2"], 9, 10, **failure)),
        ("node-stalled", beside_a_leader),
        ("reads-stalled", reads_fail),
        ("did-not-recover", lambda **failure: probes(NODES, 31, 61, final=True, **failure)),
        ("key-stalled", key_refuses),
    ],
)
def test_a_probe_in_which_the_client_broke_proves_no_stall(name: str, evidence: Any) -> None:
    assert [anomaly.name for anomaly in judged(evidence(), vitals(8, 12, 40)).anomalies] == [name]
    verdict = judged(evidence(**BROKE), vitals(8, 12, 40))
    assert (verdict.valid, verdict.anomalies) == ("unknown", ())
    assert "KeyError: 'index'" in verdict.axes[Axis.LIVENESS].because[0]


def test_a_client_that_broke_at_another_time_or_node_excuses_no_stall() -> None:
    assert judged(CUT, stalled(), probes(["n1"], 9, 10, **BROKE), probes(["n2"], 25, 26, **BROKE)).valid is False


def test_followers_that_fail_the_last_write_together_are_one_anomaly() -> None:
    served = probes(["n2"], 31, 32, final=True, outcome="ok")
    for node in ("n1", "n3"):
        served += line("unserved", 65, **Duty(node=node).to_json(), since_ns=30 * S, is_certain=True)
    (anomaly,) = judged(served, probes(["n1", "n3"], 31, 61, final=True), vitals(40)).anomalies
    assert (anomaly.name, anomaly.details["nodes"]) == ("node-stalled", ["n1", "n3"])


@pytest.mark.parametrize(("still_s", "cpus", "valid"), [(29.0, 0.9, False), (0.4, 0.9, True), (29.0, 0.05, "unknown")])
def test_every_member_must_reach_the_index_of_the_leader(still_s: float, cpus: float, valid: object) -> None:
    behind = {"n3": {"at": 869, "still_s": still_s}}
    waited = line("catch-up", 62, leader="n2", goal=6785, since_ns=32 * S, behind=behind)
    verdict = judged(probes(NODES, 31, 32, final=True, outcome="ok"), waited, vitals(40, cpus=cpus))
    assert verdict.valid == valid
    assert all("n3 did not reach the leader's index 6785" in why for why in verdict.axes[Axis.LIVENESS].because)


def test_reads_that_stay_refused_beside_writes_are_a_note_or_unknown_until_probes_prove_them() -> None:
    def refused(until_s: int) -> Events:
        return writes(NODES, 0, 30) + reads(NODES, 0, 5) + reads(NODES, 5, until_s, "no") + reads(NODES, until_s, 30)

    (note,) = judged(refused(9)).figures["stalls"]
    assert (note["name"], note["nodes"], list(note["errors"])) == ("reads-stalled", list(NODES), ["no"])
    assert judged(refused(20)).valid == "unknown"
    probed = [event | {"f": "read-probe"} for event in probes(NODES, 7, 20)]
    assert [anomaly.name for anomaly in judged(refused(20), probed, vitals(8)).anomalies] == ["reads-stalled"]


@pytest.mark.parametrize(
    "load",
    [
        writes(NODES, 0, 30),
        writes(NODES, 0, 30) + reads(NODES, 5, 7, "not ready"),
        writes(NODES, 0, 30) + reads(["n1"], 5, 6, "not ready") + reads(["n1"], 15, 16, "not ready"),
        writes(NODES, 0, 30) + reads(["n1"], 5, 20, "not ready") + reads(["n2"], 5, 20),
        writes(["n2", "n3"], 0, 30) + reads(["n1"], 5, 20, "timed out"),
        writes(NODES, 0, 5) + reads(NODES, 5, 20, "timed out") + writes(NODES, 20, 30),
    ],
    ids=["no reads", "short", "few", "another node reads", "cut off", "no writes either"],
)
def test_other_failed_reads_get_no_note(load: Events) -> None:
    assert judged(load).figures["stalls"] == []


def test_a_node_gets_its_declared_time_to_rejoin_after_a_short_fault() -> None:
    before = fault("pause-process", ["n2"], 3, 4)
    assert judged(before, CUT, stalled()).valid is False
    assert judged(before, CUT, stalled(), rejoin_s=20).valid is True


def test_a_stall_names_the_settings_that_lengthen_its_limit() -> None:
    after_a_fault = fault("pause-process", ["n2"], 3, 4) + CUT + stalled()
    runs = (CUT + stalled(), after_a_fault, probes(NODES, 31, 65, final=True) + vitals(40))
    for events, setting in zip(runs, ("election_s", "election_s, rejoin_s", "--recovery-timeout"), strict=True):
        assert f" s ({setting})" in judged(events).anomalies[0].because[1]
