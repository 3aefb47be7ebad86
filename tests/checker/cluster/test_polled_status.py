"""What polls prove of terms, leaders and commit indexes, and what they do not."""

from typing import Any

import pytest
from mentions import mentions_only

from capsize.checker.cluster.polled_status import check_polls
from capsize.history.columns import History
from capsize.history.verdict import Axis, Verdict
from capsize.nemesis.faults import FAULTS

S = 10**9


def judged(*lines: dict[str, Any]) -> Verdict:
    """Judge lines that are a second apart; a node is asked half a second before what it said is written down."""
    events: list[dict[str, Any]] = []
    asked: dict[str, int] = {}
    for number, line in enumerate(lines):
        event = {"index": number, "time_ns": number * S, "process": "nemesis", "type": "info", **line}
        if line["f"] == "status":
            node, call_ns = line["value"]["node"], number * S - S // 2
            times = {"call_ns": call_ns, "return_ns": call_ns + 1, "last_call_ns": asked.get(node, 0)}
            event["value"] = times | line["value"]
            asked[node] = event["value"]["call_ns"]
        events.append(event)
    return check_polls(History.from_events(events))


def write(node: str) -> list[dict[str, Any]]:
    """A write on a node that is done within a second."""
    head = {"f": "write", "key": 1, "value": 5, "node": node, "process": int(node[1:])}
    return [head | {"type": "invoke"}, head | {"type": "ok", "result": None}]


def says(node: str, role: str, term: int, seen: int = 1, **more: Any) -> dict[str, Any]:
    return {"f": "status", "value": {"node": node, "role": role, "term": term, "seen": seen, **more}}


def leads(node: str, term: int) -> list[dict[str, Any]]:
    first, confirmed = (says(node, "leader", term, seen) for seen in (1, 2))
    return [first, *write(node), confirmed]


def fault(word: str, *targets: str) -> list[dict[str, Any]]:
    """A fault as the nemesis records it, with what faults of this word do to a node."""
    does = FAULTS[word].does
    assert does is not None
    return [
        {
            "f": word,
            "value": {"id": 1, "phase": phase, "targets": list(targets), "does": sorted(does)}
            | ({"landed": True} if landed else {}),
        }
        for phase, landed in (("intend", False), ("inject", False), ("probe", True), ("heal-probe", False))
    ]


def names(verdict: Verdict) -> list[str]:
    assert verdict.valid is (not verdict.anomalies)
    return [anomaly.name for anomaly in verdict.anomalies]


def test_leaders_of_ascending_terms_are_as_it_should_be() -> None:
    verdict = judged(*leads("n1", 1), says("n2", "follower", 1), *leads("n2", 3), says("n1", "follower", 3))
    assert names(verdict) == []
    assert verdict.figures["terms_led"] == 2


def test_without_polls_there_is_nothing_to_say() -> None:
    verdict = judged({"f": "leader", "value": {"leader": "n1", "term": 1}})
    assert dict(verdict.axes) == {}
    assert verdict.figures == {"polls": 0}


def twice(node: str, role: str, term: int) -> list[dict[str, Any]]:
    return [says(node, role, term, seen) for seen in (1, 2)]


def falls(node: str, index: int, before: int, **more: Any) -> list[dict[str, Any]]:
    """The node reports a lower applied index, takes a write, and reports that index again."""
    first = says(node, "follower", 2, applied_index=index, before={"applied_index": before}, **more)
    return [first, *write(node), says(node, "follower", 2, 2, applied_index=index)]


RESTARTED_LEADER = [*leads("n1", 5), *fault("kill", "n1")]
LOADED = twice("n1", "follower", 5)


def test_a_node_that_led_in_a_term_must_not_forget_it() -> None:
    verdict = judged(*RESTARTED_LEADER, *twice("n1", "follower", 0), *twice("n1", "candidate", 1))
    assert names(verdict) == ["term-forgotten"]
    (anomaly,) = verdict.anomalies
    assert mentions_only(anomaly.because[0], "n1", "2.500 s", "leads", "term 5", "n1", "9.500 s", "election", "term 1")
    assert "kill of n1" in anomaly.because[-1]
    assert [event["st"]["term"] for event in anomaly.events] == [5, 1, 1]


