"""Each invariant: a trace it holds in, one it is broken in, one it cannot judge. Sections are of the Raft paper."""

from typing import NamedTuple

import pytest
from mentions import mentions

from capsize.checker.invariants import INVARIANTS, InvariantChecker
from capsize.history.verdict import Axis

from .tracelang import judge, script


class Violation(NamedTuple):
    kind: str
    nodes: tuple[str, ...]
    term: int | None = None
    index: int | None = None


class Case(NamedTuple):
    """Three traces for an invariant, and the facts about the one that violates it."""

    id: str
    holds: str
    broken: str
    silent: str
    violation: Violation


CASES = [
    Case(
        "I1",  # §5.2
        "n1 become_leader term=1\nn2 become_leader term=2\nn1 become_leader term=3",
        "n1 become_leader term=1\nn1 become_follower term=2\nn2 become_leader term=1",
        "n1 recover\nn2 recover",
        Violation("led-a-taken-term", ("n2",), term=1),
    ),
    Case(
        "I2",  # §5.2: across a restart
        "n3 vote_granted term=1 vote=n1\nn3 send RVR>n1 #a granted\nn3 recover term=1 vote=n1\n"
        "n3 vote_granted term=2 vote=n2",
        "n3 vote_granted term=1 vote=n1\nn3 send RVR>n1 #a granted\nn3 recover term=1\nn3 vote_granted term=1 vote=n2",
        "n3 send RVR>n1 #a",
        Violation("voted-twice", ("n3",), term=1),
    ),
    Case(
        "I3",  # §5.3
        "n1 become_leader term=2\nn1 append 1.2:a\nn1 append 2.2:b\nn1 become_follower term=3\nn1 truncate 1",
        "n1 become_leader term=2\nn1 append 1.2:a\nn1 append 2.2:b\nn1 truncate 1",
        "n1 become_leader term=2",
        Violation("leader-truncated", ("n1",), term=2),
    ),
    Case(
        "I4",  # §5.3: the hash tells two entries of one (index, term) apart
        "n1 append 1.1:a\nn2 append 1.1:a\nn3 append 1.2:b",
        "n1 append 1.1:a\nn2 append 1.1:b",
        "n1 become_leader term=1",
        Violation("same-position-differs", ("n1", "n2"), index=1),
    ),
    Case(
        "I5",  # §5.4.1: a longer log of an older term is behind
        "n2 recover term=3 last=4.3\nn1 send RV>n2 #v term=4 last=4.3\nn2 recv #v\nn2 vote_granted term=4 vote=n1",
        "n2 recover term=3 last=4.3\nn1 send RV>n2 #v term=4 last=9.2\nn2 recv #v\nn2 vote_granted term=4 vote=n1",
        "n2 recover term=3 last=4.3\nn2 vote_granted term=4 vote=n1",
        Violation("vote-for-stale-log", ("n2",), term=4),
    ),
    Case(
        "I6",  # §5.4.3
        "n1 append 1.1:a term=1\nn1 commit 1\nn2 append 1.1:a term=1\nn2 become_leader term=2",
        "n1 append 1.1:a term=1\nn1 commit 1\nn2 recover term=1\nn2 become_leader term=2",
        "n2 become_leader term=2",
        Violation("leader-lacks-committed", ("n2",), term=2, index=1),
    ),
    Case(
        "I7",  # §5.4.2, Figure 8
        "n1 append 1.2:a term=2 cfg=n1\nn1 become_leader term=4\nn1 append 2.4:b\nn1 commit 2",
        "n1 append 1.2:a term=2 cfg=n1\nn1 become_leader term=4\nn1 commit 1",
        "n1 append 1.2:a term=2\nn1 commit 1",
        Violation("old-term-committed", ("n1",), term=4, index=1),
    ),
    Case(
        "I8",  # §5.4.3
        "n1 append 1.1:a\nn2 append 1.1:a\nn1 commit 1\nn2 commit 1",
        "n1 append 1.1:a\nn2 append 1.2:b term=2\nn1 commit 1\nn2 commit 1",
        "n1 append 1.1:a",
        Violation("committed-entries-differ", ("n1", "n2"), term=2, index=1),
    ),
    Case(
        "I9",  # Figure 2
        "n1 recover term=3\nn1 term_changed term=4\nn1 commit 2\nn1 commit 3\nn1 term_changed term=5 vote=none",
        "n1 recover term=3\nn1 term_changed term=4\nn1 term_changed term=3",
        "n1 recover term=3",
        Violation("term-decreased", ("n1",), term=3),
    ),
    Case(
        "I10",  # §5.4.3
        "n1 apply 1.1:a\nn2 apply 1.1:a",
        "n1 apply 1.1:a\nn2 apply 1.2:b",
        "n1 commit 1",
        Violation("applied-entries-differ", ("n1", "n2"), index=1),
    ),
    Case(
        "I11",  # Figure 2, lastApplied
        "n1 recover base=2.1 last=2.1\nn1 apply 3.1:a\nn1 apply 4.1:b",
        "n1 recover base=2.1 last=2.1\nn1 apply 3.1:a\nn1 apply 3.1:a",
        "n1 recover\nn1 commit 1",
        Violation("entries-applied-again", ("n1",)),
    ),
    Case(
        "I12",  # Figure 2
        "n1 recover\nn1 append 1.1:a\nn1 commit 1\nn1 apply 1.1:a",
        "n1 recover\nn1 append 1.1:a\nn1 apply 1.1:a",
        "n1 send RVR>n2 #a",
        Violation("applied-before-commit", ("n1",)),
    ),
    Case(
        "I13",  # Figure 2, persistent state
        "n2 recover term=1\nn2 append 1.1:a\nn2 send AER>n1 #a ok idx=1\nn2 recover term=1 last=1.1",
        "n2 recover term=1\nn2 append 1.1:a\nn2 send AER>n1 #a ok idx=1\nn2 recover term=1",
        "n2 send RVR>n1 #a",
        Violation("acked-entries-lost", ("n2",), term=1, index=1),
    ),
    Case(
        "I14",  # Figure 2, persistent state
        "n2 recover term=1\nn2 append 1.1:a\nn2 persist log\nn2 send AER>n1 #a ok idx=1",
        "n2 recover term=1\nn2 append 1.1:a\nn2 send AER>n1 #a ok idx=1",
        "n2 send RVR>n1 #b granted",
        Violation("ack-before-sync", ("n2",), term=1, index=1),
    ),
    Case(
        "I15",  # §5.3
        "n2 append 1.1:a 2.1:b\nn2 truncate 1\nn2 append 2.2:c term=2",
        "n2 append 1.1:a 2.1:b\nn2 truncate 1\nn2 append 2.1:b",
        "n2 append 1.1:a 2.1:b",
        Violation("truncated-without-conflict", ("n2",), index=2),
    ),
    Case(
        "I16",  # §5.3
        """
        n1 recover cfg=n1,n2,n3
        n1 become_leader term=1
        n1 append 1.1:a
        n1 persist log
        n2 recover
        n2 append 1.1:a term=1
        n2 persist log
        n2 send AER>n1 #a ok idx=1
        n1 recv #a
        n1 commit 1
        """,
        """
        n1 recover cfg=n1,n2,n3
        n1 become_leader term=1
        n1 append 1.1:a
        n1 persist log
        n2 recover
        n2 append 1.1:a term=1
        n2 send AER>n1 #a ok idx=1            -- before its disk had it
        n1 recv #a
        n1 commit 1
        n2 persist log
        """,
        "n2 commit 1",
        Violation("acked-copies-unsynced", ("n1",), term=1, index=1),
    ),
    Case(
        "I17",  # §2
        "n1 apply 1.1:a h=aa\nn2 apply 1.1:a h=aa",
        "n1 apply 1.1:a h=aa\nn2 apply 1.1:a h=bb",
        "n1 apply 1.1:a\nn2 apply 1.1:a",
        Violation("states-differ", ("n1", "n2"), index=1),
    ),
    Case(
        "I18",  # thesis §4.1
        """
        n1 recover cfg=n1,n2,n3
        n1 become_leader term=1
        n1 append 1.1:a
        n1 commit 1
        n1 append 2.1:cfg!n1,n2,n3,n4
        n1 config cfg=n1,n2,n3,n4
        """,
        """
        n1 recover cfg=n1,n2,n3
        n1 become_leader term=1
        n1 append 1.1:a
        n1 commit 1
        n1 append 2.1:cfg!n1,n2,n3,n4
        n1 config cfg=n1,n2,n3,n4
        n1 append 3.1:cfg!n1,n2,n3,n4,n5
        """,
        "n1 recover cfg=n1,n2,n3\nn1 append 1.1:a",
        Violation("concurrent-config-changes", ("n1",), term=1, index=3),
    ),
    Case(
        "I19",  # thesis §6.4
        "n1 become_leader term=2\nn1 append 1.2:a\nn1 commit 1\nn1 read_index rid=r index=1\nn1 apply 1.2:a\n"
        "n1 read_served rid=r index=1",
        "n1 append 1.1:a term=1\nn1 become_leader term=2\nn1 commit 1\nn1 read_index rid=r\nn1 apply 1.1:a\n"
        "n1 read_served rid=r index=1",
        "n1 become_leader term=2",
        Violation("read-before-own-term", ("n1",), term=2, index=1),
    ),
    Case(
        "I20",  # §8
        "n1 apply 1.1:a/c1.7 h=aa\nn1 apply 2.1:a/c1.7 h=aa\nn1 apply 3.1:a/c1.8 h=cc",
        "n1 apply 1.1:a/c1.7 h=aa\nn1 apply 2.1:a/c1.7 h=bb",
        "n1 apply 1.1:a h=aa",
        Violation("request-applied-again", ("n1",), index=2),
    ),
    Case(
        "I21",  # §5.2: a doubled reply, a reply of an earlier term and a pre-vote's reply are no votes
        "n1 become_candidate term=2 cfg=n1,n2,n3\nn2 send RVR>n1 #a granted term=2\nn1 recv #a\n"
        "n1 become_leader term=2",
        "n1 become_candidate term=1 cfg=n1,n2,n3,n4,n5\nn2 send RVR>n1 #a granted term=1\n"
        "n3 send RVR>n1 #b granted term=2\nn4 send PVR>n1 #c granted term=2\nn1 become_candidate term=2\n"
        "n1 recv #a\nn1 recv #b\nn1 recv #b\nn1 recv #c\nn1 become_leader term=2",
        "n1 become_candidate term=2 cfg=n1,n2,n3\nn1 become_leader term=2",
        Violation("elected-by-minority", ("n1",), term=2),
    ),
    Case(
        "I22",  # Figure 2: n2 voted for n3 already; n1's request is refused by right, n4's is not
        "n2 recover term=2 vote=n3 last=4.2\nn1 send RV>n2 #v term=2 last=5.2\nn2 recv #v\nn2 send RVR>n1 #a\n"
        "n4 send RV>n2 #w term=3 last=4.2\nn2 recv #w\nn2 send RVR>n4 #b granted term=3 term=3\n"
        "n2 term_changed term=3 vote=n4\nn2 recv #w\nn2 send RVR>n4 #c granted\n"
        "n4 send RV>n2 #old term=1 last=4.2\nn2 recv #old\nn2 send RVR>n4 #d term=3",
        "n2 recover term=2 last=9.1\nn1 send RV>n2 #v term=3 last=4.2\nn2 recv #v\nn2 term_changed term=3\n"
        "n2 send RVR>n1 #a",
        "n2 recover term=2\nn2 send RVR>n1 #a",
        Violation("vote-refused", ("n2",), term=3),
    ),
    Case(
        "I23",  # §5.1: a granted pre-vote names a term that nobody is in yet
        "n1 recover term=2\nn2 send PVR>n1 #p granted term=3\nn1 recv #p\nn2 send RVR>n1 #a term=3\nn1 recv #a\n"
        "n1 term_changed term=3\nn2 send AE>n1 #b term=3\nn1 recv #b",
        "n1 recover term=2\nn2 send PVR>n1 #a term=3\nn1 recv #a\nn3 send AER>n1 #b term=2\nn1 recv #b",
        "n1 recover term=2",
        Violation("newer-term-ignored", ("n1",), term=2),
    ),
    Case(
        "I24",  # §5.3: a log that is too short refuses by right, and so does one in a newer term
        "n2 recover term=2 last=4.2\nn1 send AE>n2 #a term=2 prev=5.2\nn2 recv #a\nn2 send AER>n1 #b idx=5\n"
        "n1 send AE>n2 #c term=1 prev=4.2\nn2 recv #c\nn2 send AER>n1 #d idx=4",
        "n2 recover term=2 last=4.2\nn1 send AE>n2 #a term=2 prev=4.2\nn2 recv #a\nn2 send AER>n1 #b idx=4",
        "n2 recover term=2 last=4.2",
        Violation("matching-entries-refused", ("n2",), term=2, index=4),
    ),
    Case(
        "I25",  # thesis §6.4.1: also across a restart; a candidate that the leader has chosen is excepted
        "n2 recover term=2 lease_ms=300\nn1 send AE>n2 #a term=2\nn2 recv #a at=100\n"
        "n2 vote_granted term=3 vote=n3 to=n3 at=450\nn3 send AE>n2 #b term=3\nn2 recv #b at=500\n"
        "n1 send RV>n2 #c transfer term=4\nn2 recv #c at=510\nn2 vote_granted term=4 vote=n1 to=n1 at=510",
        "n2 recover term=2 lease_ms=300\nn1 send AE>n2 #a term=2\nn2 recv #a at=100\n"
        "n2 recover term=2 lease_ms=300 at=150\nn3 send RV>n2 #c term=3\nn2 recv #c at=200\n"
        "n2 vote_granted term=3 vote=n3 to=n3 at=200",
        "n2 recover term=2\nn2 vote_granted term=3 vote=n3 to=n3",
        Violation("vote-during-lease", ("n2",), term=3),
    ),
    Case(
        "I26",  # §8
        "n1 become_leader term=1\nn2 send FW>n1 #f rid=r1\nn1 recv #f\nn1 append 1.1:a/c1.7\n"
        "n2 client_reply rid=r2 outcome=fail",
        "n2 send FW>n1 #f rid=r1\nn2 client_reply rid=r1 outcome=fail\nn1 become_leader term=1\nn1 recv #f\n"
        "n1 append 1.1:a/c1.7",
        "n2 client_reply rid=r1 outcome=fail",
        Violation("refused-request-appended", ("n1",), term=1),
    ),
]


