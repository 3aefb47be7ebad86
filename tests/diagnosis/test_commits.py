"""What commits without a majority have in common."""

from __future__ import annotations

from capsize.diagnosis.traces.commits import Commit, how_leaders_counted


def commit(voters: str, holders: str, exactly: str = "") -> Commit:
    return Commit("n1", 2, *(frozenset(f"n{digit}" for digit in nodes) for nodes in (voters, holders, exactly)))


def test_commits_with_a_majority_need_no_sentence() -> None:
    assert how_leaders_counted([commit("123", "12"), commit("1", "1")]) == ""


def test_the_fewest_confirmations_are_given_for_each_number_of_voters() -> None:
    assert how_leaders_counted([commit("123", "123"), commit("123", "12"), commit("1234", "12")]) == (
        "1 of 3 commits lacked a majority. "
        "Among all commits, the fewest confirmations were 2 of 3 voters and 2 of 4 voters."
    )


def test_a_learner_that_made_the_majority_is_named() -> None:
    assert how_leaders_counted([commit("12", "13")]).endswith("if nodes count that had no vote then: n3.")


def test_a_follower_is_named_only_if_it_decided_every_commit() -> None:
    following = [commit("12345", "13", "3"), *[commit("12345", "1234", "23")] * 4]
    assert "All 5 commits of n1 in term 2 went exactly as far as n3 had" in how_leaders_counted(following)
    assert "exactly" not in how_leaders_counted([*following, commit("12345", "12", "2")])
