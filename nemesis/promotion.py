"""Makes a chosen node the leader by transfers. Beside other faults that is the only way: an election needs cuts."""

from __future__ import annotations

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
    """Wait until the node leads; return whether it did in time.

    While another node leads and this one `is_ready`, call `transfer` with the leader's name, at most `tries` times.
    `transfer` injects the fault `transfer-leader`. What it raises ends the wait.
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
