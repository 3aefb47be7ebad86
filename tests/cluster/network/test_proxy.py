"""The proxy alone: two plain sockets with a link between them, and what a cut does to it."""

import asyncio
import contextlib
import socket
import struct
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from unittest.mock import Mock

import pytest

from capsize.cluster.agent.connection import AgentConnection
from capsize.cluster.agent.polling import wait_until
from capsize.cluster.network.flow import Flow, Side
from capsize.cluster.network.proxy import Proxy

pytestmark = [pytest.mark.slow, pytest.mark.realtime]

SHORT_S = 0.15
ALL_FROM_N1 = """
import os
from capsize.cluster.network import callers, proxy
callers.Callers.name = lambda self, end: "n1"
proxy.serve("127.0.0.1", os.getppid())
"""
"""Who calls is looked up in test_callers.py."""


@pytest.fixture(scope="module")
def one_proxy() -> Iterator[Proxy]:
    with running(ALL_FROM_N1) as proxy:
        yield proxy


@pytest.fixture
def proxy(one_proxy: Proxy) -> Iterator[Proxy]:
    """The proxy of this file, healed afterwards."""
    yield one_proxy
    one_proxy.heal()


@contextlib.contextmanager
def running(program: str) -> Iterator[Proxy]:
    child = subprocess.Popen([sys.executable, "-c", program], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    assert child.stdin is not None
    assert child.stdout is not None
    stdin = child.stdin

    def send(data: bytes) -> None:
        stdin.write(data)
        stdin.flush()

    try:
        yield AgentConnection("proxy", send, child.stdout).remote
    finally:
        child.stdin.close()
        child.wait(60.0)


@pytest.fixture
def server() -> Iterator[socket.socket]:
    with socket.create_server(("127.0.0.1", 0)) as listening:
        listening.settimeout(60.0)
        yield listening


def link(proxy: Proxy, server: socket.socket) -> tuple[str, int]:
    host, port = proxy.open(to="n2", target=server.getsockname())
    return host, port


def connected(proxy: Proxy, server: socket.socket) -> tuple[socket.socket, socket.socket]:
    caller = socket.create_connection(link(proxy, server), timeout=60.0)
    callee, _ = server.accept()
    callee.settimeout(60.0)
    return caller, callee


def silent(end: socket.socket) -> bool:
    """Return whether nothing arrives, neither bytes nor the end of the connection, for a short while."""
    end.settimeout(SHORT_S)
    try:
        end.recv(100)
    except TimeoutError:
        return True
    finally:
        end.settimeout(60.0)
    return False


def test_bytes_pass_both_ways_and_the_end_is_passed_on(proxy: Proxy, server: socket.socket) -> None:
    caller, callee = connected(proxy, server)
    caller.sendall(b"question")
    assert callee.recv(100) == b"question"
    callee.sendall(b"answer")
    assert caller.recv(100) == b"answer"
    caller.close()
    assert callee.recv(100) == b""


def test_connections_that_ended_leave_nothing_in_the_proxy(proxy: Proxy, server: socket.socket) -> None:
    for first_to_go in (0, 1):
        for cut in (False, True):
            ends = connected(proxy, server)
            ends[0].sendall(b"x")
            assert ends[1].recv(100) == b"x"
            if cut:
                proxy.cut(to="n2", frm=["n1"])
            ends[first_to_go].close()
            ends[1 - first_to_go].close()
            proxy.heal()
    deadline = time.monotonic() + 60.0
    while proxy.ping()["ends_open"] and time.monotonic() < deadline:
        time.sleep(0.01)
    assert proxy.ping()["ends_open"] == 0


def test_a_connection_that_is_reset_ends_at_the_other_node_too(proxy: Proxy, server: socket.socket) -> None:
    caller, callee = connected(proxy, server)
    with callee:
        caller.sendall(b"x")
        assert callee.recv(100) == b"x"
        caller.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        caller.close()
        with pytest.raises(ConnectionResetError):
            callee.recv(100)
        with pytest.raises(ConnectionError):  # it is closed, not only half closed
            callee.sendall(bytes(64 << 20))


def test_a_link_is_made_once(proxy: Proxy, server: socket.socket) -> None:
    assert link(proxy, server) == link(proxy, server)


def test_a_cut_flow_holds_its_bytes_and_the_other_flow_goes_on(proxy: Proxy, server: socket.socket) -> None:
    caller, callee = connected(proxy, server)
    proxy.cut(to="n2", frm=["n1"])
    caller.sendall(b"held")
    assert silent(callee)
    callee.sendall(b"passes")
    assert caller.recv(100) == b"passes"
    proxy.heal()
    assert callee.recv(100) == b"held"


def test_bytes_held_for_long_arrive_whole_and_in_order(proxy: Proxy, server: socket.socket) -> None:
    caller, callee = connected(proxy, server)
    proxy.cut(to="n2", frm=["n1"])
    sent = bytes(range(256)) * 256
    caller.sendall(sent)
    assert silent(callee)
    proxy.heal()
    got = b""
    while len(got) < len(sent):
        got += callee.recv(65536)
    assert got == sent


def test_a_reader_that_is_slow_is_sent_every_byte_once(proxy: Proxy, server: socket.socket) -> None:
    caller, callee = connected(proxy, server)
    sent = b"".join(number.to_bytes(4, "big") for number in range(4 << 20))
    sending = threading.Thread(target=caller.sendall, args=(sent,))
    sending.start()
    time.sleep(SHORT_S)  # so that more waits in the proxy than it likes to hold
    assert callee.makefile("rb").read(len(sent)) == sent
    sending.join(60.0)
    assert silent(callee)


def test_the_end_of_a_node_is_not_learnt_through_a_cut(proxy: Proxy, server: socket.socket) -> None:
    caller, callee = connected(proxy, server)
    proxy.cut(to="n2", frm=["n1"])
    caller.close()
    assert silent(callee)
    proxy.heal()
    assert callee.recv(100) == b""


def test_a_connection_opened_during_a_cut_waits_for_its_end(proxy: Proxy, server: socket.socket) -> None:
    for cut in ({"to": "n2", "frm": ["n1"]}, {"to": "n1", "frm": ["n2"]}):  # a handshake needs both ways
        proxy.cut(**cut)
        with socket.create_connection(link(proxy, server), timeout=60.0) as caller:
            caller.sendall(b"early")
            server.settimeout(SHORT_S)
            with pytest.raises(TimeoutError):
                server.accept()
            proxy.heal()
            server.settimeout(60.0)
            callee, _ = server.accept()
            callee.settimeout(60.0)
            assert callee.recv(100) == b"early"


def test_a_message_of_an_unnamed_caller_arrives_but_waits_for_the_heal_of_any_cut(server: socket.socket) -> None:
    def send(proxy: Proxy, message: bytes) -> None:
        with socket.create_connection(link(proxy, server), timeout=60.0) as caller:
            caller.sendall(message)

    def received() -> bytes:
        with server.accept()[0] as callee:
            return callee.recv(100)

    with running(ALL_FROM_N1.replace('"n1"', "callers.UNNAMED")) as proxy:
        proxy.cut(to="n3", frm=["n1"])
        send(proxy, b"first")
        assert received() == b"first"
        proxy.cut(to="n2", frm=["n3"])
        send(proxy, b"second")
        assert wait_until(lambda: proxy.count_unnamed(to="n2") == 1, 60.0)
        proxy.cut(to="n2", frm=[])
        assert received() == b"second"
        assert proxy.count_unnamed(to="n2") == 0


def test_empty_connections_of_unnamed_callers_do_not_pile_up(server: socket.socket) -> None:
    when_closed = "__import__('select').select([end], [], []) and callers.UNNAMED"
    with running(ALL_FROM_N1.replace('"n1"', when_closed)) as proxy:
        address = link(proxy, server)
        proxy.cut(to="n2", frm=["n3"])
        for _ in range(300):
            socket.create_connection(address, timeout=60.0).close()
        with socket.create_connection(address, timeout=60.0) as caller:
            caller.sendall(b"vote")
        assert wait_until(lambda: proxy.count_unnamed(to="n2") > 0, 60.0)
        proxy.cut(to="n2", frm=[])
        with server.accept()[0] as callee:
            assert callee.recv(100) == b"vote"


def test_a_cut_replaces_the_set_before_and_leaves_other_receivers_alone(proxy: Proxy, server: socket.socket) -> None:
    caller, callee = connected(proxy, server)
    proxy.cut(to="n2", frm=["n1"])
    proxy.cut(to="n3", frm=["n1"])
    caller.sendall(b"x")
    assert silent(callee)
    proxy.cut(to="n2", frm=["n3"])
    assert callee.recv(100) == b"x"


def test_a_link_to_a_port_where_nobody_listens_ends_the_connection(proxy: Proxy) -> None:
    with socket.create_server(("127.0.0.1", 0)) as gone:
        target = gone.getsockname()
    host, port = proxy.open(to="n2", target=target)
    with contextlib.suppress(ConnectionResetError), socket.create_connection((host, port), timeout=60.0) as caller:
        assert caller.recv(100) == b""


def test_a_connection_waits_for_a_port_that_a_running_node_opens_late(server: socket.socket) -> None:
    patient = ALL_FROM_N1.replace("proxy.serve(", "proxy.LATE_PORT_S = 60.0\nproxy.serve(")
    with running(patient) as proxy, socket.socket() as late:
        late.bind(("127.0.0.1", 0))
        late.settimeout(60.0)
        address = link(proxy, late)
        with contextlib.suppress(ConnectionResetError), socket.create_connection(address, timeout=30.0) as too_early:
            assert too_early.recv(100) == b"", "nothing shows that the node runs"
        assert proxy.ping()["ends_open"] == 0
        ends = connected(proxy, server)
        with ends[0], ends[1], socket.create_connection(link(proxy, late), timeout=60.0) as caller:
            caller.sendall(b"hello")
            assert silent(caller)
            late.listen()
            with late.accept()[0] as callee:
                assert callee.recv(100) == b"hello"


def test_a_server_may_listen_at_a_file_and_be_reached_at_another_or_at_a_port(proxy: Proxy, tmp_path: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()
    with socket.socket(socket.AF_UNIX) as server:
        server.bind(str(tmp_path / "real"))
        server.listen()
        for family, at in ((socket.AF_UNIX, str(tmp_path / "told")), (socket.AF_INET, port)):
            proxy.open(to="n2", target=str(tmp_path / "real"), at=at)
            with socket.socket(family) as caller:
                caller.connect(at)
                own = caller.getsockname()
                caller.sendall(b"question")
                callee, name = server.accept()
                with callee:
                    assert callee.recv(100) == b"question"
    assert name == str(tmp_path / f"T01{own[1]:04X}")
    assert [path.name for path in tmp_path.iterdir() if path.name.startswith("T")] == []


def test_single_packets_are_dropped_by_a_cut_and_not_held(proxy: Proxy) -> None:
    with (
        socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as hears,
        socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as says,
    ):
        hears.bind(("127.0.0.1", 0))
        hears.settimeout(60.0)
        way = proxy.open_datagrams(frm="n1", to="n2", target=hears.getsockname())
        proxy.cut(to="n2", frm=["n1"])
        says.sendto(b"dropped", ("127.0.0.1", way))
        proxy.ping()
        proxy.ping()
        assert (proxy.has_dropped("dropped"), proxy.has_dropped("another")) == (True, False)
        proxy.heal()
        says.sendto(b"passes", ("127.0.0.1", way))
        assert hears.recv(100) == b"passes"
        assert not proxy.has_dropped("passes")


def test_a_shaped_stream_is_late_and_keeps_its_bytes_and_their_order(proxy: Proxy, server: socket.socket) -> None:
    caller, callee = connected(proxy, server)
    proxy.shape(to="n2", shapes={"n1": {"delay_ms": 100, "jitter_ms": 50, "loss": 0.2}}, seed=1)
    sent = b"".join(b"%06d" % number for number in range(5000))
    began = time.monotonic()
    for at in range(0, len(sent), 1000):
        caller.sendall(sent[at : at + 1000])
    caller.close()
    got = b""
    while part := callee.recv(65536):
        got += part
    assert got == sent
    assert time.monotonic() - began > 0.05


def shaped_side(quality: dict[str, float]) -> tuple[Side, Mock]:
    """Return a sender's side in the test's own event loop, which orders all events, and the receiver's `write`."""
    side, far = Side(Flow("n1", "n2")), Side(Flow("n2", "n1"))
    side.other, far.transport = far, Mock()
    side.flow.sides.add(side)
    side.flow.set_quality(quality)
    return side, far.transport.write


def test_a_cut_holds_what_is_under_way_in_a_shaped_stream() -> None:
    async def cut_at_once() -> None:
        side, write = shaped_side({"delay_ms": 80})
        side.data_received(b"slow")
        side.flow.set_cut(True)
        await asyncio.sleep(SHORT_S)
        write.assert_not_called()
        side.flow.set_quality(None)
        side.flow.set_cut(False)
        write.assert_called_once_with(b"slow")

    asyncio.run(cut_at_once())


def test_a_slow_line_takes_as_long_as_its_rate_says(proxy: Proxy, server: socket.socket) -> None:
    caller, callee = connected(proxy, server)
    proxy.shape(to="n2", shapes={"n1": {"rate_kbit": 800}}, seed=1)  # 100,000 bytes a second
    began = time.monotonic()
    caller.sendall(bytes(20_000))
    caller.close()
    while callee.recv(65536):
        pass
    assert time.monotonic() - began > 0.19


def test_a_slow_line_lets_a_stream_through_bit_by_bit() -> None:
    async def first_part() -> bytes:
        side, write = shaped_side({"rate_kbit": 80})  # 10,000 bytes a second
        written = asyncio.Event()
        write.side_effect = lambda _: written.set()
        side.data_received(bytes(100_000))
        await asyncio.wait_for(written.wait(), 60.0)
        return write.call_args_list[0].args[0]

    assert len(asyncio.run(first_part())) < 50_000


@pytest.mark.parametrize("cut", [False, True])
def test_what_a_slow_line_still_held_arrives_once_it_is_healed(proxy: Proxy, server: socket.socket, cut: bool) -> None:
    caller, callee = connected(proxy, server)
    proxy.shape(to="n2", shapes={"n1": {"rate_kbit": 80}}, seed=1)
    sent = b"".join(b"%06d" % number for number in range(100_000))  # a minute's work
    threading.Thread(target=lambda: (caller.sendall(sent), caller.close())).start()
    got = callee.recv(1)
    if cut:
        proxy.cut(to="n2", frm=["n1"])
        proxy.shape(to="n2", shapes={}, seed=1)
        got += callee.recv(len(sent))
        assert silent(callee)
    proxy.heal()
    assert got + callee.makefile("rb").read() == sent


def test_a_busy_stream_through_a_late_link_costs_no_more_for_each_message_than_a_quiet_one() -> None:
    looks = 0

    class Watched(Side):
        def arrive(self) -> None:
            nonlocal looks
            looks += 1
            super().arrive()

    async def send_many() -> None:
        side, far = Watched(Flow("n1", "n2")), Side(Flow("n2", "n1"))
        side.other, far.transport = far, Mock()
        side.flow.set_quality({"delay_ms": 20.0, "jitter_ms": 10.0})
        for _ in range(200):
            side.data_received(b"x")
            await asyncio.sleep(0.0005)
        while side.travelling:
            await asyncio.sleep(0.001)
        assert far.transport.write.call_count == 200

    asyncio.run(send_many())
    assert looks <= 400


def test_more_connections_than_a_program_may_open_by_default_are_carried(server: socket.socket) -> None:
    few = "import resource as r; r.setrlimit(r.RLIMIT_NOFILE, (64, r.getrlimit(r.RLIMIT_NOFILE)[1]))"
    kept: list[socket.socket] = []
    with running(f"{few}\n{ALL_FROM_N1}") as proxy:
        for _ in range(60):
            caller, callee = connected(proxy, server)
            caller.sendall(b"x")
            assert callee.recv(100) == b"x"
            kept += [caller, callee]


def test_an_unknown_request_is_refused_and_the_proxy_goes_on(proxy: Proxy) -> None:
    with pytest.raises(Exception, match=r"proxy: .*dance"):
        proxy.dance()
    assert "passed_bytes" in proxy.ping()


def test_a_severed_stream_does_not_look_complete(proxy: Proxy, server: socket.socket) -> None:
    caller, callee = connected(proxy, server)
    with caller, callee:
        caller.sendall(b"first")
        assert callee.recv(100) == b"first"
        proxy.cut("n2", ["n1"], ["n1"])
        for end in (caller, callee):
            with pytest.raises(ConnectionResetError):
                end.recv(100)
