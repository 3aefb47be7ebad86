"""Record which nodes vote, as `voters` lines of the history; `history/cluster/roster.py` reads them."""

import contextlib
import functools
from collections.abc import Mapping
from concurrent.futures import Future

from capsize.cluster.client import in_background
from capsize.cluster.cluster import Cluster
from capsize.cluster.node import Node
from capsize.errors import StoreError
from capsize.history.cluster.roster import VOTERS
from capsize.history.recorder import Recorder
from capsize.supervisor import SupervisedThread
from capsize.test.evidence.members import Answer
from capsize.waiter import Waiter

POLL_S = 0.5


class VoterWatch:
    """A thread that asks each node for its voters, and records every change.

    It runs only if the voters are in doubt: the system has roles or moves votes, or a node began without a vote.
    """

    def __init__(self, cluster: Cluster, recorder: Recorder) -> None:
        self._cluster = cluster
        self._recorder = recorder
        self._named: dict[str, list[str]] = {}
        self._asked: dict[str, Future[list[str]]] = {}
        self._waiter = Waiter()
        self._thread = SupervisedThread("voter-watch", self._watch)

    def start(self, at_start: Mapping[str, Answer]) -> None:
        """Begin with the answers that the nodes gave before the first fault."""
        system, everyone = self._cluster.system, sorted(node.name for node in self._cluster.nodes)
        if system.moves_votes:
            self._recorder.nemesis(VOTERS, {"moves_votes": True})
        elif not system.roles and all(answer["voters"] == everyone for answer in at_start.values()):
            if at_start:
                self._recorder.nemesis(VOTERS, {"all_vote": True})
            return
        for name, answer in at_start.items():
            self._note(name, answer["voters"])
        if "members" in system.capabilities():
            self._thread.start()

    def stop(self) -> None:
        """Stop asking. Answers that are under way are dropped."""
        self._waiter.cancel()
        if self._thread.ident is not None:
            self._thread.join()

    def poll(self) -> None:
        """Record the answers that have arrived, and ask again. A node that hangs delays no other."""
        for node in self._cluster.nodes:
            asked = self._asked.get(node.name)
            if asked is not None and not asked.done():
                continue
            if asked is not None and asked.exception() is None:  # a node that is down or cut off does not answer
                self._note(node.name, asked.result())
            self._asked[node.name] = in_background(f"voters-{node.name}", functools.partial(self._ask, node))

    def _watch(self) -> None:
        with contextlib.suppress(StoreError):  # kept in the recorder
            for _ in self._waiter.ticks(POLL_S):
                self.poll()

    def _ask(self, node: Node) -> list[str]:
        return sorted(map(str, self._cluster.system_of(node).members(node)))

    def _note(self, name: str, voters: list[str]) -> None:
        if voters and voters != self._named.get(name):
            self._named[name] = voters
            # A node that is joining may name only itself, so the longest list counts; of several, the latest.
            longest = max((voters, *self._named.values()), key=len)
            ours = tuple(node.name for node in self._cluster.nodes if node.name in longest)
            self._cluster.groups.members = ours or self._cluster.groups.members
            self._recorder.nemesis(VOTERS, {"node": name, "voters": voters})
