"""The sender repeats only what certainly had no effect, and records each try."""

import itertools

import pytest
from virtual_time import VirtualWaiter

from capsize.cluster.client import Client
from capsize.errors import DefiniteError, NotLeader
from capsize.history import load_history
from capsize.history.operation import Invocation, Reply
from capsize.history.recorder import Recorder
from capsize.test.clients.answer import Answer
from capsize.test.clients.lanes import Lanes
from capsize.test.clients.routing import Routing, operations_of
from capsize.test.clients.sender import Sender
from capsize.test.clients.worker import Worker
from capsize.workloads.framework import loading

NODES = ("n1", "n2", "n3")
WRITE = Invocation("write", 0, 1)


class Connection(Client):
    def __init__(self, servers, node):
        self.servers, self.node, self.pid = servers, node, servers.pids[node]
        servers.connections.append(self.pid)

    def invoke(self, op):
        if self.pid != self.servers.pids[self.node]:
            raise ConnectionResetError
        if self.node in self.servers.errors:
            raise self.servers.errors[self.node]
        return Reply([op.value])


class Servers:
    """Each node answers with its entry of `errors`, or else serves."""

    def __init__(self, folder, **errors):
        self.errors, self.connections, self.pids = errors, [], dict.fromkeys(NODES, 100)
        self.file, self.time, self.processes = folder / "history.jsonl", VirtualWaiter(), itertools.count()
        self.recorder, workload = Recorder(self.file, self.time), loading.make("register", 1, 1)
        routing = Routing(NODES, operations_of(workload))
        self.recorder.listeners.append(routing.note)
        self.sender = Sender(workload, Lanes(NODES, self.new_worker, self.pids), routing, self.time, 10.0)

    def new_worker(self, node):
        def connect(node, process):
            return Connection(self, node)

        shared = {"processes": self.processes, "recorder": self.recorder, "clock": self.time}
        return Worker(node, make=connect, reads=("read",), timeout_s=60.0, **shared)

    def recorded(self):
        self.recorder.close()
        return [(op.node, op.outcome) for op in load_history(self.file)]


def test_a_request_goes_on_to_a_node_that_serves(tmp_path):
    servers = Servers(tmp_path, n1=NotLeader("no"), n3=NotLeader("no"))
    assert servers.sender.send(WRITE, first="n3") == Answer("ok", [1])
    assert servers.recorded() == [("n3", "fail"), ("n1", "fail"), ("n2", "ok")]


@pytest.mark.parametrize("route", [None, NODES])
def test_a_request_that_may_have_happened_is_not_repeated(tmp_path, route):
    servers = Servers(tmp_path, n1=TimeoutError())
    assert servers.sender.send(WRITE, route).outcome == "info"
    assert servers.recorded() == [("n1", "info")]


def test_a_request_stays_on_its_route(tmp_path):
    servers = Servers(tmp_path, n3=DefiniteError("not yet"))
    assert servers.sender.send(WRITE, ["n3"] * 5) == Answer("fail", error="not yet")
    assert servers.recorded() == [("n3", "fail")] * 5


def test_a_request_that_every_node_refuses_is_given_up(tmp_path):
    servers = Servers(tmp_path, **dict.fromkeys(NODES, DefiniteError("too large")))
    assert servers.sender.send(WRITE).is_refused
    assert servers.recorded() == [(node, "fail") for node in NODES]


def test_a_request_can_stay_out_of_the_history(tmp_path):
    servers = Servers(tmp_path)
    assert servers.sender.send_to(WRITE, "n2", record=False).outcome == "ok"
    assert servers.recorded() == []


def test_no_request_is_lost_on_a_connection_to_a_process_that_has_ended(tmp_path):
    servers = Servers(tmp_path)
    for pid in (100, 100, 200, 200):
        servers.pids["n1"] = pid
        servers.sender.send_to(WRITE, "n1")
    assert servers.recorded() == [("n1", "ok")] * 4
    assert servers.connections == [100, 200]
