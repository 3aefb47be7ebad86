"""The controller's end of the relay: loopback ports that stand for ports of containers to which it has no route.

The kernel accepts a client before the relay can ask the server. So a port listens only while its server accepts
connections, and a client is refused only if nothing of it was sent. One that connects in the moment in which the
server ends is reset instead, which makes an operation `info` that could have been `fail`.
"""

import asyncio
import contextlib
import itertools
import random
import re
import secrets
import socket
import sys
import threading
from collections.abc import Callable, Sequence
from concurrent.futures import Future

from capsize.cluster.agent.links.relay_stream import (
    BEAT_S,
    Channel,
    Frame,
    Multiplexer,
    Outcome,
    pack_address,
    unpack_address,
)
from capsize.cluster.backends.docker_engine import Attached
from capsize.errors import BackendError
from capsize.supervisor import Part, Reporter, SupervisedThread

Address = tuple[str, int]
LOOPBACK = "127.0.0.1"
LOOPBACK_ADDRESS = re.compile(rb"(?<![\d.])127\.0\.0\.1:(\d{5})(?!\d)")
PORTS = range(12_000, 20_000)
"""Below the ports of the local backend, and those that kernels give to outgoing connections."""
MAX_SILENT_S = 20.0
HALF_CLOSED_S = 60.0
"""How long a connection stays after the client has closed its side: as long as Linux would keep it."""
END_MARK_BYTES = 16


class Port:
    """A loopback port that stands for `target`. It keeps its number while it does not listen."""

    def __init__(self, target: Address) -> None:
        self.target = target
        self._reservation = _reserve_port()
        self.address: Address = self._reservation.getsockname()
        self.listener: socket.socket | None = None

    def listen(self) -> socket.socket:
        shared = self._reservation.type == socket.SOCK_STREAM
        self.listener = socket.create_server(self.address, backlog=1024, reuse_port=shared)
        self.listener.setblocking(False)
        return self.listener

    def release(self) -> None:
        self._reservation.close()


def _reserve_port() -> socket.socket:
    """Return a socket that holds a free port, and lets the kernel refuse connections to it.

    On Linux that is a TCP socket that does not listen, and no other program can take the port. BSD kernels would drop
    connections to such a socket silently. There a UDP socket holds the number, but only against other relays.
    """
    for number in random.SystemRandom().sample(PORTS, 100):
        with contextlib.suppress(OSError), socket.socket() as tcp, socket.socket(type=socket.SOCK_DGRAM) as udp:
            tcp.bind((LOOPBACK, number))
            udp.bind((LOOPBACK, number))
            tcp.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
            return tcp.dup() if sys.platform == "linux" else udp.dup()
    raise BackendError(f"docker: the relay finds no free port between {PORTS.start} and {PORTS.stop - 1} of {LOOPBACK}")


class ClientChannel(Channel):
    """A client's connection to a port. `inspect` sees what the client sends."""

    def __init__(self, stream: Multiplexer, number: int, port: Port, inspect: Callable[[Port, bytes], None]) -> None:
        super().__init__(stream, number)
        self._port = port
        self._inspect = inspect
        self._expiry: asyncio.TimerHandle | None = None
        stream.send(Frame.OPEN, number, pack_address(port.target))

    def data_received(self, data: bytes) -> None:
        super().data_received(data)
        self._inspect(self._port, data)

    def eof_received(self) -> bool:
        self._expiry = asyncio.get_running_loop().call_later(HALF_CLOSED_S, self.abort)
        return super().eof_received()

    def connection_lost(self, exc: Exception | None) -> None:
        if self._expiry is not None:
            self._expiry.cancel()
        super().connection_lost(exc)


