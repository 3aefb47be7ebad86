"""What a run must have shown before it may be called valid."""

from typing import Any

import pytest
from mentions import mentions, mentions_only

from capsize.checker.cluster.health import Health, lack_of_evidence, longest_gap_s
from capsize.checker.models import MODELS
from capsize.history.cluster.unused_disks import unused_detail
from capsize.history.columns import History
from capsize.history.verdict import Axis, Verdict, merge
from capsize.report.text import render

S = 1_000_000_000
Event = dict[str, Any]


def phase(name: str, at_s: float, **more: Any) -> Event:
    return nemesis("phase", at_s, {"phase": name, **more})


def nemesis(f: str, at_s: float, value: Event) -> Event:
    return {"time_ns": int(at_s * S), "process": "nemesis", "type": "info", "f": f, "value": value}


def fault(kind: str, phase: str, at_s: float, **more: Any) -> Event:
    return nemesis(kind, at_s, {"id": 1, "kind": kind, "phase": phase, "targets": ["n1"], "fault": {}} | more)


def op(process: int, f: str, at_s: float, outcome: str, *, key: int = 1, value: Any = None, result: Any = None,
       node: str = "n1", final: bool = False) -> list[Event]:  # fmt: skip
    head: Event = {"process": process, "f": f, "key": key, "value": value, "node": node}
    start = head | {"type": "invoke", "time_ns": int(at_s * S)} | ({"final": True} if final else {})
    return [start, head | {"type": outcome, "time_ns": int(at_s * S) + 1000, "result": result}]


LOAD = [phase("load", 0), *op(1, "write", 1, "ok", value=5), *op(1, "read", 2, "ok", result=5)]
LANDED = [
    fault("kill-leader", "intend", 3),
    fault("kill-leader", "inject", 3),
    fault("kill-leader", "probe", 3.1, landed=True),
    fault("kill-leader", "heal", 4),
    fault("kill-leader", "heal-probe", 4.1, landed=True),
]
FINAL = [
    phase("recover", 5),
    phase("final", 6),
    *op(1, "read", 6, "ok", result=5, final=True),
    *op(2, "read", 6.1, "ok", result=5, node="n2", final=True),
]
DONE = [phase("done", 7)]


def judged(*parts: list[Event], kinds: tuple[str, ...] = ("kill-leader",)) -> Verdict:
    events = [event for part in parts for event in part]
    return Health(kinds, ["n1", "n2"]).check(History.from_events(events))


def test_a_final_read_on_no_key_is_one_of_everything() -> None:
    whole = [op(node, "replay", 6, "ok", key=None, result=[5], node=f"n{node}", final=True) for node in (1, 2)]  # type: ignore
    load = [*LOAD, *op(1, "write", 2.5, "ok", key=2, value=6)]
    assert judged(load, LANDED, FINAL[:2], *whole, DONE).valid is True
    verdict = judged(load, LANDED, FINAL[:2], whole[0], DONE)
    (reason,) = verdict.axes[Axis.COVERAGE].because
    assert mentions_only(reason, "3 of 3", "not read", "n2")


def test_a_run_that_did_everything_is_valid() -> None:
    verdict = judged(LOAD, LANDED, FINAL, DONE)
    assert verdict.valid is True
    assert verdict.figures["faults"] == {"kill-leader": {"intended": 1, "landed": 1, "skipped": 0, "failed": 0}}
    assert verdict.figures["final_reads"] == {"asked": 2, "answered": 2, "refused": 0}
    assert verdict.figures["recovery_s"] == pytest.approx(1.1, abs=0.01)


def coverage(*parts: list[Event], **settings: Any) -> str:
    verdict = judged(*parts, **settings)
    assert verdict.valid is not True
    finding = verdict.axes[Axis.COVERAGE]
    assert finding.valid == "unknown"
    return " · ".join(finding.because)


