"""A cluster whose adapter may be wrong, on hosts that outlive it."""

import time
from collections.abc import Callable, Sequence
from contextlib import suppress

from capsize.cluster.client import Client, KeepsClients
from capsize.cluster.cluster import Cluster
from capsize.cluster.failed_start import examine_start
from capsize.cluster.node import Node
from capsize.history.operation import Invocation
from capsize.history.unknown_replies import unknown_reply
from capsize.waiter import Waiter

LONGER_READ = "if it needs longer, set rejoin_s"
STARTED_KEY = "capsize-doctor-start"


class ExaminedCluster(Cluster):
    """It also counts as ready if the client does not know the reply to a write, but a read shows the write."""

    stopped_pids = frozenset[int | None]()
    """The processes that still ran when capsize stopped the cluster to collect its logs. They have not crashed."""

    def wait_ready(
        self, timeout_s: float = 30.0, *, write: Callable[[Client], object] | None = None, waiter: Waiter | None = None
    ) -> float:
        return super().wait_ready(timeout_s, write=write or self._check_ready, waiter=waiter)

    def _check_ready(self, client: Client) -> None:
        try:
            self.probe_requests.check_ready(client)
        except Exception as error:  # a client may raise anything
            if unknown_reply(error) is None or not self._shows_write(client):
                raise

    def _shows_write(self, client: Client) -> bool:
        write = self.probe_requests.change(time.monotonic_ns() % 10**9, STARTED_KEY)
        if write is None or write.f != "write":
            return False
        with suppress(Exception):  # a client may raise anything
            client.invoke(write)
        with suppress(Exception):
            return bool(client.invoke(Invocation("read", write.key)).result == write.value)
        return False

    def stop(self, *, grace_s: float | None = None) -> None:
        processes = self.at_once(lambda node: node.process()).values()
        self.stopped_pids = frozenset(each.pid for each in processes if not isinstance(each, Exception) and each.alive)
        super().stop(grace_s=grace_s)

    def kill_all(self) -> list[str]:
        """Kill all nodes with SIGKILL; return the names of those whose process is still there."""
        gone = self.at_once(lambda node: node.kill())
        return [name for name, ended in gone.items() if ended is not True]

    def recent_output(self, node: Node) -> str:
        """Return the end of what the node's process has printed."""
        return self._end_of_log(node)

    def describe_silent(self, node: Node) -> str:
        """Quote the log of a node that does not answer. A longer wait is advised only if it can help."""
        state = examine_start(node, self._end_of_log(node), owns_host=False, quotes_any_line=True)
        advice = state.advice or (LONGER_READ if node.process().alive else None)
        return f"{state.text}; {advice}" if advice else state.text

    def describe_all(self, advice: str | None) -> str:
        """Describe every node of a cluster that takes no write."""
        return self._processes(advice)

    def destroy(self) -> Sequence[str]:
        """Leave the hosts: the doctor still asks them why a start has failed, or starts another cluster on them."""
        self._set_up.stop()
        if isinstance(self.system, KeepsClients):
            self.system.close_idle_clients()
        return []
