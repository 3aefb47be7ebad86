"""Delays single file operations of the server, which are named like crash points.

Only the calling thread waits. As on any slow disk, it keeps the kernel's lock on its file, or on the folder whose names
it changes.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import TYPE_CHECKING, NamedTuple

from capsize.cluster.agent.results import HeldOperation
from capsize.cluster.disk.crash_points import CrashPoints, FileOperation, Trap
from capsize.cluster.disk.inode import Inode
from capsize.cluster.disk.volume import Volume

if TYPE_CHECKING:
    Request = tuple[int, int, Inode, int, int, memoryview, int]
    """Opcode, number, inode, user, group, the body, and the calling thread."""


class Held(NamedTuple):
    """A request that waits before its operation or, with its `reply`, after it."""

    until: float
    request: Request
    reply: bytes | None


class Hold:
    """The hold of one disk. `announce` is called whenever an operation begins to wait."""

    def __init__(self, volume: Volume, announce: Callable[[], object]) -> None:
        self.is_active = False
        """Whether the disk must show its requests and replies to this hold."""
        self._announce = announce
        self._points = CrashPoints(volume)
        self._trap = Trap([], {}, 1)
        self._hold_s = 0.0
        self._left = 0
        self._held: list[Held] = []
        self._seen: list[tuple[int, str, str]] = []
        """The request's number, the point and the operation of everything that has waited."""
        self._executing: dict[int, tuple[Request, FileOperation]] = {}
        """The requests whose replies will wait."""
        self._passed: set[int] = set()
        """The requests that have waited, and are not answered yet."""

    def begin(self, patterns: list[str], hold_s: float, times: int) -> None:
        """Let each of the next `times` operations that match one of the patterns wait for `hold_s`."""
        self._trap, self._hold_s, self._left = Trap(patterns, {}, 1), hold_s, times
        self._points.set_trap(0, self._trap)
        self._seen.clear()
        self.is_active = True

    def end(self) -> list[Held]:
        """Hold no further operation; return those that wait."""
        self._left = 0
        return self.take_due(float("inf"))

    def keeps_request(self, request: Request) -> bool:
        """Return whether a change has to wait before it is executed."""
        opcode, number, inode, user, group, body, thread = request
        if number in self._passed or self._left <= 0:
            return False
        self._points.clear_cache()  # paths may have changed while another request waited
        operation = self._points.note(opcode, inode, body, thread)
        if operation is None:
            return False
        request = opcode, number, inode, user, group, memoryview(bytes(body)), thread
        if self._trap.matches("before", operation):
            self._keep("before", operation, request, None)
            return True
        self._executing[number] = request, operation
        return False

    def keeps_reply(self, number: int, error: int, reply: bytes) -> bool:
        """Return whether a reply has to wait. That of a failed operation does not."""
        self._passed.discard(number)
        executed = self._executing.pop(number, None)
        if executed is None or error or self._left <= 0:
            self._update()
            return False
        self._keep("after", executed[1], executed[0], reply)
        return True

    def next_due(self) -> float:
        """Return when the next wait ends, on the monotonic clock."""
        return min((held.until for held in self._held), default=float("inf"))

    def take_due(self, now: float) -> list[Held]:
        """Remove and return the requests whose wait has ended."""
        due = [held for held in self._held if held.until <= now]
        self._held = [held for held in self._held if held.until > now]
        self._passed.update(held.request[1] for held in due)
        self._update()
        return due

    def forget_requests(self) -> None:
        """Forget the requests of a connection to the kernel that has ended. The next one repeats their numbers."""
        self._held.clear()
        self._executing.clear()
        self._passed.clear()
        self._seen = [(-1, point, text) for _, point, text in self._seen]
        self._update()

    def operations(self) -> list[HeldOperation]:
        """Return what has waited since `begin`."""
        waiting = {held.request[1] for held in self._held}
        return [HeldOperation(point, text, number in waiting) for number, point, text in self._seen]

    def _keep(self, side: str, operation: FileOperation, request: Request, reply: bytes | None) -> None:
        self._left -= 1
        self._held.append(Held(time.monotonic() + self._hold_s, request, reply))
        self._seen.append((request[1], f"{side} {operation.name}", operation.text))
        self._announce()

    def _update(self) -> None:
        self.is_active = self._left > 0 or bool(self._held or self._passed)
