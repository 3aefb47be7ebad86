"""What a Raft may do without being accused, and deviations that only show in how events hang together."""

import time

import pytest

from capsize.checker.invariants import InvariantChecker, check_traces
from capsize.trace import replica

from .tracelang import judge, script


def broken(text: str, *only: str) -> dict[str, int]:
    return judge(text, *only).figures["broken"]


def test_a_late_message_of_an_older_leader_may_cut_a_copy_of_an_entry_committed_since() -> None:
    """Figure 8, continued: n2 is outside the majority by which n1 committed index 1 in term 4."""
    assert not broken("""
        n2 append 1.2:a term=2
        n1 append 1.2:a term=4
        n1 commit 1
        n2 truncate 0 term=3
        n2 append 1.3:b
    """)


def test_a_leader_of_a_later_term_may_not_cut_a_committed_entry() -> None:
    assert broken(
        """
        n2 append 1.2:a term=2
        n1 append 1.2:a term=4
        n1 commit 1
        n2 truncate 0 term=5
        n2 append 1.5:b
    """,
        "I15",
    ) == {"I15": 1}


def test_a_cut_below_the_own_commit_index_is_reported() -> None:
    assert "I15" in broken("n1 append 1.1:a 2.1:b\nn1 commit 2\nn1 truncate 1\nn1 append 2.2:c term=2")


def test_a_cut_after_which_nothing_comes_is_reported() -> None:
    """A delayed heartbeat that ends inside the log is no conflict (§5.3)."""
    assert "I15" in broken("n1 append 1.1:a 2.1:b\nn1 truncate 1\nn1 send AER>n2 #a ok idx=1")


def test_a_term_that_nobody_was_told_of_may_be_forgotten() -> None:
    assert not broken("n1 recover term=1\nn1 become_candidate term=2\nn1 recover term=1", "I9", "I13")


def test_a_term_on_the_disk_may_not_be_forgotten() -> None:
    assert broken("n1 recover term=1\nn1 become_candidate term=2\nn1 persist meta\nn1 recover term=1", "I9") == {
        "I9": 1
    }


def test_a_term_that_was_told_may_not_be_forgotten() -> None:
    assert broken("n1 recover term=1\nn1 term_changed term=2\nn1 send RVR>n2 #a\nn1 recover term=1", "I13") == {
        "I13": 1
    }


def test_a_vote_that_was_told_may_not_be_forgotten() -> None:
    assert broken("n1 recover\nn1 vote_granted term=1 vote=n2\nn1 send RVR>n2 #a granted\nn1 recover term=1", "I13")


def test_an_acknowledged_entry_may_go_when_a_later_leader_overwrote_it() -> None:
    assert not broken("""
        n2 recover term=1
        n2 append 1.1:a 2.1:b
        n2 persist log
        n2 send AER>n1 #a ok idx=2
        n2 truncate 1 term=2
        n2 append 2.2:c
        n2 persist log
        n2 recover term=2 last=2.2
    """)


def test_a_power_loss_brings_unsynced_truncations_back() -> None:
    """The recovered log is what the disk held; its entries are known from before the truncation."""
    verdict = judge("""
        n1 append 1.1:a 2.1:b term=1
        n1 commit 2
        n2 append 1.1:a 2.1:b term=1
        n2 persist log
        n2 truncate 1 term=2
        n2 append 2.2:c
        n2 recover term=1 last=2.1
        n2 commit 2
    """)
    assert not verdict.figures["broken"].get("I8")


def test_the_voter_may_restart_between_vote_and_reply() -> None:
    assert not broken(
        "n2 recover\nn2 vote_granted term=1 vote=n1\nn2 persist meta\nn2 recover term=1 vote=n1\n"
        "n2 send RVR>n1 #a granted"
    )


def test_a_vote_cleared_within_its_term_is_reported() -> None:
    """Stepping down does not give the vote back (§5.2); the second vote need not happen to be seen."""
    assert broken("n1 recover\nn1 become_candidate term=2\nn1 become_follower vote=none", "I9") == {"I9": 1}


COMMIT = """
    n1 recover cfg=n1,n2,n3
    n2 recover
    n1 become_leader term=3
    n1 append 1.3:a
    n1 persist log
    n2 term_changed term=3
    n2 persist meta
    n2 append 1.3:a
    n2 persist log
"""