def test_a_chosen_fault_that_was_never_tried_is_missing() -> None:
    assert "partition never landed: it was never tried" in coverage(
        LOAD, LANDED, FINAL, DONE, kinds=("kill-leader", "partition")
    )
    figures = judged(LOAD, LANDED, FINAL, DONE, kinds=("kill-leader", "partition")).figures
    assert figures["seldom_landed"] == ["partition"]


def test_a_fault_whose_probe_saw_nothing_is_missing() -> None:
    missed = [
        event if event["value"]["phase"] != "probe" else fault("kill-leader", "probe", 3.1, landed=False)
        for event in LANDED
    ]
    assert "kill-leader never landed: its probe saw nothing" in coverage(LOAD, missed, FINAL, DONE)


def test_what_the_probe_saw_of_a_fault_that_did_not_land_is_told() -> None:
    seen = {"n1": {"alive": True, "pid": 100, "state": None}}
    missed = [
        event if event["value"]["phase"] != "probe" else fault("kill-leader", "probe", 3.1, landed=False, detail=seen)
        for event in LANDED
    ]
    output = coverage(LOAD, missed, FINAL, DONE)
    assert "kill-leader never landed: n1 still runs (pid 100)" in output


def test_why_faults_were_skipped_is_kept_also_where_others_of_their_kind_landed() -> None:
    skipped = [
        fault("kill-leader", "skip", 4 + number, detail={"reason": "no node is 'leader' now"}, id=2 + number)
        for number in range(2)
    ]
    figures = judged(LOAD, LANDED, skipped, FINAL, DONE).figures
    assert figures["faults"]["kill-leader"]["skipped"] == 2
    assert figures["skipped_because"] == {"kill-leader": ["no node is 'leader' now"]}


def test_a_fault_that_nobody_probed_is_not_said_to_have_been_probed() -> None:
    output = coverage(LOAD, LANDED[:2])
    assert mentions(output, "kill-leader", "never landed", "ended before", "probed")


def test_a_skipped_fault_is_not_a_fault_that_landed() -> None:
    skipped = [fault("kill-leader", "skip", 3, detail={"reason": "no node is 'leader' now"})]
    assert "kill-leader never landed: no node is 'leader' now" in coverage(LOAD, skipped, FINAL, DONE)


def test_a_fault_that_lay_in_wait_and_was_skipped_counts_as_skipped_only() -> None:
    armed = [
        fault("crash-after-append", "intend", 3, detail={"armed": "after_append"}),
        fault("crash-after-append", "skip", 4, detail={"reason": "n1 did not reach after_append in time"}),
    ]
    verdict = judged(LOAD, armed, FINAL, DONE, kinds=("crash-after-append",))
    counts = verdict.figures["faults"]["crash-after-append"]
    assert counts == {"intended": 0, "landed": 0, "skipped": 1, "failed": 0}
    assert verdict.axes[Axis.COVERAGE].valid == "unknown"


def test_operations_must_succeed_and_reads_must_see_writes() -> None:
    nothing = [phase("load", 0), *[event for n in range(30) for event in op(1, "write", n / 10, "fail", value=n)]]
    output = coverage(nothing, LANDED, [phase("recover", 5), phase("final", 6)], DONE)
    assert "no operation succeeded" in output
    assert "none of 30 write operations succeeded" in output
    nothing = [event | {"error": "503 no\nleader\n"} if event["type"] == "fail" else event for event in nothing]
    output = coverage(nothing, LANDED, [phase("recover", 5), phase("final", 6)], DONE)
    assert "none of 30 write operations succeeded: 503 no leader" in output
    failed = [event for event in nothing if event["type"] == "fail"]
    for number, event in enumerate(failed):
        event["error"] = "not the leader" if number % 5 else "no such key"
    output = coverage(nothing, LANDED, [phase("recover", 5), phase("final", 6)], DONE)
    assert "none of 30 write operations succeeded: not the leader; otherwise: no such key" in output
    blind = [phase("load", 0), *op(1, "write", 1, "ok", value=5), *op(1, "read", 2, "ok")]
    final = [phase("recover", 5), phase("final", 6), *op(1, "read", 6, "ok", final=True),
             *op(2, "read", 6, "ok", node="n2", final=True)]  # fmt: skip
    assert "no read saw a written value" in coverage(blind, LANDED, final, DONE)


