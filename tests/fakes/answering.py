"""Clients that answer with a function of the test."""

from types import SimpleNamespace
from unittest.mock import Mock

from capsize.cluster.client import Client
from capsize.history.operation import Reply
from capsize.test.clients.sender import Sender
from capsize.test.survival.asking import Asker
from capsize.waiter import Waiter


class Answering(Client):
    """Returns or raises what `answer(node, op)` does."""

    def __init__(self, node, answer):
        self._node, self._answer = node, answer

    def invoke(self, op):
        return Reply(self._answer(self._node, op))


def sender_of(workload=None, waiter=None):
    """Return a sender for workers that the caller brings."""
    return Sender(workload or Mock(reads=()), None, None, waiter or Waiter(), 30.0)


def asker_of(answer, workload, recorder, nodes=("n1", "n2", "n3")):
    """Return an asker that can `send` to nodes that run `answer`."""
    cluster = SimpleNamespace(
        client_nodes=[SimpleNamespace(name=name) for name in nodes],
        node=str,
        system=SimpleNamespace(client=lambda node, process: Answering(node, answer)),
    )
    return Asker(cluster, workload.query_rules, 30.0, sender_of(workload), recorder)
