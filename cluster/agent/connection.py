"""The controller's connection to an agent: sends the requests of `protocol`, and waits a limited time for answers."""

from __future__ import annotations

import contextlib
import itertools
import threading
from collections.abc import Callable, Iterable
from concurrent.futures import Future
from concurrent.futures import TimeoutError as FutureTimeout
from typing import Any

from capsize.cluster.agent.agent import Agent
from capsize.cluster.agent.protocol import LAST_REQUESTS, Offer, Remote, from_line, offers_of, to_line
from capsize.errors import BackendError
from capsize.supervisor import Part

Send = Callable[[bytes], None]

START_TIMEOUT_S = 180.0
"""The extra time for requests to an agent that has never answered: on a slow host, Python may still be starting."""


class AgentConnection:
    """A connection to one agent, or to the proxy, which has the same protocol.

    `remote` stands for the object at the other end.
    `send` writes bytes to it. `lines` yields its answers until it ends; `crash_output` then returns the reason.
    `again` reconnects after a lost connection, and returns a new `send` and `lines`, or raises BackendError. Requests
    that were under way then fail unless they are repeatable; new requests wait for the connection.
    `report_end` learns when this `part` of capsize is gone, or has lost one of its threads or helpers.
    """

    def __init__(
        self,
        name: str,
        send: Send,
        lines: Iterable[bytes],
        crash_output: Callable[[], str] = lambda: "",
        *,
        again: Callable[[], tuple[Send, Iterable[bytes]]] | None = None,
        report_end: Callable[[Part, str], object] = lambda part, reason: None,
        part: Part = Part.STORAGE,
    ) -> None:
        self.name = name
        self.remote: Any = Remote(self._begin)
        self._send = send
        self._lines = lines
        self._crash_output = crash_output
        self._again = again
        self._report_end, self._part = report_end, part
        self._has_quit = False
        self._renewal: Future[Any] | None = None
        self._parked: list[bytes] | None = None
        """Requests that wait for a lost connection; None while there is a connection."""
        self._ids = itertools.count(1)
        self._lock = threading.Lock()
        self._open: dict[int, tuple[Future[Any], bool, bytes]] = {}
        """Request number -> (future, whether it is repeatable, line)."""
        self._gone = ""
        self._has_started = False
        self._reader = threading.Thread(target=self._run, name=f"answers of {name}", daemon=True)
        self._reader.start()

    def wait_gone(self, within_s: float) -> None:
        """Wait until the other end has closed the connection, at most `within_s`."""
        self._reader.join(within_s)

    def _begin(self, do: str, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Callable[[], Any]:
        """Send a request; return a function that waits for its result, or raises BackendError with the node's name."""
        offer = offers_of(Agent).get(do, Offer())
        within_s = offer.within_s + kwargs.get(offer.waits, 0.0)
        if not self._has_started and do != "quit":  # the removal of a cluster does not wait for a start
            within_s += START_TIMEOUT_S
        future = self._submit({"do": do, "args": args, "kwargs": kwargs}, offer.repeatable)

        def result() -> Any:
            try:
                return future.result(within_s)
            except FutureTimeout:
                raise BackendError(f"{self.name}: the agent did not answer {do!r} within {within_s:g} s") from None

        return result

    def _submit(self, call: dict[str, Any], repeatable: bool) -> Future[Any]:
        future: Future[Any] = Future()
        number = next(self._ids)
        line = to_line({"id": number, **call})
        with self._lock:
            if self._gone:
                future.set_exception(BackendError(self._gone))
                return future
            self._open[number] = future, repeatable, line
            if call["do"] in LAST_REQUESTS:
                self._again, self._has_quit = None, True
            if call["do"] == "renew":  # the next agent gets a connection of its own, over the same channel
                self._gone, self._renewal = f"{self.name}: its cluster was removed", future
            if self._parked is not None:
                self._parked.append(line)
                return future
            try:
                self._send(line)
            except OSError as error:
                if self._again is not None:  # the line was not sent completely, so it was not executed
                    self._open[number] = future, True, line
                    return future
                self._open.pop(number, None)
                future.set_exception(BackendError(f"{self.name}: cannot reach the agent: {error}"))
        return future

    def _run(self) -> None:
        try:
            self._receive_until_gone()
        finally:
            if not self._has_quit:
                self._report_end(self._part, self._gone or f"{self.name}: capsize no longer reads the agent's answers")

    def _receive_until_gone(self) -> None:
        while True:
            reason = self._receive()
            with self._lock:
                again = self._again
                kept = {n: it for n, it in self._open.items() if again is not None and it[1]}
                left = [future for number, (future, _, _) in self._open.items() if number not in kept]
                self._open, self._parked = kept, [line for _, _, line in kept.values()]
                output = self._crash_output()
                gone = f"{self.name}: the agent is gone{reason}" + (f" ({output})" if output else "")
                if again is None:
                    self._gone = self._gone or gone
            for future in left:
                future.set_exception(BackendError(gone if again is None else f"{self.name}: the connection was lost"))
            if again is None or not self._reconnect(again):
                return

    def _receive(self) -> str:
        """Process answers until the connection ends; return the reason, if known."""
        try:
            for line in self._lines:
                self._take(line)
                if self._renewal is not None and self._renewal.done():
                    break
        except (OSError, ValueError) as error:
            return f": {error}"
        return ""

    def _reconnect(self, again: Callable[[], tuple[Send, Iterable[bytes]]]) -> bool:
        """Reconnect and send the waiting requests; return False, and let them fail, if that is impossible."""
        try:
            send, self._lines = again()
        except BackendError as error:
            with self._lock:
                self._gone = str(error)
                left, self._open = [future for future, _, _ in self._open.values()], {}
            for future in left:
                future.set_exception(BackendError(self._gone))
            return False
        with self._lock:
            self._send = send
            parked, self._parked = self._parked or [], None
            with contextlib.suppress(OSError):  # lost again: `_run` notices it
                for line in parked:
                    self._send(line)
        return True

    def _take(self, line: bytes) -> None:
        answer = from_line(line)
        self._has_started = True
        for part, reason in answer.get("ended", ()):
            self._report_end(Part(part), f"{self.name}: {reason}")
        with self._lock:
            request = self._open.pop(answer["id"], None)
        if request is None:
            return
        future = request[0]
        if answer["ok"]:
            future.set_result(answer["result"])
        else:
            future.set_exception(BackendError(f"{self.name}: {answer['error']}"))