def test_an_acknowledgement_of_an_older_term_does_not_count() -> None:
    assert "I16" in broken(COMMIT + "n2 send AER>n1 #a ok idx=1 term=1\nn1 recv #a\nn1 commit 1")


def test_an_acknowledgement_from_before_the_election_does_not_count() -> None:
    assert "I16" in broken(
        COMMIT + "n2 send AER>n1 #a ok idx=1\nn1 recv #a\nn1 become_follower\nn1 become_leader\nn1 commit 1", "I16"
    )


def test_an_acknowledgement_that_has_not_arrived_does_not_count() -> None:
    assert "I16" in broken(COMMIT + "n2 send AER>n1 #a ok idx=1\nn3 send AER>n1 #b ok idx=0\nn1 recv #b\nn1 commit 1")


def test_an_acknowledgement_of_another_entry_at_the_index_does_not_count() -> None:
    """The follower acknowledged its own last index; what it holds there is an older leader's (§5.3)."""
    assert "I16" in broken(
        """
        n1 recover cfg=n1,n2,n3
        n2 recover last=1.2 term=3
        n1 become_leader term=3
        n1 append 1.3:a
        n1 persist log
        n2 send AER>n1 #a ok idx=1
        n1 recv #a
        n1 commit 1
    """
    )


def test_a_leader_says_that_its_own_entry_is_done_only_when_it_is_committed() -> None:
    """Of an older term's entry, another leader may have told it."""
    text = (
        "n1 recover term=2 last=1.2\nn1 become_leader term=3\nn1 append 2.3:cfg!n1,n2\n"
        "n1 client_reply rid=r outcome=ok index={}"
    )
    assert broken(text.format(2), "I14") == {"I14": 1}
    assert not broken(text.format(1), "I14")
    assert not broken(text.format(2).replace("n1 client", "n1 commit 2\nn1 client"), "I14")


def test_a_copy_stays_on_the_disk_until_the_snapshot_in_its_place_is_written() -> None:
    text = """
        n2 send AER>n1 #a ok idx=1
        n2 snapshot_installed base=2.4 last=2.4 dur=0.0 term=4
        n1 recv #a
        n1 commit 1
    """
    assert not broken(COMMIT + text, "I16")
    never = COMMIT.replace("n2 persist meta", "n2 persist log").removesuffix("    n2 persist log\n")
    assert broken(never + text, "I16") == {"I16": 1}


def test_the_leaders_own_copy_counts_only_when_durable() -> None:
    assert "I16" in broken("""
        n1 recover cfg=n1
        n1 become_leader term=1
        n1 append 1.1:a
        n1 commit 1
        n1 persist log
    """)


def test_a_cut_that_a_crash_undid_may_be_made_again() -> None:
    """An fsync of what was written before the cut ends after it, and makes nothing of it durable."""
    text = """
        n1 append 1.1:a 2.2:b term=3
        n1 persist log dur=2.2
        n1 truncate 1
        n1 append 2.3:c
        n1 persist log dur=1.1
        n1 recover last=2.2 dur=2.2
        n1 append 3.4:d term=4
        n1 persist log dur=3.4
        n1 truncate 1 dur=1.1 term=5
        n1 append 2.3:c 3.5:e
        n1 recover last=3.4 dur=3.4
        n1 truncate 1 dur=1.1
        n1 append 2.3:c 3.5:e
    """
    assert not broken(text, "I15")


def test_a_read_tied_to_a_round_that_had_begun_is_reported() -> None:
    """Thesis §6.4: the acknowledgements must answer messages sent after the read came."""
    text = """
        n1 recover cfg=n1,n2,n3
        n1 become_leader term=1
        n1 append 1.1:a
        n1 commit 1
        n1 send AE>n2 #h round=4
        n1 read_index rid=r index=1 round={round}
    """
    assert not broken(text.format(round=5), "I19")
    assert broken(text.format(round=4), "I19") == {"I19": 1}


def test_a_read_confirmed_by_a_minority_is_reported() -> None:
    text = """
        n1 recover cfg=n1,n2,n3
        n1 become_leader term=1
        n1 append 1.1:a
        n1 commit 1
        n1 read_index rid=r index=1 round=5
        n2 send AER>n1 #a ok idx=1 round={answered} term=1
        n1 recv #a
        n1 apply 1.1:a
        n1 read_served rid=r index=1
    """
    assert not broken(text.format(answered=5), "I19")
    assert broken(text.format(answered=4), "I19") == {"I19": 1}


