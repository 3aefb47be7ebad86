"""Look for the first anomaly in `history.jsonl` while the test still writes it.

A thread reads the file, so the test never waits for it. After each key, it sleeps four times as long as it computed,
and so uses at most a fifth of one core. An anomaly ends the load early; the verdict comes from the files as always.
"""

import json
import logging
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from capsize.checker.budget import Budget
from capsize.checker.checker import Checker
from capsize.checker.cluster.crashed import check_crashes
from capsize.checker.cluster.polled_status import check_polls
from capsize.checker.linearizability import Linearizability
from capsize.checker.models.model import plain
from capsize.checker.online import PrefixChecker
from capsize.errors import in_words
from capsize.history.columns import History
from capsize.history.live import LiveView
from capsize.history.operation import NEMESIS, freeze
from capsize.history.verdict import Axis, Verdict
from capsize.supervisor import SupervisedThread
from capsize.waiter import IDLE, Waiter

log = logging.getLogger(__name__)

REST_S = 0.25
REST_FACTOR = 4
DEFERRED_S = 10.0
"""The longest time for which a check is deferred: on a broken server, a scenario can take minutes."""
JOIN_S = 5.0
BUDGET = Budget(steps=100_000, bytes=1 << 26)
"""The budget for one key each time: about a second in plain Python."""


@dataclass(frozen=True, slots=True)
class FirstAnomaly:
    """The first answer that no order of the operations explains, and why."""

    at_s: float
    """The time of the answer in the test."""
    seen_s: float
    """The time up to which answers had been read when the anomaly was found."""
    event: int
    operation: int
    what: str
    why: str
    key: Any = None

    def to_json(self) -> dict[str, Any]:
        """Return the anomaly for run.json."""
        return {
            "at_s": self.at_s,
            "seen_s": self.seen_s,
            "event": self.event,
            "operation": self.operation,
            "what": self.what,
            "why": self.why,
            "key": self.key,
        }

    def __str__(self) -> str:
        return f"at {self.at_s:.3f} s, operation {self.operation:,}: {self.what}: {self.why}"


