"""Which code counts as configuring nodes. Routes themselves are tested with the relay."""

from types import SimpleNamespace
from typing import Any

from appender import Appender

from capsize.cluster.backends.local import LocalBackend
from capsize.cluster.cluster import Cluster
from capsize.cluster.loading.guard import guard
from capsize.cluster.node import Command, Node
from capsize.cluster.protocols.routes import is_configuring_nodes


class Asking(Appender):
    def command(self, node: Node) -> Command:
        return Command((str(is_configuring_nodes()),))


def test_the_command_of_a_loaded_adapter_configures_nodes_although_it_runs_in_another_thread() -> None:
    node: Any = SimpleNamespace(name="n1")
    cluster = Cluster(guard(Asking()), LocalBackend("t", disk="plain"), [node])
    assert cluster.command(node).argv == ("True",)
    assert not is_configuring_nodes()
