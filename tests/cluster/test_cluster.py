"""The cluster around the nodes: starting, being ready, the leader, and saying what went wrong."""

import os
import re
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from types import SimpleNamespace

import pytest
from appender import Appender
from virtual_time import VirtualWaiter

from capsize.cluster.agent.polling import wait_until
from capsize.cluster.backends.local import LocalBackend
from capsize.cluster.client import Client, in_background
from capsize.cluster.cluster import Cluster, Poll
from capsize.cluster.node import Command, Node
from capsize.cluster.system import NodeStatus
from capsize.errors import AdapterError
from capsize.history.operation import Invocation

pytestmark = [pytest.mark.slow, pytest.mark.realtime]

LABEL = f"test-cluster-{os.getpid()}"


@pytest.fixture(scope="module")
def three_nodes() -> Iterator[LocalBackend]:
    backend = LocalBackend(LABEL, disk="plain")
    backend.create(3)
    yield backend
    backend.destroy()


@pytest.fixture
def backend(three_nodes: LocalBackend) -> Iterator[LocalBackend]:
    """A backend with three nodes, on which no process runs."""
    yield three_nodes
    for node in three_nodes.nodes:
        node.kill()


def allow_one_attempt(monkeypatch: pytest.MonkeyPatch) -> None:
    """Stop the cluster's clock, except that each pause takes a minute: `wait_ready` then tries exactly once."""
    clock_of_pauses(monkeypatch, 60.0)


def clock_of_pauses(monkeypatch: pytest.MonkeyPatch, pause_s: float) -> SimpleNamespace:
    """Give the cluster a clock that moves only when it pauses."""
    waiter = VirtualWaiter()
    clock = SimpleNamespace(
        monotonic=lambda: pause_s * round(waiter.now_s() / 0.05),
        sleep=lambda _: waiter.advance(0.05),
        monotonic_ns=time.monotonic_ns,
    )
    monkeypatch.setattr("capsize.cluster.cluster.time", clock)
    monkeypatch.setattr("capsize.cluster.cluster.Waiter", lambda: waiter)
    return clock


class Crashing(Appender):
    def command(self, node: Node) -> Command:
        return Command(("sh", "-c", "echo bad option: --peers >&2; exit 3"))


class Refusing(Appender):
    def install(self, node: Node) -> None:
        if node.name == "n2":
            raise AdapterError("no such version: 9.9")


class RefusingEverywhere(Appender):
    def install(self, node: Node) -> None:
        raise AdapterError(f"{node.name}: curl is not there" if node.name != "n3" else "no disk on n3")


@pytest.mark.parametrize(
    ("answers", "release"),
    [(("v1.2.3", "1.2.3", None), "1.2.3"), (("1.2.3", "1.2.4", "1.2.3"), None), ((None, None, None), None)],
)
def test_the_release_is_the_one_that_all_answering_servers_report(
    backend: LocalBackend, answers: tuple[str | None, ...], release: str | None
) -> None:
    class Reporting(Appender):
        def release(self, node: Node) -> str:
            answer = answers[backend.nodes.index(node)]
            if answer is None:
                raise ConnectionRefusedError
            return answer

    assert Cluster(Reporting(), backend, backend.nodes).release() == release
    assert Cluster(Appender(), backend, backend.nodes).release() is None


class Leaderless(Appender):
    def status(self, node: Node) -> NodeStatus:
        return NodeStatus(node.name, "candidate", 7)


class Contested(Appender):
    """Two say that they lead; one of them does not know yet that it was deposed. A third hangs."""

    def __init__(self) -> None:
        super().__init__()
        self.asked = 0
        self.released = threading.Event()

    def status(self, node: Node) -> NodeStatus:
        if node.name == "n3":
            self.asked += 1
            self.released.wait(30.0)
        return NodeStatus(node.name, "leader", {"n1": 3, "n2": 4, "n3": 5}[node.name])