@pytest.mark.parametrize(
    ("after", "valid"),
    [
        pytest.param([says("n1", "follower", 0), *LOADED], True, id="term 0 once"),
        pytest.param([*twice("n1", "candidate", 0), *write("n1"), *LOADED], True, id="term 0 for a while"),
        pytest.param(twice("n1", "follower", 0), "unknown", id="term 0 to the end"),
        pytest.param([*twice("n1", "follower", 0), *fault("wipe-rejoin", "n1")], True, id="term 0 until a wipe"),
        pytest.param([says("n1", "candidate", 2), *LOADED], "unknown", id="a lower term once"),
        pytest.param([*twice("n1", "follower", 2), *LOADED], "unknown", id="idle in a lower term"),
        pytest.param([says("n1", "candidate", 1), says("n1", "candidate", 2), *LOADED], False, id="two elections"),
        pytest.param([says("n1", "follower", 2), *write("n1"), says("n1", "follower", 2, 2)], False, id="it serves"),
        pytest.param([*twice("n1", "follower", 2), *twice("n2", "leader", 2), *LOADED], False, id="it has a leader"),
    ],
)
def test_a_lower_term_is_a_hint_until_the_node_acts_in_it(after: list[dict[str, Any]], valid: object) -> None:
    assert judged(*RESTARTED_LEADER, *after).valid == valid


def index(value: int, before: int | None = None) -> dict[str, Any]:
    return says("n1", "follower", 2, applied_index=value, **({"before": {"applied_index": before}} if before else {}))


@pytest.mark.parametrize(
    ("after", "valid"),
    [
        pytest.param([index(0, 9), *write("n1"), index(0), index(12)], True, id="0 while it loads a snapshot"),
        pytest.param([index(0, 9), index(0)], "unknown", id="0 to the end"),
        pytest.param([index(7, 9), *write("n1"), index(12)], "unknown", id="lower once"),
        pytest.param([index(7, 9), index(7)], "unknown", id="lower twice, but idle"),
        pytest.param([index(7, 9), *write("n1"), *fault("kill", "n1"), index(3, 8)], "unknown", id="then a restart"),
        pytest.param([index(7, 9), *write("n1"), index(8)], False, id="it serves and stays lower"),
        pytest.param([index(0, 9), index(2), *write("n1"), index(3)], False, id="it starts again from 0"),
        pytest.param([index(7, 9), *write("n1"), index(20), index(25, 30)], False, id="it serves and falls again"),
    ],
)
def test_a_lower_index_is_a_hint_until_the_node_serves_and_repeats_it(
    after: list[dict[str, Any]], valid: object
) -> None:
    assert judged(index(9), *after).valid == valid


def test_a_term_that_a_node_was_merely_in_may_be_lost_with_it() -> None:
    verdict = judged(says("n1", "candidate", 3), *fault("power-loss", "n1"), says("n1", "follower", 2))
    assert names(verdict) == []
    assert verdict.figures["terms_lower_after_restart"] == 1


@pytest.mark.parametrize("word", ["wipe-rejoin", "remove-member", "shrink", "truncate", "bit-flip"])
def test_a_node_that_was_wiped_begins_anew(word: str) -> None:
    assert names(judged(*leads("n1", 3), *fault(word, "n1"), *twice("n1", "candidate", 1))) == []


def test_two_leaders_of_one_term_are_told() -> None:
    assert names(judged(*leads("n1", 2), *leads("n2", 2))) == ["two-leaders-in-a-term"]


def test_a_vote_that_was_destroyed_on_a_disk_may_be_given_twice() -> None:
    assert names(judged(*leads("n1", 2), *fault("truncate", "n3"), *leads("n2", 2))) == []
    assert names(judged(*leads("n1", 2), *fault("torn-tail", "n3"), *leads("n2", 2))) == ["two-leaders-in-a-term"]


