"""What was served must be served again. Each case differs from a proved stall in one fact."""

import pytest
from service_events import NODES, S, changed, fault, history_of, judged, line, outcome, probes, vitals

from capsize.checker.liveness.duty import Duty
from capsize.checker.liveness.progress import check_progress
from capsize.diagnosis.caveat import describe_caveat
from capsize.history.verdict import Axis

LAST_WRITE = probes(["n2"], 31, 32, final=True, outcome="ok")
END = LAST_WRITE + vitals(40) + line("duties", 66, owed=9, left=0)
CAS, CAS_ON_N3 = Duty("cas"), Duty("cas", "n3")
ALL_CAS = "operation-stalled n1 n2 n3"


def tried(duty, nodes, start_s=33, end_s=63, **more):
    if duty.f is None:
        return probes(nodes, start_s, end_s, final=True, **more)
    return changed(probes(nodes, start_s, end_s, final=True, duty=duty.to_json(), **more), f="key-probe")


def unserved(duty, until_s=63, **facts):
    facts = {"since_ns": 33 * S, "other_ns": 48 * S, "is_certain": True} | facts
    return tried(duty, duty.own_nodes or NODES, 33, until_s) + line("unserved", 65, **duty.to_json(), **facts)


def applying(node, *times_s):
    statuses = ({"n2": {"applied_index": 900}, node: {"applied_index": at_s}} for at_s in times_s)
    return [vitals(at_s, statuses=each)[0] for at_s, each in zip(times_s, statuses, strict=True)]


def unhealed(word, node, phase="heal-probe"):
    events = fault(word, [node], 2, 3)
    events[-1]["value"] |= {"phase": phase, "landed": False}
    return events


@pytest.mark.parametrize(
    ("duty", "expected", "words"),
    [
        (CAS, ALL_CAS, "No cas succeeded"),
        (CAS_ON_N3, "node-stalled n3", "n3 completed no cas"),
        (Duty(node="n3"), "node-stalled n3", "n3 completed no write"),
        (Duty("append", key=0), "key-stalled n1 n2 n3", "Key 0 took no append"),
        (Duty("write", "n3", (1, 2)), "key-stalled n3", "took no write through n3"),
        (Duty("read", "n3", 0, is_read=True), "reads-stalled n3", "no read of key 0"),
    ],
)
def test_an_unserved_duty_is_named(duty, expected, words):
    verdict = judged(END, unserved(duty))
    assert outcome(verdict) == expected
    assert words in verdict.anomalies[0].because[0]
    stall = verdict.anomalies[0].details["stall"]
    assert (stall["final"], stall["errors"]) == (True, {"no leader is known": 30 * len(stall["nodes"])})


def test_a_duty_is_stored_without_the_fields_that_do_not_matter():
    assert Duty("cas", key=0).to_json() == {"f": "cas", "key": 0, "is_read": False}


CASES = {
    "served in the end": (tried(CAS, NODES), "valid"),
    "given up early": (unserved(CAS, 62), "unknown"),
    "one node given up early": (unserved(CAS, 62) + tried(CAS, ["n1", "n2"], 62, 63), "unknown"),
    "late probes of another duty": (unserved(CAS, 62) + tried(Duty("delete"), NODES), "unknown"),
    "never probed": (unserved(CAS, 33), "valid"),
    "probed once": (unserved(CAS, 33) + tried(CAS, NODES, 62, 63), "unknown"),
    "probed twice": (unserved(CAS, 33) + tried(CAS, NODES, 61, 63), ALL_CAS),
    "perhaps an honest no": (unserved(CAS, is_certain=False), "unknown"),
    "other writes stopped meanwhile": (unserved(CAS, other_ns=47 * S), "unknown"),
    "other writes stopped before": (unserved(CAS, other_ns=0), "did-not-recover n1 n2 n3"),
    "damaged": (unserved(CAS_ON_N3) + fault("bit-flip", ["n3"], 2, 3), "valid"),
    "perhaps damaged": (unserved(CAS_ON_N3) + line("mine", 2, id=1, phase="intend", targets=["n3"]), "unknown"),
    "one of them perhaps damaged": (unserved(CAS) + line("mine", 2, id=1, phase="intend", targets=["n1"]), ALL_CAS),
    "down": (unserved(CAS_ON_N3) + vitals(41, down=["n3"]), "valid"),
    "one of them down": (unserved(CAS) + vitals(41, down=["n3"]), "operation-stalled n1 n2"),
    "broke where it is down": (
        unserved(CAS) + vitals(41, down=["n3"]) + tried(CAS, ["n3"], broke=True),
        "operation-stalled n1 n2",
    ),
    "catching up": (unserved(CAS_ON_N3) + applying("n3", 58, 60), "note"),
    "caught up a little": (unserved(CAS_ON_N3) + applying("n3", 50, 52), "unknown"),
    "another node catches up": (unserved(CAS_ON_N3) + applying("n1", 58, 60), "node-stalled n3"),
    "capsize broke": (unserved(CAS) + line("nemesis", 50, id=-1, phase="error"), "valid"),
    "not healed": (unserved(CAS) + unhealed("kill", "n1"), "valid"),
    "a fault broke": (unserved(CAS) + unhealed("kill", "n1", "error"), "valid"),
    "healed": (unserved(CAS) + fault("kill", ["n1"], 2, 3), ALL_CAS),
    "a damaged node not healed": (unserved(CAS) + unhealed("bit-flip", "n1"), "operation-stalled n2 n3"),
    "two nodes alike": (unserved(CAS_ON_N3) + unserved(Duty("cas", "n1")), "node-stalled n3 n1"),
    "two nodes unlike": (unserved(CAS_ON_N3) + unserved(Duty("delete", "n1")), "node-stalled n3; node-stalled n1"),
}


