"""A server that large values have filled may refuse writes. One that cannot replicate them has stalled."""

import pytest
from service_events import CUT, NODES, STATUSES, judged, line, outcome, probes, vitals, writes

from capsize.checker.liveness.progress import QUOTA

LARGE = {"large_bytes": 3 << 20}
REFUSED = {"error": "out of space", "refused": True}
NOT_LEADER = {"not_leader": True}
TIMED_OUT = {"outcome": "info", "error": "timed out"}
STALLED = "majority-stalled n2 n3"


def judge(of_leader, of_follower, *more, statuses=STATUSES, limits=LARGE):
    load = writes(NODES, 0, 5) + writes(["n2", "n3"], 5, 20, "fail") + writes(NODES, 21, 30)
    tries = probes(["n2"], 7, 20, **of_leader) + probes(["n3"], 7, 20, **of_follower)
    return judged(CUT, load, tries, vitals(8, 12, statuses=statuses), *more, **limits)


@pytest.mark.parametrize("of_follower", [REFUSED, NOT_LEADER])
def test_a_leader_that_refuses_writes_after_large_values_may_be_full(of_follower):
    verdict = judge(REFUSED, of_follower)
    assert outcome(verdict) == "unknown"
    assert verdict.figures[QUOTA].endswith("a quota of the server: out of space")


@pytest.mark.parametrize(
    ("of_leader", "of_follower"), [(TIMED_OUT, REFUSED), (TIMED_OUT, NOT_LEADER), (NOT_LEADER, NOT_LEADER)]
)
def test_no_quota_explains_a_timeout_or_a_missing_leader(of_leader, of_follower):
    assert outcome(judge(of_leader, of_follower)) == STALLED


def test_no_quota_explains_a_follower_that_never_gets_its_backlog():
    behind = STATUSES | {"n3": STATUSES["n3"] | {"applied_index": 70}}
    assert outcome(judge(REFUSED, REFUSED, statuses=behind)) == STALLED


def test_no_quota_explains_refusals_while_the_polls_show_no_leader():
    polled = line("status", 1, node="n2", role="candidate", term=4)
    assert outcome(judge(REFUSED, REFUSED, polled)) == STALLED


def test_no_quota_explains_a_stall_without_large_values():
    assert outcome(judge(REFUSED, REFUSED, limits={})) == STALLED
