"""What the workload `lock` finds without a second holder."""

from capsize.history.columns import History
from capsize.history.operation import Operation
from capsize.workloads.lock import locks_without_lease


def acquired(meta: dict[str, object]) -> History:
    return History.of([Operation(1, "acquire", -1, 2.5, 10, 20, "ok", None, node="n1", meta=meta)])  # type: ignore


def test_a_lock_is_not_granted_to_a_client_whose_lease_has_ended() -> None:
    assert [found.name for found in locks_without_lease(acquired({"ended": True}))] == ["lock-without-lease"]
    assert not list(locks_without_lease(acquired({"revision": 7})))
