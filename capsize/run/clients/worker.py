"""One client of a run: it is pinned to a node, asks one operation at a time, and records each before and after.

Outcomes are Jepsen's (docs/reference/history-format.md). After `info` the client continues under a new process id,
because the old process may still be carrying out the operation.
"""

from __future__ import annotations

import logging
import threading
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from typing import Any

from capsize.cluster.client import GRACE_S, Client
from capsize.cluster.protocols.json_lines import NotKnown, is_answer
from capsize.errors import AdapterError, DefiniteError, NotLeader, in_words
from capsize.history.clock import Clock
from capsize.history.operation import Invocation, Outcome, Reply, freeze
from capsize.history.recorder import Recorder
from capsize.history.unknown_replies import unknown_reply
from capsize.run.machine_watch import note_error
from capsize.supervisor import SupervisedThread
from capsize.waiter import IDLE, Waiter

log = logging.getLogger(__name__)

MakeClient = Callable[[str, int], Client]
"""(node name, process) -> an unopened client pinned to that node."""


class Worker:
    """A client with its node, its process id and its connection.

    `processes` yields process ids that are unique in this history. No id ever has two open operations, whatever
    threads call `perform`: one that finds the worker busy abandons the earlier call, and gets a new id and connection.
    """

    def __init__(
        self,
        node: str,
        *,
        processes: Iterator[int],
        make: MakeClient,
        recorder: Recorder,
        reads: Collection[str],
        timeout_s: float,
        clock: Clock,
    ) -> None:
        self.node = node
        self.process = next(processes)
        self.outcome: Outcome | None = None
        """The outcome of the last operation; None while it runs."""
        self.reply: Reply | None = None
        """The reply to the last operation, if it is ok."""
        self.error: str | None = None
        """Why the last operation is not ok."""
        self.raised: BaseException | None = None
        """What the client raised in the last operation."""
        self.was_sent = False
        """Whether the client was connected, and got the last operation."""
        self.refusals = 0
        """Final reads in a row that the node refused; a follower may refuse them."""
        self.reads = reads
        self.extra_s = 0.0
        """How long the client may take in addition to its timeouts, to start a program or to keep a lock."""
        self.open_ns = 0
        """How long the last attempt to start a client program took; 0 for other clients."""
        self._processes = processes
        self._make = make
        self._recorder = recorder
        self.timeout_s = timeout_s
        self._clock = clock
        self._client: Client | None = None
        self._lock = threading.RLock()
        self._epoch = 0
        self._current: Invocation | None = None
        """The operation that runs now."""
        self._busy_since_ns: int | None = None
        """When the client was called; None unless it asks or disconnects now."""
        self._newest_client: Client | None = None
        self._is_retired = False

    def with_timeout(self, timeout_s: float) -> Worker:
        """Return a new worker of the same node."""
        return Worker(
            self.node,
            processes=self._processes,
            make=self._make,
            recorder=self._recorder,
            reads=self.reads,
            timeout_s=timeout_s,
            clock=self._clock,
        )

    @property
    def epoch(self) -> int:
        """Grows each time the worker's thread is abandoned; a thread of an older epoch must end."""
        return self._epoch

    def perform(self, op: Invocation, *, final: bool = False, epoch: int | None = None) -> Outcome | None:
        """Run `op` and record its outcome; return it, or None if this thread was abandoned meanwhile.

        A thread that passes the `epoch` in which it got the worker sends nothing after `take_back`.
        """
        with self._lock:
            if self._is_retired or epoch not in (None, self._epoch):
                return None
            self.abandon()
            epoch, process, client = self._epoch, self.process, self._client
            self._recorder.invoke(process, op, self.node, final=final)
            self._current, self._busy_since_ns = op, self._clock.now_ns()
            self.outcome = self.raised = None
        outcome: Outcome
        reply, result, error, asked = None, None, None, False
        meta: Mapping[str, Any] | None = None
        raised: BaseException | None = None
        try:
            if client is None:
                client = self._newest_client = self._make(self.node, process)
                client.timeout_s, self.extra_s = self.timeout_s, client.start_s + client.keeps_s
                self._open(client)
            asked = True
            reply = client.invoke(op)
            outcome, result, meta = "ok", freeze(reply.result), reply.meta
        except DefiniteError as definite:
            note_error(definite)
            outcome, error, raised = "fail", str(definite), definite
            is_refused = final and asked and not _never_arrived(definite)
            facts = {"refused": is_refused, "not_leader": isinstance(definite, NotLeader)}
            meta = {name: True for name, holds in facts.items() if holds}
        except BaseException as unknown:  # any other exception, cancellations too: the outcome is unknown
            note_error(unknown)
            certain = not asked or op.f in self.reads
            outcome = "fail" if certain else "info"
            error, raised = error_text(unknown), unknown
            error = error if asked else f"no client: {error}"
            never_started = not asked and client is not None and client.start_s > 0 and not is_answer(unknown)
            if final and (never_started or is_client_bug(unknown)):
                meta = {"broke": True}
            elif final and certain and asked and unknown_reply(error) is not None:  # the node has answered
                meta = {"refused": True}
        with self._lock:
            if self._epoch == epoch:
                self._current = None
                self.outcome, self.reply, self.error = outcome, (reply if outcome == "ok" else None), error
                self.raised, self.was_sent = raised, asked
                self._client = client if outcome == "ok" else None
                self._recorder.complete(process, op, self.node, outcome, result=result, error=error, meta=meta)
                if outcome == "info":
                    self.process = next(self._processes)
                if outcome == "ok":
                    self._busy_since_ns, self.refusals = None, 0
                    return outcome
                self._busy_since_ns = self._clock.now_ns()
                self.refusals = self.refusals + 1 if meta and meta.get("refused") else 0
        _close(client)  # not under the lock: closing may block while a fault pauses the server
        with self._lock:
            if self._epoch != epoch:
                return None
            self._busy_since_ns = None
        return outcome

    def _open(self, client: Client) -> None:
        began_ns = self._clock.now_ns()
        try:
            client.open()
        finally:
            self.open_ns = self._clock.now_ns() - began_ns if client.start_s else 0

    def abandon_if_stuck(self) -> bool:
        """Abandon a client that exceeded every timeout; see `abandon`."""
        return self.abandon(after_s=self.extra_s + 2 * self.timeout_s + GRACE_S)  # one timeout to connect, one to ask

    def abandon(self, *, after_s: float = 0.0) -> bool:
        """Abandon a client that has been busy for `after_s`; return True if its thread must be replaced.

        The operation is recorded now. What the client returns later is ignored.
        """
        with self._lock:
            if self._busy_since_ns is None:
                return False
            waited_s = (self._clock.now_ns() - self._busy_since_ns) / 1e9
            if waited_s < after_s:
                return False
            op, self._current, self._busy_since_ns = self._current, None, None
            self._epoch += 1
            self._client = None
            if op is not None:
                outcome: Outcome = "fail" if op.f in self.reads else "info"
                error = f"the client did not come back within {waited_s:.1f} s"
                self.outcome, self.reply, self.error = outcome, None, error
                self._recorder.complete(self.process, op, self.node, outcome, error=error)
            self.process = next(self._processes)
            return True

    def take_back(self) -> None:
        """Take the worker from its thread, which may be asking, or still be choosing its next request."""
        with self._lock:
            if not self.abandon():
                self._epoch += 1

    def retire(self) -> None:
        """Abandon the operation that runs, and begin no other. `close` then also ends the client that still waits."""
        self._is_retired = True
        if self.abandon():
            self._client = self._newest_client

    def close(self) -> None:
        """Disconnect."""
        with self._lock:
            client, self._client = self._client, None
        _close(client)


