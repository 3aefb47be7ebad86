"""One client of a test: it is pinned to a node, asks one operation at a time, and records each before and after.

The load and the requests of scenarios go through workers, which decide the outcomes. Probes and warm-ups do not.
Outcomes are Jepsen's (docs/reference/history-format.md). After `info` the client continues under a new process id,
because the old process may still be carrying out the operation.
"""

import logging
import threading
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from typing import Any

from capsize.cluster.client import GRACE_S, BoundedClient, Client, GuardedClient
from capsize.cluster.cluster import Cluster
from capsize.cluster.protocols.json_lines import NotKnown, is_answer
from capsize.cluster.request_ids import Transcript
from capsize.errors import AdapterError, DefiniteError, NotLeader, in_words
from capsize.history.clock import Clock, MonotonicClock
from capsize.history.operation import Invocation, Outcome, freeze, thaw
from capsize.history.recorder import Recorder
from capsize.history.unknown_replies import unknown_reply
from capsize.supervisor import SupervisedThread
from capsize.test.clients.answer import Answer, never_arrived
from capsize.test.monitors.machine_watch import note_error
from capsize.waiter import IDLE, Waiter

log = logging.getLogger(__name__)

MAX_ERROR = 10_000
"""A longer error is cut short: a server may quote a whole large value."""

MakeClient = Callable[[str, int], Client]
"""(node name, process) -> an unopened client pinned to that node."""


