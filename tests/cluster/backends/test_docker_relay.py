"""The relay with both of its real ends; the far one is a process here, and the servers listen on loopback."""

import contextlib
import os
import signal
import socket
import struct
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor

import psutil
import pytest

from capsize.cluster.agent.launch import command
from capsize.cluster.agent.links.relay_stream import Outcome
from capsize.cluster.agent.polling import wait_until
from capsize.cluster.backends.docker_relay import Relay
from capsize.cluster.protocols.routes import add_route, remove_route
from capsize.cluster.protocols.stream import Stream
from capsize.errors import BackendError, DefiniteError

pytestmark = pytest.mark.realtime

Address = tuple[str, int]
WAIT_S = 20.0


class FarProcess:
    def __init__(self) -> None:
        argv = command("agent.links.relay")
        self.process = subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, process_group=0)

    def send_signal(self, number: int) -> None:
        """To the parent and its fork."""
        if self.process.returncode is None:
            with contextlib.suppress(ProcessLookupError, PermissionError):  # macOS refuses it for zombies
                os.killpg(self.process.pid, number)

    def send(self, data: bytes) -> None:
        assert self.process.stdin is not None
        self.process.stdin.write(data)
        self.process.stdin.flush()

    def output(self) -> Iterator[bytes]:
        assert self.process.stdout is not None
        while data := os.read(self.process.stdout.fileno(), 1 << 16):
            yield data
        self.process.stdout.close()

    def crash_output(self) -> str:
        return ""

    def close(self) -> None:
        self.send_signal(signal.SIGKILL)
        self.process.wait()


class Server:
    """Runs `handle` for each connection."""

    def __init__(self, handle: Callable[[socket.socket], object]) -> None:
        self.handle = handle
        self.reserved = socket.socket()
        """Keeps other tests from getting the port while the server is down."""
        self.reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        self.reserved.bind(("127.0.0.1", 0))
        self.address: Address = self.reserved.getsockname()
        if sys.platform != "linux":  # other kernels cannot reserve a port that refuses
            self.reserved.close()
        self.sockets: list[socket.socket] = []

    def start(self) -> Server:
        listener = socket.create_server(self.address)
        self.sockets.append(listener)
        threading.Thread(target=self._accept, args=(listener,), daemon=True).start()
        return self

    def _accept(self, listener: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while True:
                connection, _ = listener.accept()
                self.sockets.append(connection)
                threading.Thread(target=self._serve, args=(connection,), daemon=True).start()

    def _serve(self, connection: socket.socket) -> None:
        with contextlib.suppress(OSError), connection:
            self.handle(connection)

    def stop(self) -> None:
        sockets, self.sockets = self.sockets, []
        for each in sockets:
            with contextlib.suppress(OSError):
                each.shutdown(socket.SHUT_RDWR)
            each.close()


Serve = Callable[[Callable[[socket.socket], object]], Server]


def echo(connection: socket.socket) -> None:
    while data := connection.recv(1 << 16):
        connection.sendall(data)


def read_all(connection: socket.socket) -> bytes:
    return b"".join(iter(lambda: connection.recv(1 << 16), b""))


def ask(address: Address, request: bytes = b"ping") -> bytes:
    with socket.create_connection(address, WAIT_S) as connection:
        connection.sendall(request)
        connection.shutdown(socket.SHUT_WR)
        return read_all(connection)


def refuses(address: Address) -> bool:
    with socket.socket() as connection:
        try:
            connection.connect(address)
        except OSError as error:
            return isinstance(error, ConnectionRefusedError)
    return False


@pytest.fixture
def far() -> FarProcess:
    return FarProcess()


@pytest.fixture
def relay(far: FarProcess) -> Iterator[Relay]:
    with contextlib.closing(Relay(far)) as made:
        yield made


@pytest.fixture
def serve() -> Iterator[Serve]:
    with contextlib.ExitStack() as stack:

        def make(handle: Callable[[socket.socket], object]) -> Server:
            server = Server(handle)
            stack.enter_context(server.reserved)
            stack.callback(server.stop)
            return server

        yield make


def test_each_of_many_clients_gets_its_own_bytes_back_after_it_has_closed_its_side(relay: Relay, serve: Serve) -> None:
    server = serve(lambda connection: connection.sendall(read_all(connection))).start()
    address = relay.local_address(server.address)
    assert address[0] == "127.0.0.1"
    assert address != server.address
    requests = [os.urandom(size) for size in (0, 1, 100, 70_000, 3 << 20, 5 << 20)]
    with ThreadPoolExecutor(len(requests)) as pool:
        assert list(pool.map(lambda request: ask(address, request), requests)) == requests


def test_a_server_may_speak_first(relay: Relay, serve: Serve) -> None:
    server = serve(lambda connection: connection.sendall(b"hello")).start()
    with socket.create_connection(relay.local_address(server.address), WAIT_S) as connection:
        assert read_all(connection) == b"hello"


def test_a_client_is_refused_while_the_server_is_down_and_keeps_its_address(relay: Relay, serve: Serve) -> None:
    server = serve(echo)
    address = relay.local_address(server.address)
    assert relay.check(server.address) is Outcome.REFUSED
    for _ in range(2):
        assert refuses(address)
        server.start()
        assert wait_until(lambda: not refuses(address), WAIT_S)
        assert ask(address) == b"ping"
        server.stop()
        relay.refresh(server.address[0])
    assert relay.local_address(server.address) == address


def test_a_client_whose_server_has_ended_is_refused_at_its_next_attempt(relay: Relay, serve: Serve) -> None:
    server = serve(echo).start()
    address = relay.local_address(server.address)
    with socket.create_connection(address, WAIT_S) as connection:
        connection.sendall(b"x")
        assert connection.recv(1) == b"x"
        server.stop()
        assert connection.recv(1) == b""
    assert refuses(address)


def test_a_reset_by_the_server_does_not_look_like_the_end_of_an_answer(relay: Relay, serve: Serve) -> None:
    def reset(connection: socket.socket) -> None:
        connection.recv(1)
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))

    with socket.create_connection(relay.local_address(serve(reset).start().address), WAIT_S) as connection:
        connection.sendall(b"x")
        with pytest.raises(ConnectionResetError):
            connection.recv(1)


