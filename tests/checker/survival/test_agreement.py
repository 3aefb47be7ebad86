"""The verdict claims agreement only for nodes whose own state was seen."""

import pytest
from recorded_stages import OWN, SILENT, UNUSED, at, step, verdict_of

from capsize.history.verdict import merge
from capsize.report.survival_text import survival_notes

START, NO_SNAPSHOT = step("start", at(0, {0: 0, OWN: 0})), step("snapshot", skipped="no hook")
AGREE = "that the nodes agree"


def led(name, leader, answers=None, **more):
    return step(name, at(0, answers or {0: 5}, leader=leader, **more))


@pytest.mark.parametrize(
    ("steps", "nodes", "unchecked"),
    [
        ([led("load", "n1")], 1, [AGREE]),
        ([led("load", None), led("restart", None)], 0, [AGREE]),
        ([led("load", "n1"), led("restart", "n1")], 1, [AGREE]),
        ([led("load", "n1"), led("leader-change", "n2")], 2, ["the state of n3"]),
        ([led("load", "n1"), led("leader-change", "n2"), led("leader-change", "n3")], 3, []),
        ([led("load", "n1"), led("commands", "n2"), led("leader-change", "n3")], 2, ["the state of n1"]),
        ([led("load", "n1"), led("leader-change", "n2", {0: (5, SILENT, 5)})], 1, [AGREE]),
        ([led("load", None, {OWN: 5})], 3, []),
        ([led("load", None, {OWN: (5,)}, errors={"n2": "timeout"})], 1, ["the state of n2", AGREE]),
    ],
)
def test_a_node_counts_only_if_it_led_or_the_query_is_local(steps, nodes, unchecked):
    verdict = verdict_of(START, *steps, NO_SNAPSHOT)
    assert verdict.valid is True
    assert (verdict.figures["nodes"], list(verdict.figures["unchecked"])[1:]) == (nodes, unchecked)


def test_leaders_on_both_sides_of_a_change_that_did_not_settle_do_not_agree():
    steps = led("load", "n1"), led("leader-change", "n2", {0: 6}), led("leader-change", "n3", {0: 6})
    assert verdict_of(START, *steps, NO_SNAPSHOT).figures["nodes"] == 1


def tour(leaders, values, of_others=lambda value: 3):
    """Each stage lasts until a change has settled."""
    names = ["load", *["leader-change"] * len(leaders)]
    return [
        step(name, *(at(s, {0: value, 1: of_others(value), UNUSED: 0}, leader=f"n{leader}") for s in (0, 6)))
        for name, leader, value in zip(names, leaders, values, strict=False)
    ]


@pytest.mark.parametrize(
    ("steps", "settings", "valid"),
    [
        (tour("1212", [5, 6, 5, 6]), {}, False),
        (tour("12312", [5, 6, 6, 5, 6]), {}, False),
        (tour("1212", [5, 6, 5, 6]), {"upgraded": ["n1", "n2"]}, False),
        (tour("121", [5, 6, 5]), {}, "unknown"),
        (tour("1221", [5, 6, 6, 5]), {}, "unknown"),
        (tour("1212", [5, 6, 6, 6]), {}, "unknown"),
        (tour("1212", [5, 6, 5, 7]), {}, "unknown"),
        (tour("1212", [{"x": 5}, {"x": 6}, None, {"x": 6}]), {}, "unknown"),
        (tour("1111", [5, 6, 5, 6]), {}, "unknown"),
        (tour("1212", [{"x": None}, {"x": []}] * 2), {}, "unknown"),
        (tour("1212", [{"id": "a"}, {"id": "b"}] * 2, of_others=lambda value: value), {}, "unknown"),
        (tour("1212", [5, 6, 5, 6]), {"upgraded": ["n1"]}, "unknown"),
        (tour("1212", [5, 6, 5, 6]), {"unused": None}, "unknown"),
        ([*tour("12", [5, 6]), *tour("12", [5, 6])], {}, "unknown"),
    ],
)
def test_a_change_is_proved_if_both_leaders_give_their_own_value_again(steps, settings, valid):
    assert verdict_of(*steps, NO_SNAPSHOT, **{"unused": UNUSED, **settings}).valid == valid


@pytest.mark.parametrize(
    ("steps", "notes"),
    [
        ([led("load", "n1")], []),
        ([led("load", "n1"), led("restart", "n1")], ["1 query got the same answer after a restart"]),
        ([led("load", "n1"), led("restart", "n2")], ["1 query got the same answer on 2 nodes, and after a restart"]),
        ([led("load", "n1", {0: 5, OWN: 5})], ["1 query got the same answer on 3 nodes"]),
        (
            [led(name, "n1", {0: 5, OWN: 5}) for name in ("load", "restart")],
            ["2 queries got the same answer after a restart, and 1 of them on 3 nodes"],
        ),
    ],
)
def test_the_text_claims_no_more(steps, notes):
    assert survival_notes(merge("run", [verdict_of(START, *steps, NO_SNAPSHOT)])) == notes