LEADS = (
    "n1 recover term=1 lease_ms=300\nn1 become_leader term=2 cfg=n1,n2,n3\nn1 send AE>n2 #a round=1 at=100\n"
    "n2 send AER>n1 #b ok term=2 round=1\nn1 recv #b at=300\n"
)


def test_the_lease_of_a_leader_that_was_alone_holds_for_the_members_it_takes_in() -> None:
    """Whoever they elect needs the vote of one who was there before."""
    alone = (
        "n1 recover term=1 lease_ms=300\nn1 become_leader term=2 cfg=n1\nn1 send AE>n2 #a at=50\n"
        "n2 send AER>n1 #b ok term=2\nn1 recv #b at=80\nn1 send AE>n2 #c round=1 at=100\n"
        "n1 config cfg=n1,n2 at=150\n"
    )
    assert judge(alone + "n1 read_index rid=r lease at=440", "I25").valid is True
    assert judge(alone + "n1 read_index rid=r lease at=460", "I25").valid is False


def test_who_fell_before_the_leaders_term_was_on_its_disk_had_not_answered_it() -> None:
    text = (
        "n2 recover term=1 lease_ms=300\nn1 send AE>n2 #a term=2\nn2 recv #a at=100\n"
        "n2 recover term={} lease_ms=300 at=150\nn3 send RV>n2 #b term=3\nn2 recv #b at=200\n"
        "n2 vote_granted term=3 vote=n3 to=n3 at=200"
    )
    assert judge(text.format(1), "I25").valid is not False
    assert judge(text.format(2), "I25").valid is False