def close_clients(workers: Sequence[Worker]) -> None:
    """Disconnect all clients at once. Those that do not return in time are left behind."""
    closing = [SupervisedThread("client-close", worker.close) for worker in workers]
    for thread in closing:
        thread.start()
    Waiter().join(closing, GRACE_S, IDLE)


def _never_arrived(error: DefiniteError) -> bool:
    """Return whether the request did not reach the node: a refused connection is not the node's answer."""
    cause = error.__cause__ or error.__context__
    return isinstance(cause, OSError)


def is_client_bug(error: BaseException) -> bool:
    """Return whether the adapter's client broke, so that the exception says nothing about the system.

    Python's own exceptions are bugs, except those of connections, and the two that clients raise for a server's error.

    >>> is_client_bug(KeyError("result")), is_client_bug(TimeoutError()), is_client_bug(RuntimeError("HTTP 503"))
    (True, False, False)
    """
    import asyncio  # here, so that a run starts faster

    try:
        str(error)
    except Exception:  # its class has a bug
        return True
    if isinstance(error, AdapterError | asyncio.CancelledError):
        return True
    if isinstance(error, OSError | EOFError) or type(error) in (Exception, RuntimeError):
        return False
    return type(error).__module__ == "builtins"


def _close(client: Client | None) -> None:
    if client is None:
        return
    try:
        client.close()
    except Exception:  # the outcome is recorded already
        log.debug("a client could not be closed", exc_info=True)


def error_text(error: BaseException) -> str:
    """Return why an outcome is unknown, for the history. A client program's own text needs no type before it."""
    return str(error) if isinstance(error, NotKnown) else in_words(error)