@pytest.mark.parametrize("case", CASES)
def test_one_fact_decides_about_a_duty(case):
    events, expected = CASES[case]
    assert outcome(judged(END, events)) == expected


@pytest.mark.parametrize(("served_s", "expected"), [(56, "node-stalled n3"), (59, "unknown")])
def test_a_node_gets_time_after_a_late_election(served_s, expected):
    late = probes(["n2"], served_s, served_s + 1, final=True, outcome="ok")
    assert outcome(judged(late, END[1:], unserved(Duty(node="n3")))) == expected


@pytest.mark.parametrize(("left", "expected"), [(0, "valid"), (1, "unknown")])
def test_every_duty_must_have_been_tried(left, expected):
    assert outcome(judged(LAST_WRITE, line("duties", 66, owed=9, left=left))) == expected


def test_a_recording_that_was_cut_off_proves_no_stall():
    history = history_of(line("liveness", 0), line("phase", 30, phase="recover"), END, unserved(CAS))
    assert outcome(check_progress(history, NODES, ["read"])) == "valid"


def test_a_system_without_write_can_have_an_unserved_duty():
    assert outcome(judged(END[1:], unserved(CAS, is_certain=False, other_ns=None))) == "unknown"


@pytest.mark.parametrize(("until_s", "expected"), [(89, "unknown"), (90, "did-not-recover n1 n2 n3")])
def test_only_a_cluster_without_any_write_gets_the_time_for_elections(until_s, expected):
    slow = {"declared": False, "unknown_election_s": 20.0}
    verdict = judged(probes(NODES, 31, until_s, final=True), vitals(40), **slow)
    assert outcome(verdict) == expected
    assert ("raise --recovery-timeout" in verdict.axes[Axis.LIVENESS].because[0]) == (expected == "unknown")
    assert outcome(judged(END, unserved(CAS), **slow)) == ALL_CAS
    assert outcome(judged(END, behind(), **slow)) == "replica-left-behind n3"


@pytest.mark.parametrize(("down", "valid"), [(["n1"], False), (["n1", "n2"], "unknown")])
def test_a_cluster_must_recover_if_a_majority_runs(down, valid):
    assert judged(probes(NODES, 31, 61, final=True), vitals(40, down=down), nodes=(*NODES, "n4")).valid == valid


def behind(word="catch-up", at_s=62, still_s=29.0):
    return line(word, at_s, goal=99, since_ns=32 * S, behind={"n3": {"at": 5, "still_s": still_s}})


@pytest.mark.parametrize(
    ("events", "expected"),
    [
        (behind(at_s=61), "unknown"),
        (behind(still_s=None), "valid"),
        (behind() + behind("replicas"), "valid"),
        (behind() + behind("replicas", still_s=0.1), "replica-left-behind n3"),
        (behind() + vitals(41, down=["n3"]), "valid"),
        (behind() + fault("bit-flip", ["n3"], 2, 3), "valid"),
        (behind() + fault("pause-process", ["n3"], 0, 29), "unknown"),
    ],
)
def test_one_fact_decides_about_a_member_that_is_behind(events, expected):
    assert outcome(judged(END, events)) == expected


def new_process(served=(), broke=False):
    return line("new-process", 64, served=list(served), errors={}, broke=broke)


@pytest.mark.parametrize(("served", "expected"), [((), ALL_CAS), (("n2",), "unknown")])
def test_a_stall_is_not_the_servers_if_a_client_in_a_new_process_is_served(served, expected):
    assert outcome(judged(END, unserved(CAS), new_process(served))) == expected


@pytest.mark.parametrize(
    ("events", "assumed", "words"),
    [
        (unserved(CAS) + new_process(), None, "No cas"),
        (unserved(CAS_ON_N3), ["followers-serve"], "not_leader"),
        (unserved(CAS, assumes="never-refused"), ["never-refused"], "answer ok"),
        (unserved(CAS) + tried(CAS, ["n1"], assumes="never-refused"), ["never-refused"], "answer ok"),
        (unserved(CAS) + new_process(broke=True), ["no-shared-state"], "new process"),
        (unserved(CAS) + new_process(broke=True) + new_process(), None, "No cas"),
    ],
)
def test_a_stall_says_what_it_assumes_and_how_to_override_that(events, assumed, words):
    (anomaly,) = judged(END, events).anomalies
    assert anomaly.details["stall"].get("assumes") == assumed
    assert words in " ".join(anomaly.because)
    caveat = describe_caveat(history_of(END, events), anomaly, is_simulated=False)
    assert caveat is None if assumed is None else words in caveat


@pytest.mark.parametrize(("until_s", "expected"), [(63, "did-not-recover n1 n2 n3"), (50, "unknown")])
def test_a_cluster_must_take_writes_again_after_the_check_of_its_state(until_s, expected):
    verdict = judged(END, unserved(Duty(), until_s))
    assert outcome(verdict) == expected
    assert all(anomaly.facts.time_ns == 33 * S for anomaly in verdict.anomalies)