def test_a_server_that_does_not_read_stops_its_client_and_no_other(relay: Relay, serve: Serve) -> None:
    resumed = threading.Event()
    paused = serve(lambda end: resumed.wait(WAIT_S) and end.sendall(b"%d" % len(read_all(end)))).start()
    with socket.create_connection(relay.local_address(paused.address), 0.5) as connection:
        sent = 0
        with contextlib.suppress(TimeoutError):
            while sent < 200 << 20:
                sent += connection.send(bytes(1 << 20))
        assert sent < 50 << 20, "the kernels' buffers and one window"
        assert ask(relay.local_address(serve(echo).start().address)) == b"ping"
        resumed.set()
        connection.settimeout(WAIT_S)
        connection.shutdown(socket.SHUT_WR)
        assert int(read_all(connection)) == sent


@pytest.mark.skipif(sys.platform != "linux", reason="other kernels cannot reserve a port that refuses")
def test_no_other_program_can_take_a_port_while_it_refuses(relay: Relay, serve: Serve) -> None:
    address = relay.local_address(serve(echo).address)
    with pytest.raises(OSError, match="already in use"):
        socket.create_server(address)
    relay.close()
    socket.create_server(address).close()


def test_elsewhere_a_port_that_was_taken_ends_the_relay(
    relay: Relay, serve: Serve, monkeypatch: pytest.MonkeyPatch
) -> None:
    server = serve(echo)
    with monkeypatch.context() as patch:
        patch.setattr("sys.platform", "darwin")
        address = relay.local_address(server.address)
    with socket.create_server(address):
        server.start()
        assert wait_until(lambda: relay.failure is not None, WAIT_S)
    assert f"cannot listen on 127.0.0.1:{address[1]}" in str(relay.failure)


def test_a_relay_that_dies_resets_its_clients_refuses_new_ones_and_says_why(
    relay: Relay, far: FarProcess, serve: Serve
) -> None:
    server = serve(echo).start()
    address = relay.local_address(server.address)
    with socket.create_connection(address, WAIT_S) as connection:
        connection.sendall(b"x")
        assert connection.recv(1) == b"x"
        assert relay.failure is None
        far.send_signal(signal.SIGKILL)
        with pytest.raises(ConnectionResetError):
            connection.recv(1)
    assert refuses(address)
    with pytest.raises(BackendError, match="the relay between clients and containers has ended"):
        relay.check(server.address)


