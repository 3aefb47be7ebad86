import pytest
from fake_cluster import FakeSystem, World, cluster_of

from capsize.errors import DefiniteError, NotLeader
from capsize.history.operation import Invocation
from capsize.history.unknown_replies import UnknownReply
from capsize.run.survival.asking import MAX_FAILURES, Asker
from capsize.waiter import Waiter


@pytest.mark.parametrize(
    ("error", "asked", "refused"),
    [
        (DefiniteError("no such lease"), 10, 10),
        (NotLeader("ask n2"), 10, 0),
        (TimeoutError(), MAX_FAILURES, 0),
        (DefiniteError(str(UnknownReply("404 gone", "client.py"))), 10, 0),
        (RuntimeError(str(UnknownReply("404 gone", "client.py"))), 10, 0),
        (RuntimeError(str(UnknownReply("503 busy", "client.py"))), MAX_FAILURES, 0),
    ],
)
def test_a_node_gets_all_queries_while_it_responds_and_only_its_own_refusals_count(error, asked, refused):
    cluster, sent = cluster_of(World(1), FakeSystem()), []

    def send(node, query):
        sent.append(query)
        raise error

    heard = Asker(cluster, {}, 1.0, Waiter()).ask_all([Invocation("get", key) for key in range(10)], send)
    cluster.destroy()
    assert (len(sent), len(heard.answers), list(heard.errors)) == (asked, refused, ["n1"])