def one_after_the_other(*asked: tuple[str, Any, str, Any]) -> History:
    events = [op(n, f, n, outcome, value=value, result=result) for n, (f, value, outcome, result) in enumerate(asked)]
    return History.from_events([event for pair in events for event in pair])


@pytest.mark.parametrize(
    ("model", "asked", "lack"),
    [
        ("set", [("add", 1, "info", None), ("read", None, "ok", [])], "no read saw a written value"),
        ("set", [("add", 1, "ok", None), ("add", 2, "ok", True)], "no read saw a written value"),
        ("set", [("add", 1, "fail", None)], "no operation succeeded"),
        ("set", [("add", 1, "info", None), ("read", None, "ok", [1])], ""),
        ("counter", [("add", 1, "info", None), ("read", None, "ok", 0)], "no read saw a written value"),
        ("counter", [("incr", 1, "ok", 1)], "no read saw a written value"),
        ("counter", [("incr", 1, "info", None), ("incr", 1, "ok", 2)], ""),
        ("queue", [("enqueue", 1, "fail", None), ("dequeue", None, "ok", None)], "no read saw a written value"),
        ("cas-register", [("write", 1, "ok", None), ("cas", [2, 3], "ok", False)], "no read saw a written value"),
        ("cas-register", [("write", 1, "ok", None), ("cas", [1, 3], "ok", True)], ""),
        ("mutex", [("acquire", None, "ok", None)], "no read saw a written value"),
        ("mutex", [("acquire", None, "ok", None), ("release", None, "ok", None)], ""),
        ("register", [], "no operation was recorded"),
    ],
)
def test_evidence_is_an_answer_that_an_untouched_object_would_not_give(
    model: str, asked: list[tuple[str, Any, str, Any]], lack: str
) -> None:
    assert lack_of_evidence(one_after_the_other(*asked), MODELS[model]()) == lack


def test_every_key_must_be_read_on_every_node_in_the_end() -> None:
    partly = [*FINAL[:-2], *op(2, "read", 6.1, "fail", node="n2", final=True)]
    assert mentions(coverage(LOAD, LANDED, partly, DONE), "1 of 1", "not read", "n2")
    assert "there were no final reads" in coverage(LOAD, LANDED, [phase("recover", 5)], DONE)


def test_an_object_that_no_query_fits_needs_no_final_read() -> None:
    load = [*LOAD, *op(1, "write", 2.5, "ok", key=2, value=5)]
    assert "1 of 2 keys were not read" in coverage(load, LANDED, FINAL, DONE)
    named = [FINAL[0], phase("final", 6, without_query=[2]), *FINAL[2:]]
    assert judged(load, LANDED, named, DONE).axes[Axis.COVERAGE].valid is True


def test_a_final_read_of_a_scenarios_object_neither_is_owed_nor_makes_up_for_another() -> None:
    scripted = [nemesis("scripts", 2.4, {"first_key": 9, "names": ["objects"]}), *op(1, "write", 2.5, "ok", key=9)]
    extra = op(2, "read", 6.2, "ok", key=9, node="n2", final=True)
    assert judged(LOAD, scripted, LANDED, FINAL, extra, DONE).valid is True
    assert "1 of 1 keys were not read on n2" in coverage(LOAD, scripted, LANDED, FINAL[:-2], extra, DONE)


def test_a_key_that_is_first_used_after_the_final_reads_needs_none() -> None:
    assert judged(LOAD, LANDED, FINAL, op(1, "write", 6.5, "ok", key=2, value=5), DONE).valid is True


def test_an_interrupted_run_says_so() -> None:
    assert "interrupted (SIGINT)" in coverage(LOAD, LANDED, [phase("interrupted", 5, by="SIGINT")], DONE)