def test_a_relay_that_hangs_counts_as_dead(
    relay: Relay, far: FarProcess, serve: Serve, monkeypatch: pytest.MonkeyPatch
) -> None:
    server = serve(echo).start()
    relay.local_address(server.address)
    far.send_signal(signal.SIGSTOP)
    monkeypatch.setattr("capsize.cluster.backends.docker_relay.MAX_SILENT_S", 0.5)
    with pytest.raises(BackendError, match=r"has not answered for 0\.5 s"):
        relay.check(server.address)


def test_the_next_relay_has_a_new_fork_as_its_far_end_and_no_old_connection(far: FarProcess, serve: Serve) -> None:
    ended = threading.Semaphore(0)

    def flood(connection: socket.socket) -> None:
        if connection.recv(1):
            with contextlib.suppress(OSError):
                for _ in range(1 << 16):
                    connection.sendall(bytes(1 << 16))
            ended.release()

    server, forks = serve(flood).start(), set[psutil.Process]()
    with contextlib.closing(far):
        for _ in range(3):
            relay = Relay(far)
            address = relay.local_address(server.address)
            forks.update(psutil.Process(far.process.pid).children())
            with socket.create_connection(address, WAIT_S) as connection:
                connection.sendall(b"x")
                assert connection.recv(1) == b"\0"
                assert relay.renew()
                with pytest.raises(ConnectionResetError):
                    read_all(connection)
            assert ended.acquire(timeout=WAIT_S)
            assert refuses(address)
        with contextlib.closing(Relay(far)) as relay:
            assert ask(relay.local_address(serve(echo).start().address)) == b"ping"
    assert len(forks) == 3


@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGSTOP])
def test_a_far_end_that_is_dead_or_hangs_is_not_kept(
    relay: Relay, far: FarProcess, serve: Serve, monkeypatch: pytest.MonkeyPatch, number: int
) -> None:
    relay.local_address(serve(echo).start().address)
    far.send_signal(number)
    monkeypatch.setattr("capsize.cluster.backends.docker_relay.MAX_SILENT_S", 0.5)
    assert not relay.renew()
    assert wait_until(lambda: far.process.returncode is not None, WAIT_S)


def test_its_ports_are_replaced_in_text_for_nodes_and_noted_where_that_is_impossible(
    relay: Relay, serve: Serve
) -> None:
    one, two = (serve(echo).start().address for _ in range(2))
    (_, first), (_, second) = relay.local_address(one), relay.local_address(two)
    text = b"--join=http://127.0.0.1:%d/x 127.0.0.1:11111 127.0.0.1:%d0"
    assert relay.for_nodes(text % (first, first)) == text % (one[1], first)
    relay.note_leaks([b"--size", b"%d" % first])
    ask(("127.0.0.1", first), b"Host: 127.0.0.1:%d" % first)
    assert not relay.leaked
    ask(("127.0.0.1", first), b"join 127.0.0.1:%d" % second)
    assert relay.leaked == {two}
    relay.note_leaks([b"--host", b"127.0.0.1", b"--port", b"%d" % first])
    assert relay.leaked == {one, two}


def test_every_tcp_socket_of_this_process_follows_a_route(relay: Relay, serve: Serve) -> None:
    server, advertised = serve(echo), ("127.0.0.99", 7001)
    add_route(advertised[0], lambda _: relay.local_address(server.address))
    try:
        with pytest.raises(DefiniteError, match=r"cannot connect to 127\.0\.0\.99:7001"):
            Stream(advertised, WAIT_S)
        server.start()
        relay.refresh(server.address[0])
        with contextlib.closing(Stream(advertised, WAIT_S)) as stream:
            stream.send(b"ping\n")
            assert stream.line() == b"ping"
        assert ask(advertised) == b"ping"
        with socket.socket() as other:
            assert other.connect_ex(advertised) == 0
        with socket.socket(type=socket.SOCK_DGRAM) as udp, pytest.raises(OSError, match="carries only TCP"):
            udp.connect(advertised)
    finally:
        remove_route(advertised[0])
