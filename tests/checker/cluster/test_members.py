"""The members that nodes name at the end of a run."""

from typing import Any

import pytest

from capsize.checker.cluster.members import check_members
from capsize.history.columns import History
from capsize.history.verdict import Verdict

ALL = "n1 n2 n3"


def check(*answers: str, open: str = "", before: tuple[tuple[str, Any], ...] = (), **more: Any) -> Verdict:
    """Each answer lists voters and, after a slash, learners."""
    lists = [answer.partition("/") for answer in answers]
    value = {
        "nodes": ALL.split(),
        "ordered": {"voters": ALL.split(), "learners": [], "removed": [], "open": open.split()},
        "answers": {
            f"n{at}": {"voters": one.split(), "learners": other.split()} for at, (one, _, other) in enumerate(lists, 1)
        },
        "still_s": 10.0,
        **more,
    }
    lines = [
        {"time_ns": 1, "process": "nemesis", "type": "info", "f": f, "value": v}
        for f, v in (*before, ("final-members", value))
    ]
    verdict = check_members(History.from_events(lines))
    assert verdict is not None
    return verdict


def test_all_nodes_name_the_ordered_members() -> None:
    assert check(ALL, "n3 n2 n1", ALL).valid is True
    assert check(ALL, ALL).figures == {"compared": 2, "not_compared": ["n3"]}


def test_a_run_without_the_line_has_no_verdict() -> None:
    assert check_members(History.of([])) is None


@pytest.mark.parametrize("odd", ["n2 n3", "n1 n2/n3", f"{ALL} n4"])
def test_a_node_names_other_members(odd: str) -> None:
    (anomaly,) = check(ALL, odd, ALL).anomalies
    assert anomaly.facts is not None
    assert (anomaly.name, anomaly.facts.nodes) == ("members-differ", ("n2",))


@pytest.mark.parametrize(
    ("answer", "kind", "node"),
    [
        ("n1 n2", "missing-voter", "n3"),
        ("n1 n2/n3", "voter-is-learner", "n3"),
        (f"{ALL} lost", "unknown-member", "lost"),
        (f"{ALL}/lost", "unknown-member", "lost"),
        (f"{ALL} n2", "listed-twice", "n2"),
    ],
)
def test_all_nodes_name_members_that_were_not_ordered(answer: str, kind: str, node: str) -> None:
    verdict = check(answer, answer, answer)
    (anomaly,) = verdict.anomalies
    assert anomaly.facts is not None
    assert (verdict.valid, anomaly.name, anomaly.facts.kind, anomaly.facts.nodes) == (
        False,
        "wrong-members",
        kind,
        (node,),
    )


@pytest.mark.parametrize("answer", [ALL, "n1 n2", "n1 n2/n3"])
def test_after_an_order_with_unknown_outcome_a_node_may_be_anything(answer: str) -> None:
    assert check(answer, answer, ALL, open="n3").valid is True


def test_a_node_whose_return_failed_may_be_missing() -> None:
    fault = {"id": 1, "targets": ["n3"], "does": ["forgets"]}
    lines = tuple(
        ("wipe-rejoin", {**fault, "phase": phase, "landed": phase == "probe"}) for phase in ("probe", "heal-probe")
    )
    assert check("n1 n2", "n1 n2", "", before=lines).valid is True


def test_a_node_that_is_catching_up_is_not_compared() -> None:
    assert check(ALL, ALL, "n1 n2", behind=["n3"]).valid is True


def test_wrong_members_after_a_fault_that_declares_nothing_are_unknown_but_the_nodes_must_agree() -> None:
    fault = (("mine:Shrink", {"id": 1, "phase": "intend", "targets": ["n3"]}),)
    assert check("n1 n2", "n1 n2", before=fault).valid == "unknown"
    assert check(ALL, ALL, "n1 n2", before=fault).valid == "unknown"
    assert check("n1 n2", ALL, ALL, before=fault).valid is False