def test_final_reads_that_an_interrupt_cut_short_accuse_nobody() -> None:
    cut = [phase("recover", 5), phase("final", 6), phase("interrupted", 6.1, by="SIGINT")]
    finding = judged(LOAD, LANDED, cut, DONE).axes[Axis.LIVENESS]
    assert finding.valid == "unknown"
    (reason,) = finding.because
    assert mentions(reason, "interrupted", "final read")


def test_an_ordinary_read_after_recovery_is_no_final_read() -> None:
    plain = [
        phase("recover", 5),
        phase("final", 6),
        *op(1, "read", 6, "ok", result=5),
        *op(2, "read", 6, "ok", node="n2"),
    ]
    assert "were not read on n1" in coverage(LOAD, LANDED, plain, DONE)


def test_a_system_that_never_answers_again_is_invalid_not_unknown() -> None:
    dead = [phase("recover", 5), phase("not-recovered", 35, within_s=30), phase("final", 35),
            *op(1, "read", 36, "fail", final=True), *op(2, "read", 36, "fail", node="n2", final=True)]  # fmt: skip
    verdict = judged(LOAD, LANDED, dead, DONE)
    assert verdict.valid is False
    assert "within 30 s" in verdict.axes[Axis.LIVENESS].because[0]


def test_a_removal_that_leaves_nobody_who_leads_is_the_failure_of_the_system() -> None:
    removed = [fault("remove-member", word, 3, id=2) for word in ("intend", "inject", "probe", "heal")]
    removed.append(fault("remove-member", "heal-probe", 4, id=2, landed=False))
    dead = [phase("recover", 5), phase("not-recovered", 35, within_s=30), phase("final", 35),
            *op(1, "read", 36, "fail", final=True)]  # fmt: skip
    verdict = judged(LOAD, LANDED, removed, dead, DONE)
    assert verdict.valid is False
    assert "remove-member on n1 was not undone: no leader" in " ".join(verdict.axes[Axis.COVERAGE].because)
    output = [fault("remove-member", "error", 4, id=2, detail={"error": "not healed"})]
    assert judged(LOAD, LANDED, removed, output, dead, DONE).valid == "unknown"


def test_one_fault_in_many_that_did_not_land_is_a_note() -> None:
    missed = [fault("kill-leader", word, 4.5, id=2, landed=False) for word in ("intend", "probe")]
    verdict = judged(LOAD, LANDED, missed, FINAL, DONE)
    assert verdict.valid is True
    assert verdict.figures["missed_because"] == {"kill-leader": ["on n1"]}
    text = render(merge("run", [verdict]), workload="register", seed=1, report=None, repeat="again")
    assert "note    kill-leader: 1 of 2 did not land, on n1" in text


def test_a_fault_that_failed_half_way_is_a_harness_finding() -> None:
    error = [
        fault("kill-leader", "error", 3.2, detail={"error": "the fault failed half-way", "n1": "the host is gone"})
    ]
    verdict = judged(LOAD, LANDED, error, FINAL, DONE)
    assert verdict.valid == "unknown"
    assert verdict.axes[Axis.HARNESS].valid is False
    assert "n1: the host is gone" in verdict.axes[Axis.HARNESS].because[0]


def test_a_recording_that_ends_before_the_run_is_unknown() -> None:
    verdict = judged(LOAD, LANDED, FINAL)
    assert verdict.axes[Axis.HARNESS].valid == "unknown"
    assert verdict.valid == "unknown"


def test_an_empty_history_proves_nothing() -> None:
    assert "no operation was recorded" in coverage([])


def test_health_says_nothing_about_safety() -> None:
    assert Axis.SAFETY not in judged(LOAD, LANDED, FINAL, DONE).axes


def test_the_rate_of_asking_is_that_of_the_load_alone() -> None:
    asked = [event for number in range(20) for event in op(1, "write", 0.2 * number, "ok", value=number)]
    events = [phase("load", 0), *asked, *FINAL, *DONE]
    figures = Health((), ["n1", "n2"], rate=100.0).check(History.from_events(events)).figures
    assert figures["rate"] == {"wanted": 100.0, "asked": 5.3}  # 20 in 3.8 s; then others were waited for
    assert judged(asked).figures["rate"] == {"wanted": None, "asked": None}


