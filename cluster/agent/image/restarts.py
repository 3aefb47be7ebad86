"""Decides whether a container's server is started again after it has ended by itself."""

from __future__ import annotations

import signal

STARTED_AFTER_S = 10.0
"""After this time Docker counts a start as successful."""
FIRST_DELAY_S, MAX_DELAY_S = 0.1, 2.0
CRASH_SIGNALS = (signal.SIGABRT, signal.SIGSEGV, signal.SIGBUS, signal.SIGILL, signal.SIGFPE)
CRASH_CODES = frozenset({2, 101, *(-each for each in CRASH_SIGNALS), *(128 + each for each in CRASH_SIGNALS)})
"""2 is a panic in Go, and 101 one in Rust."""
NOT_STARTABLE = (126, 127)
EARLY_CRASH_S, MAX_EARLY_CRASHES = 3.0, 10
"""Some servers panic if their peers are not up yet."""


class RestartPolicy:
    """Docker's restart policy, except that a crash stays visible: a restart would hide the bug.

    `out_of_order` means that the server's dependencies may be down, as after a fault. It may then fail to start,
    whatever its policy is.
    """

    def __init__(self, policy: str, *, out_of_order: bool) -> None:
        self.name, _, limit = policy.partition(":")
        self.limit = int(limit or 0)
        self.out_of_order = out_of_order
        self.restarts = self.crashes = 0
        self.next_delay_s = FIRST_DELAY_S

    def delay_s(self, code: int, ran_s: float) -> float | None:
        """Return how long to wait before the next start; None if the server stays down."""
        if code in CRASH_CODES:
            self.crashes += 1
            if ran_s > EARLY_CRASH_S or self.crashes > MAX_EARLY_CRASHES:
                return None
        if code in NOT_STARTABLE:
            return None
        if not (self.out_of_order and code and ran_s < STARTED_AFTER_S):
            self.restarts += 1
            on_failure = self.name == "on-failure" and code != 0 and not 0 < self.limit < self.restarts
            if not on_failure and self.name not in ("always", "unless-stopped"):
                return None
        delay_s = self.next_delay_s if ran_s < STARTED_AFTER_S else FIRST_DELAY_S
        self.next_delay_s = min(2 * delay_s, MAX_DELAY_S)
        return delay_s
