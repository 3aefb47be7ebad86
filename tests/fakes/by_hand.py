"""Faults and loads that last until a test has seen what it waits for, however slow the machine is."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Generator, Mapping
from contextlib import AbstractContextManager
from typing import Any
from unittest.mock import patch

from capsize.cluster.agent.polling import attempts, wait_until
from capsize.nemesis.executor import Nemesis
from capsize.nemesis.fault import Fault
from capsize.nemesis.schedule import Step
from capsize.test.running import RunningTest
from capsize.waiter import Waiter

WAIT_S = 60.0
"""Only against a hang."""


class ByHand:
    """A fault that begins now. Unless `duration_s` is given, it lasts until `heal`, or until the nemesis stops."""

    def __init__(self, nemesis: Nemesis, fault: Fault, *, nth: int = 0, duration_s: float = 600.0) -> None:
        self._nemesis, self._waiter = nemesis, Waiter()
        self._phases: list[str] = []
        self._thread = nemesis.begin(Step(0.0, duration_s, fault.word, nth, fault), self._waiter, self._record)

    def _record(self, word: str, value: Mapping[str, Any]) -> None:
        self._nemesis._shared.record(word, value)
        self._phases.append(value["phase"])

    def until(self, phase: str) -> ByHand:
        """Wait until this phase is recorded."""
        wait_until(lambda: phase in self._phases or not self._thread.is_alive(), WAIT_S, 0.01)
        assert phase in self._phases
        return self

    def until_it_waits(self) -> ByHand:
        """Wait until it has found its target taken. Only the first fault of a kind shows that."""
        wait_until(lambda: self._nemesis.late or self._phases, WAIT_S, 0.01)
        assert not self._phases
        assert self._nemesis.late
        return self

    def heal(self) -> None:
        """End the fault, and wait until it is healed."""
        self._waiter.cancel()
        self._thread.join(WAIT_S)
        assert not self._thread.is_alive(), self._phases


def without_last_elections() -> AbstractContextManager[object]:
    """Let a default run in this block end without making each voter lead. In a `World`, every such try fails."""
    return patch("capsize.test.experiments.listing.each_voter_leads", lambda session: None)


@contextlib.contextmanager
def load_lasts_until(holds: Callable[[RunningTest], object]) -> Generator[None, None, None]:
    """Let the load and the faults of a run in this block go on after the time limit, until the condition holds."""
    quiesce = RunningTest.quiesce

    def quiesce_later(session: RunningTest) -> None:
        for _ in attempts(WAIT_S):
            if session._is_quiesced or session.interruption.is_set() or holds(session):
                break
            session.show("load")
        quiesce(session)

    with patch.object(RunningTest, "quiesce", quiesce_later):
        yield