def test_a_lease_begins_with_the_round_that_a_majority_answered() -> None:
    assert judge(LEADS + "n1 read_index rid=r lease at=390", "I25").valid is True
    late = judge(LEADS + "n1 read_index rid=r lease at=410", "I25")
    assert mentions(late.anomalies[0].because[0], "majority", "310 ms")
    alone = judge(LEADS.replace("cfg=n1,n2,n3", "cfg=n1,n2,n3,n4,n5") + "n1 read_index rid=r lease at=390", "I25")
    assert mentions(alone.anomalies[0].because[0], "no majority")


def test_a_read_of_an_earlier_life_is_none_of_this_one() -> None:
    asked = "n1 become_leader term=2 cfg=n1\nn1 read_index rid=r origin=n2 index=1 round=1\n"
    again = asked.replace("term=2", "term=3") + "n1 send RIR>n2 ok rid=r idx=1"
    assert judge(asked + "n1 recover term=2\n" + again, "I19").valid is True
    assert judge(asked + again, "I19").valid is True


def test_every_invariant_has_its_cases() -> None:
    assert [case.id for case in CASES] == list(INVARIANTS)


@pytest.mark.parametrize("case", CASES, ids=lambda case: case.id)
def test_an_invariant_that_holds_is_valid(case: Case) -> None:
    verdict = judge(case.holds, case.id)
    assert verdict.valid is True, verdict.anomalies
    assert verdict.figures["judged"][case.id] > 0


