"""Whose connection it is: asked of the kernel while real processes hold its other end."""

import os
import socket
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

from capsize.cluster.network import callers
from capsize.cluster.network.callers import CONTROLLER, NODE, RUN, UNNAMED, Callers

CALL = "import socket, sys; end = socket.create_connection((sys.argv[1], int(sys.argv[2]))); end.recv(1)"


@pytest.fixture
def server() -> Iterator[socket.socket]:
    with socket.create_server(("127.0.0.1", 0)) as listening:
        listening.settimeout(20.0)
        yield listening


@pytest.fixture
def found(monkeypatch: pytest.MonkeyPatch) -> Callers:
    monkeypatch.setenv(RUN, "this-run")
    return Callers(controller=os.getpid())


def named(found: Callers, server: socket.socket, *argv: str, **environment: str) -> str | None:
    """Return whose connection a program's is that calls the server."""
    program = [*(argv or (sys.executable, "-c", CALL)), *map(str, server.getsockname())]
    with subprocess.Popen(program, env={**os.environ, **environment}):
        end, _ = server.accept()
        with end:
            return found.name(end)


def test_a_connection_is_the_nodes_whose_process_opened_it(found: Callers, server: socket.socket) -> None:
    for name in ("n1", "n2", "n1"):
        assert named(found, server, **{NODE: name}) == name


def test_connections_that_a_node_opens_at_once_are_all_its_own(found: Callers, server: socket.socket) -> None:
    several = "import sys; ends = [__import__('socket').create_connection((sys.argv[1], int(sys.argv[2])))"
    program = [sys.executable, "-c", f"{several} for _ in range(8)]; ends[0].recv(1)", *map(str, server.getsockname())]
    with subprocess.Popen(program, env={**os.environ, NODE: "n1"}), ThreadPoolExecutor(8) as threads:
        ends = [server.accept()[0] for _ in range(8)]
        try:
            assert list(threads.map(found.name, ends)) == ["n1"] * 8
        finally:
            for end in ends:
                end.close()


@pytest.mark.skipif(sys.platform != "linux", reason="it reads /proc")
def test_nodes_that_connect_in_turns_are_told_apart_without_a_search(found: Callers, server: socket.socket) -> None:
    again = f"import socket, sys\nfor _ in sys.stdin: end = socket.create_connection({server.getsockname()})"

    def start(name: str) -> subprocess.Popen[bytes]:
        return subprocess.Popen([sys.executable, "-c", again], env={**os.environ, NODE: name}, stdin=subprocess.PIPE)

    names = []
    with start("n1") as first, start("n2") as second:
        for node in (first, second) * 4:
            os.write(node.stdin.fileno(), b"\n")
            with server.accept()[0] as end:
                names.append(found.known_name(end) or f"new {found.name(end)}")
    assert names == ["new n1", "new n2", *["n1", "n2"] * 3]


def test_elsewhere_than_on_linux_processes_are_asked(
    found: Callers, server: socket.socket, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("sys.platform", "darwin")
    monkeypatch.delattr("socket.AF_NETLINK", raising=False)
    assert named(found, server, **{NODE: "n1"}) == "n1"


def test_processes_are_asked_if_the_kernel_finds_no_socket_at_all(
    found: Callers, server: socket.socket, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(callers, "_ask_kernel", lambda caller, called: 0)
    monkeypatch.setattr(callers, "_kernel_finds_sockets", callers._kernel_finds_sockets.__wrapped__)
    assert named(found, server, **{NODE: "n1"}) == "n1"


def test_a_program_with_an_environment_of_its_own_belongs_to_the_node_that_started_it(
    found: Callers, server: socket.socket
) -> None:
    inner = f"import subprocess, sys; subprocess.run([sys.executable, '-c', {CALL!r}, *sys.argv[1:]], env={{}})"
    assert named(found, server, sys.executable, "-c", inner, **{NODE: "n3"}) == "n3"


def test_a_connection_of_the_controller_or_its_programs_is_no_nodes(found: Callers, server: socket.socket) -> None:
    assert named(found, server) == CONTROLLER
    with socket.create_connection(server.getsockname()):
        end, _ = server.accept()
        with end:
            assert found.name(end) == CONTROLLER


def test_nobody_is_guessed(server: socket.socket, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(RUN, "this-run")
    found = Callers(controller=0)
    assert named(found, server) is None  # a stranger's
    assert named(found, server, **{NODE: "n1", RUN: "another-run"}) is None
    with socket.create_connection(server.getsockname()) as caller:
        caller.sendall(b"vote")
        end, _ = server.accept()
    assert found.name(end) == UNNAMED  # closed meanwhile


def test_a_node_of_another_cluster_of_the_same_controller_is_refused(found: Callers, server: socket.socket) -> None:
    assert named(found, server, **{NODE: "n1", RUN: "another-run"}) is None
