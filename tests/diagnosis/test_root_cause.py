"""The earliest violation that explains others comes first, and one sentence says what it is."""

from typing import Any

from mentions import mentions, mentions_only

from capsize.diagnosis.root_cause import find_root_cause, in_order
from capsize.history.operation import Operation
from capsize.history.verdict import Anomaly, Axis, Facts, Finding, Verdict

S = 10**9


def broken(name: str, node: str, event: int, kind: str, invariant: str = "I1", after: str | None = None) -> Anomaly:
    """Return an invariant that `node` violated with the event number `event`. Its sentence says nothing."""
    details = {"invariant": invariant, "node": node, "event": event, "at_s": float(event)}
    return Anomaly(name, ("?",), events=({"node": node},), details=details, facts=Facts(kind, after, (node,)))


def counted(invariant: str, kind: str, after: str | None = None, **nodes: int) -> dict[str, Any]:
    return {"invariant": invariant, "kind": kind, "after": after, "nodes": nodes}


def answer(name: str, node: str, at_s: float, key: int = 1, f: str = "read", **facts: Any) -> Anomaly:
    """Return an anomaly that a client saw, whose wrong answer came from `node`."""
    op = Operation(1, f, key, None, int(at_s * S) - 1, int(at_s * S), "ok", 5, 0, 1, node=node)
    details = {"wrong": {"f": f, "node": node, **facts}}
    return Anomaly(name, (f"a client saw it on {node}",), operations=(op,), key=key, details=details)


def verdict(*anomalies: Anomaly, **figures: Any) -> Verdict:
    return Verdict("run", {Axis.SAFETY: Finding(False)}, anomalies, figures)


def test_the_earliest_violation_that_explains_others_comes_first_and_the_others_follow() -> None:
    told = verdict(
        answer("stale-read", "n1", 9),
        broken("state-machines-differ", "n1", 7, "states-differ"),
        broken("applied-before-committed", "n1", 3, "applied-before-commit"),
        broken("applied-before-committed", "n2", 4, "applied-before-commit"),
    )
    root_cause = find_root_cause(told)
    assert root_cause.sentence == "n1 and n2 applied entries before they were committed."
    (problem,) = root_cause.problems
    assert (problem.shown_by, problem.follow) == (told.anomalies[2:], told.anomalies[1::-1])
    assert [anomaly.name for anomaly in in_order(told).anomalies][2:] == ["state-machines-differ", "stale-read"]


def test_what_came_before_a_violation_or_cannot_be_its_effect_does_not_follow_from_it() -> None:
    unsafe = broken("unsafe-read", "n1", 5, "read-without-majority", "I19")
    earlier, lost, elsewhere = (
        answer("stale-read", "n1", 1),
        answer("lost-write", "n1", 9),
        answer("stale-read", "n2", 9),
    )
    later = answer("stale-read", "n1", 8)
    root_cause = find_root_cause(verdict(unsafe, earlier, lost, elsewhere, later))
    assert root_cause.problems[0].follow == (later,)
    assert len(root_cause.order) == 5


def test_a_violation_by_every_node_is_said_of_all_nodes() -> None:
    figures = {"nodes": ["n1", "n2"], "violations": [counted("I14", "ack-before-sync", n1=7, n2=1)]}
    checked = verdict(
        broken("promised-before-durable", "n1", 1, "ack-before-sync", "I14"), **{"raft-invariants": figures}
    )
    stored = in_order(checked).to_json()
    assert mentions_only(stored["cause"], "All nodes", "acknowledged", "before", "disks")
    assert find_root_cause(Verdict.from_json(stored)).sentence == stored["cause"]


def test_reads_of_a_deposed_leader_are_named_by_the_two_terms() -> None:
    roles: dict[str, Any] = {"role": "L", "term": 2, "leader": "n2", "led": 3}
    root_cause = find_root_cause(verdict(*(answer("stale-read", "n3", at_s, at_s, **roles) for at_s in (1, 2))))
    assert mentions_only(root_cause.sentence, "n3", "reads", "leader", "term 2", "n2", "term 3")


def test_replaced_leaders_are_one_cause_also_if_there_were_several() -> None:
    of_n1 = [answer("stale-read", "n1", at_s, at_s, role="L", term=1, leader="n2", led=2) for at_s in (1, 2)]
    of_n2 = answer("stale-read", "n2", 3, 3, role="L", term=2, leader="n3", led=3)
    others = [answer("stale-read", f"n{at_s}", at_s, at_s) for at_s in (4, 5, 6)]
    root_cause = find_root_cause(verdict(*others, of_n2, *of_n1))
    assert mentions_only(root_cause.sentence, "n1", "reads", "leader", "term 1", "n2", "term 2")
    assert not mentions(find_root_cause(verdict(*others, of_n2)).sentence, "n2", "leader", "term 2", "n3", "term 3")


