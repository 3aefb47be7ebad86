"""Which node gets the commands after the load."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from capsize.checker.survival.rules import QueryRule
from capsize.cluster.protocols.json_lines import NotKnown
from capsize.history.operation import Invocation
from capsize.history.unknown_replies import UnknownReply
from capsize.run.survival.recorded import RecordedRequests


@pytest.fixture
def requests():
    def send(node, op):
        if node != "n3":
            raise NotKnown(str(UnknownReply("400 ask n3", "client.py")))

    workload = Mock(reads=["get"], query_rules={"get": QueryRule(has_body=False)})
    return RecordedRequests(SimpleNamespace(nodes=["n1", "n2", "n3"], send=send), Mock(), workload)


def test_commands_avoid_a_node_whose_reply_the_client_did_not_know(requests):
    requests.settled_queries([(Invocation("get", 0, {}), "n1")])
    assert [requests.command(Invocation("put", 0))[0] for _ in range(3)] == ["info", "ok", "ok"]


def test_queries_without_a_body_show_such_nodes_too(requests):
    for node in ("n1", "n2"):
        with pytest.raises(NotKnown):
            requests.query(node, Invocation("get", 0, {}))
    assert requests.command(Invocation("put", 0))[0] == "ok"