@pytest.mark.parametrize("case", CASES, ids=lambda case: case.id)
def test_a_broken_invariant_is_an_anomaly_with_its_events_and_its_source(case: Case) -> None:
    """Fails for any rule that is replaced by one that is always satisfied."""
    verdict = judge(case.broken, case.id)
    assert verdict.valid is False
    (anomaly,) = verdict.anomalies
    facts = anomaly.facts
    assert (facts.kind, facts.nodes, facts.term, facts.index) == case.violation
    assert all(node in anomaly.because[0] and node in facts.summary for node in facts.nodes)
    assert INVARIANTS[case.id].source in anomaly.because[0]
    assert anomaly.name == INVARIANTS[case.id].name
    assert anomaly.events
    assert all(event["node"] for event in anomaly.events)


def test_a_request_applied_twice_is_one_anomaly_however_many_nodes_applied_it() -> None:
    nodes = [f"n{n} apply 1.1:a/c1.7 h=aa\nn{n} apply 2.1:a/c1.7 h=bb\nn{n} apply 3.1:a/c1.7 h=cc" for n in (3, 1, 2)]
    verdict = judge("\n".join(nodes), "I20")
    assert verdict.valid is False
    first, second = verdict.anomalies
    for anomaly, index in ((first, 2), (second, 3)):
        assert anomaly.facts is not None
        assert (anomaly.facts.kind, anomaly.facts.index) == ("request-applied-again", index)
        assert (anomaly.details["invariant"], anomaly.details["node"]) == ("I20", "n3")
        assert mentions(anomaly.because[0], "n3", "request 7", "c1", f"index {index}", "n1", "n2", "I20")
    assert first.details["also_on"] == ["n1", "n2"]
    assert verdict.figures["broken"]["I20"] == 6