def test_only_a_leader_is_called_a_replaced_leader() -> None:
    newer: dict[str, Any] = {"term": 2, "leader": "n4", "led": 4}
    candidate = [answer("stale-read", "n2", at_s, at_s, role="P", **newer) for at_s in (1, 2)]
    assert mentions_only(find_root_cause(verdict(*candidate)).sentence, "n2", "reads", "old values", "not leader")
    follower = answer("stale-read", "n3", 3, role="F", **newer)
    assert mentions_only(find_root_cause(verdict(follower)).sentence, "n3", "a read", "follower", "old value")
    both = find_root_cause(verdict(*candidate, follower))
    assert mentions_only(both.sentence, "n2", "n3", "reads", "old values", "not leaders")


def test_a_node_that_forwarded_reads_is_not_accused_of_their_answers() -> None:
    roles: dict[str, Any] = {"role": "L", "term": 5, "through": "n0"}
    several = find_root_cause(verdict(*(answer("stale-read", "n1", at_s, at_s, **roles) for at_s in (1, 2))))
    assert mentions_only(several.sentence, "n0", "forwarded", "reads", "n1", "leader", "term 5", "old values")
    one = find_root_cause(verdict(answer("stale-read", "n1", 1, **roles)))
    assert mentions_only(one.sentence, "n0", "forwarded", "a read", "n1", "leader", "term 5", "old value")


def test_a_sentence_that_ends_with_a_question_gets_no_full_stop() -> None:
    facts = Facts(kind="process-crashed", nodes=("n1",))
    root_cause = find_root_cause(
        verdict(Anomaly("crashed", ("?",), details={"error": "panic: was the log lost?"}, facts=facts))
    )
    assert root_cause.sentence == "n1 crashed: panic: was the log lost?"


def test_without_traces_the_terms_of_the_answers_show_a_deposed_leader() -> None:
    root_cause = find_root_cause(
        verdict(*(answer("stale-read", "n3", at_s, at_s, term=2, after=[3, "n1"]) for at_s in (1, 2)))
    )
    assert mentions_only(root_cause.sentence, "n3", "reads", "term 2", "after", "n1", "term 3")


def test_wrong_answers_of_one_kind_of_request_are_said_to_come_from_it() -> None:
    outcomes = {"read": {"ok": 9}, "cas": {"ok": 9}}
    wrong = [answer("stale-read", f"n{at_s}", at_s, at_s, "cas") for at_s in (1, 2)]
    root_cause = find_root_cause(verdict(*wrong, health={"outcomes": outcomes}))
    assert mentions_only(root_cause.sentence, "cas", "at least 2 answers", "old values", "1.000 s", "2.000 s")


def test_without_anything_in_common_the_first_anomaly_speaks_for_itself() -> None:
    assert find_root_cause(verdict(answer("lost-write", "n1", 1))).sentence == "a client saw it on n1"


def test_a_verdict_without_anomalies_says_why_it_is_invalid() -> None:
    silent = Verdict("run", {Axis.LIVENESS: Finding(False, ("no node answered",))})
    assert find_root_cause(silent).sentence == "no node answered"
    assert find_root_cause(Verdict("run", {Axis.SAFETY: Finding(True)})).sentence == ""


def test_what_came_before_a_violation_is_no_cause_if_other_nodes_did_the_same_without_it() -> None:
    kind, after = "elected-by-minority", "late-pre-votes"
    elected = broken("elected-without-a-majority", "n1", 1, kind, "I21", after)
    late = counted("I21", kind, after, n1=1)
    assert mentions(find_root_cause(verdict(elected, violations=[late])).sentence, "after", "late pre-votes")
    both = find_root_cause(verdict(elected, violations=[late, counted("I21", kind, n2=1)]))
    assert mentions_only(both.sentence, "n1", "n2", "leaders", "without", "majority")
    assert "pre-votes" not in both.sentence


def test_a_kind_of_a_later_release_is_told_by_its_summary() -> None:
    facts = Facts(kind="new-kind", nodes=("n1",), summary="n1 did something new.")
    assert find_root_cause(verdict(Anomaly("new", ("?",), facts=facts))).sentence == facts.summary


def test_what_the_disks_and_the_replicas_show_comes_before_what_clients_saw() -> None:
    write = Operation(7, "write", 1, 5, 1, 2, "ok", node="n1")
    undurable = Anomaly(
        "acknowledged-before-durable", ("only 2 of 5 nodes had synced it.",), (write,), ({"node": "n1"}, {"node": "n2"})
    )
    differ = Anomaly("diverged-replicas", ("n2 holds other data.",), events=({"node": "n1"}, {"node": "n2"}))
    clients = [answer("lost-write", "n1", at_s) for at_s in (1, 2, 3)]
    (problem,) = find_root_cause(verdict(*clients, differ, undurable)).problems
    assert problem.sentence == "only 2 of 5 nodes had synced it."
    assert problem.shown_by == (undurable,)
    assert problem.follow == (*clients, differ)
    assert find_root_cause(verdict(*clients, differ)).sentence == "n2 holds other data."


def test_a_wrong_answer_comes_before_an_earlier_stall() -> None:
    for name in ("did-not-recover", "replica-left-behind"):
        stall = Anomaly(name, ("n2 did not serve",), details={"at_s": 1.0})
        ordered = in_order(verdict(stall, answer("lost-write", "n1", 9)))
        assert [anomaly.name for anomaly in ordered.anomalies] == ["lost-write", name]
