"""Raft's rules on traces with something missing, or told twice; each beside the same trace in which it accuses."""

from capsize.checker.invariants import check_traces
from capsize.trace.events import TraceEvent

from .tracelang import judge, script


def broken(text: str, *only: str) -> dict[str, int]:
    figures: dict[str, int] = judge(text, *only).figures["broken"]
    return figures


def judged(events: list[TraceEvent]) -> dict[str, int]:
    figures: dict[str, int] = check_traces([events]).figures["broken"]
    return figures


APPLIED = "n1 recover\nn1 append 1.1:a 2.1:b 3.1:c term=1\nn1 commit 3\nn1 apply 1.1:a\nn1 apply 2.1:b\nn1 apply 3.1:c"


def test_behind_a_gap_a_node_is_not_judged_until_it_recovers() -> None:
    events = script(APPLIED)
    assert not judged([event for event in events if event.lc != 5])
    skipping = APPLIED.replace("n1 apply 2.1:b\n", "")
    assert "I11" in broken(skipping)
    assert "I11" in broken(f"n1 recover\n{skipping}")


def test_a_line_told_twice_happened_once() -> None:
    events = script(APPLIED)
    assert not judged([*events[:5], *events[3:]])
    assert "I11" in broken(APPLIED + "\nn1 apply 3.1:c")


def test_a_log_that_began_before_the_trace_is_not_empty() -> None:
    begun = "n2 recover\nn2 append 1.1:a 2.1:b term=1\nn2 commit 2\n"
    assert not broken(begun + "n1 commit 2 term=1")
    assert "I8" in broken(begun + "n1 recover\nn1 commit 2 term=1")
    assert not broken(begun + "n1 become_leader term=2")
    assert broken(begun + "n1 recover\nn1 become_leader term=2") == {"I6": 1}


def test_a_vote_told_again_when_the_log_has_grown_is_the_same_vote() -> None:
    """The candidate's request came twice; in between it led, and sent an entry."""
    text = (
        "n1 send RV>n2 #v term=2 last=0.0\nn2 recover\nn2 recv #v\nn2 vote_granted term=2 vote=n1\n"
        "n2 append 1.2:a\nn2 recv #v\nn2 vote_granted vote=n1"
    )
    assert not broken(text, "I5")
    assert broken(text.replace("n2 append 1.2:a", "n2 append 1.2:a\nn2 term_changed vote=none"), "I5") == {"I5": 1}


def test_a_log_that_ends_in_an_older_term_than_was_acknowledged_is_reported() -> None:
    """Its terms run 1, 2, 2, 1, 1: what was acknowledged of term 2 cannot stand before entries of term 1 (§5.4.1)."""
    text = "n2 recover\nn2 append 1.1:a 2.2:b 3.2:c term=2\nn2 send AER>n1 #a ok idx=3\nn2 recover term=2 last=5.{term}"
    assert not broken(text.format(term=2), "I13")
    assert broken(text.format(term=1), "I13") == {"I13": 1}


def test_a_first_leader_without_any_vote_is_reported() -> None:
    """What its node hears of later elections shows that its trace would tell votes."""
    text = "n1 recover cfg=n1,n2,n3\nn1 become_candidate term=1\nn1 become_leader\n"
    later = "n1 become_candidate term=2\nn2 send RVR>n1 #a granted term=2\nn1 recv #a\nn1 become_leader"
    assert broken(text + later, "I21") == {"I21": 1}
    assert not broken(text, "I21")


def test_two_nodes_take_the_same_members_from_the_same_entry() -> None:
    text = "".join(
        f"{node} recover cfg=n1,n2,n3,n4\n{node} append 1.1:cfg!x term=1\n{node} config index=1 cfg={cfg}\n"
        for node, cfg in (("n2", "n1,n2,n3"), ("n3", "{other}"))
    )
    assert not broken(text.format(other="n1,n2,n3"), "I18")
    assert broken(text.format(other="n1,n2,n4"), "I18") == {"I18": 1}
