"""Checks a history while it is being written, so that a run can stop at its first anomaly.

If a history is legal, so is each of its prefixes, with open operations taken as pending. So prefixes are checked as
they grow, each key by itself (locality: Herlihy & Wing 1990, theorem 1); a key without new operations costs nothing.
Once a prefix is illegal, every longer one is, so a binary search finds the first.

A rollback ends this for the keys that were used before it: what they may lose is checked after the run.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from capsize.checker.budget import Budget
from capsize.checker.checker import Checker
from capsize.checker.linearizability import Linearizability
from capsize.checker.models.model import Model
from capsize.history.cluster.rollbacks import WORD as ROLLBACK
from capsize.history.columns import History
from capsize.history.value_table import NONE, ValueTable
from capsize.history.verdict import Verdict

MAX_KEPT = 100_000
"""Events kept in memory, some 120 MB; beyond that, the least recently used keys are dropped."""


@dataclass(slots=True)
class Prefix:
    """The events of one key so far; of all keys if they cannot be checked separately."""

    events: list[Mapping[str, Any]] = field(default_factory=list[Mapping[str, Any]])
    rows: list[int] = field(default_factory=list[int])
    """The number of each event's operation in the whole history."""
    legal: int = 0
    """The number of first events that are known to be legal."""
    undecided: bool = False
    """The budget ran out, so the key is not checked again."""
    dropped: bool = False
    """Its events were dropped, so the key becomes undecided if it is used again."""
    rolled_back: bool = False
    """It was used before a rollback, so it is not checked again."""


class PrefixChecker:
    """Takes the events of `history.jsonl` as they are recorded; `check_now` sets `verdict` at the first anomaly.

    A key whose prefix is "unknown" is not checked again. The whole history must still be checked in the end, also
    because a prefix that ends between two events of the same nanosecond may look illegal although the whole is not.
    """

    def __init__(self, checker: Checker, budget: Budget) -> None:
        self.checker, self.budget = checker, budget
        self.by_key = isinstance(checker, Linearizability) and type(checker.model).partition is Model.partition
        """Whether the keys of the history may be checked separately."""
        self.verdict: Verdict | None = None
        self.event_at: Mapping[str, Any] | None = None
        """The event that made the history illegal."""
        self.row_at = -1
        """The number of its operation in the whole history."""
        self._keys = ValueTable()
        self._prefixes: dict[int, Prefix] = {}
        self._open: dict[int, tuple[Prefix, int]] = {}
        self._faults: list[Mapping[str, Any]] = []
        """They may skip time or shift clocks."""
        self._operations = 0
        self._kept = 0

    @property
    def undecided(self) -> int:
        """The number of keys that are not checked any more."""
        return sum(prefix.undecided for prefix in self._prefixes.values())

    def event(self, event: Mapping[str, Any]) -> None:
        """Take one event."""
        process, ends = event.get("process"), event.get("type") != "invoke"
        if type(process) is not int and event.get("f") == ROLLBACK:
            self._roll_back()
        elif type(process) is not int and isinstance(value := event.get("value"), Mapping) and "phase" in value:
            self._faults.append(event)
        if self.verdict is not None or type(process) is not int:
            return
        if ends and process in self._open:
            prefix, row = self._open.pop(process)
        else:
            code = self._keys.code(event.get("key")) if self.by_key else NONE
            prefix, row = self._prefixes.pop(code, Prefix()), self._operations
            self._prefixes[code] = prefix  # the most recently used key comes last
            self._open[process] = prefix, row
            self._operations += 1
        if prefix.rolled_back:
            return
        prefix.undecided |= prefix.dropped
        if prefix.undecided:
            return
        prefix.events.append(event)
        prefix.rows.append(row)
        self._kept += 1
        if self._kept > MAX_KEPT:
            self._drop_old_keys()

    def check_now(self, rest: Callable[[], bool] = lambda: False) -> Verdict | None:
        """Check every key that has new events; return the verdict if one is illegal.

        `rest` is called after each legal key, and stops the checking by returning True.
        """
        for prefix in self._prefixes.values():
            if self.verdict is None and prefix.legal < len(prefix.events):
                self._check(prefix)
                if self.verdict is not None or rest():
                    break
        return self.verdict

    def _roll_back(self) -> None:
        self.check_now()
        for prefix in self._prefixes.values():
            self._forget(prefix)
            prefix.rolled_back = True

    def _drop_old_keys(self) -> None:
        """Drop a tenth of the events, those of the least recently used keys."""
        for prefix in list(self._prefixes.values()):
            if self._kept <= MAX_KEPT * 9 // 10:
                return
            if prefix.legal < len(prefix.events):
                self._check(prefix)
            if self.verdict is None:
                self._forget(prefix)
                prefix.dropped = True

    def _forget(self, prefix: Prefix) -> None:
        self._kept -= len(prefix.events)
        prefix.events, prefix.rows, prefix.legal = [], [], 0

    def _check(self, prefix: Prefix) -> None:
        verdict = self._verdict(prefix.events)
        if verdict.valid == "unknown":
            prefix.undecided = True
            self._forget(prefix)
            return
        if verdict.valid is True:
            prefix.legal = len(prefix.events)
            return
        legal, illegal = prefix.legal, len(prefix.events)
        while illegal - legal > 1:
            middle = (legal + illegal) // 2
            shorter = self._verdict(prefix.events[:middle])
            if shorter.valid is False:
                illegal, verdict = middle, shorter
            else:
                legal = middle
        self.verdict, self.event_at, self.row_at = verdict, prefix.events[illegal - 1], prefix.rows[illegal - 1]

    def _verdict(self, events: list[Mapping[str, Any]]) -> Verdict:
        return self.checker.check(
            replace(History.from_events(events), faults=tuple(self._faults), truncated=True), self.budget
        )
