"""Traces around changes of the members: batches, reads in between, and servers that come back as new ones."""

from dataclasses import replace

from capsize.checker.invariants import InvariantChecker

from .tracelang import judge, script


def broken(text: str, *only: str) -> dict[str, int]:
    figures: dict[str, int] = judge(text, *only).figures["broken"]
    return figures


def test_two_configurations_in_one_batch_are_two_steps_of_one_server_each() -> None:
    """A follower that lagged behind gets both at once, and takes them one after the other (thesis §4.1)."""
    text = """
        n5 recover cfg=n1,n2,n3
        n5 append 1.1:a term=1
        n5 append 2.1:cfg!n1,n2,n3,n4 3.1:b 4.1:cfg!n1,n2,n3,n4,n5
        n5 config index=2 cfg=n1,n2,n3,n4
        n5 config index=4 cfg=n1,n2,n3,n4,n5
        n5 send AER>n1 #a ok idx=4
    """
    assert not broken(text, "I18")
    unknown = text.replace("        n5 config index=2 cfg=n1,n2,n3,n4\n", "")
    assert not broken(unknown, "I18")
    assert broken(unknown.replace("2.1:cfg!n1,n2,n3,n4", "2.1:b"), "I18") == {"I18": 1}


def test_a_step_on_the_way_that_skips_a_server_is_still_reported() -> None:
    assert broken(
        """
        n5 recover cfg=n1,n2,n3
        n5 append 1.1:a term=1
        n5 append 2.1:cfg!n1,n2,n3,n4,n5 3.1:cfg!n1,n2,n3,n4
        n5 config index=2 cfg=n1,n2,n3,n4,n5
        n5 config index=3 cfg=n1,n2,n3,n4
        """,
        "I18",
    ) == {"I18": 1}


def test_a_read_may_be_confirmed_by_the_majority_of_the_configuration_that_came_in_between() -> None:
    text = """
        n1 recover cfg=n1,n2,n3,n4
        n1 become_leader term=1
        n1 append 1.1:a
        n1 commit 1
        n1 read_index rid=r index=1 round=3
        n1 append 2.1:cfg!n1,n2,n3,n4,n5
        n1 config index=2 cfg={cfg}
        n2 send AER>n1 #x ok idx=1 round=3 term=1
        n5 send AER>n1 #y ok idx=1 round=3 term=1
        n1 recv #x
        n1 recv #y
        n1 apply 1.1:a h=1
        n1 read_served rid=r index=1
    """
    assert not broken(text.format(cfg="n1,n2,n3,n4,n5"), "I19")  # n1, n2, n5 are three of five
    assert broken(text.format(cfg="n1,n2,n3,n4"), "I19") == {"I19": 1}  # n1, n2 are two of four


WIPED = """
    n2 recover cfg=n1,n2,n3
    n2 become_follower term=4 vote=n1
    n2 persist meta
    n2 send RVR>n1 #v granted term=4
    n2 append 1.4:a 2.4:b
    n2 persist log
    n2 send AER>n1 #x ok idx=2
    n2 commit 2
    n2 apply 1.4:a h=1
    n2 apply 2.4:b h=2
    n2 recover {word} term=0 vote=none cfg=n1,n3
    n2 append 1.4:a 2.4:b term=4
    n2 persist log
    n2 send AER>n1 #y ok idx=2
    n2 apply 1.4:a h=1
"""


def test_a_server_that_was_wiped_on_purpose_and_joined_again_owes_nothing_of_its_earlier_life() -> None:
    assert not broken(WIPED.format(word="reborn"), "I2", "I9", "I11", "I13")


def test_the_same_without_the_purpose_breaks_the_promises() -> None:
    """Only the reference Raft's word for it, which only the nemesis causes, forgives a lost log, term and vote."""
    assert set(broken(WIPED.format(word="x=1"), "I2", "I9", "I11", "I13")) == {"I9", "I13"}


def test_what_a_new_server_was_told_to_begin_with_is_no_configuration_of_its_log() -> None:
    text = """
        n1 recover {word} cfg=n2,n3,n4,n5
        n1 append 1.1:cfg!n1,n2,n3,n5 2.1:a term=3
        n1 config index=1 cfg=n1,n2,n3,n5
        n1 send AER>n2 #a ok idx=2
    """
    assert not broken(text.format(word="reborn"), "I18")
    assert not broken(text.format(word="reborn cfg=n2,n3,n4,n5\n        n1 recover"), "I18")  # killed, still empty
    assert broken(text.format(word="x=1"), "I18") == {"I18": 1}


def test_nor_is_it_when_the_first_one_of_the_log_was_not_on_the_disk_yet() -> None:
    text = """
        n1 recover {word} cfg=n2,n3,n4,n5
        n1 append 1.1:a 2.1:cfg!n1,n2,n3,n5 term=3
        n1 config index=2 cfg=n1,n2,n3,n5
        n1 recover cfg=n2,n3,n4,n5 last=1.1 term=3
        n1 append 2.1:cfg!n1,n2,n3,n5
        n1 config index=2 cfg=n1,n2,n3,n5
        n1 send AER>n2 #a ok idx=2
    """
    assert not broken(text.format(word="reborn"), "I18")
    assert broken(text.format(word="x=1"), "I18")