class Relay:
    """Offers a loopback port for each address of a node. `far` runs `agent/links/relay.py`. Safe from any thread."""

    def __init__(self, far: Attached) -> None:
        self.failure: BackendError | None = None
        """Why the relay has stopped, unless `close` stopped it. All its ports refuse connections then."""
        self.leaked = frozenset[Address]()
        """Targets whose loopback address was sent to a server, where it leads nowhere."""
        self._far = far
        self._report_end = Reporter()
        self._stream = Multiplexer(self._write, self._control)
        self._numbers = itertools.count(1)
        self._ports: dict[Address, Port] = {}
        self._first_checks: dict[Address, Future[Outcome]] = {}
        self._checks: dict[int, Future[Outcome]] = {}
        self._lock = threading.RLock()
        self._silent_beats = 0
        self._end_mark = secrets.token_bytes(END_MARK_BYTES)
        """The last bytes of the far end after `renew`. Whatever follows them belongs to the next relay."""
        self._has_answered = self._keeps_far = self._is_renewed = False
        self._stopped = threading.Event()
        self._loop = asyncio.new_event_loop()
        self._connecting: set[asyncio.Task[object]] = set()
        self._loop.call_soon(self._stream.send, Frame.BEAT)
        self._thread = SupervisedThread("relay", self._run, part=Part.SERVICE)
        self._thread.start()
        self._reader = SupervisedThread("relay reader", self._read, part=Part.SERVICE)
        self._reader.start()
        SupervisedThread("relay watchdog", self._watch_beats, part=Part.SERVICE).start()

    def local_address(self, target: Address) -> Address:
        """Return the loopback address that stands for `target`; it stays the same until the relay is closed."""
        with self._lock:
            if target not in self._ports:
                self._raise_if_stopped()
                self._ports = {**self._ports, target: Port(target)}  # a new one: other threads iterate over it
                self._loop.call_soon_threadsafe(self._stream.send, Frame.WATCH, 0, pack_address(target))
                self._first_checks[target] = self._begin_check(target)
        self._first_checks[target].result()
        return self._ports[target].address

    def check(self, target: Address) -> Outcome:
        """Try a connection from the far end, which keeps the time: a slow way to the engine does not count."""
        return self._begin_check(target).result()

    def refresh(self, host: str, *, wait: bool = True) -> None:
        """Let the ports of `host` listen or refuse as its servers do now."""
        checks = [self._begin_check(target) for target in self._ports if target[0] == host]
        for check in checks if wait else ():
            check.result()

    def for_nodes(self, text: bytes) -> bytes:
        """Return an argument or a configuration file with the nodes' addresses in place of the loopback ports."""
        targets = {port.address[1]: port.target for port in self._ports.values()}

        def replace(match: re.Match[bytes]) -> bytes:
            target = targets.get(int(match[1]))
            return pack_address(target) if target else match[0]

        return LOOPBACK_ADDRESS.sub(replace, text)

    def note_leaks(self, words: Sequence[bytes]) -> None:
        """Add to `leaked` the ports that these arguments for a node name apart from their host."""
        text = b" ".join(words)
        if LOOPBACK.encode() in text:
            numbers = {int(number) for number in re.findall(rb"(?<![\w.])\d{5}(?![\w.])", text)}
            self._note_leaked(numbers)

    def renew(self) -> bool:
        """Like `close`, but leave `far` open, with a new far end for the next relay. Return False if that failed."""
        self._stop(None, keeps_far=True)
        self._reader.join(MAX_SILENT_S)
        is_renewed = self._is_renewed
        if not is_renewed:
            self._far.close()
        self.close()
        return is_renewed

    def close(self) -> None:
        """Reset all connections, and free the ports."""
        self._stop(None)
        self._thread.join(MAX_SILENT_S)
        for port in self._ports.values():
            port.release()

    # -- any thread ----------------------------------------------------------------------------------------------
    def _begin_check(self, target: Address) -> Future[Outcome]:
        with self._lock:
            self._raise_if_stopped()
            number = next(self._numbers)
            check = self._checks[number] = Future()
            self._loop.call_soon_threadsafe(self._stream.send, Frame.CHECK, number, pack_address(target))
        return check

    def _note_leaked(self, numbers: set[int]) -> None:
        with self._lock:
            self.leaked |= {port.target for port in self._ports.values() if port.address[1] in numbers}

    def _raise_if_stopped(self) -> None:
        if self._stopped.is_set():
            raise BackendError(str(self.failure or "docker: the relay is closed"))

    def _fail(self, reason: str) -> None:
        words = self._far.crash_output()
        details = f" ({words})" if words else ""
        self._stop(BackendError(f"docker: the relay between clients and containers {reason}{details}"))

    def _stop(self, failure: BackendError | None, *, keeps_far: bool = False) -> None:
        with self._lock:
            if self._stopped.is_set():
                return
            self.failure, self._keeps_far = failure, keeps_far
            self._stopped.set()
            checks, self._checks = self._checks, {}
            self._loop.call_soon_threadsafe(self._loop.stop)
        if failure is not None and self._has_answered:  # until then, no test depends on it
            self._report_end(Part.SERVICE, str(failure))
        for check in checks.values():
            check.set_exception(BackendError(str(failure or "docker: the relay is closed")))
        if not keeps_far:
            self._far.close()  # also ends a write that waits for it

    def _read(self) -> None:
        tail = b""
        with contextlib.suppress(OSError, ValueError):  # the stream was closed
            for data in self._far.output():
                self._silent_beats, self._has_answered = 0, True
                tail = (tail + data[-END_MARK_BYTES:])[-END_MARK_BYTES:]
                if tail == self._end_mark:
                    self._is_renewed = True
                    return
                with contextlib.suppress(RuntimeError):  # the event loop was closed
                    self._loop.call_soon_threadsafe(self._stream.feed, data)
        self._fail("has ended")

    def _watch_beats(self) -> None:
        """Count beats, not seconds: the relay is not to blame if this process was suspended."""
        while not self._stopped.wait(BEAT_S):
            self._silent_beats += 1
            if self._silent_beats * BEAT_S > MAX_SILENT_S:
                self._fail(f"has not answered for {MAX_SILENT_S:g} s")

    # -- the event loop ------------------------------------------------------------------------------------------
    def _run(self) -> None:
        self._loop.run_forever()
        for port in self._ports.values():
            self._stop_listening(port)
        self._loop.run_until_complete(self._reset_all())
        self._loop.close()
        if self._keeps_far:
            self._stream.send(Frame.RENEW, 0, self._end_mark)

    async def _reset_all(self) -> None:
        await asyncio.gather(*self._connecting, return_exceptions=True)
        for channel in list(self._stream.channels.values()):
            channel.abort()
        await asyncio.sleep(0)  # transports close their sockets in the next round

    def _write(self, frame: bytes) -> None:
        try:
            self._far.send(frame)
        except OSError, ValueError:
            self._fail("has ended")

    def _control(self, kind: Frame, number: int, data: bytes) -> None:
        if self._stopped.is_set():
            return
        if kind is Frame.UP:
            self._listen(self._ports[unpack_address(data)])
        elif kind is Frame.DOWN:
            self._stop_listening(self._ports[unpack_address(data)])
        elif kind is Frame.CHECKED:
            with self._lock:
                if check := self._checks.pop(number, None):
                    check.set_result(Outcome(data[0]))

    def _listen(self, port: Port) -> None:
        try:
            self._loop.add_reader(port.listen(), self._accept, port)
        except OSError as error:  # another program has taken the port: clients must not talk to it
            self._fail(f"cannot listen on {LOOPBACK}:{port.address[1]}: {error.strerror}")

    def _stop_listening(self, port: Port) -> None:
        if port.listener is not None:
            self._loop.remove_reader(port.listener)
            port.listener.close()
            port.listener = None

    def _accept(self, port: Port) -> None:
        assert port.listener is not None
        try:
            connection, _ = port.listener.accept()
        except BlockingIOError, ConnectionError:  # the client has given up
            return
        except OSError as error:  # such as too many open files
            self._fail(f"cannot accept a client: {error.strerror}")
            return
        with contextlib.suppress(OSError):  # macOS refuses it if the client is gone
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        channel = ClientChannel(self._stream, next(self._numbers), port, self._inspect)
        task = self._loop.create_task(self._loop.connect_accepted_socket(lambda: channel, connection))
        self._connecting.add(task)
        task.add_done_callback(self._connecting.discard)

    def _inspect(self, through: Port, request: bytes) -> None:
        """Note loopback addresses in a request, except its own: HTTP sends that one in every request."""
        if LOOPBACK.encode() in request:
            numbers = {int(number) for number in LOOPBACK_ADDRESS.findall(request)} - {through.address[1]}
            self._note_leaked(numbers)
