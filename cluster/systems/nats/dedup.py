"""Messages that clients publish again with their old id, as users do who got no answer (`--opt publish=repeated`).

JetStream must not store them a second time. It remembers an id for the stream's `duplicate_window`, and after a restart
only if it still has the message. So only young messages that the stream keeps are repeated.
"""

import threading
import time
from collections.abc import Mapping
from dataclasses import dataclass

Sent = tuple[str, bytes, Mapping[str, str]]
"""The subject, payload and headers of a message."""
KNOWN = 6
"""How many messages of each subject may be repeated."""
KEPT = 2 * KNOWN
"""How many messages of each subject a stream has to keep: some that got no answer may be newer than the known ones."""
DEFAULT_WINDOW_S = 120
"""JetStream's default for `duplicate_window`."""
WINDOW_S = 10 * 365 * 86_400
"""The window that capsize asks for: a repeated message may wait in a paused server while days are skipped."""


@dataclass(frozen=True, slots=True)
class Stored:
    """A message that JetStream acknowledged; `sent_s` is the monotonic time before it was sent."""

    sequence: int
    message: Sent
    sent_s: float


class Repeats:
    """The last acknowledged messages of each subject, shared by all clients of a stream."""

    def __init__(self) -> None:
        self.window_s: float = DEFAULT_WINDOW_S
        """For how long the stream remembers an id. Messages are repeated in the first half, as they may be delayed."""
        self._newest: dict[str, list[Stored]] = {}
        self._lock = threading.Lock()
        self._turn = 0
        self._ended = False

    def add(self, sequence: int, message: Sent, sent_s: float) -> None:
        """Note a message that JetStream has stored; `sent_s` is the monotonic time before it was sent."""
        with self._lock:
            known = self._newest.setdefault(message[0], [])
            known.append(Stored(sequence, message, sent_s))
            known.sort(key=lambda stored: stored.sequence)
            del known[:-KNOWN]

    def next(self) -> Sent | None:
        """Return an old message, of each subject in turn, but not the last one: if it is stored again, this shows."""
        with self._lock:
            self._expire()
            old = [known[:-1] for known in self._newest.values() if len(known) > 1]
            self._turn += 1
            if self._ended or not old:
                return None
            rounds, index = divmod(self._turn, len(old))
            return old[index][rounds % len(old[index])].message

    def _expire(self) -> None:
        oldest_s = time.monotonic() - self.window_s / 2
        for subject, known in list(self._newest.items()):
            known[:] = [stored for stored in known if stored.sent_s >= oldest_s]
            if not known:
                del self._newest[subject]

    def forget(self, *, for_good: bool = False) -> None:
        """Repeat none of the messages so far, because the stream drops them; with `for_good`, none at all any more."""
        with self._lock:
            self._newest.clear()
            self._ended = self._ended or for_good