def test_of_a_read_that_came_twice_the_one_under_a_lease_is_answered_first() -> None:
    text = """
        n1 recover cfg=n1,n2,n3
        n1 become_leader term=1
        n1 append 1.1:a
        n1 commit 1
        n2 send AER>n1 #a ok idx=1 round=4 term=1
        n1 recv #a
        n1 read_index rid=r origin=n2 index=1 round=5
        n1 read_index rid=r origin=n2 index=1 {second}
        n1 send RIR>n2 #b ok idx=1 rid=r
    """
    assert not broken(text.format(second="lease"), "I19")
    assert broken(text.format(second="round=5"), "I19") == {"I19": 1}


def test_a_server_that_begins_with_nothing_after_a_life_without_a_trace_may_have_been_wiped() -> None:
    life = "n1 recover term=3 vote=n2\nn1 send RVR>n2 #a granted\n{unseen}n1 recover term=0"
    events = script(life.format(unseen="n1 recover reborn term=0\n"))
    judges = [InvariantChecker(["I9", "I13"]) for _ in range(2)]
    for event in events:
        if not event.x.get("reborn"):
            judges[0].feed(event)
    for event in script(life.format(unseen="")):
        judges[1].feed(event)
    assert judges[0].anomalies() == ()
    assert judges[1].broken


def test_votes_of_several_terms_that_never_left_a_busy_disk_may_be_forgotten() -> None:
    text = """
        n1 recover term=1
        n1 become_candidate term=2
        {told}
        n1 become_candidate term=3
        n1 recover term=1
        n1 vote_granted term=2 vote=n3
    """
    assert not broken(text.format(told=""), "I2")
    assert broken(text.format(told="n1 send RV>n2 #a"), "I2") == {"I2": 1}


def test_an_acknowledgement_of_a_round_that_never_came_is_reported() -> None:
    """Thesis §6.4: a leader's rounds begin anew with its term, and so must what its followers answer."""
    text = """
        n2 recover term=1
        n2 recv {snapshot}>n2 #s round=1 term=1
        n1 send AE>n2 #h round=7 term=1
        n2 recv #h
        n2 send AER>n1 #a ok round=7
        n3 send AE>n2 #i round=2 term=2
        n2 recv #i
        n2 send AER>n3 #b ok round={answered} term=2
    """
    whole = text.replace("n2 recv {snapshot}>n2 #s round=1 term=1", "n1 send IS>n2 #s round=1 term=1\n n2 recv #s")
    assert not broken(whole.format(answered=2), "I19")
    assert broken(whole.format(answered=7), "I19") == {"I19": 1}
    silent = text.replace("n2 recv {snapshot}>n2 #s round=1 term=1", "")  # a snapshot, too, would have brought a round
    assert not broken(silent.format(answered=7), "I19")


def test_a_read_served_below_the_index_that_the_leader_confirmed_is_reported() -> None:
    text = """
        n2 recover
        n2 append 1.1:a 2.1:b term=1
        n2 apply 1.1:a 2.1:b
        n1 send RIR>n2 #a ok idx=2 rid=r
        n2 recv #a
        n2 read_served rid=r index={index}
    """
    assert not broken(text.format(index=2), "I19")
    assert broken(text.format(index=1), "I19") == {"I19": 1}


def test_a_snapshot_acknowledged_before_it_is_durable_is_reported() -> None:
    text = """
        n2 recover term=1
        n2 append 1.1:a
        n2 persist log
        n2 snapshot_installed base=5.1 last=5.1 commit=5
        {first}
        n2 send ISR>n1 #a idx=5
        {then}
    """
    durable = "n2 persist snap"
    assert not broken(text.format(first=durable, then=""), "I14")
    assert broken(text.format(first="", then=durable), "I14") == {"I14": 1}
    assert not broken(text.format(first="", then=""), "I14")  # a trace that never tells of snapshots' writes