def test_a_term_that_lags_behind_proves_nothing() -> None:
    # etcd names the term of the last entry it applied: a new leader that cannot commit yet still names the old one.
    lagging = [says("n2", "leader", 2, seen, term_lags=True) for seen in (1, 2)]
    before = [says("n1", "leader", 2, seen, term_lags=True) for seen in (1, 2)]
    assert names(judged(*before, *lagging, *fault("kill", "n1"), says("n1", "follower", 1, term_lags=True))) == []


def test_role_and_term_from_two_moments_prove_nothing() -> None:
    # n1 steps down in term 3, where n2 leads: one answer mixes its old role with the new term.
    assert names(judged(*leads("n1", 2), says("n1", "leader", 3), says("n1", "follower", 3), *leads("n2", 3))) == []


def test_a_leader_elected_in_a_term_of_the_past_is_told_and_a_deposed_one_is_not() -> None:
    late = [says("n3", "follower", 1), says("n3", "follower", 1, 2)]
    assert names(judged(*leads("n1", 5), *late, *leads("n3", 2))) == ["leader-of-the-past"]
    assert names(judged(*leads("n3", 2), *leads("n1", 5), *leads("n3", 2))) == []
    assert names(judged(*late, *leads("n1", 5), *leads("n3", 2))) == []  # it may have been elected long before


@pytest.mark.parametrize(("word", "expected"), [("halves", ["commit-went-back"]), ("kill", []), ("full-disk", [])])
def test_a_applied_index_may_only_go_back_with_its_process(word: str, expected: list[str]) -> None:
    verdict = judged(says("n1", "follower", 2, applied_index=5), *fault(word, "n1"), *falls("n1", 7, 9))
    assert names(verdict) == expected


@pytest.mark.parametrize(
    ("index", "base_index", "valid"),
    [("applied_index", 8, True), ("applied_index", 7, "unknown")],
)
def test_the_applied_index_may_go_back_to_a_snapshot(index: str, base_index: int, valid: object) -> None:
    back = says("n1", "follower", 2, base_index=base_index, before={index: 9}, **{index: 8})
    assert judged(says("n1", "follower", 2, **{index: 9}), back).valid == valid


@pytest.mark.parametrize(("old_base", "valid"), [(2, True), (5, "unknown")])
def test_a_node_may_be_seen_while_it_applies_the_entries_behind_a_new_snapshot(old_base: int, valid: object) -> None:
    back = says("n1", "follower", 2, applied_index=7, base_index=5, before={"applied_index": 9})
    assert judged(says("n1", "follower", 2, applied_index=9, base_index=old_base), back).valid == valid


def test_a_node_may_report_no_index_while_it_loads_an_older_snapshot() -> None:
    loading = says("n1", "follower", 2, applied_index=0, before={"applied_index": 9})
    loaded = says("n1", "follower", 2, applied_index=8, base_index=8)
    assert judged(says("n1", "follower", 2, applied_index=9), loading, loaded).valid is True


def test_a_step_back_to_a_snapshot_confirms_no_other_decrease() -> None:
    back = [says("n1", "follower", 2, applied_index=8, base_index=base, before={"applied_index": 9}) for base in (1, 8)]
    assert judged(says("n1", "follower", 2, applied_index=9), back[0], *write("n1"), back[1]).valid == "unknown"


def test_a_fault_that_failed_on_its_way_may_have_restarted_the_node_all_the_same() -> None:
    """It was killed so that its file could be damaged; there was no file, so the fault never landed."""
    failed = [
        {"f": "truncate", "value": {"id": 4, "phase": "intend", "targets": ["n2"], "does": ["restarts"]}},
        says("n2", "follower", 2, applied_index=0, before={"applied_index": 10}),
        {"f": "truncate", "value": {"id": 4, "phase": "probe", "targets": ["n2"], "landed": False}},
        {"f": "truncate", "value": {"id": 4, "phase": "heal-probe", "targets": ["n2"], "landed": True}},
    ]
    before = says("n2", "follower", 2, applied_index=10)
    assert names(judged(before, *failed)) == []
    later = falls("n2", 3, 9)
    assert names(judged(before, *failed, says("n2", "follower", 2, applied_index=9), *later)) == ["commit-went-back"]
    assert names(judged(before, *later)) == ["commit-went-back"]


