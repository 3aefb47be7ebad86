"""Keeps the crash points of one step armed on the nodes' disks, and waits until a node reaches one."""

import contextlib
import logging
from collections.abc import Mapping
from typing import NamedTuple

from capsize.cluster.agent.results import ReachedPoint
from capsize.errors import CapsizeError
from capsize.nemesis.active import ActiveFaults
from capsize.supervisor import SupervisedThread
from capsize.waiter import IDLE, Waiter

log = logging.getLogger(__name__)
REQUEST_S = 2.0
"""How long one request waits on a node. Disarming ends it at once."""


class Points(NamedTuple):
    """The arguments of `Disk.arm`."""

    patterns: list[str]
    points: dict[str, bool]
    nth: int = 1


class ArmedDisks:
    """A disk stands still from the moment it reaches a point, so its owner must call `wait` or `disarm` promptly."""

    def __init__(self, fault: int, active: ActiveFaults, waiter: Waiter) -> None:
        self._fault, self._active, self._waiter = fault, active, waiter.child()
        self._armed: dict[str, Points] = {}
        self._listeners: dict[str, Waiter] = {}
        self._reached: list[str] = []

    def arm(self, wanted: Mapping[str, Points]) -> None:
        """Arm exactly these nodes. One that cannot be reached is tried again at the next call."""
        for name in self._armed.keys() - wanted.keys():
            self._disarm(name)
        for name, points in wanted.items():
            if points == self._armed.get(name):
                continue
            self._armed[name] = points
            try:
                self._active.node(name).disk.arm(self._fault, *points)
            except CapsizeError as error:
                log.debug("the disk of %s was not armed: %s", name, error)
                self._disarm(name)
                continue
            if name not in self._listeners:
                listener = self._listeners[name] = self._waiter.child()
                SupervisedThread(f"armed-{name}", self._listen, name, listener).start()

    def wait(self, timeout_s: float) -> str | None:
        """Return a node that may have reached a point, after disarming all others; None after the timeout."""
        if not self._waiter.until(lambda: self._reached, timeout_s, IDLE, every_s=timeout_s):
            return None
        name = self._reached.pop(0)
        self.arm({other: points for other, points in self._armed.items() if other == name})
        return name

    def reached_point(self, name: str) -> ReachedPoint | None:
        """Return the point at which the node waits now. Another fault may have killed it meanwhile."""
        try:
            return self._active.node(name).disk.reached_point(self._fault, wait_s=0.0)
        except CapsizeError:
            return None

    def disarm(self) -> None:
        """Let all nodes go on."""
        self.arm({})
        self._reached.clear()

    def _disarm(self, name: str) -> None:
        del self._armed[name]
        if listener := self._listeners.pop(name, None):
            listener.cancel()
        with contextlib.suppress(CapsizeError):  # the run reports a lost host, whose agent heals by itself
            self._active.node(name).disk.disarm(self._fault)

    def _listen(self, name: str, listener: Waiter) -> None:
        with contextlib.suppress(CapsizeError):  # the owner asks again, and disarms
            while self._active.node(name).disk.reached_point(self._fault, wait_s=REQUEST_S) is None:
                if listener.is_cancelled:
                    return
        if not listener.is_cancelled:
            self._reached.append(name)
            self._waiter.wake()