class Worker:
    """A client with its node, its process id and its connection.

    `processes` yields process ids that are unique in this history. No id ever has two open operations, whatever
    threads call `perform`: one that finds the worker busy abandons the earlier call, and gets a new id and connection.
    Without a `recorder`, it records nothing. It reconnects after each failure, unless it `stays_connected` after one
    that can have no late answer. If it `is_bounded`, its calls return in time, so no other thread has to watch it.
    """

    def __init__(
        self,
        node: str,
        *,
        processes: Iterator[int],
        make: MakeClient,
        recorder: Recorder | None,
        reads: Collection[str],
        timeout_s: float,
        clock: Clock,
        stays_connected: bool = False,
        is_bounded: bool = False,
    ) -> None:
        self.node = node
        self.process = next(processes)
        self.last: Answer | None = None
        """How the last operation ended; None while it runs."""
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
        self._stays_connected = stays_connected
        self._is_bounded = is_bounded
        self._client: Client | None = None
        self._lock = threading.RLock()
        self._epoch = 0
        self._current: Invocation | None = None
        """The operation that runs now."""
        self._is_recorded = True
        self._busy_since_ns: int | None = None
        """When the client was called; None unless it asks or disconnects now."""
        self._newest_client: Client | None = None
        self._is_retired = False

    @classmethod
    def bounded(
        cls,
        node: str,
        make: MakeClient,
        timeout_s: float,
        processes: Iterator[int],
        *,
        reads: Collection[str] = (),
        recorder: Recorder | None = None,
        clock: Clock | None = None,
    ) -> Worker:
        """Return a bounded worker that stays connected after a refusal: a new client may have to start a program."""
        return cls(
            node,
            processes=processes,
            make=make,
            recorder=recorder,
            reads=reads,
            timeout_s=timeout_s,
            clock=clock or MonotonicClock(),
            stays_connected=True,
            is_bounded=True,
        )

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
            stays_connected=self._stays_connected,
            is_bounded=self._is_bounded,
        )

    @property
    def epoch(self) -> int:
        """Grows each time the worker's thread is abandoned; a thread of an older epoch must end."""
        return self._epoch

    def send(
        self, op: Invocation, *, record: bool = True, is_last: bool = False, together: threading.Barrier | None = None
    ) -> Answer:
        """Like `perform`, but always return an answer: after `retire`, the one that the history has got.

        With `record=False`, the caller can record the outcome later with `Answer.record`. With `is_last`, even a failed
        client stays open until `close`, so that its disconnect does not count as part of the request. With `together`,
        the request of a bounded worker leaves at the same instant as another one.
        """
        earlier = self.last
        self.perform(op, record=record, is_last=is_last, together=together)
        if (answer := self.last) is None or answer is earlier:
            closed = TimeoutError("the client was closed")
            return Answer("fail", error=str(closed), op=op, node=self.node, raised=closed)
        if answer.raised is not None and not isinstance(answer.raised, Exception):  # a signal to the caller's thread
            raise answer.raised
        return answer

    def perform(
        self,
        op: Invocation,
        *,
        final: bool = False,
        epoch: int | None = None,
        record: bool = True,
        is_last: bool = False,
        may_repeat: Callable[[], bool] | None = None,
        together: threading.Barrier | None = None,
    ) -> Answer | None:
        """Run `op` and record its outcome; return the answer, or None if this thread was abandoned meanwhile.

        A thread that passes the `epoch` in which it got the worker sends nothing after `take_back`. If the outcome of a
        command with a request id is unknown and `may_repeat()` holds, the command is sent to the node once more.
        """
        with self._lock:
            if self._is_retired or epoch not in (None, self._epoch):
                return None
            self.abandon()
            epoch, process, client = self._epoch, self.process, self._client
            if record and self._recorder is not None:
                self._recorder.invoke(process, op, self.node, final=final)
            self._current, self._is_recorded, self._busy_since_ns = op, record, self._clock.now_ns()
            self.last = None
        if may_repeat is None:
            answer, client = self._ask(client, process, op, final=final, together=together)
        else:
            answer, client = self._ask_twice(client, process, op, epoch, may_repeat)
        is_over = answer.asked_ns is not None and (answer.is_definite or answer.unknown_reply is not None)
        is_kept = answer.outcome == "ok" or is_last or (is_over and self._stays_connected)
        with self._lock:
            if self._epoch == epoch:
                self._client = client if is_kept else None
                self._complete(answer)
                if answer.outcome == "info":
                    self.process = next(self._processes)
                is_refused = answer.outcome != "ok" and answer.meta is not None and answer.meta.get("refused")
                self.refusals = self.refusals + 1 if is_refused else 0
                if is_kept:
                    self._busy_since_ns = None
                    return answer
                self._busy_since_ns = self._clock.now_ns()
        _close(client)  # not under the lock: closing may block while a fault pauses the server
        with self._lock:
            if self._epoch != epoch:
                return None
            self._busy_since_ns = None
        return answer

    def _ask(
        self,
        client: Client | None,
        process: int,
        op: Invocation,
        *,
        final: bool = False,
        together: threading.Barrier | None = None,
    ) -> tuple[Answer, Client | None]:
        """Connect if there is no client, send `op`, and decide the outcome. Return it with the client."""
        reply, frozen, error, asked_ns = None, None, "", None
        outcome: Outcome
        meta: Mapping[str, Any] | None = None
        raised: BaseException | None = None
        try:
            if client is None:
                client = self._newest_client = self._new_client(process)
                client.timeout_s, self.extra_s = self.timeout_s, client.start_s + client.keeps_s
                self._open(client)
            asked_ns = self._clock.now_ns()
            if together is not None and isinstance(client, BoundedClient):
                reply = client.invoke(op, together)
            else:
                reply = client.invoke(op)
            outcome, frozen, meta = "ok", freeze(reply.result), reply.meta
        except DefiniteError as definite:
            note_error(definite)
            outcome, error, raised = "fail", str(definite), definite
            is_refused = final and asked_ns is not None and not never_arrived(definite)
            facts = {"refused": is_refused, "not_leader": isinstance(definite, NotLeader)}
            meta = {name: True for name, holds in facts.items() if holds}
        except BaseException as unknown:  # any other exception, cancellations too: the outcome is unknown
            note_error(unknown)
            asked = asked_ns is not None
            certain = not asked or op.f in self.reads
            outcome = "fail" if certain else "info"
            error, raised = error_text(unknown), unknown
            error = error if asked else f"no client: {error}"
            never_started = not asked and client is not None and client.start_s > 0 and not is_answer(unknown)
            if final and (never_started or is_client_bug(unknown)):
                meta = {"broke": True}
            elif final and certain and asked and unknown_reply(error) is not None:  # the node has answered
                meta = {"refused": True}
        took_s = 0.0 if asked_ns is None else (self._clock.now_ns() - asked_ns) / 1e9
        result = thaw(reply.result) if reply is not None and outcome == "ok" else None
        return Answer(
            outcome,
            result,
            error[:MAX_ERROR],
            op=op,
            node=self.node,
            frozen=frozen,
            reply=reply,
            raised=raised,
            asked_ns=asked_ns,
            meta=meta,
            took_s=took_s,
        ), client

    def _new_client(self, process: int) -> Client:
        client = self._make(self.node, process)
        return BoundedClient(client, self.timeout_s) if self._is_bounded else GuardedClient(client)

    def _ask_twice(
        self, client: Client | None, process: int, op: Invocation, epoch: int, may_repeat: Callable[[], bool]
    ) -> tuple[Answer, Client | None]:
        """Like `_ask`, but after an unknown outcome send the command again, through a new client."""
        transcript = Transcript()
        with transcript.sending():
            first, client = self._ask(client, process, op)
        is_unknown = first.outcome == "info" and isinstance(first.raised, Exception)  # and not a signal
        if not is_unknown or transcript.command is None or not may_repeat():
            return first, client
        with self._lock:
            if self._epoch != epoch:
                return first, client
            self._busy_since_ns = self._clock.now_ns()
        _close(client)
        with transcript.sending():
            second, client = self._ask(None, process, op)
        return first.followed_by(second), client

    def _complete(self, answer: Answer) -> None:
        self._current, self.last = None, answer
        if self._is_recorded and self._recorder is not None:
            answer.record(self._recorder, self.process)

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
            op, since_ns, self._busy_since_ns = self._current, self._busy_since_ns, None
            self._epoch += 1
            self._client = None
            if op is not None:
                outcome: Outcome = "fail" if op.f in self.reads else "info"
                error = f"the client did not come back within {waited_s:.1f} s"
                self._complete(
                    Answer(outcome, error=error, op=op, node=self.node, raised=TimeoutError(error), asked_ns=since_ns)
                )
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

    def __enter__(self) -> Worker:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def clients_of(cluster: Cluster) -> MakeClient:
    """Return the function that makes the adapter's clients."""
    return lambda node, process: cluster.system.client(cluster.node(node), process)


def close_clients(workers: Sequence[Worker]) -> None:
    """Disconnect all clients at once. Those that do not return in time are left behind."""
    closing = [SupervisedThread("client-close", worker.close) for worker in workers]
    for thread in closing:
        thread.start()
    Waiter().join(closing, GRACE_S, IDLE)


def is_client_bug(error: BaseException) -> bool:
    """Return whether the adapter's client broke, so that the exception says nothing about the system.

    Python's own exceptions are bugs, except those of connections, and the two that clients raise for a server's error.

    >>> is_client_bug(KeyError("result")), is_client_bug(TimeoutError()), is_client_bug(RuntimeError("HTTP 503"))
    (True, False, False)
    """
    import asyncio  # here, so that a test starts faster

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
