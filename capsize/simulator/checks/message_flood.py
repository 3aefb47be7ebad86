"""Notices nodes that flood each other with messages, as when a leader and a follower answer each other without end.

Such a run would take minutes. So it ends early, and is checked like any other.
"""

CHECK_INTERVAL_US = 50_000
USUAL_PER_S = 1_500
"""Messages of one kind per second on one link: some libraries send a heartbeat every millisecond."""
USUAL_PER_REQUEST = 4
"""Further messages that are usual for each request."""


class Flood(Exception):
    """A node sends another one far more messages than any Raft needs; the text says which."""


class Traffic:
    """Counts the messages of all nodes."""

    def __init__(self, rate: float) -> None:
        """`rate`: requests per second."""
        self.sent: dict[tuple[int, int, str], int] = {}
        """By sender, receiver and kind, the messages since the last check."""
        self.usual = int(USUAL_PER_S + USUAL_PER_REQUEST * rate)
        """The usual number of messages per second."""
        self._limit = self.usual
        """The greatest `_excess` that is no flood."""
        self._excess = 0
        """How many more than usual the busiest sender sent lately."""

    def reset(self) -> None:
        """Start anew with twice the limit: messages in flight when the faults end may still need answers."""
        self.sent.clear()
        self._excess, self._limit = 0, 2 * self.usual

    def check(self) -> None:
        """Compare the messages since the last check with what is usual. Raises Flood."""
        if not self.sent:
            return
        count = max(self.sent.values())
        self._excess = max(0, self._excess + count - self.usual * CHECK_INTERVAL_US // 1_000_000)
        if self._excess > self._limit:
            frm, to, kind = max(self.sent, key=self.sent.__getitem__)
            many = f"n{frm} sent n{to} {count:,} {kind} messages within {CHECK_INTERVAL_US // 1_000} ms"
            raise Flood(f"{many}, as if they answered each other without end")
        self.sent.clear()
