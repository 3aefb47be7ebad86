"""Which observations of an adapter count."""

import pytest
from nemesis_lines import fault, line

from capsize.checker.cluster.observations import check_observations
from capsize.history.columns import History

LEASE = {"kind": "lease-ended", "ttl_s": 2.0, "after_s": 1.0}
WATCH = {"kind": "watch-jumped", "previous": 4, "revision": 3}


def check(*observations, faults=()):
    return check_observations(History.from_events([*faults, line(5, "status", node="n1", observations=observations)]))


@pytest.mark.parametrize(
    ("whole", "field"), [(LEASE, "ttl_s"), (LEASE, "after_s"), (WATCH, "previous"), (WATCH, "revision")]
)
def test_an_observation_without_one_of_its_fields_proves_nothing(whole, field):
    assert (check(whole).valid, check(whole | {field: None}).valid) == (False, True)


def test_an_unknown_kind_is_skipped():
    assert check({"kind": "new"}) is None
    verdict = check({"kind": "new"}, WATCH)
    assert (verdict.figures, verdict.anomalies[0].events[0]["at_s"]) == ({"watch-jumped": 1}, 5)


@pytest.mark.parametrize(("end_s", "valid"), [(4, False), (6, True)])
def test_a_restore_may_take_revisions_back(end_s, valid):
    assert check(WATCH, faults=fault("restore", "n1", 1, end_s)).valid is valid