def test_a_configuration_falls_back_when_its_entry_is_cut_off() -> None:
    text = """
        n1 recover cfg=n1,n2,n3
        n1 append 1.1:a term=1
        n1 append 2.1:cfg!n1,n2,n3,n4
        n1 config cfg=n1,n2,n3,n4
        n1 truncate 1 term=2
        n1 append 2.2:b
        {after}
        n1 send AER>n2 #a ok idx=2
    """
    assert not broken(text.format(after="n1 config cfg=n1,n2,n3"), "I18")
    assert broken(text.format(after=""), "I18") == {"I18": 1}


def test_a_configuration_that_comes_with_a_snapshot_may_leap_over_others() -> None:
    """Found by a hunt: n1 slept through two removals and a snapshot of what came of them."""
    assert not broken("""
        n1 recover cfg=n1,n2,n3,n4,n5
        n1 append 1.1:a term=1
        n1 config index=5 base=6.1 last=6.1 applied=6 commit=6 cfg=n2,n3,n4
        n1 config index=7 last=7.1 cfg=n1,n2,n3,n4
    """)


def test_a_configuration_before_the_leaders_own_term_is_committed_is_reported() -> None:
    """Ongaro's correction of 2015 to the thesis, §4.1."""
    assert "I18" in broken("""
        n1 recover cfg=n1,n2,n3,n4
        n1 append 1.1:a term=1
        n1 commit 1
        n1 become_leader term=2
        n1 append 2.2:cfg!n1,n2,n3
        n1 config index=2 cfg=n1,n2,n3
    """)


def test_a_trace_without_fsync_events_is_judged_as_far_as_it_goes() -> None:
    verdict = judge("n1 become_leader term=1\nn1 append 1.1:a\nn1 commit 1\nn2 append 1.1:a term=1\nn2 commit 1")
    assert verdict.valid is True
    assert "I8" in verdict.figures["judged"]
    assert "persist" in verdict.figures["not_judged"]["I14"]


def test_recorded_traces_are_put_in_order_before_they_are_judged() -> None:
    """The follower's file is given first; its receipt still comes after the sending."""
    events = script(COMMIT + "n2 send AER>n1 #a ok idx=1\nn1 recv #a\nn1 commit 1")
    traces = [[event for event in events if event.node == node] for node in ("n2", "n1")]
    verdict = check_traces(traces)
    assert verdict.valid is True
    assert verdict.figures["judged"]["I16"] == 1


def test_nothing_at_all_is_unknown() -> None:
    assert check_traces([]).valid == "unknown"


@pytest.mark.slow
@pytest.mark.long
def test_a_hundred_thousand_events_take_seconds() -> None:
    """Linear: ten times the events, about ten times the time. The bound is generous; it is measured at about 1 s."""
    began = time.process_time()
    verdict = judge("\n".join(many_writes(9_000)))
    assert verdict.figures["events"] > 100_000
    assert verdict.valid is True
    assert time.process_time() - began < 20


def many_writes(writes: int) -> list[str]:
    """Return a healthy three-node trace of so many writes."""
    lines = [f"n{node} recover cfg=n1,n2,n3" for node in (1, 2, 3)] + ["n1 become_leader term=1"]
    lines += ["n2 term_changed term=1", "n2 persist meta"]
    for index in range(1, writes + 1):
        lines += [f"n1 append {index}.1:p{index}", "n1 persist log", f"n1 send AE>n2 #m{index} n=1 prev={index - 1}.1"]
        lines += [f"n2 recv #m{index}", f"n2 append {index}.1:p{index}", "n2 persist log"]
        lines += [f"n2 send AER>n1 #a{index} ok idx={index}", f"n1 recv #a{index}"]
        lines += [f"n1 commit {index}", f"n1 apply {index}.1:p{index} h={index:x}"]
        lines += [f"n2 commit {index}", f"n2 apply {index}.1:p{index} h={index:x}"]
    return lines


def test_of_an_event_long_ago_its_place_and_time_are_shown(monkeypatch: pytest.MonkeyPatch) -> None:
    told = "n1 append 1.1:a\nn1 append 2.1:b\nn1 append 3.1:c\nn2 append 1.1:z"
    whole = judge(told, "I4").anomalies[0]
    monkeypatch.setattr(replica, "WHOLE", 2)
    short = judge(told, "I4").anomalies[0]
    assert short.because == whole.because
    assert short.events[1] == whole.events[1]
    assert short.events[0] == {name: whole.events[0][name] for name in ("node", "inc", "lc", "mono", "ev")}
