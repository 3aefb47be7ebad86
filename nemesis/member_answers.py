"""Records each request for a change of members with its answer; `checker/cluster/member_answers.py` checks them."""

import contextlib
import re
import threading
from collections import Counter, defaultdict
from collections.abc import Callable, Generator, Mapping
from typing import Any

from capsize.checker.cluster.member_answers import ANSWER, ASK, LINE, LOOK, Vote
from capsize.errors import AdapterError, DefiniteError, StoreError, in_words
from capsize.raft.runtime.client import NotDone

NO_CONNECTION = re.compile("connection ?refused|econnrefused|connectexception", re.IGNORECASE)
"""A client program reports a failed connection only in words."""


def is_certain_refusal(error: BaseException | None) -> bool:
    """Return whether a hook has promised that its change will not happen. An HTTP status alone promises nothing.

    A hook may send several requests, so neither does a connection that has failed.

    >>> is_certain_refusal(DefiniteError("not the leader")), is_certain_refusal(RuntimeError("leadership lost"))
    (True, False)
    >>> is_certain_refusal(DefiniteError("[Errno 111] Connection refused"))
    False
    """
    if isinstance(error, DefiniteError | NotDone):
        return not (is_unreachable(error) or NO_CONNECTION.search(str(error)))
    return isinstance(error, AdapterError) and is_certain_refusal(error.__cause__)


def is_unreachable(error: BaseException | None) -> bool:
    """Return whether an error is, or wraps, one of a connection."""
    return error is not None and (isinstance(error, OSError) or is_unreachable(error.__cause__))


class MemberAnswers:
    """The lines of one test. Safe from any thread."""

    def __init__(self) -> None:
        self.record: Callable[[str, Mapping[str, Any]], object] = lambda word, value: None
        self.first_voters = frozenset[str]()
        """The nodes that were voters before the first fault, according to all nodes."""
        self.is_over = False
        """Set by a restore or a forced recovery, which changes the members without a request."""
        self.lines = Counter[str]()
        """The number of lines about each node."""
        self._votes = defaultdict[str, Vote](Vote)
        self._lock = threading.RLock()

    def note(self, node: str, event: str, **fields: Any) -> None:
        """Record a line about a node."""
        line = {"node": node, "event": event, **fields}
        with self._lock, contextlib.suppress(StoreError):  # the recorder keeps the error, and faults must still heal
            self.lines[node] += 1
            self._votes[node].take(line)
            self.record(LINE, line)

    @contextlib.contextmanager
    def request(self, node: str, *, votes: bool, via: str) -> Generator[None]:
        """Record the block as one call of the hook that gives a node its vote, or takes it away."""
        with self._lock:
            if not self.lines[node] and node in self.first_voters:
                self.note(node, LOOK, votes=True)
            self.note(node, ASK, votes=votes, via=via)
        try:
            yield
        except BaseException as error:
            outcome = "fail" if is_certain_refusal(error) else "info"
            self.note(node, ANSWER, votes=votes, via=via, outcome=outcome, error=in_words(error))
            raise
        self.note(node, ANSWER, votes=votes, via=via, outcome="ok")

    def contradicts(self, node: str, *, votes: bool) -> bool:
        """Return whether a look with this result would break a promise."""
        with self._lock:
            return self._votes[node].broken_by(votes) is not None

    def note_look(self, node: str, lines_before: int, **fields: Any) -> None:
        """Record a look, unless a request about the node has begun or ended since it had `lines_before` lines."""
        with self._lock:
            if self.lines[node] == lines_before and not self.is_over:
                self.note(node, LOOK, **fields)
