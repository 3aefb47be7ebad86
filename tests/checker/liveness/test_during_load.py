"""Gaps in the service during the load. Neighbouring cases differ in one fact."""

import pytest
from service_events import CUT, NODES, S, changed, fault, judged, line, outcome, probes, reads, stalled, vitals, writes

from capsize.history.verdict import Verdict
from capsize.report.text import warnings

MAJORITY, STALLED = ["n2", "n3"], "majority-stalled n2 n3"
PARTIAL = fault("partition", NODES, 5, 20, dropped={"n1": ["n2", "n3"]})
SLOW = fault("slow-disk:followers", MAJORITY, 5, 20)


def gap(start_s, end_s):
    return writes(NODES, 0, start_s) + writes(NODES, end_s, 30)


def mode(call_s, end_s, result="served"):
    return line("liveness-mode", end_s, call_ns=int(call_s * S), outcome=result)


def read_probes(nodes, start_s=7, end_s=20):
    return changed(probes(nodes, start_s, end_s), f="read-probe")


SERVING, N3 = writes(["n2"], 0, 30), probes(["n3"], 7, 20)
CASES = {
    "stalled": (CUT + stalled(), STALLED),
    "a node beyond the partition serves": (CUT + stalled() + writes(["n1"], 5, 20), STALLED),
    "by hand": (CUT + stalled() + line("phase", 0, phase="by-hand"), "valid"),
    "liveness mode saw the end": (CUT + stalled() + mode(7, 20), "note"),
    "of an earlier stall": (CUT + stalled() + mode(1, 3), STALLED),
    "of a later stall": (CUT + stalled() + mode(25, 27), STALLED),
    "one node was not probed": (CUT + gap(5, 21) + N3, "unknown"),
    "five failures": (gap(5, 20) + writes(["n1"], 6, 9, "fail")[:10], "unknown"),
    "four failures": (gap(5, 20) + writes(["n1"], 6, 8, "fail"), "valid"),
    "failures beyond the partition": (CUT + gap(5, 21) + writes(["n1"], 6, 19, "fail"), "valid"),
    "short": (gap(5, 8) + writes(NODES, 5, 8, "fail"), "valid"),
    "short, with a probe": (gap(5, 8) + probes(["n1"], 6, 7), "note"),
    "not suspect": (gap(5, 6) + probes(["n1"], 5, 6), "valid"),
    "timeouts in a partial partition": (PARTIAL + gap(5, 21) + writes(MAJORITY, 6, 9, "info"), "note"),
    "refusals in a partial partition": (PARTIAL + gap(5, 21) + writes(MAJORITY, 6, 9, "fail"), "valid"),
    "slow disks": (SLOW + gap(6, 18) + writes(NODES, 6, 17, "info"), "note"),
    "slow disks without requests": (SLOW + gap(6, 18), "valid"),
    "slow disks, briefly": (SLOW + gap(6, 9) + writes(NODES, 6, 9, "info"), "valid"),
    "slow disks for a small part of the gap": (
        fault("slow-disk", MAJORITY, 5, 7) + fault("kill", MAJORITY, 5, 20) + gap(6, 18) + writes(NODES, 6, 17, "info"),
        "valid",
    ),
    "a linked node serves": (PARTIAL + stalled() + writes(["n1"], 5, 20), "valid"),
    "node": (CUT + SERVING + N3, "node-stalled n3"),
    "node, beside good probes of another": (CUT + probes(["n2"], 5, 20, outcome="ok") + N3, "node-stalled n3"),
    "node that served between its failures": (SERVING + N3[:2] + writes(["n3"], 2, 6) + writes(["n3"], 9, 10), "note"),
    "node that failed only before it served": (SERVING + probes(["n3"], 0, 1) + writes(["n3"], 1, 2), "valid"),
    "node that only says that it does not lead": (SERVING + probes(["n3"], 20, 21, not_leader=True), "valid"),
    "node while the cluster paused": (CUT + writes(["n2"], 0, 10) + writes(["n2"], 15, 30) + N3, "note"),
    "node in a partial partition": (PARTIAL + SERVING + N3, "valid"),
    "node that says at times that it does not lead": (
        CUT + SERVING + N3 + probes(["n3"], 9, 10, not_leader=True) + probes(["n3"], 14, 15, not_leader=True),
        "note",
    ),
    "node after a late election": (CUT + writes(["n2"], 15, 30) + N3 + mode(7, 14), "note"),
    "reads of a node": (CUT + SERVING + reads(["n2"], 0, 30) + read_probes(["n3"]), "reads-stalled n3"),
    "reads of all": (CUT + SERVING + read_probes(MAJORITY), "reads-stalled n2 n3"),
    "reads of all, one node probed": (CUT + SERVING + read_probes(["n3"]), "unknown"),
    "reads beyond the partition": (CUT + SERVING + reads(["n1"], 0, 30) + read_probes(MAJORITY), "reads-stalled n2 n3"),
    "five failed reads": (SERVING + reads(["n1"], 10, 13, "no")[:10], "unknown"),
    "four failed reads": (SERVING + reads(["n1"], 10, 12, "no"), "valid"),
    "two nodes, one after the other": (
        SERVING + probes(["n3"], 2, 11) + writes(["n3"], 11, 30) + writes(["n1"], 0, 10) + probes(["n1"], 12, 25),
        "node-stalled n1; node-stalled n3",
    ),
}


