"""A connection for adapters: lines, JSON values, frames; bounded, and what it raises is what it means."""

import contextlib
import socket
import threading
import time
from collections.abc import Callable, Iterator

import pytest

from capsize.cluster.protocols.stream import Stream, wait_for_port
from capsize.errors import AdapterError, DefiniteError

pytestmark = pytest.mark.realtime

Serve = Callable[..., tuple[str, int]]


@pytest.fixture
def serve() -> Iterator[Serve]:
    """Listen once; after the first bytes came, send these parts, and close or not."""
    listener = socket.create_server(("127.0.0.1", 0))
    ended = threading.Event()

    def begin(*parts: bytes, close: bool = False) -> tuple[str, int]:
        def answer() -> None:
            connection, _ = listener.accept()
            with connection, contextlib.suppress(OSError):
                connection.recv(100)
                for part in parts:
                    connection.sendall(part)
                    time.sleep(0.01)
                if not close:
                    ended.wait(60.0)

        threading.Thread(target=answer, daemon=True).start()
        return "127.0.0.1", int(listener.getsockname()[1])

    yield begin
    ended.set()
    listener.close()


def test_lines_json_values_and_frames_come_whole_however_they_were_cut(serve: Serve) -> None:
    stream = Stream(serve(b"one\r\ntw", b"o\n", b'{"a": [1', b', "\xc3', b'\xb6"]}[2]  ', b"abcdef"), 60.0)
    stream.send(b"?")
    assert [stream.line(), stream.line()] == [b"one", b"two"]
    assert [stream.json(), stream.json()] == [{"a": [1, "ö"]}, [2]]
    assert stream.exactly(4) == b"  ab"
    stream.close()


def test_what_the_server_sends_by_itself_is_waited_for_anew_and_kept_where_it_was_cut(serve: Serve) -> None:
    stream = Stream(serve(b"half", b""), 60.0)
    stream.send(b"?")
    stream.expect_within(0.2)
    with pytest.raises(TimeoutError):
        stream.line()
    stream.expect_within(60.0)
    assert stream.exactly(4) == b"half"


def test_nobody_there_is_definite_and_a_closed_connection_is_not(serve: Serve) -> None:
    with socket.create_server(("127.0.0.1", 0)) as nobody:
        address = nobody.getsockname()
    with pytest.raises(DefiniteError, match=r"cannot connect to 127.0.0.1:\d+"):
        Stream(address, 1.0)
    stream = Stream(serve(b"half a li", close=True), 60.0)
    stream.send(b"?")
    with pytest.raises(ConnectionResetError, match="the server closed the connection"):
        stream.line()


def test_an_answer_that_trickles_is_no_answer_in_time(serve: Serve) -> None:
    stream = Stream(serve(*[b"x"] * 3000, b"\n"), 0.3)  # a timeout for each part would get the whole line
    stream.send(b"?")
    with pytest.raises(TimeoutError, match=r"no answer within 0\.3 s"):
        stream.line()
    stream.close()


def test_waiting_for_a_port_ends_when_somebody_listens_there() -> None:
    with socket.socket() as later:
        later.bind(("127.0.0.1", 0))
        address = later.getsockname()
        listener = threading.Timer(0.2, later.listen)
        listener.start()
        wait_for_port(address, within_s=60.0)
        listener.join()
        assert later.getsockopt(socket.SOL_SOCKET, socket.SO_ACCEPTCONN)


def test_a_port_on_which_nobody_listens_is_one_line_and_bounded() -> None:
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        host, port = closed.getsockname()
        with pytest.raises(AdapterError, match=rf"nothing listens on 127.0.0.1:{port} after 0.2 s"):
            wait_for_port((host, port), within_s=0.2)