def test_the_longest_silence_of_the_load_is_measured_between_its_ends() -> None:
    history = History.from_events([*LOAD, *op(1, "read", 4.5, "ok", result=5), *FINAL, *DONE])
    assert longest_gap_s(history) == pytest.approx(2.5, abs=0.01)


def test_what_a_node_refuses_is_compared_with_the_very_same_key() -> None:
    """1 and true are two keys: an answer to one is none to the other."""
    refused = op(4, "read", 6.3, "fail", key=True, node="n2", final=True)
    refused[1]["meta"] = {"refused": True}
    load = [*LOAD, *op(1, "write", 2.5, "ok", key=True, value=6)]
    lone = [*FINAL, *refused]
    assert "1 of 2 keys were not read on n2" in coverage(load, LANDED, lone, DONE)
    both = [*FINAL, *op(3, "read", 6.2, "ok", key=True, result=6, final=True), *refused]
    assert judged(load, LANDED, both, DONE).valid is True


def test_one_refusal_is_enough_where_only_the_leader_served() -> None:
    load = [*LOAD, *op(1, "write", 2.5, "ok", key=2, value=6)]
    refused = op(4, "read", 6.3, "fail", node="n2", final=True)
    refused[1]["meta"] = {"refused": True}
    reads = [*op(3, "read", 6.1, "ok", result=5, final=True), *op(3, "read", 6.2, "ok", key=2, result=6, final=True)]

    def ending(*, one_refusal: bool) -> list[Event]:
        return [phase("recover", 5), phase("final", 6, one_refusal=one_refusal), *reads, *refused]

    assert judged(load, LANDED, ending(one_refusal=True), DONE).valid is True
    assert "1 of 2 keys were not read on n2" in coverage(load, LANDED, ending(one_refusal=False), DONE)


def many(count: int, outcome: str, at_s: float = 4.2, f: str = "write") -> list[Event]:
    return [event for number in range(count) for event in op(1, f, at_s + number / 1000, outcome, value=5)]


def valid(*parts: list[Event], axis: Axis = Axis.COVERAGE) -> object:
    events = sorted((event for part in parts for event in part), key=lambda event: event["time_ns"])
    return judged(events, kinds=()).axes[axis].valid


def kill_at(at_s: float) -> list[Event]:
    return [fault("kill", "intend", 1.6), fault("kill", "inject", at_s), fault("kill", "probe", 3.1, landed=True)]


EARLY_LOAD = [phase("load", 0), *op(1, "write", 1, "ok", value=5), *op(1, "read", 1.5, "ok", result=5)]
SLOW_KILL = kill_at(2)
COVERAGE = {
    "nothing served since the fault": (SLOW_KILL + many(1, "fail"), "unknown"),
    "the fault came at the end": (kill_at(2.001) + many(1, "fail"), True),
    "nothing asked": (SLOW_KILL, True),
    "no fault": (many(1, "fail"), True),
    "skipped fault": ([fault("kill", "skip", 3), *many(1, "fail")], True),
    "missed fault": ([fault("kill", "probe", 3, landed=False)], "unknown"),
    "by hand": ([phase("by-hand", 0), *SLOW_KILL, *many(1, "fail")], True),
    "served while the fault began": (SLOW_KILL + many(9, "ok", 1.8) + many(1, "fail"), "unknown"),
    "served when it had landed": (SLOW_KILL + many(1, "ok", 2) + many(1, "fail"), True),
    "served after the load": (SLOW_KILL + many(1, "fail") + many(1, "ok", 5), "unknown"),
    "one in a hundred": (SLOW_KILL + many(1, "ok", 3.5) + many(99, "fail"), True),
    "a stray answer": (SLOW_KILL + many(1, "ok", 3.5) + many(100, "fail"), "unknown"),
    "five answers": (SLOW_KILL + many(5, "ok", 3.5) + many(600, "fail"), True),
    "a kind failed 19 times": (many(19, "fail", f="delete"), True),
    "a kind failed 20 times": (many(20, "fail", f="delete"), "unknown"),
    "stopped at an anomaly": ([phase("stopped", 4)], "unknown"),
    "not undone": ([*SLOW_KILL, fault("kill", "heal-probe", 4, landed=False)], "unknown"),
    "not undone by capsize's own error": (
        [*SLOW_KILL, fault("kill", "heal-probe", 4, landed=False), fault("kill", "error", 4)],
        True,
    ),
    "an ordinary read among the final ones": (op(3, "read", 6.05, "fail"), True),
    "a transaction has no key to read": (op(3, "txn", 4, "ok", key=None, value=[]), True),  # type: ignore
}


