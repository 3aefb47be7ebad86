"""The elections that a run has seen, from the answers of nodes that claim to lead."""

import threading


class Elections:
    """Tells a new leader from an old one that answers alone, or answers again. Safe from any thread."""

    def __init__(self) -> None:
        self.won: list[tuple[str, int | None]] = []
        """Each leader with its term, in order."""
        self._last: tuple[str, int | None] | None = None
        self._lock = threading.Lock()

    def note(self, leader: str | None, term: int | None) -> None:
        """Take the result of a poll. A leader is new if its term is higher; without terms, if it has another name."""
        if leader is None:
            return
        with self._lock:
            last_leader, last_term = self._last or (None, None)
            is_new = leader != last_leader if term is None or last_term is None else term > last_term
            if is_new:
                self.won.append((leader, term))
            if is_new or last_term is None:
                self._last = leader, term

    def forget_terms(self) -> None:
        """Begin again: after a restore or a forced recovery, the new cluster may use lower terms."""
        with self._lock:
            self._last = None