def test_what_a_fault_does_is_read_from_its_line_and_never_from_its_name() -> None:
    """A schedule by hand may call a wipe anything."""
    wiped = [{"f": "kill-leader", "value": line["value"]} for line in fault("wipe-rejoin", "n1")]
    assert names(judged(*leads("n1", 3), *wiped, *twice("n1", "candidate", 1))) == []
    untold = [
        {"f": "kill-leader", "value": {word: value for word, value in line["value"].items() if word != "does"}}
        for line in fault("kill-leader", "n1")
    ]
    verdict = judged(*leads("n1", 3), *untold, *twice("n1", "candidate", 1))
    assert verdict.valid == "unknown"
    assert verdict.axes[Axis.SAFETY].because[0].startswith("term-forgotten, unless it was caused by a fault")


def test_recordings_that_are_older_than_does_are_judged_by_the_name_of_the_fault() -> None:
    """Runs in which a node was killed were valid when they were stored, and are."""

    def old(word: str) -> list[dict[str, Any]]:
        told = {"id": 1, "kind": "by-hand", "fault": {"fault": word, "target": "leader"}, "targets": ["n1"]}
        return [{"f": "by-hand", "value": {**told, "phase": phase}} for phase in ("intend", "heal-probe")]

    before, back = says("n1", "follower", 2, applied_index=33), falls("n1", 4, 33)
    assert judged(before, *old("kill"), *back).valid is True
    assert names(judged(before, *old("pause-process"), *back)) == ["commit-went-back"]
    assert judged(before, *old("my_faults:Mine"), *back).valid == "unknown"


def test_an_answer_that_was_written_down_late_is_placed_where_it_was_given() -> None:
    """n1 answered, was killed and came back, and only then a node that hung let the round of polls be written down."""
    late = says("n1", "leader", 3, applied_index=100, call_ns=S, return_ns=S + 1)
    back = says("n1", "follower", 3, applied_index=60, before={"applied_index": 100})
    killed = fault("kill-leader", "n1")
    assert names(judged(says("n1", "follower", 2), says("n2", "follower", 2), *killed, late, back)) == []
    untimed = {"f": "status", "value": {**late["value"], "call_ns": None}}
    assert names(judged(says("n2", "follower", 2), *killed, untimed, back)) == []


def test_two_leaders_of_whom_one_took_no_write_stand_on_the_word_of_the_adapter() -> None:
    """A candidate that names itself as its leader is easily taken for one."""
    candidate = [says("n2", "leader", 2, seen) for seen in (1, 2)]
    verdict = judged(*leads("n1", 2), *candidate)
    assert verdict.valid == "unknown"
    assert verdict.anomalies == ()
    (told,) = verdict.axes[Axis.SAFETY].because
    assert told.startswith("two-leaders-in-a-term, according to status() alone (no write on n2 succeeded")


def test_a_leader_may_take_its_write_long_after_it_was_confirmed() -> None:
    first, confirmed, last = (says("n2", "leader", 2, seen) for seen in (1, 2, 9))
    assert names(judged(*leads("n1", 2), first, confirmed, *write("n2"), last)) == ["two-leaders-in-a-term"]
    follows = says("n2", "follower", 2)
    assert judged(*leads("n1", 2), first, confirmed, *write("n2"), follows).valid == "unknown"


def test_an_answer_that_did_not_change_counts_until_it_did() -> None:
    """Only its first two times are recorded: n3 still followed in term 1 when n1 was seen to lead in term 5."""
    follows = [says("n3", "follower", 1, seen) for seen in (1, 2)]
    first, *rest = leads("n3", 2)
    after = len(follows) + len(leads("n1", 5))
    first["value"]["last_call_ns"] = after * S
    assert names(judged(*follows, *leads("n1", 5), first, *rest)) == ["leader-of-the-past"]


