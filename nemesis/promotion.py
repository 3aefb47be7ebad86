"""Makes a chosen node the leader by leadership transfers.

While other faults are active, a transfer is the only way, because forcing an election needs a partition.
"""

from collections.abc import Callable

from capsize.waiter import Waiter


def promote(
    name: str,
    leader: Callable[[], str | None],
    transfer: Callable[[str], object],
    waiter: Waiter,
    *,
    within_s: float,
    every_s: float,
    is_ready: Callable[[], object] = lambda: True,
    tries: float = 1,
    reason: str = "a leader",
) -> bool:
    """Wait until the node `name` is the leader; return whether that happened in time.

    While another node leads and `is_ready` returns true, call `transfer` with the leader's name, at most `tries` times.
    `transfer` injects the fault `transfer-leader`. If it raises an exception, the wait ends with that exception.
    """
    requests = 0

    def leads() -> bool:
        nonlocal requests
        current = leader()
        if current not in (name, None) and requests < tries and is_ready():
            requests += 1
            transfer(str(current))
            current = leader()
        return current == name

    return not waiter.is_cancelled and waiter.until(leads, within_s, reason, every_s=every_s)