@pytest.mark.parametrize("case", CASES)
def test_one_fact_decides_about_a_gap(case):
    events, expected = CASES[case]
    assert outcome(judged(events, vitals(8, 12))) == expected


@pytest.mark.parametrize(("cpus", "expected"), [(0.2, STALLED), (0.11, "unknown")])
def test_a_stall_on_a_slow_machine_must_last_that_much_longer(cpus, expected):
    assert outcome(judged(CUT, stalled(cpus=cpus))) == expected


@pytest.mark.parametrize(("down", "valid"), [([], False), (["n3"], "unknown")])
def test_a_stall_needs_all_its_nodes_running(down, valid):
    assert judged(stalled(NODES, down=down)).valid == valid


@pytest.mark.parametrize(
    ("events", "terms", "words"),
    [
        ([], {}, "only probes"),
        ([], {"declared": False}, "repeat the run"),
        (line("stood-still", 9, for_s=2), {}, "stood still"),
    ],
)
def test_an_open_stall_says_what_was_missing(events, terms, words):
    assert words in judged(writes(NODES, 0, 20, "fail"), events, **terms).axes["liveness"].because[0]


def test_notes_have_their_limit_and_the_longest_comes_first():
    load = writes(NODES, 0, 5) + writes(NODES, 8, 15) + writes(NODES, 19, 30)
    notes = judged(load, probes(NODES, 6, 7), probes(NODES, 16, 17)).figures["stalls"]
    assert [(note["seconds"], note["limit_s"]) for note in notes] == [(4.5, 6.0), (3.5, 6.0)]


def test_the_summary_names_the_fault_under_which_nothing_was_answered():
    progress = judged(SLOW, gap(6, 18), writes(NODES, 6, 17, "info")).figures
    (note,) = warnings(Verdict("run", {}, figures={"progress": progress}), {})
    assert "during slow-disk:followers; capsize demands no service" in note


def test_a_system_can_switch_the_check_off():
    assert outcome(judged(CUT, stalled(), election_s=0)) == "valid"


@pytest.mark.parametrize(
    ("failing", "service"),
    [
        (writes(["n1"], 0, 20, "fail"), writes(["n1"], 20, 30)),
        (SERVING + read_probes(NODES), reads(NODES, 20, 30)),
        (SERVING + N3, writes(["n3"], 20, 30)),
    ],
    ids=["writes", "reads", "node"],
)
def test_a_long_gap_within_the_limit_must_have_ended_with_service(failing, service):
    assert outcome(judged(failing, declared=False)) == "unknown"
    assert outcome(judged(failing, service, declared=False)) == "note"


@pytest.mark.parametrize("of_reads", [False, True])
@pytest.mark.parametrize(("served_s", "valid"), [(None, False), (19, "unknown"), (24, "unknown")])
def test_two_gaps_add_up_only_if_the_first_was_long_and_nothing_was_served_between(of_reads, served_s, valid):
    failing = read_probes(["n3"], 2, 45) if of_reads else probes(["n3"], 2, 45)
    served = [] if served_s is None else (reads if of_reads else writes)(["n3"], served_s, served_s + 1)
    beside = writes(["n2"], 0, 48) + reads(["n2"], 0, 48) + fault("lose-replies", ["n3"], 23.9, 26) + vitals(30)
    assert (
        judged(beside, failing, served, until_s=53, declared=False, recovery_s=22.0 if served_s == 19 else 30.0).valid
        == valid
    )


def test_a_stall_has_the_facts_of_its_own_time_and_nodes():
    earlier = probes(MAJORITY, 1, 2, error="early") + probes(MAJORITY, 25, 26, error="late")
    (anomaly,) = judged(CUT, stalled(), earlier, probes(["n1"], 7, 9, error="cut off")).anomalies
    stall = anomaly.details["stall"]
    assert (stall["others"], stall["limit_s"], stall["seconds"], stall["goal"]) == (["n1"], 6.0, 14.5, None)
    assert stall["errors"] == {"outcome unknown": 56, "no leader is known": 26}
    assert "key" not in stall


@pytest.mark.parametrize(("slow", "expected"), [({}, None), ({"slow_s": 3.5}, 3.5)])
def test_a_late_answer_to_a_probe_is_service_and_a_figure(slow, expected):
    verdict = judged(gap(5, 12), probes(NODES, 6, 9), probes(["n1"], 9, 10, outcome="ok", **slow))
    assert (verdict.valid, verdict.figures.get("slowest_probe_s")) == (True, expected)