def test_a_applied_index_that_went_back_after_a_restart_is_told() -> None:
    """n1 came back, said that it was at 9, which was not worth a line, and then that it was at 7."""
    before = says("n1", "follower", 2, applied_index=5)
    killed = fault("kill", "n1")
    back = falls("n1", 7, 9, last_call_ns=(2 + len(killed)) * S)
    assert names(judged(before, *killed, *write("n1"), *back)) == ["commit-went-back"]


def test_a_new_cluster_may_use_a_term_again_but_only_once() -> None:
    rollback = {"f": "rollback", "value": {"kind": "restore"}}
    assert judged(*leads("n1", 5), rollback, *leads("n2", 5), *leads("n1", 2)[:1]).valid is True
    assert judged(*leads("n1", 5), rollback, *leads("n2", 2), *leads("n3", 2)).valid is False


MINE = [{"f": "mine", "value": {"id": 2, "phase": phase, "targets": ["n1"]}} for phase in ("intend", "heal-probe")]
"""A fault that does not declare what it does."""


def read(node: str) -> list[dict[str, Any]]:
    return [line | {"f": "read", "value": None} for line in write(node)]


@pytest.mark.parametrize(
    ("request_", "valid"), [(write("n2"), False), (read("n2"), "unknown"), (write("n3"), "unknown")]
)
def test_only_its_own_write_in_that_term_confirms_a_leader(request_, valid):
    first, confirmed = twice("n2", "leader", 2)
    assert judged(*leads("n2", 1), *leads("n1", 2), first, *request_, confirmed).valid == valid


def test_two_leaders_after_an_undeclared_fault_are_unknown():
    assert judged(*leads("n1", 2), *MINE, *leads("n2", 2)).valid == "unknown"


BEHIND = twice("n3", "follower", 1)


@pytest.mark.parametrize(
    ("after", "expected"),
    [
        pytest.param([*BEHIND, *leads("n3", 2)], ["leader-of-the-past"], id="it leads"),
        pytest.param([*BEHIND, *twice("n3", "follower", 2)], [], id="it follows"),
        pytest.param([BEHIND[0], *leads("n3", 2)], [], id="it was behind only once"),
        pytest.param([*BEHIND, *leads("n3", 6)], [], id="a later term"),
        pytest.param([*BEHIND, *leads("n3", 5)], ["two-leaders-in-a-term"], id="the same term"),
        pytest.param([*fault("bit-flip", "n2"), *BEHIND, *leads("n3", 2)], [], id="a voter was damaged"),
    ],
)
def test_a_leader_of_the_past_needs_a_confirmed_older_term_and_sound_voters(after, expected):
    assert names(judged(*leads("n1", 5), *after)) == expected


ZERO = says("n1", "follower", 0)
WIPE = [says("n2", "follower", 5), *fault("wipe-rejoin", "n1")]
ROLLBACK = {"f": "rollback", "value": {"kind": "restore"}}


@pytest.mark.parametrize(
    ("after", "valid"),
    [
        pytest.param([says("n1", "follower", None), *twice("n1", "candidate", 1)], False, id="no term at first"),
        pytest.param([says("n1", "follower", 2), *read("n1"), says("n1", "follower", 2, 2)], False, id="it reads"),
        pytest.param([*twice("n1", "candidate", 1), *WIPE], False, id="a wipe comes too late"),
        pytest.param([ZERO, *WIPE], True, id="a wipe ends its loading"),
        pytest.param([ZERO, *MINE], "unknown", id="an undeclared fault may not"),
        pytest.param([ZERO, ROLLBACK, *LOADED], True, id="a restore does"),
        pytest.param([ZERO, says("n2", "follower", 5)], "unknown", id="only others answer later"),
    ],
)
def test_what_confirms_or_excuses_a_forgotten_term(after, valid):
    assert judged(*leads("n1", 5), *after).valid == valid


def test_a_forgotten_term_has_the_node_and_the_time_of_its_first_wrong_answer():
    verdict = judged(*leads("n1", 5), *twice("n1", "follower", 2), *leads("n1", 3))
    (anomaly,) = (each for each in verdict.anomalies if each.name == "term-forgotten")
    _, first, last = (round(event["at_s"] * 1e9) for event in anomaly.events)
    assert (anomaly.facts.nodes, anomaly.facts.time_ns) == (("n1",), first)
    assert first < last


