"""Request ids, for a server that applies a command only once however often it arrives (Raft paper §8, thesis §6.3).

`IdentifyingClient` stands directly around the adapter's client, below the clients of a workload. These may turn one
operation into several requests, such as a read and a cas. So a `Transcript` keeps the requests of an operation. If the
operation is sent again, the transcript answers all but the last request, and that one goes out again with its id.
"""

import contextlib
import secrets
import threading
from collections.abc import Callable, Collection, Generator
from contextvars import ContextVar
from dataclasses import dataclass, field

from capsize.cluster.client import Client, GuardedClient
from capsize.cluster.system import System
from capsize.errors import DefiniteError
from capsize.history.operation import Invocation, Reply, RequestId, freeze

NEEDS_REQUEST_IDS = "needs a server that recognises request ids, and `deduplicates_requests` in its adapter"
CLIENT_BITS = 52
"""Every JSON parser keeps such a number exact. It is random, because clients are made in several processes."""


def with_request_ids(system: System, client: Client, reads: Collection[str]) -> Client:
    """Return a client that gives ids to all requests but `reads`; `client` itself if the server knows no ids."""
    return IdentifyingClient(client, reads) if system.deduplicates_requests else client


@dataclass(frozen=True, slots=True)
class IdentifiedInvocation(Invocation):
    """A command with its id. `Invocation` has no such field, because clients may unpack or serialise all its fields."""

    request_id: RequestId | None = None


@dataclass(slots=True)
class Exchange:
    """A request to the adapter's client, with the reply to each send that succeeded."""

    request: Invocation
    replies: list[Reply] = field(default_factory=list[Reply])


class Transcript:
    """The requests that the adapter's client got for one operation. Safe from any thread."""

    def __init__(self) -> None:
        self._exchanges: list[Exchange] = []
        self._lock = threading.Lock()
        self._send: _Send | None = None

    @property
    def command(self) -> Exchange | None:
        """The request that would go out again; None if the operation cannot be sent again."""
        with self._lock:
            if not self._exchanges or self._exchanges[-1].request.request_id is None:
                return None
            *earlier, last = self._exchanges
            return last if all(exchange.replies for exchange in earlier) else None

    @contextlib.contextmanager
    def sending(self, *, may_continue: bool = True) -> Generator[None]:
        """Attribute the requests of the block to one send. A client that hangs beyond the block sends nothing more.

        Without `may_continue`, the workload's client can make no request after those of the earlier sends.
        """
        self._send = send = _Send(self, may_continue)
        token = _SEND.set(send)
        try:
            yield
        finally:
            _SEND.reset(token)
            with self._lock:
                self._send = None

    def advance(self, send: _Send, op: Invocation, identify: Callable[[Invocation], Invocation]) -> Exchange | Reply:
        """Return the exchange that must go out for the next request of a send, or else its earlier reply."""
        with self._lock:
            position, exchanges = send.position, self._exchanges
            send.position += 1
            if send is not self._send or (position >= len(exchanges) and not send.may_continue):
                raise DefiniteError("not sent: its operation has ended")
            if position >= len(exchanges):
                exchanges.append(Exchange(identify(op)))
            exchange = exchanges[position]
            if (op.f, op.key, op.value) != (exchange.request.f, exchange.request.key, exchange.request.value):
                send.may_continue, send.position = False, len(exchanges)
                raise DefiniteError("not sent: the workload made another request than the first time")
            return exchange if exchange is exchanges[-1] else exchange.replies[0]


@dataclass(slots=True)
class _Send:
    transcript: Transcript
    may_continue: bool
    position: int = 0


_SEND: ContextVar[_Send | None] = ContextVar("send", default=None)
"""A context variable, because the clients of users' workloads know nothing of transcripts."""


class IdentifyingClient(Client):
    """Numbers the commands of a client: 1, 2, 3 … After one that did not succeed, it continues as a new client."""

    def __init__(self, client: Client, reads: Collection[str]) -> None:
        self.timeout_s, self.start_s, self.keeps_s = client.timeout_s, client.start_s, client.keeps_s
        self.reuses_program = client.reuses_program
        self._client, self._reads = GuardedClient(client), reads
        self._last: RequestId | None = None

    def open(self) -> None:
        self._client.timeout_s = self.timeout_s
        self._client.open()

    def invoke(self, op: Invocation) -> Reply:
        send = _SEND.get()
        exchange = Exchange(self._identify(op)) if send is None else send.transcript.advance(send, op, self._identify)
        if isinstance(exchange, Reply):
            return exchange
        self._client.timeout_s = self.timeout_s
        try:
            reply = self._client.invoke(exchange.request)
            exchange.replies.append(Reply(freeze(reply.result), reply.meta))
        except BaseException:
            if op.f not in self._reads:
                self._last = None
            raise
        return reply

    def close(self) -> None:
        self._client.close()

    def _identify(self, op: Invocation) -> Invocation:
        if op.f in self._reads:
            return op
        last = self._last or RequestId(1 + secrets.randbits(CLIENT_BITS), 0)
        self._last = RequestId(last.client, last.seq + 1)
        return IdentifiedInvocation(op.f, op.key, op.value, self._last)