class EarlyStop:
    """A thread that watches one file. Call `start`, watch `anomaly`, then call `stop` and `warning`.

    It checks linearizability, crashes and polls. For other checkers, later operations may explain an answer.
    """

    def __init__(self, live: LiveView, checkers: Sequence[Checker]) -> None:
        self._live = live
        self.anomaly: FirstAnomaly | None = None
        self._checkers = [
            PrefixChecker(checker, BUDGET) for checker in checkers if isinstance(checker, Linearizability)
        ]
        self._began_s = 0.0
        self._broke = ""
        self._terms: dict[tuple[str | None, str], int] = {}
        """By group and node, the highest term in which it led or followed."""
        self.is_deferred = False
        """Whether checks are left to `catch_up`. Each check of a key begins at its first operation."""
        self._checked_s = time.monotonic()
        self._lock = threading.Lock()
        self._offset = 0
        self._last_ns = 0
        self._waiter = Waiter()
        self._thread = SupervisedThread("early-stop", self._poll)

    def start(self) -> None:
        """Start watching."""
        self._thread.start()

    def stop(self) -> None:
        """Stop watching."""
        self._waiter.cancel()
        self._thread.join(JOIN_S)

    def catch_up(self) -> bool:
        """Check all answers so far, in this thread and without rests; return whether there is an anomaly."""
        self._read(checks=True, rest=lambda: self._waiter.is_cancelled)
        return self.anomaly is not None

    def warning(self) -> str:
        """Return what could not be checked during the load; "" if everything was."""
        undecided = sum(checker.undecided for checker in self._checkers)
        if self._broke:
            return f"the search for anomalies during the load broke: {self._broke}"
        if undecided and self.anomaly is None:
            keys = "1 key was" if undecided == 1 else f"{undecided} keys were"
            return f"{keys} too expensive to check during the load; the verdict covers all keys"
        return ""

    def _poll(self) -> None:
        while self.anomaly is None and not self._broke and self._waiter.sleep(REST_S, IDLE):
            is_due = not self.is_deferred or time.monotonic() - self._checked_s > DEFERRED_S
            self._read(checks=is_due, rest=self._rest)

    def _read(self, *, checks: bool, rest: Callable[[], bool]) -> None:
        """Take the new lines of the history."""
        with self._lock:
            if self.anomaly is not None or self._broke:
                return
            try:
                self._began_s = time.thread_time()
                with self._live.path.open("rb") as file:
                    file.seek(self._offset)
                    *lines, _ = file.read().split(b"\n")
                self._offset += sum(len(line) + 1 for line in lines)
                events = [json.loads(line) for line in lines]
                self._check_crashes(events)
                self._check_polls(events)
                self._take(events)
                if checks:
                    self._check(rest)
                    self._checked_s = time.monotonic()
            except Exception as error:  # a bug here must not stop the test
                log.exception("the search for a first anomaly broke")
                self._broke = in_words(error)

    def _rest(self) -> bool:
        self._waiter.sleep(REST_FACTOR * (time.thread_time() - self._began_s), IDLE)
        self._began_s = time.thread_time()
        return self._waiter.is_cancelled

    def _check_crashes(self, events: Sequence[Mapping[str, Any]]) -> None:
        """Ask the checker of crashes when a process has ended: a fault may excuse that."""
        ended = [event for event in events if event.get("process") == NEMESIS and event.get("f") == "crash"]
        if ended:
            self._ask(check_crashes, ended[0])

    def _check_polls(self, events: Sequence[Mapping[str, Any]]) -> None:
        """Ask the checker of polls when a node is below an earlier term, or below its snapshot: it may be loading."""
        fallen: list[Mapping[str, Any]] = []
        for event in events:
            if event.get("process") != NEMESIS or event.get("f") != "status":
                continue
            status = event["value"]
            replica = status.get("group"), status["node"]
            term, highest = status.get("term", 0), self._terms.get(replica, 0)
            if 0 < term < highest or 0 < status.get("applied_index", 0) < status.get("base_index", 0):
                fallen.append(event)
            elif status.get("role") in ("leader", "follower"):
                self._terms[replica] = max(term, highest)
        if fallen:
            self._ask(check_polls, fallen[0])
            self._rest()

    def _ask(self, check: Callable[[History], Verdict], event: Mapping[str, Any]) -> None:
        """Let a checker judge the whole history so far, because of a suspicious event."""
        history = self._live.history()
        for found in check(history).anomalies[:1]:
            at_s = int(event["time_ns"]) / 1e9
            self.anomaly = FirstAnomaly(at_s, at_s, int(event["index"]), len(history), found.name, found.because[0])

    def _is_explained(self, checker: PrefixChecker) -> bool:
        """Return whether the whole history is legal after all: a prefix lacks some lines, such as those of leaders."""
        return checker.checker.check(replace(self._live.history(), truncated=True), BUDGET).valid is True

    def _take(self, events: Sequence[Mapping[str, Any]]) -> None:
        for event in events:
            self._last_ns = max(self._last_ns, int(event.get("time_ns", 0)))
            for checker in self._checkers:
                checker.event(event)

    def _check(self, rest: Callable[[], bool]) -> None:
        for checker in list(self._checkers):
            checker.check_now(rest)
            if checker.verdict is not None and checker.event_at is not None:
                if self._is_explained(checker):
                    self._checkers.remove(checker)
                    continue
                last, because = checker.event_at, checker.verdict.axes[Axis.SAFETY].because
                self.anomaly = FirstAnomaly(
                    int(last["time_ns"]) / 1e9,
                    self._last_ns / 1e9,
                    int(last["index"]),
                    checker.row_at,
                    _answer(last),
                    because[0] if because else checker.checker.name,
                    last.get("key"),
                )
                return


def _answer(event: Mapping[str, Any]) -> str:
    """Return a completion as text: "p3 write key 5 17 → ok"."""
    words = [f"p{event['process']}", str(event["f"])]
    if event.get("key") is not None:
        words.append(f"key {plain(freeze(event['key']))}")
    if event.get("value") is not None:
        words.append(plain(freeze(event["value"])))
    answer = plain(freeze(event["result"])) if event.get("result") is not None else str(event["type"])
    return f"{' '.join(words)} → {answer}" + (f" on {event['node']}" if event.get("node") else "")