@pytest.mark.parametrize("case", CASES, ids=lambda case: case.id)
def test_an_invariant_without_evidence_is_unknown_and_says_what_it_needs(case: Case) -> None:
    verdict = judge(case.silent, case.id)
    assert verdict.valid == "unknown"
    assert verdict.axes[Axis.SAFETY].because
    assert INVARIANTS[case.id].needs in verdict.figures["not_judged"][case.id]


@pytest.mark.parametrize("case", CASES, ids=lambda case: case.id)
def test_a_rule_that_is_always_satisfied_lets_the_broken_trace_pass(
    case: Case, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The anomaly comes from this rule and from no other part of the judge."""
    monkeypatch.setattr(INVARIANTS[case.id], "report", lambda *_, **__: None)
    assert judge(case.broken, case.id).valid is not False


@pytest.mark.parametrize("case", CASES, ids=lambda case: case.id)
def test_a_rule_judges_its_trace_the_same_way_beside_the_others(case: Case) -> None:
    figures = judge(case.holds).figures
    assert case.id not in figures["broken"]
    assert figures["judged"][case.id] > 0


def test_a_disk_that_forgot_what_it_held_is_noticed_without_any_promise() -> None:
    """A lone server acknowledges nothing to anybody; its disk had the entry all the same."""
    told = "n1 recover\nn1 append 1.1:a 2.1:b\nn1 persist log\nn1 recover last=1.1"
    (anomaly,) = judge(told, "I13").anomalies
    assert anomaly.facts is not None
    assert (anomaly.facts.kind, anomaly.facts.index) == ("synced-entries-lost", 2)
    assert mentions(anomaly.because[0], "disk", "index 2")
    assert judge(told.replace("n1 persist log", "n1 persist log\nn1 truncate 1"), "I13").valid is True


def test_a_server_that_acknowledged_nothing_is_made_no_voter() -> None:
    """Thesis §4.2.1."""
    start = (
        "n1 recover cfg=n1,n2\nn1 become_leader term=1\nn1 append 1.1:a\nn2 send AER>n1 #a ok idx=1 term=1\n"
        "n1 recv #a\nn1 commit 1\n"
    )
    promoted = "n1 append 2.1:cfg!n1,n2,n3\nn1 config cfg=n1,n2,n3"
    (anomaly,) = judge(start + promoted, "I18").anomalies
    assert anomaly.facts is not None
    assert (anomaly.facts.kind, anomaly.facts.term) == ("voter-not-caught-up", 1)
    assert mentions(anomaly.because[0], "n3", "voter", "term 1", "n3", "any entry")
    caught_up = "n3 send AER>n1 #b ok idx=1 term=1\nn1 recv #b\n"
    assert judge(start + caught_up + promoted, "I18").valid is True


def test_a_read_is_not_confirmed_without_having_been_taken_on() -> None:
    """Thesis §6.4: its index is taken, then a round begins; a leader that says when it does so must always do so."""
    told = (
        "n1 become_leader term=2\nn1 read_index rid=r1 origin=n2 index=5 round=2\nn1 send RIR>n2 #a ok idx=5 rid=r1\n"
        "n1 send RIR>n2 #b ok idx=5 rid=r2"
    )
    (anomaly,) = judge(told, "I19").anomalies
    assert anomaly.facts is not None
    assert anomaly.facts.kind == "read-without-round"
    assert mentions(anomaly.because[0], "r2", "n2", "read index")
    silent = "n1 become_leader term=2\nn1 send RIR>n2 #b ok idx=5 rid=r2"
    assert judge(silent, "I19").anomalies == ()


LASTING = frozenset({"when_applied", "missing"})
"""What a rule remembers of a node for good: how its program is made, and what its trace lacks."""


@pytest.mark.parametrize("case", CASES, ids=[case.id for case in CASES])
def test_a_rule_remembers_nothing_of_a_node_that_comes_back_as_a_new_server(case: Case) -> None:
    for text in (case.holds, case.broken):
        checker = InvariantChecker([case.id])
        for event in script(text):
            checker.feed(event)
        (invariant,) = checker.invariants
        for node in checker.cluster.replicas:
            invariant.forget(node)
            for name, kept in vars(invariant).items():
                keys = kept if isinstance(kept, dict | set) and name not in LASTING else ()
                assert not any(node == key or (isinstance(key, tuple) and node in key) for key in keys), name


def test_what_a_leader_without_a_majority_may_have_counted_is_named() -> None:
    begins = "n2 send RVR>n1 #a granted term=2\nn3 send PVR>n1 #p granted term=2\n"
    begins += "n1 become_candidate term=2 cfg=n1,n2,n3,n4,n5\nn1 recv #a\n"
    for what, reply in {"duplicate-vote": "n1 recv #a", "late-pre-votes": "n1 recv #p"}.items():
        (anomaly,) = judge(f"{begins}{reply}\nn1 become_leader term=2", "I21").anomalies
        assert (anomaly.facts.kind, anomaly.facts.after) == ("elected-by-minority", what)


def test_where_different_data_comes_from_is_named() -> None:
    same = "n1 apply 1.1:a h=aa\nn2 apply 1.1:a h=aa\n"
    cases = {
        "nondeterministic-apply": same + "n1 apply 2.1:b h=bb\nn2 apply 2.1:b h=cc",
        "command-ignored": same + "n1 apply 2.1:b h=bb\nn2 apply 2.1:b h=aa",
        "snapshot-state-differs": "n1 apply 1.1:a h=aa\n"
        "n2 snapshot_installed base=1.1 applied=1 h=bb",
        "replay-state-differs": "n1 apply 1.1:a h=aa\nn1 recover\nn1 apply 1.1:a h=bb",
    }  # fmt: skip
    for kind, told in cases.items():
        assert judge(told, "I17").anomalies[0].facts.kind == kind


@pytest.mark.parametrize(
    ("second", "expected"),
    [
        ("n2 apply 1.1:a h=aa\nn2 apply 2.1:b h=cc", True),
        ("n1 recover\nn1 apply 1.1:a h=aa\nn1 apply 2.1:b h=cc", True),
        ("n2 apply 1.1:a h=aa\nn2 apply 2.1:b h=aa", False),  # ignored
        ("n2 apply 1.1:a h=aa\nn2 apply 2.1:c h=cc", False),  # another entry
        ("n2 apply 1.1:a h=dd\nn2 apply 2.1:b h=cc", False),  # other data before
    ],
)
def test_whether_one_entry_changed_equal_data_in_two_ways_is_recorded(second: str, expected: bool) -> None:
    anomaly = judge(f"n1 apply 1.1:a h=aa\nn1 apply 2.1:b h=bb\n{second}", "I17").anomalies[-1]
    assert (anomaly.facts.index, anomaly.details["changed_in_two_ways"]) == (2, expected)