def test_nor_is_it_after_a_restart_with_entries_that_hold_none() -> None:
    text = """
        n1 recover {word} cfg=n2,n3,n4,n5
        n1 append 1.1:a term=3
        n1 persist log
        n1 recover cfg=n2,n3,n4,n5 last=1.1 term=3
        n1 append 2.1:cfg!n1,n2,n3,n5
        n1 config index=2 cfg=n1,n2,n3,n5
        n1 send AER>n2 #a ok idx=2
    """
    assert not broken(text.format(word="reborn"), "I18")
    assert broken(text.format(word="x=1"), "I18") == {"I18": 1}


def test_a_reborn_server_forgets_its_votes_but_the_others_do_not() -> None:
    text = """
        n2 send RVR>n1 #a granted term=4
        n3 send RVR>n1 #b granted term=4
        n2 recover reborn term=0
        n2 send RVR>n5 #c granted term=4
        n3 send RVR>n5 #d granted term=4
    """
    assert broken(text, "I2") == {"I2": 1}


def test_a_configuration_still_counts_when_what_stands_behind_it_is_cut_off() -> None:
    text = """
        n1 recover cfg=n1,n2,n3
        n1 append 1.1:a 2.1:cfg!n1,n2,n3,n4 3.1:b term=1
        n1 config index=2 cfg=n1,n2,n3,n4
        n1 truncate 2
        n1 config index={}
        n1 send AER>n2 #a ok idx=2
    """
    assert not broken(text.format("2 cfg=n1,n2,n3,n4"), "I18")
    assert broken(text.format("0 cfg=n1,n2,n3"), "I18") == {"I18": 1}


def test_what_counted_at_a_restart_is_no_configuration_of_the_entry_before_the_log() -> None:
    """A loss of power undid a truncation, and the configuration behind it counts until it is cut off again."""
    assert not broken(
        """
        n1 recover cfg=n1,n2,n3
        n1 append 1.1:a 2.1:b 3.1:cfg!n1,n3 term=1
        n1 config index=3 cfg=n1,n3
        n1 truncate 2
        n1 config index=0 cfg=n1,n2,n3
        n1 recover base=1.1 commit=1 applied=1 last=3.1 cfg=n1,n3
        n1 truncate 2
        n1 config index=0 cfg=n1,n2,n3
        n1 recover
        """,
        "I18",
    )


def test_a_configuration_that_was_cut_off_counts_no_more_also_where_none_is_known_before_it() -> None:
    text = """
        n1 recover reborn cfg=n1,n2,n3
        n1 append 1.1:a 2.1:cfg!n1,n2
        n1 config index=2 last=2.1 cfg=n1,n2
        n1 truncate 1
        n1 config index=1 last=1.1 cfg=n1,n2,n3
        n1 append 2.2:b term=2
        n1 recover cfg=n1,n2,n3 last=2.2 term=2
    """
    assert not broken(text, "I18")


def test_a_snapshot_holds_the_configuration_that_counted_where_it_ends() -> None:
    *before, taken = script(
        """
        n1 recover cfg=n1,n2,n3
        n1 append 1.1:a 2.1:cfg!n1,n2,n3,n4 term=1
        n1 config index=2 cfg=n1,n2,n3,n4
        n1 snapshot_taken
        """
    )
    for voters, wrong in (["n1", "n2", "n3"], 0), (["n1", "n2", "n3", "n4"], 1):
        checker = InvariantChecker(["I18"])
        for event in (*before, replace(taken, x={"base": [1, 1], "cfg": voters})):
            checker.feed(event)
        assert checker.broken == wrong


def test_a_change_of_the_members_is_not_taken_for_a_refused_request_that_came_again() -> None:
    text = """
        n2 send FW>n1 #f rid=r1
        n2 client_reply rid=r1 outcome=fail
        n1 become_leader term=1
        n1 recv #f
        n1 append {}
    """
    assert broken(text.format("1.1:a"), "I26") == {"I26": 1}
    assert not broken(text.format("1.1:cfg!n1,n2"), "I26")


def test_what_was_refused_is_not_committed_either() -> None:
    text = """
        n1 become_leader term=1
        n1 client_submit rid=r1
        n1 append 1.1:a
        n1 client_reply rid=r1 outcome={}
        n1 commit 1
    """
    assert broken(text.format("fail index=0"), "I26") == {"I26": 1}
    for answer in ("info index=0", "fail index=1"):  # the latter: it was applied, and changed nothing
        assert not broken(text.format(answer), "I26")


def test_only_who_was_called_on_campaigns_as_a_leaders_choice() -> None:
    """Voters pass over the lease for it (thesis §4.2.3)."""
    text = "n1 send TN>n2 #t term=1\nn2 recv #t\nn2 send RV>n3 #v transfer term={}"
    assert not broken(text.format(2), "I25")
    assert broken(text.format(4), "I25") == {"I25": 1}


def test_a_snapshot_that_was_never_written_excuses_no_loss() -> None:
    text = """
        n2 recover term=1
        n2 append 1.1:a 2.1:b
        n2 send AER>n1 #a ok idx=2
        n2 snapshot_installed base=5.1 last=5.1 commit=5
        n2 recover term=1 last={}
    """
    for last, wrong in (("0.0", 1), ("2.1", 0), ("5.1 base=5.1", 0)):
        checker = InvariantChecker(["I13"])
        for event in script(text.format(last)):
            checker.feed(event)
        assert checker.broken == wrong
