"""Injects a fault exactly when a node reaches a failpoint, that is, a named point in its code.

For a kill, the node kills itself at this point. For any other fault, the node pauses itself there (SIGSTOP), the fault
is injected, and the node continues. The process table shows both from outside.
"""

import contextlib
from collections.abc import Callable
from dataclasses import dataclass
from signal import SIGCONT

from capsize.cluster.node import SIGKILL
from capsize.errors import BackendError
from capsize.nemesis.active import ActiveFaults
from capsize.nemesis.trigger import Failpoint, LogTail
from capsize.supervisor import SupervisedThread
from capsize.waiter import IDLE, Waiter

POLL_S = 0.005
LEADER_EVERY_S = 0.1
LINE_WITHIN_S = 0.5
DISARM_EVERY_S = 0.1
DISARM_AFTER_END_S = 3.0
"""How long disarming goes on after the load has ended, while the other faults heal."""


@dataclass(frozen=True, slots=True)
class Caught:
    """A node that reached the failpoint: its exit code if it died there, and the line of its log that proves it."""

    node: str
    code: int | None
    line: str

    @property
    def proven(self) -> bool:
        """Whether the failpoint was the cause: the log says so, or the node waits there, or it died by SIGKILL."""
        return bool(self.line) or self.code in (None, -SIGKILL)


class ArmedFailpoint:
    """One armed failpoint. `action` is "crash" or "pause"."""

    def __init__(self, number: int, trigger: Failpoint, action: str, active: ActiveFaults, waiter: Waiter) -> None:
        self._number = number
        self._trigger, self.failpoint = trigger, trigger.place
        self._action = action
        self._active = active
        self._waiter = waiter
        self._log: LogTail | None = None
        self._disarming: set[str] = set()
        """The nodes on which the failpoint may still be armed, although it was given up."""
        self._until = self._waiter.now_s() + trigger.within_s if trigger.within_s else None

    @property
    def over(self) -> bool:
        """Whether no time is left to wait."""
        return self._waiter.is_cancelled or (self._until is not None and self._waiter.now_s() >= self._until)

    def wait(self, name: str, move: Callable[[], str | None]) -> Caught | str:
        """Arm the failpoint on `name` and wait; return the node that reached it, or why none did.

        `move` returns the current target, or None to stay with `name`: if there is a new leader, the failpoint moves to
        it. The same happens if another fault takes the leader down first.
        """
        why_not = self._arm(name)
        polled_at = self._waiter.now_s()
        try:
            while not self.over:
                if not why_not:
                    seen = self._observe(name)
                    if isinstance(seen, Caught):
                        return seen
                    why_not = seen
                elif self._trigger.node != "leader":
                    return why_not
                if self._waiter.now_s() - polled_at >= LEADER_EVERY_S:
                    other = move()
                    if other is not None and (other != name or why_not):
                        if not why_not:
                            self._give_up(name)
                        name = other
                        why_not = self._arm(name)
                    polled_at = self._waiter.now_s()
                self._waiter.sleep(POLL_S, "a failpoint")
        except BaseException:
            self._give_up(name)
            raise
        if why_not:
            return why_not
        self._give_up(name)
        return f"{name} did not reach {self.failpoint} in time"

    def _observe(self, name: str) -> Caught | str:
        """Return whether the node has reached the failpoint; else why it never will, or "" if it still may."""
        was_paused = self._active.held("paused", name)  # another fault may end while the process is read
        state = self._active.node(name).process()
        if state.alive:
            is_paused = was_paused or self._active.held("paused", name)
            stands = self._action == "pause" and state.stopped and not is_paused
            return Caught(name, None, self._line()) if stands else ""
        by_another = f"another fault took {name} down before it reached {self.failpoint}"
        if self._active.held_by_others(name, self._number, but=("out",)):
            self._active.unexpect(self._number, name)
            return by_another
        if self._action != "crash":
            return f"{name} exited before it reached {self.failpoint}"
        self._active.hold("down", self._number, [name], lambda node: None)
        self._active.unexpect(self._number, name)
        line = self._line()
        if not line and self._active.held("out", name):  # a removed member may also exit by itself
            self._active.release("down", self._number, [name])
            return by_another
        return Caught(name, state.code, line)

    def release(self, name: str) -> None:
        """Resume a node that waits at the failpoint, unless a fault keeps it paused."""
        node = self._active.node(name)
        if self._action == "pause" and not self._active.held("paused", name) and node.process().alive:
            node.signal(SIGCONT)

    def _arm(self, name: str) -> str:
        """Arm the failpoint on `name`; return why that failed, e.g. because the node is down, or ""."""
        if name in self._disarming:
            return f"{name} does not answer"
        count = f"@{self._trigger.nth}" if self._trigger.nth != 1 else ""
        if self._action == "crash":
            self._active.expect(self._number, name)  # from now on, its death is not a crash of the system
        try:
            self._log = LogTail(self._active, name)
            self._active.admin.arm(name, self.failpoint, self._action + count)
        except Exception as error:  # a client call: the node may be down, isolated or frozen
            self._give_up(name)
            return f"cannot arm the failpoint on {name}: {error}"
        return ""

    def _give_up(self, name: str) -> None:
        """Disarm the failpoint. If the node does not answer, go on in the background: it may still get there."""
        if name in self._disarming:
            return
        pid = self._active.node(name).process().pid
        if not self._disarm(name, pid):
            self._disarming.add(name)
            SupervisedThread(f"disarm-{name}", self._keep_disarming, name, pid).start()

    def _keep_disarming(self, name: str, pid: int | None) -> None:
        """Repeat `_disarm`. If it never succeeds, the node's death stays excused."""
        left_s = DISARM_AFTER_END_S
        with contextlib.suppress(BackendError):  # its host is lost, or the cluster is being removed
            while left_s > 0:
                self._active.waiter.sleep(DISARM_EVERY_S, IDLE)
                if self._waiter.is_cancelled:
                    left_s -= DISARM_EVERY_S
                    if not self._active.node(name).process().alive:
                        return  # the run's recovery starts it
                if self._disarm(name, pid):
                    self._disarming.discard(name)
                    return

    def _disarm(self, name: str, pid: int | None) -> bool:
        """Return whether the process `pid` is disarmed or gone. If it reached the failpoint, restart or resume it."""
        is_disarmed = False
        with contextlib.suppress(Exception):  # a client call: the node may be down, dying, isolated or frozen
            self._active.admin.arm(name, self.failpoint, "off")
            is_disarmed = True
        self.release(name)
        state = self._active.node(name).process()
        if state.alive and state.pid == pid and not is_disarmed:
            return False
        if self._action == "crash" and not state.alive:
            self._active.hold("down", self._number, [name], lambda node: None)
            self._active.release("down", self._number, [name])
        self._active.unexpect(self._number, name)
        return True

    def _line(self) -> str:
        """Return the line of the node's log that names the failpoint, or "" if there is none."""
        log, lines = self._log, list[str]()
        if log is None:
            return ""

        def has_line() -> bool:
            lines.extend(line for line in log.new_lines() if self.failpoint in line)
            return bool(lines)

        return lines[0] if self._active.waiter.until(has_line, LINE_WITHIN_S, "a failpoint", every_s=POLL_S) else ""
