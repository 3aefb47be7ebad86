"""A stall counts only if a client that shares nothing with the earlier ones sees it, too."""

import sys
from types import SimpleNamespace

import pytest

from capsize.cluster.client import BoundedClient
from capsize.cluster.loading.find import make
from capsize.cluster.node import Node
from capsize.config import RunConfig
from capsize.errors import AdapterError, DefiniteError
from capsize.history.operation import Invocation, thaw
from capsize.test.clients.client_process import ClientProcesses
from capsize.test.runner import run

pytestmark = pytest.mark.slow
ADAPTER = """
from capsize.adapter import Client, Command, DefiniteError, Reply, System
from capsize.cluster.systems.raft import ReferenceRaft

IN_MODULE = []


class Remembers(Client):
    in_class = []

    def __init__(self, system, node):
        self.system, self.node = system, node

    def invoke(self, op):
        if op.f == "refuse":
            raise DefiniteError("no")
        if op.f == "break":
            return self.node.agent
        if op.f == "node":
            return Reply([getattr(self.node, "token", None), self.node.wipes])
        caches = IN_MODULE, self.in_class, self.system.tokens
        seen = [len(cache) for cache in caches]
        for cache in caches:
            cache.append("token")
        peers = [peer.name for peer in self.system.nodes]
        return Reply([seen, self.system.password, self.node.reach("client"), peers])


class Server(System):
    name = "server"

    def __init__(self):
        super().__init__()
        self.tokens, self.password = [], None

    def install(self, node): ...

    def command(self, node):
        return Command(("true",))

    def client(self, node, process):
        return Remembers(self, node)


class Expires(ReferenceRaft):
    '''All clients share a token, which expires after some requests. Nothing renews it.'''

    election_s = 0.3
    uses = 0

    def client(self, node, process):
        inner = super().client(node, process)

        class WithToken(Client):
            open, close = inner.open, inner.close

            def invoke(self, op):
                Expires.uses += 1
                if Expires.uses > 40:
                    raise DefiniteError("invalid token")
                return inner.invoke(op)

        return WithToken()
"""


@pytest.fixture
def adapter(tmp_path, monkeypatch):
    (tmp_path / "remembering.py").write_text(ADAPTER)
    monkeypatch.syspath_prepend(tmp_path)
    yield "remembering"
    sys.modules.pop("remembering", None)


def test_the_new_process_has_what_the_start_made_and_nothing_of_earlier_clients(adapter):
    config = RunConfig(system=f"{adapter}:Server", workload="register", seed=1)
    system = make(config.system, {})
    system.nodes = tuple(Node(name, None, "/", "127.0.0.1", lambda port: 7001, str) for name in ("n1", "n2"))
    system.password = "made by the set-up"
    processes = ClientProcesses(config, 2, SimpleNamespace(system=system, nodes=system.nodes))
    system.client(system.nodes[0], 0).invoke(Invocation("read"))
    system.nodes[1].token, system.nodes[1].wipes = "stale", 1
    client = BoundedClient(processes.client("n2", 1), 30)
    try:
        client.open()
        assert thaw(client.invoke(Invocation("node")).result) == [None, 1]
        answer = thaw(client.invoke(Invocation("read")).result)
        assert answer == [[0, 0, 0], "made by the set-up", list(system.nodes[1].reach("client")), ["n1", "n2"]]
        with pytest.raises(DefiniteError, match="no"):
            client.invoke(Invocation("refuse"))
        with pytest.raises(AdapterError):
            client.invoke(Invocation("break"))
    finally:
        client.close()


@pytest.mark.realtime
def test_a_stale_token_in_the_adapters_class_is_no_stall_of_the_server(adapter, tmp_path):
    config = RunConfig(
        system=f"{adapter}:Expires", workload="register", seed=1, nodes=3, backend="local", faults=(), time_limit_s=4,
        recovery_timeout_s=2,
    )  # fmt: skip
    verdict = run(config, tmp_path / "store").verdict
    assert (verdict.valid, verdict.anomalies) == ("unknown", ())
    assert "served a client in a new process" in str(verdict.axes)
