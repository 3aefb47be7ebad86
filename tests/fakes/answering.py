"""Clients that answer with a function of the test."""

from types import SimpleNamespace

from capsize.cluster.client import Client
from capsize.history.operation import Reply
from capsize.test.survival.asking import Asker
from capsize.waiter import Waiter


class Answering(Client):
    """Returns or raises what `answer(node, op)` does."""

    def __init__(self, node, answer):
        self._node, self._answer = node, answer

    def invoke(self, op):
        return Reply(self._answer(self._node, op))


def asker_of(answer, rules, recorder, nodes=("n1", "n2", "n3")):
    """Return an asker that can `send` to nodes that run `answer`."""
    cluster = SimpleNamespace(
        client_nodes=[SimpleNamespace(name=name) for name in nodes],
        node=str,
        system=SimpleNamespace(client=lambda node, process: Answering(node, answer)),
    )
    return Asker(cluster, rules, 30.0, Waiter(), recorder)
