"""The rounds of one leadership: when each began, and which one a majority has answered. A lease starts there."""

from dataclasses import dataclass, field

from capsize.trace.events import TraceEvent
from capsize.trace.replica import majority_value

NO_ROUND = -1


@dataclass(slots=True)
class Rounds:
    """A leader's rounds of messages to its followers, by their numbers."""

    began: dict[int, TraceEvent] = field(default_factory=dict[int, TraceEvent])
    """The first message of each round."""
    _latest: int = NO_ROUND
    _answered: dict[str, int] = field(default_factory=dict[str, int])

    def note_sent(self, number: int, event: TraceEvent) -> None:
        self.began.setdefault(number, event)
        self._latest = max(self._latest, number)

    def note_answer(self, number: int, follower: str) -> None:
        self._answered[follower] = max(self._answered.get(follower, NO_ROUND), number)

    def confirmed(self, event: TraceEvent) -> int:
        """Return the newest round that a majority of the voters had answered at this event of the leader, or NO_ROUND.

        The leader answers each of its rounds at once.
        """
        voters = event.state.cfg or ()
        reached = [self._latest if node == event.node else self._answered.get(node, NO_ROUND) for node in voters]
        return majority_value(reached) if voters else NO_ROUND
