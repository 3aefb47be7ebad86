"""The client of a system: one logical process, connected to one node."""

import contextlib
import contextvars
import reprlib
import threading
from abc import ABC, abstractmethod
from collections.abc import Callable
from concurrent.futures import Future
from typing import Any

from capsize.cluster.agent.spare_threads import run_in_thread
from capsize.errors import AdapterError, in_words
from capsize.history.operation import Invocation, Reply

GRACE_S = 1.0
"""A client counts as stuck if it exceeds its own timeout by this much."""
TOGETHER_S = 0.2
"""One of two simultaneous requests waits this long for the other, whose client may have to connect."""


class Client(ABC):
    """One logical process. capsize calls `open`, then `invoke` for one operation at a time, then `close`.

    How `invoke` ends decides what the checker may conclude:

    - It returns a Reply: the operation succeeded (`ok`).
    - It raises `capsize.errors.DefiniteError`: the operation had no effect and never will (`fail`). Examples are a
      refused connection, and "not the leader" before anything was logged.
    - It raises anything else: the outcome is unknown (`info`). Examples are a timeout and a reset connection.

    A client must not retry by itself, and must not wait longer than `timeout_s`.
    """

    timeout_s: float = 5.0
    start_s: float = 0.0
    """How much longer `open` may take, for clients that start a program."""
    keeps_s: float = 0.0
    """How much longer `invoke` may take, for clients that keep a lock before they answer."""
    reuses_program: bool = False
    """Whether its program stays for the next client. A run then starts the programs before its load."""

    def open(self) -> None:
        """Connect; raises DefiniteError if that fails."""
        return

    @abstractmethod
    def invoke(self, op: Invocation) -> Reply:
        """Execute `op` and return the answer."""

    def close(self) -> None:
        """Disconnect; must not raise if the connection is already closed."""
        return


class KeepsClients(ABC):
    """An adapter whose clients stay open between their uses."""

    @abstractmethod
    def close_idle_clients(self) -> None:
        """Close the clients that are not in use, because the cluster is being removed."""


class GuardedClient(Client):
    """Wraps an adapter's client, so that an answer that is no Reply raises AdapterError with the client's name."""

    def __init__(self, client: Client) -> None:
        self.timeout_s, self.start_s, self.keeps_s = client.timeout_s, client.start_s, client.keeps_s
        self.reuses_program = client.reuses_program
        self._client = client

    def open(self) -> None:
        self._client.timeout_s = self.timeout_s
        self._client.open()

    def invoke(self, op: Invocation) -> Reply:
        self._client.timeout_s = self.timeout_s
        reply: Any = self._client.invoke(op)
        if not isinstance(reply, Reply):
            name = type(self._client).__name__
            raise AdapterError(f"{name} returned {reprlib.repr(reply)} from invoke({op.f!r}); expected a Reply")
        return reply

    def close(self) -> None:
        self._client.close()


class BoundedClient(GuardedClient):
    """A guarded client whose every call returns in time: a call that hangs stays behind in its thread."""

    def __init__(self, client: Client, timeout_s: float) -> None:
        client.timeout_s = timeout_s
        super().__init__(client)

    def open(self) -> None:
        """Connect; raises TimeoutError if the client hangs."""
        self.within(self.start_s + self.timeout_s, super().open)

    def invoke(self, op: Invocation, together: threading.Barrier | None = None) -> Reply:
        """Execute `op` and return the answer; raises TimeoutError if the client hangs.

        With `together`, the request leaves at the same instant as another one.
        """
        invoke = super().invoke

        def send() -> Reply:
            if together is not None:
                with contextlib.suppress(threading.BrokenBarrierError):
                    together.wait(TOGETHER_S)
            return invoke(op)

        return self.within(2 * self.timeout_s + self.keeps_s, send)  # it may first reconnect

    def close(self) -> None:
        """Disconnect; never raises, and does not wait for a client that hangs."""
        with contextlib.suppress(Exception):  # the client may never have been open
            self.within(0.0, super().close)

    def within[T](self, seconds: float, call: Callable[[], T]) -> T:
        """Return the result of `call`; raises TimeoutError if it takes longer than `seconds` plus `GRACE_S`."""
        answer = in_background("client", call)
        try:
            return answer.result(seconds + GRACE_S)
        except TimeoutError:
            if answer.done():  # the client itself raised it
                raise
            raise TimeoutError(f"the client did not return within {seconds + GRACE_S:.1f} s") from None


def in_background[T](name: str, call: Callable[[], T]) -> Future[T]:
    """Run `call` in a daemon thread. Python waits for the threads of a pool when it exits, but not for this one.

    The thread sees the caller's context variables.
    """
    answer = Future[T]()

    def run() -> None:
        try:
            answer.set_result(call())
        except Exception as error:
            answer.set_exception(error)
        except BaseException as error:  # such as sys.exit(), which must not end this process
            answer.set_exception(AdapterError(f"the adapter raised {in_words(error)}"))

    context = contextvars.copy_context()
    run_in_thread(name, lambda: context.run(run))
    return answer
