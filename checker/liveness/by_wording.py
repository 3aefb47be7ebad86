"""Which nodes must take writes, as earlier releases guessed it from the wording of errors.

Their stored runs lack the facts that `tally.py` finds, and their stored trials must repeat byte for byte.
"""

from __future__ import annotations

from collections import Counter
from functools import lru_cache

from capsize.checker.failure_reasons import NO_ANSWER, NOT_LEADER, UNREACHABLE, reason_of
from capsize.history.operation import Outcome

FORWARD, REFUSE = "forward", "refuse"
"""What the followers of a system were seen to do with writes."""
MIN_WRITES = 20
"""The number of writes that show that."""
SERVING_NS = 200_000_000
"""The cluster serves if a request succeeded within this time."""
NOT_STARTED = "the client program did not answer `open`"
"""In a probe of an earlier release, only this text shows that the request was never sent."""


def is_excused(followers: str, outcome: str, error: str) -> bool:
    """Return whether a node may end a write like this while another node leads.

    >>> is_excused(FORWARD, "fail", "no leader is known"), is_excused(REFUSE, "fail", "error 503")
    (False, True)
    """
    if followers == FORWARD:
        return reason_of(error) == NOT_LEADER
    return followers != REFUSE or outcome == "fail" or reason_of(error) == NOT_LEADER


class WordingTally:
    """What each node did with writes so far."""

    def __init__(self) -> None:
        self._acknowledged_ns: dict[str, int] = {}
        self.failed: dict[str, tuple[Outcome, str]] = {}
        """The outcome and error of each node's last write, if it did not succeed."""
        self._counts = Counter[str]()
        self._last_node = ""
        self._forwards = False

    def add(self, node: str, outcome: Outcome, error: str, now_ns: int) -> None:
        """Count a completed request."""
        if outcome == "ok":
            self._counts["ok"] += 1
            self._counts["switches"] += node != self._last_node
            self._acknowledged_ns[node], self._last_node = now_ns, node
            self.failed.pop(node, None)
            self._forwards = self._forwards or self._looks_like_forwarding()
            return
        self.failed[node] = outcome, error
        if outcome == "info":
            self._counts["unanswered"] += 1
        elif _is_an_answer(error):
            self._counts["refused"] += 1
            if now_ns - self._acknowledged_ns.get(self._last_node, -SERVING_NS) < SERVING_NS:
                self._counts["refused while serving"] += 1

    def _looks_like_forwarding(self) -> bool:
        """Return whether successes come from changing nodes, which refuse little.

        With one leader that alone serves, two successes in a row seldom come from different nodes. With a leader for
        each key they do, but most requests are refused.
        """
        ok, switches = self._counts["ok"], self._counts["switches"]
        return switches >= max(MIN_WRITES, ok / 4) and self._counts["refused while serving"] < 0.6 * ok

    @property
    def followers(self) -> str:
        """Whether followers forward writes or refuse them; "" if neither was seen."""
        counts = self._counts
        if self._forwards:
            return FORWARD
        return REFUSE if counts["refused"] >= max(MIN_WRITES, counts["unanswered"]) else ""

    def owes(self, node: str) -> bool:
        """Return whether the node must take writes while another node does."""
        if node not in self._acknowledged_ns:
            return False
        if failed := self.failed.get(node):
            return not is_excused(self.followers, *failed)
        return bool(self.followers)


@lru_cache(maxsize=256)
def _is_an_answer(error: str) -> bool:
    return reason_of(error) not in (NO_ANSWER, UNREACHABLE)
