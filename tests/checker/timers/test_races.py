from leases import Lease

from capsize.checker.linearizability import check_linearizable
from capsize.checker.spec.model import model_of
from capsize.history import History
from capsize.history.operation import Operation, freeze


def test_two_grants_at_once_are_not_blamed_on_an_early_timer():
    grants = [
        Operation(0, "acquire", 1, freeze({"ttl": 1}), 0, 30_000_000, "ok", freeze({"token": 1})),
        Operation(1, "acquire", 1, freeze({"ttl": 3600}), 1, 20_000_000, "ok", freeze({"token": 2})),
    ]
    verdict = check_linearizable(History.of(grants), model_of(Lease)())
    assert [anomaly.name for anomaly in verdict.anomalies] == ["not-linearizable"]
