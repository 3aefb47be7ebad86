"""Stored trials of earlier releases must find the same nodes in debt as they did then."""

from __future__ import annotations

import pytest

from capsize.checker.liveness.by_wording import FORWARD, REFUSE, SERVING_NS, WordingTally, is_excused

N1, N2 = [("n1", "ok", "")], [("n2", "ok", "")]
REFUSED, SILENT, TURNS = [("n3", "fail", "error 7")], [("n3", "info", "timed out")], (N1 + N2) * 10


def tally_of(requests, step_ns=1):
    tally = WordingTally()
    for number, request in enumerate(requests):
        tally.add(*request, (number + 1) * step_ns)
    return tally


@pytest.mark.parametrize(
    ("requests", "followers"),
    [
        (TURNS, FORWARD),
        (TURNS[1:], ""),
        (TURNS + N1 * 100, FORWARD),
        (N1 * 100 + TURNS, ""),
        (N1 + REFUSED * 11 + TURNS[1:], FORWARD),
        (N1 + REFUSED * 12 + TURNS[1:], ""),
        (REFUSED * 12 + TURNS, FORWARD),
        (REFUSED * 20, REFUSE),
        (REFUSED * 19, ""),
        (REFUSED * 20 + SILENT * 21, ""),
        ([("n3", "fail", "connection refused")] * 20, ""),
    ],
)
def test_what_followers_do_is_learnt_from_enough_writes(requests, followers):
    assert tally_of(requests).followers == followers


def test_refusals_while_the_cluster_serves_nothing_do_not_count_against_forwarding():
    assert tally_of(N1 + REFUSED * 12 + TURNS[1:], SERVING_NS).followers == FORWARD


@pytest.mark.parametrize(
    ("requests", "node", "owes"),
    [
        (TURNS, "n1", True),
        (TURNS, "n3", False),
        (N1, "n1", False),
        ([*TURNS, ("n1", "fail", "not the leader")], "n1", False),
        ([*TURNS, ("n1", "fail", "error 7")], "n1", True),
    ],
)
def test_a_node_owes_writes_if_it_took_some_and_has_no_excuse(requests, node, owes):
    assert tally_of(requests).owes(node) is owes


@pytest.mark.parametrize(
    ("followers", "error", "excused"),
    [(REFUSE, "timed out", False), ("", "timed out", True), (REFUSE, "not the leader", True)],
)
def test_where_followers_refuse_only_silence_is_no_excuse(followers, error, excused):
    assert is_excused(followers, "info", error) is excused
