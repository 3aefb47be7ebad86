"""Waits for the triggers of `capsize.nemesis.trigger` in virtual time.

Real runs poll triggers every few milliseconds. The simulator polls them whenever a role or a step changes.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from types import SimpleNamespace
from typing import cast

from capsize.nemesis.active import ActiveFaults
from capsize.nemesis.state.elections import Elections
from capsize.nemesis.trigger import StepsDone, Trigger
from capsize.simulator.world import World
from capsize.trace.events import NodeState
from capsize.waiter import Waiter


class StatusReader:
    """Answers the status requests of triggers, as the admin client of a real cluster does."""

    def __init__(self, world: World) -> None:
        self._world = world
        self.elections = Elections()

    def leader(self, timeout_s: float = 0.0) -> tuple[str | None, int | None]:
        """Return the running leader with the highest term, and that term."""
        leader = self._world.leader()
        if leader is None:
            return None, None
        self.elections.note(leader.name, leader.state.term)
        return leader.name, leader.state.term

    def statuses(self, timeout_s: float = 0.0) -> Mapping[str, NodeState]:
        """Return the state of each running node."""
        return {node.name: node.state for node in self._world.nodes.values() if node.up}


@dataclass(frozen=True, slots=True, eq=False)
class Watch:
    """An action that waits for a trigger."""

    poll: Callable[[], object | None]
    delay_s: float
    action: Callable[[], object]


class Triggers:
    """The triggers that steps wait for."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._cluster = cast("ActiveFaults", SimpleNamespace(admin=StatusReader(world)))
        """The supported triggers use only its `admin`."""
        self._steps = StepsDone(self._cluster, Waiter())
        self._watches: list[Watch] = []
        self._stopped = False

    def wait(
        self,
        trigger: Trigger,
        timeout_s: float,
        action: Callable[[], object],
        on_timeout: Callable[[], object] = lambda: None,
    ) -> None:
        """Call `action` when the trigger fires, or `on_timeout` if it does not fire in time."""
        watch = Watch(trigger.watch(self._cluster, self._steps), trigger.delay_ms / 1000, action)
        self._watches.append(watch)

        def expire() -> None:
            if watch in self._watches:
                self._watches.remove(watch)
                on_timeout()

        self._world.call_later(timeout_s, expire)

    def poll(self) -> None:
        """Queue the actions whose triggers have fired."""
        if self._stopped:
            return
        for watch in list(self._watches):
            if watch.poll() is not None:
                self._watches.remove(watch)
                self._world.call_later(watch.delay_s, watch.action)

    def announce(self, event: str, step_name: str) -> None:
        """Tell the triggers that a named step was "injected" or "healed"."""
        self._steps.note(event, step_name)
        self.poll()

    def stop(self) -> None:
        """Let no trigger fire any more. Timeouts still expire."""
        self._stopped = True