@pytest.mark.parametrize("case", COVERAGE)
def test_one_fact_decides_about_coverage(case: str) -> None:
    events, expected = COVERAGE[case]
    assert valid(EARLY_LOAD, events, FINAL, DONE) == expected


@pytest.mark.parametrize(("until_s", "expected"), [(None, "unknown"), (12.9, "unknown"), (13, False)])
def test_final_reads_must_have_failed_until_the_limit_after_the_heal(until_s: float | None, expected: object) -> None:
    call, failure = op(1, "read", 6, "fail", final=True)
    read = (
        []
        if until_s is None
        else [nemesis("liveness", 0, {"declared": True}), call, failure | {"time_ns": int(until_s * S)}]
    )
    assert valid(LOAD, FINAL[:2], read, [phase("done", 20)], axis=Axis.LIVENESS) == expected


@pytest.mark.parametrize(
    ("end", "at_s", "expected"), [(FINAL, 6.05, True), (FINAL[:4], 6.05, "unknown"), (FINAL[:4], 3, True)]
)
def test_trouble_matters_only_while_final_reads_are_missed(end: list[Event], at_s: float, expected: object) -> None:
    assert valid(LOAD, [nemesis("stood-still", at_s, {"for_s": 1})], end, DONE, axis=Axis.HARNESS) == expected


@pytest.mark.parametrize(
    ("error", "expected"), [("400 empty (not in REPLIES of c.go)", "unknown"), ("400 empty", False)]
)
def test_an_unknown_reply_to_a_final_read_may_have_been_an_answer(error: str, expected: object) -> None:
    call, failure = op(1, "read", 6, "fail", final=True)
    assert valid(LOAD, FINAL[:2], [call, failure | {"error": error}], DONE, axis=Axis.LIVENESS) == expected


@pytest.mark.parametrize(("second", "expected"), [({"broke": True}, "unknown"), ({}, True)])
def test_the_client_is_to_blame_only_if_it_broke_in_every_final_read(second: Event, expected: object) -> None:
    reads = op(1, "read", 6, "fail", final=True) + op(2, "read", 6.1, "fail", final=True)
    reads[1]["meta"], reads[3]["meta"] = {"broke": True}, second
    assert valid(LOAD, FINAL[:2], reads, DONE, axis=Axis.HARNESS) == expected


@pytest.mark.parametrize(
    ("healed", "error_s", "alive", "expected"),
    [(False, 4, False, True), (True, 4, False, False), (False, 3.9, False, False), (False, 4, True, False)],
)
def test_a_heal_that_finds_a_crashed_server_is_no_error_of_capsize(
    healed: bool, error_s: float, alive: bool, expected: bool
) -> None:
    events = [
        fault("partition", "intend", 3, does=[]),
        nemesis("crash", 3, {"node": "n1", "code": 1, "last_words": "panic"}),
        fault("partition", "heal-probe", 4, landed=healed),
        fault("partition", "error", error_s, detail={"processes": {"n1": {"alive": alive}}}),
    ]
    assert valid(LOAD, events, FINAL, DONE, axis=Axis.HARNESS) is expected


