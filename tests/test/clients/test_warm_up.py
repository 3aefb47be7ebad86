"""Client programs that can be reused are running, and have served a query, when the load begins."""

import sys
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from capsize.cluster.agent.polling import wait_until
from capsize.cluster.client import GuardedClient
from capsize.cluster.protocols.json_lines import ProgramClient
from capsize.cluster.protocols.program_pool import PooledClient, ProgramPool
from capsize.config import RunConfig
from capsize.history.operation import Invocation
from capsize.test.clients.warm_up import needs_load, warm_up_programs
from capsize.test.plan.planner import plan_test

PROGRAM = """
import json, sys
seen = []
for line in sys.stdin:
    request = json.loads(line)
    outcome = sys.argv[1] if request["f"] == "read" else "ok"
    print(json.dumps({"id": request["id"], "type": outcome, "result": seen}), flush=True)
    seen.append(request["f"])
"""


def warm_up(make_client):
    """Warm up four clients on two nodes. The first one is patient."""
    system = SimpleNamespace(election_s=30.0, client=lambda node, process: make_client(node))
    workload = SimpleNamespace(name="own", threads=4, is_patient=lambda thread: thread == 0)
    cluster = SimpleNamespace(
        client_nodes=[SimpleNamespace(name="n1"), SimpleNamespace(name="n2")],
        node=lambda name: name,
        system=system,
        probe_requests=SimpleNamespace(query=lambda: Invocation("read", "spare")),
    )
    plan = SimpleNamespace(
        system=system, workload=workload, config=SimpleNamespace(timeout_s=60.0), has_only_scenarios=False
    )
    plan.scenario_timeout_s = 75.0
    warm_up_programs(plan, cluster)


@pytest.mark.parametrize("outcome", ["ok", "fail", "info"])
def test_each_client_of_the_load_finds_a_program_that_has_served_one_query(outcome, request):
    pool = ProgramPool()

    def make_client(node):
        return PooledClient(pool, ProgramClient([sys.executable, "-IS", "-c", PROGRAM, outcome, node]))

    warm_up(lambda node: GuardedClient(make_client(node)))  # as a workload may wrap it
    for node, timeout_s in (("n1", 90.0), ("n2", 60.0), ("n1", 60.0), ("n2", 60.0)):
        client = make_client(node)
        client.timeout_s = timeout_s
        client.open()
        request.addfinalizer(client._client.close)
        assert client.request("seen") == ["open", "read", "open"]


@pytest.mark.parametrize(("has_load", "timeouts_s"), [(True, [90.0, 60.0, 60.0, 60.0]), (False, [75.0, 75.0])])
def test_a_scenario_begins_with_one_program_for_each_node(has_load, timeouts_s, monkeypatch):
    monkeypatch.setattr("capsize.test.clients.warm_up.needs_load", lambda plan: has_load)
    monkeypatch.setattr("capsize.test.clients.warm_up._warm_up", lambda client, query: None)
    clients = []

    def make_client(node):
        clients.append(Mock(reuses_program=True, start_s=0.0))
        return clients[-1]

    warm_up(make_client)
    assert [client.timeout_s for client in clients] == timeouts_s


def test_other_clients_are_only_closed():
    client = Mock(reuses_program=False)
    warm_up(lambda node: client)
    client.open.assert_not_called()
    assert wait_until(lambda: client.close.called, 60)


def test_a_program_that_does_not_start_ends_the_warm_up_but_not_the_run(monkeypatch):
    monkeypatch.setattr("capsize.test.clients.warm_up.usable_cores", lambda: 1)
    make_client = Mock(return_value=PooledClient(ProgramPool(), ProgramClient(["no-such-client-program"])))
    warm_up(make_client)
    assert make_client.call_count == 1


@pytest.mark.parametrize(
    ("faults", "workload", "is_needed"),
    [(("restart",), "register", False), (("restart",), "lock", True), (("restart", "kill"), "register", True)],
)
def test_only_scenarios_with_objects_do_without_the_load(faults, workload, is_needed):
    assert needs_load(plan_test(RunConfig(seed=1, faults=faults, workload=workload))) is is_needed