def test_a_leader_of_long_ago_does_not_confirm_a_lower_term():
    assert judged(*leads("n2", 2), *RESTARTED_LEADER, *twice("n1", "follower", 2)).valid == "unknown"
    assert "loading" in judged(*leads("n1", 5), ZERO).axes[Axis.SAFETY].because[0]


def test_the_figures_leave_out_answers_without_a_term():
    figures = judged(*(says("n1", "follower", term) for term in (3, None, 3, 3, 4, 2))).figures
    assert (figures["terms_lower_after_restart"], figures["highest_term"]) == (1, 4)


KILL = fault("kill", "n1")


@pytest.mark.parametrize(
    ("after", "valid"),
    [
        pytest.param([index(0, 9), index(9)], True, id="it has loaded all"),
        pytest.param([index(0, 9), index(8), index(12)], "unknown", id="it has loaded less"),
        pytest.param([index(0, 9), *KILL, index(8)], True, id="less after a restart"),
        pytest.param([index(0, 9), ROLLBACK, index(8)], True, id="less after a restore"),
        pytest.param([index(0, 9), index(12), index(7, 12)], "unknown", id="it loads, and falls later"),
        pytest.param([index(7, 9), *write("n1"), index(9)], "unknown", id="it is back"),
        pytest.param([index(7, 9), *write("n1"), index(0)], "unknown", id="it loads afterwards"),
        pytest.param([index(7, 9), *KILL, index(8), *write("n1"), index(8)], "unknown", id="a new process is lower"),
        pytest.param([index(7, 9), *KILL, index(20), *write("n1"), index(15, 20)], False, id="a new one falls, too"),
    ],
)
def test_what_confirms_or_excuses_a_lower_index(after, valid):
    assert judged(index(9), *after).valid == valid


def test_without_the_time_of_the_last_poll_that_of_the_last_line_counts():
    assert judged(*KILL, index(9), *falls("n1", 7, 9, last_call_ns=None)).valid is False


@pytest.mark.parametrize(("call_ns", "valid"), [(S, True), (None, False), (8 * S, False)])
def test_an_answer_to_a_poll_from_before_a_restore_belongs_to_neither_cluster(call_ns, valid):
    late = says("n1", "leader", 5, 2, call_ns=call_ns)
    assert (judged(*write("n3"), ROLLBACK, *leads("n2", 5), late).valid is True) is valid


def test_what_an_adapter_reports_during_a_restore_does_not_count():
    wrong = says("n1", "follower", 2, wrong="lost-lease: it is gone.")
    assert (names(judged(wrong)), names(judged(*fault("restore", "n1")[:1], wrong))) == (["lost-lease"], [])


def test_an_anomaly_outweighs_a_doubt_and_has_the_answers_as_events():
    (anomaly,) = judged(*leads("n1", 2), *leads("n2", 2), ZERO).anomalies
    assert (anomaly.events[0]["st"], round(anomaly.events[0]["at_s"], 3)) == ({"role": "L", "term": 2}, 2.5)


@pytest.mark.parametrize(("after", "is_named"), [(leads("n2", 2), True), (twice("n1", "candidate", 1), False)])
def test_a_fault_on_a_third_node_is_named_only_for_two_leaders(after, is_named):
    (anomaly,) = judged(*leads("n1", 2), *fault("kill", "n3"), *after).anomalies
    assert ("kill of n3" in anomaly.because[-1]) is is_named


def test_a_commit_index_that_falls_is_only_a_note():
    fell = says("n1", "follower", 2, commit_index=7, before={"commit_index": 9})
    verdict = judged(
        says("n1", "follower", 2, commit_index=9), fell, *write("n1"), says("n1", "follower", 2, 2, commit_index=7)
    )
    assert verdict.valid is True
    assert "commit index is 7, after it had reported 9" in verdict.figures["notes"][0]