@pytest.mark.parametrize(
    ("answer", "learners", "undeclared", "declared"),
    [
        ("n1 n2 n4/n3 n5", ["n4", "n5"], "unknown", True),
        ("n1 n2 n4", [], "unknown", True),  # the adapter does not name learners
        ("n1 n2 n3 n4/n5", ["n4", "n5"], True, True),
        ("n1 n2/n4 n5", ["n4", "n5"], False, False),
        ("n1 n2/n3 n4 n5", ["n4", "n5"], False, False),
        ("n1 n2 n4/n5", ["n4", "n5"], False, False),
    ],
)
def test_a_system_may_move_a_vote_but_lose_neither_a_vote_nor_a_member(answer, learners, undeclared, declared):
    ordered = {"voters": ALL.split(), "learners": learners, "open": ["n4", "n5"]}
    facts = {"nodes": [*ALL.split(), "n4", "n5"], "ordered": ordered}
    assert check(answer, answer, answer, **facts).valid == undeclared
    assert check(answer, answer, answer, before=(("voters", {"moves_votes": True}),), **facts).valid == declared


def test_without_an_answer_the_verdict_says_that_the_members_were_not_checked() -> None:
    assert list(check().figures["unchecked"]) == ["the members in the end"]


def test_members_that_still_change_or_a_starved_machine_give_unknown() -> None:
    assert check(ALL, ALL, "n1 n2", still_s=1.0).valid == "unknown"
    assert check(ALL, ALL, "n1 n2", before=(("starved", {"node": "n1"}),)).valid == "unknown"


def phases(does: list[str] | None, *steps: tuple[str, bool | None]) -> tuple[tuple[str, Any], ...]:
    head = {"id": 1, "targets": ["n3"], "does": does}
    return tuple(("mine", {**head, "phase": phase, "landed": landed}) for phase, landed in steps)


@pytest.mark.parametrize(
    ("before", "valid"),
    [
        (phases(["forgets"], ("probe", True)), True),
        (phases(["forgets"], ("probe", True), ("heal-probe", True)), False),
        (phases(["forgets"], ("skip", None)), False),
        (phases(["forgets"], ("error", None)), True),
        (phases(["restarts"], ("error", None)), False),
        (phases(None, ("error", None)), "unknown"),
        ((("nemesis", {"phase": "error"}),), True),
        ((("phase", {"phase": "by-hand"}),), True),
    ],
)
def test_a_voter_may_be_missing_only_if_capsize_may_have_left_it_out(before, valid):
    assert check("n1 n2", "n1 n2", before=before, ordered={"voters": ALL.split(), "removed": ["n3"]}).valid == valid


def test_without_the_members_of_the_start_the_nodes_need_only_agree():
    assert check(f"{ALL} new", f"{ALL} new", ordered={}).valid is True


@pytest.mark.parametrize(("still_s", "valid"), [(None, "unknown"), (4.9, "unknown"), (5, False)])
def test_answers_count_after_five_seconds_without_a_change(still_s, valid):
    assert check(ALL, ALL, "n1 n2", still_s=still_s).valid == valid


def test_the_answer_of_an_open_node_counts_if_the_settled_nodes_name_it():
    assert check(ALL, ALL, "n2 n3", open="n3").valid is False
    assert check(ALL, "n1", "n2 n3", open="n2 n3").valid is False, "n2 does not speak for the cluster"
    assert check("n1 n2", "n1 n2", ALL, open=ALL).valid is True, "no node is settled, so all must name it"


def test_an_open_node_may_be_listed_twice():
    assert check(f"{ALL}/n3", f"{ALL}/n3", open="n3").valid is True


def test_all_but_the_largest_group_are_named_with_their_learners():
    (anomaly,) = check(ALL, ALL, "n1 n2/n3", "n1").anomalies
    assert anomaly.facts.nodes == ("n3", "n4")
    assert [event["node"] for event in anomaly.events if "learners" in event["ev"]] == ["n3"]
