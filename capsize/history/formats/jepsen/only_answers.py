"""Transactions without calls, as in Elle's examples: each line is a whole transaction, and no real time is known."""

from itertools import count

from capsize.history.assembly.pairing import Events, Pairing
from capsize.history.formats.jepsen.clients import NO_PROCESS
from capsize.history.formats.jepsen.edn_values import is_transaction
from capsize.history.operation import OUTCOMES


class OnlyAnswers:
    """Adds the calls to a history that has none. Its first transaction tells whether it is one."""

    def __init__(self, pairing: Pairing) -> None:
        self.applies: bool | None = None
        self._pairing = pairing
        self._processes = count()

    def with_calls(self, events: Events) -> Events:
        """Return the events with a call before each answer, if the history has none. Raises HistoryError."""
        if self.applies is None and "invoke" in events.type:
            self.applies = False
        if self.applies is False:
            return events
        if "invoke" in events.type:
            line = events.line[events.type.index("invoke")]
            raise self._pairing.error("a call after transactions without one; expected a call for each, or none", line)
        rows: list[tuple[int, bool]] = []
        for at, (kind, value) in enumerate(zip(events.type, events.value, strict=True)):
            if kind in OUTCOMES and is_transaction(value):
                self.applies = True
                rows.append((at, True))
                if events.process[at] is NO_PROCESS:  # nothing says that they come from one client
                    events.process[at] = next(self._processes)
            rows.append((at, False))
        doubled = Events(*([getattr(events, name)[at] for at, _ in rows] for name in Events.__slots__))
        for at, (_, is_call) in enumerate(rows):
            if is_call:
                doubled.type[at] = "invoke"
                doubled.value[at] = tuple((f, key, None if f == "r" else item) for f, key, item in doubled.value[at])
        if self.applies:
            doubled.time_ns = [None] * len(rows)
        return doubled
