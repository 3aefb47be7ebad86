"""What a hunt does when tests cannot run: it pauses, longer each time, and gives up in the end."""

from collections.abc import Callable

from capsize.errors import CapsizeError, UsageError

PAUSES_S = (5, 30, 120, 300)
"""The pause after each failure in a row: an engine may restart, or a disk be full. One more failure ends the hunt."""


class Failures:
    """Counts the failures in a row. `pause_s` is the pause that is due."""

    def __init__(self, log: Callable[[str], object]) -> None:
        self._log = log
        self.in_a_row = 0
        self.pause_s = 0

    def add(self, what: str, error: CapsizeError, *, has_runs: bool) -> None:
        """Report an error, and plan a pause if any test has run before. Raises if the hunt should end."""
        if isinstance(error, UsageError) and not has_runs:  # no other test would run either
            raise error
        self.in_a_row += 1
        self._log(f"capsize: {what}: {error}")
        if self.in_a_row > len(PAUSES_S):
            raise type(error)(f"{self.in_a_row} tests in a row could not run; the last error: {error}")
        if has_runs:
            self.pause_s = PAUSES_S[self.in_a_row - 1]
            self._log(f"pause     {self.pause_s} s, then the hunt goes on")