class OneIgnoresSigterm(Appender):
    def command(self, node: Node) -> Command:
        return Command(("sh", "-c", "trap '' TERM; while :; do sleep 0.1; done" if node.name == "n3" else "sleep 1000"))


def test_a_leader_without_a_majority_does_not_hold_up_the_end(backend: LocalBackend) -> None:
    cluster = Cluster(OneIgnoresSigterm(), backend, backend.nodes)
    cluster.start()
    cluster.stop(grace_s=3600.0)  # killed long before
    assert not any(node.process().alive for node in cluster.nodes)


class EndsWithANote(Appender):
    """Its servers write a last line when they get SIGTERM."""

    def command(self, node: Node) -> Command:
        return Command(("sh", "-c", "trap 'echo the end; exit' TERM; echo begun; while :; do sleep 0.01; done"))


def test_the_error_of_an_earlier_process_does_not_explain_the_end_of_a_later_one(backend: LocalBackend) -> None:
    cluster, node = Cluster(EndsWithANote(), backend, backend.nodes), backend.nodes[0]
    for line in ("panic: disk error", "the state is unreadable"):
        node.start(Command(("echo", line)))
        assert wait_until(lambda: not node.process().alive, 20)
        assert cluster.crash_output(node) == line


@pytest.mark.parametrize("grace_s", [60.0, 0.0])
def test_servers_may_finish_their_logs_unless_these_are_always_complete(
    backend: LocalBackend, grace_s: float, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("capsize.cluster.cluster.LAST_GRACE_S", 60.0)
    system = EndsWithANote()
    system.stop_grace_s = grace_s
    cluster = Cluster(system, backend, backend.nodes)
    cluster.start()
    for node in backend.nodes:
        node.run(["sh", "-c", f'until [ "$(tail -n 1 {node.log_dir}/node.log)" = begun ]; do sleep 0.01; done'])
    cluster.stop()
    assert not any(node.process().alive for node in backend.nodes)
    assert {cluster.crash_output(node) for node in backend.nodes} == {"the end" if grace_s else "begun"}


def test_a_cluster_is_ready_when_a_leader_is_known_and_a_write_was_accepted(backend: LocalBackend) -> None:
    cluster = Cluster(Appender(), backend, backend.nodes)
    cluster.start()
    began = time.monotonic()
    assert 0.0 < cluster.wait_ready(60.0) <= time.monotonic() - began
    assert wait_until(lambda: cluster.leader() == (cluster.nodes[0], 1), 60.0)


def test_a_custom_write_decides_whether_a_cluster_is_ready(backend: LocalBackend) -> None:
    cluster = Cluster(Appender(), backend, backend.nodes[:1])
    cluster.start()
    written: list[object] = []

    def write(client: Client) -> None:
        client.invoke(Invocation("append", None, "mine"))
        written.append(client)

    cluster.wait_ready(60.0, write=write)
    assert written


@pytest.mark.parametrize(
    ("start_s", "opens_s", "ready_s"), [(1, 4, 4), (1, 30, 6), (40, 70, 70), (40, 999, 80), (100, 999, 120)]
)
def test_a_late_port_is_awaited_for_as_long_as_the_start_took(backend, monkeypatch, start_s, opens_s, ready_s):
    clock = clock_of_pauses(monkeypatch, 1.0)
    cluster = Cluster(Appender(), backend, backend.nodes[:2])
    cluster.start()
    first = cluster.nodes[0]

    def try_write(node, write, deadline):
        return None if node is first or clock.monotonic() >= opens_s else ConnectionRefusedError()

    monkeypatch.setattr(cluster, "leader", lambda: (first if clock.monotonic() >= start_s else None, 1))
    monkeypatch.setattr(cluster, "_wait_for_joins", lambda nodes, deadline: None)
    monkeypatch.setattr(cluster, "_try_write", try_write)
    assert cluster.wait_ready(120.0) == ready_s


def test_processes_that_end_at_once_are_told_with_their_last_words(backend: LocalBackend) -> None:
    cluster = Cluster(Crashing(), backend, backend.nodes[:2])
    cluster.start()
    with pytest.raises(
        AdapterError, match=r"every node's process has ended; n1 has ended \(code 3\): bad option: --peers"
    ):
        cluster.wait_ready(60.0)


def test_an_install_that_fails_names_the_node_and_the_reason(backend: LocalBackend) -> None:
    cluster = Cluster(Refusing(), backend, backend.nodes)
    with pytest.raises(AdapterError, match=r"appender: install failed on 1 of 3 nodes: n2: no such version: 9.9"):
        cluster.start()


def test_what_several_nodes_say_alike_is_told_once_with_their_names(backend: LocalBackend) -> None:
    cluster = Cluster(RefusingEverywhere(), backend, backend.nodes)
    with pytest.raises(AdapterError) as error:
        cluster.start()
    assert re.fullmatch(
        r"appender: install failed\D*3 of 3\D*n1, n2: curl is not there; n3: no disk on n3", str(error.value)
    )


def test_a_cluster_that_finds_no_leader_says_so_when_its_time_is_over(
    backend: LocalBackend, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster = Cluster(Leaderless(), backend, backend.nodes[:2])
    cluster.start()
    allow_one_attempt(monkeypatch)
    with pytest.raises(AdapterError, match=r"no node reports that it is the leader.*; n1 is running"):
        cluster.wait_ready(0.3)
    assert cluster.leader() == (None, None)


def test_of_several_leaders_the_one_of_the_highest_term_counts_and_a_hanging_node_is_not_waited_for(
    backend: LocalBackend, monkeypatch: pytest.MonkeyPatch
) -> None:
    def begun(name: str, call: Callable[[], Poll]) -> Future[Poll]:
        """Return once the node has answered or hangs, so that the timeout hits only the latter."""
        answer = in_background(name, call)
        assert wait_until(lambda: system.asked if name == "ask-n3" else answer.done(), 60.0, 0.001)
        return answer

    monkeypatch.setattr("capsize.cluster.cluster.in_background", begun)
    system = Contested()
    cluster = Cluster(system, backend, backend.nodes)
    polls = [cluster.leader(timeout_s=0.1) for _ in range(3)]
    system.released.set()
    assert [(leader and leader.name, term) for leader, term in polls] == [("n2", 4)] * 3  # n3 would report term 5
    assert system.asked == 1  # polls of a node that hangs do not pile up


def test_an_action_at_once_reaches_every_node_and_keeps_each_ones_error(backend: LocalBackend) -> None:
    cluster = Cluster(Appender(), backend, backend.nodes)
    barrier = threading.Barrier(3, timeout=60.0)

    def act(node: Node) -> str:
        barrier.wait()  # only passes when all three are under way together
        if node.name == "n2":
            raise OSError("no")
        return node.name

    results = cluster.at_once(act)
    assert (results["n1"], results["n3"]) == ("n1", "n3")
    assert isinstance(results["n2"], OSError)


class NeverLetsGo(Appender):
    """Its clients answer, and then wait in `close` for ever."""

    def client(self, node: Node, process: int) -> Client:
        client = super().client(node, process)
        client.close = threading.Event().wait  # type: ignore[method-assign, assignment]
        return client


def test_a_client_that_hangs_does_not_hold_the_wait_for_the_cluster(
    backend: LocalBackend, monkeypatch: pytest.MonkeyPatch
) -> None:
    system = NeverLetsGo()
    cluster = Cluster(system, backend, backend.nodes[:1])
    cluster.start()
    cluster.wait_ready(60.0)
    allow_one_attempt(monkeypatch)
    monkeypatch.setattr(cluster, "leader", lambda: (cluster.nodes[0], 1))
    with pytest.raises(AdapterError, match="TimeoutError: the client did not return within"):
        cluster.wait_ready(0.3, write=lambda client: threading.Event().wait())