def test_a_fault_that_broke_names_its_nodes_and_its_error_once() -> None:
    verdict = judged(LOAD, [fault("kill-leader", "error", 3, detail={"error": "no host"})], FINAL, DONE)
    assert verdict.axes[Axis.HARNESS].because == ("fault kill-leader on n1: no host",)
    assert "no host" in verdict.axes[Axis.COVERAGE].because[0]
    assert (verdict.figures["faults"]["kill-leader"]["intended"], verdict.figures["missed_because"]) == (0, {})


def test_the_figures_of_a_load_count_from_its_start_to_its_end() -> None:
    load = [phase("load", 1), nemesis("leader", 1, {"leader": "n1"}), *many(1, "ok", 1.5), *many(1, "ok", 2)]
    figures = judged(load, FINAL[:1], many(1, "ok", 5)).figures
    assert (figures["longest_gap_s"], figures["rate"]["asked"], figures["leaders"]) == (3.0, 2.0, 1)
    assert judged(load).figures["longest_gap_s"] == 0.5
    assert judged(load, [phase("by-hand", 3)], FINAL).figures["rate"]["asked"] is None


def polls(*leaders: tuple[float, str | None]) -> list[Event]:
    status = nemesis("status", 0, {"node": "n1", "role": "follower"})
    return [status, *(nemesis("leader", at_s, {"leader": leader}) for at_s, leader in leaders)]


@pytest.mark.parametrize(
    ("lines", "is_leaderless"),
    [
        ([], False),
        (polls((0, "n2")), False),
        (polls((0, "n2"), (1.2, None)), True),
        (polls((0, "n2"), (2, None)), False),
    ],
)
def test_writes_that_never_succeeded_may_have_lacked_a_leader(lines, is_leaderless):
    writes = [event for number in range(30) for event in op(number, "write", 1 + number / 20, "fail", value=5)]
    verdict = judged(lines, [phase("load", 0)], writes, FINAL, DONE)
    assert verdict.figures.get("failed_without_leader") == (["write"] if is_leaderless else None)
    assert any("no leader" in reason for reason in verdict.axes[Axis.COVERAGE].because) is is_leaderless


@pytest.mark.parametrize(
    ("lines", "error", "said", "unsaid"),
    [
        ([], "timed out", "--timeout", "process"),
        ([], "connection refused", "--recovery-timeout", "--timeout"),
        ([nemesis("crash", 5.5, {"node": "n2", "code": 1, "last_words": "removed"})], "timed out", "removed", "raise"),
        (polls((0, "n2"), (5, None)), "timed out", "no leader", "raise"),
    ],
)
def test_a_missing_final_read_gets_only_advice_that_the_history_supports(lines, error, said, unsaid):
    call, answer = op(2, "read", 6.1, "fail", node="n2", final=True)
    verdict = judged(LOAD, LANDED, lines, FINAL[:4], [call, answer | {"error": error}], DONE)
    (reason,) = verdict.axes[Axis.COVERAGE].because
    assert said in reason
    assert unsaid not in reason


def on_unused_disks(kind: str, **more: Any) -> list[Event]:
    detail, more["fault"] = unused_detail(["n1"], is_cluster=True), {"fault": kind}
    return [
        fault(kind, "intend", 4.2, id=2, **more),
        fault(kind, "probe", 4.3, id=2, landed=False, detail=detail, **more),
    ]


@pytest.mark.parametrize(
    ("lines", "settings", "expected"),
    [
        ([*LANDED, *on_unused_disks("power-loss", within=7)], {}, "unknown"),
        ([*LANDED, *on_unused_disks("pause-disk", within=7)], {"is_durable": True}, "unknown"),
        ([*LANDED, *on_unused_disks("pause-disk")], {}, True),
        (on_unused_disks("pause-disk"), {}, "unknown"),
    ],
)
def test_only_a_server_that_promises_nothing_may_leave_its_disks_unused(lines, settings, expected):
    history = History.from_events([*LOAD, *lines, *FINAL, *DONE])
    finding = Health([], ["n1", "n2"], **settings).check(history).axes[Axis.COVERAGE]
    assert finding.valid == expected
    assert ("{data}" in "".join(finding.because)) is (expected == "unknown")
