"""Separate the clients' events from those of the nemesis.

Only `:nemesis` is the nemesis; clients may have names. A file that was written by hand may have no `:process` at all:
then it has one client. An onlooker is a process that reports `:info` without a call, as the nemesis does.
"""

from typing import Any

from capsize.history.assembly.pairing import Events, Pairing
from capsize.history.formats.jepsen.edn_text import NEMESIS_PROCESS
from capsize.history.operation import NEMESIS, OUTCOMES, freeze

NO_PROCESS = object()
"""The process of a map without `:process`; `:process nil` is an error."""


class Clients:
    """Selects the events of clients, and gives those of the nemesis to the pairing."""

    def __init__(self, pairing: Pairing) -> None:
        self.timed = True
        """Whether all events of clients have a time."""
        self._pairing = pairing
        self._onlookers: dict[int | str, tuple[str, int]] = {}
        """The first f of each onlooker, and its line."""
        self._named = False
        """Whether some client has a :process; then all must have one."""
        self._nameless = 0
        """The first line without a :process."""

    def select(self, events: Events) -> Events:
        """Return the events of clients. An event without a time gets its line instead. Raises HistoryError."""
        if not self._named or set(map(type, events.process)) - {int, str} or None in events.type:
            events.process = list(map(self._process, events.line, events.process, events.type))
        if "info" in events.type or NEMESIS_PROCESS in events.process:
            events = self._without_others(events)
        if None in events.time_ns:
            self.timed, events.time_ns = False, list(events.line)
        return events

    def refuse_onlookers(self) -> None:
        """Raise HistoryError if an onlooker of the complete file may be a client whose call is missing."""
        for process, (f, line) in self._onlookers.items():
            if f in self._pairing.words or (isinstance(process, str) and process in self._pairing.processes):
                problem = f"process {process} completes {f} but has none open; expected its invocation first"
                raise self._pairing.error(problem, line)

    def _process(self, line: int, process: Any, kind: Any) -> Any:
        """Return the number of a process, or its name as it is written. Raises HistoryError."""
        if process is NO_PROCESS and kind in ("invoke", *OUTCOMES) and not self._named:
            self._nameless = self._nameless or line
            return 0
        if process is NO_PROCESS or process is None or kind is None:
            raise self._pairing.error("a map without :process or :type; expected an operation", line)
        if type(process) is not int and type(process) is not str:
            raise self._pairing.error(f"process is {process!r}; expected an integer or a name", line)
        if process != NEMESIS_PROCESS:
            self._named = True
            if self._nameless:
                problem = f"it has a :process, and line {self._nameless} has none"
                raise self._pairing.error(f"{problem}; expected one for each, or none at all", line)
        return process

    def _without_others(self, events: Events) -> Events:
        """Return `events` without those of the nemesis and of onlookers."""
        latest = dict.fromkeys(self._pairing.open, "invoke")
        """The type of each client's latest event."""
        kept = [True] * len(events)
        for at, (process, kind) in enumerate(zip(events.process, events.type, strict=True)):
            if process == NEMESIS_PROCESS or (kind == "info" and latest.get(process) != "invoke"):
                kept[at] = False
                self._add_fault(events, at)
            else:
                latest[process] = kind
        return events if all(kept) else events.where(kept)

    def _add_fault(self, events: Events, at: int) -> None:
        """Store an event of the nemesis or of an onlooker; but not of one with a number, which Jepsen ignores, too."""
        process, f, line, time_ns = events.process[at], str(events.f[at]), events.line[at], events.time_ns[at]
        if process != NEMESIS_PROCESS:
            self._onlookers.setdefault(process, (f, line))
        if isinstance(process, str):
            value = freeze(given) if type(given := events.value[at]) is list else given
            fault = {"process": NEMESIS, "by": process, "f": f, "value": value, "error": events.error[at]}
            self._pairing.faults.append(fault | {"time_ns": line if time_ns is None else time_ns})
