import pytest
from nemesis_lines import S, skip

from capsize.checker.budget import Budget
from capsize.history.columns import History
from capsize.workloads.lock import Locks
from tests.checker.eager_prefixes import EagerPrefixes

CHECKER = Locks(1, 2).judges()[0]


def operation(process, f, at_s, result=None, outcome="ok"):
    head = {"process": process, "f": f, "key": 0}
    return [
        {**head, "type": "invoke", "time_ns": round(at_s * S)},
        {**head, "type": outcome, "time_ns": round((at_s + 0.1) * S), "result": result},
    ]


def two_holders(second_token=2, release="ok"):
    """Process 0 holds the lock from 5 s to 8 s, and process 1 gets it at 7 s."""
    return [
        *operation(0, "acquire", 5, 1),
        *operation(1, "acquire", 7, second_token),
        *operation(0, "release", 8, outcome=release),
        *operation(1, "release", 9),
    ]


@pytest.mark.parametrize(
    ("events", "valid"),
    [
        pytest.param(two_holders(), False, id="no skip"),
        pytest.param(two_holders() + skip(6, 6.1, 60), True, id="a skip ends the lease"),
        pytest.param(two_holders() + skip(6, 6.1, 60, landed=False), True, id="it may have"),
        pytest.param(two_holders(release="fail") + skip(6, 6.1, 60), True, id="the holder never releases"),
        pytest.param(two_holders() + skip(4.4, 4.5, 60), True, id="the server notices it a moment later"),
        pytest.param(two_holders() + skip(1, 1.1, 60), False, id="long before"),
        pytest.param(two_holders() + skip(9.5, 9.6, 60), False, id="after both"),
        pytest.param(two_holders(second_token=1) + skip(4.4, 4.5, 60) + operation(2, "read", 6, 1), False, id="tokens"),
    ],
)
def test_only_a_lock_that_is_held_across_a_skip_may_be_lost(events, valid):
    events = sorted(events, key=lambda event: event["time_ns"])
    assert CHECKER.check(History.from_events(events), Budget()).valid is valid
    during_load = EagerPrefixes(CHECKER, budget=Budget(), every=1)
    for event in events:
        during_load.event(event)
    assert (during_load.check_now() is None) is valid
