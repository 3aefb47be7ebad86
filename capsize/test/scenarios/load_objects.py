"""Stands in for objects if the workload has none: its own clients send their usual requests for a moment."""

import threading
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future
from contextlib import AbstractContextManager

from capsize.errors import Refused
from capsize.history.operation import Invocation, Outcome
from capsize.test.clients.answer import Answer
from capsize.test.scenarios.control import ClusterControl
from capsize.test.scenarios.objects import Objects, Via

FILL = 3
BURST_S = 0.4
"""How long the load runs at least before capsize accepts fewer answers than it wanted."""
SUBMIT_S = 0.15


class LoadTally:
    """Counts the requests that have succeeded, by node and by whether they were commands."""

    def __init__(self, reads: frozenset[str]) -> None:
        self._reads = reads
        self._counts = Counter[tuple[str, bool]]()
        self._lock = threading.Lock()

    def note(self, op: Invocation, node: str, outcome: Outcome, error: str, not_leader: bool) -> None:
        """Take a completed request, as a listener of the recorder."""
        if outcome == "ok":
            with self._lock:
                self._counts[node, op.f not in self._reads] += 1

    def count(self, node: str | None, *, only_commands: bool) -> int:
        """Return the successes so far through a node, or through all nodes."""
        with self._lock:
            counts = self._counts.copy()
        return sum(
            count
            for (name, is_command), count in counts.items()
            if node in (None, name) and (is_command or not only_commands)
        )


class LoadObjects(Objects):
    """Each method runs the load until about one request for each object has succeeded through `via`.

    All clients run meanwhile, also those of other nodes: one of them may hold what the others wait for, such as a lock.
    """

    has_own_keys = False

    def __init__(
        self, session: ClusterControl, load: Callable[[], AbstractContextManager[object]], tally: LoadTally, count: int
    ) -> None:
        self.keys = list(range(count))
        self._session, self._load, self._tally = session, load, tally

    def __iter__(self) -> Iterator[Objects]:
        return (self[:1] for _ in self.keys)

    def __getitem__(self, part: int | slice) -> Objects:
        count = len(self.keys[part]) if isinstance(part, slice) else 1
        return LoadObjects(self._session, self._load, self._tally, count or 1)

    def fill(self, via: Via = None) -> Objects:
        self._session.require(self.change(via, times=FILL), "no command succeeded")
        return self

    def change(self, via: Via = None, *, times: int = 1, rare: bool = False) -> int:
        return self._run(via, times * len(self), only_commands=True)

    def add(self, via: Via = None, *, times: int = 1) -> int:
        return self.change(via, times=times)

    def remove(self, via: Via = None) -> int:
        return self.change(via)

    def query(self, via: Via = None) -> int:
        return self._run(via, len(self), only_commands=False)

    def drain(self, via: Via = None) -> int:
        return self.change(via)

    def queries(self) -> list[Invocation]:
        return []

    def commands(self) -> list[Invocation]:
        return []

    def submit(self, via: Via = None, commands: Sequence[Invocation] | None = None) -> list[Future[Answer]]:
        succeeded = self._counter(via, only_commands=True)

        def send() -> Answer:
            with self._load():
                self._session.sleep(SUBMIT_S)
            return Answer("ok" if self._client_node(via) and succeeded() else "info")

        return [self._session.beside(send)]

    def collide(self) -> None:
        self.change()

    def send_repeatable(self, via: Via = None) -> Callable[[Via], int]:
        raise Refused(f"the workload {self._session.test.config.workload} has no objects whose commands can be kept")

    def _client_node(self, via: Via) -> str | None:
        node = None if via is None else self._session.node(via)
        return node.name if node is not None and node in self._session.test.cluster.client_nodes else None

    def _counter(self, via: Via, *, only_commands: bool) -> Callable[[], int]:
        """Return a function that tells how many requests have succeeded through `via` from now on."""
        name = self._client_node(via)
        before = self._tally.count(name, only_commands=only_commands)
        return lambda: self._tally.count(name, only_commands=only_commands) - before

    def _run(self, via: Via, wanted: int, *, only_commands: bool) -> int:
        """Return how many requests succeeded. The first one may take as long as a request may."""
        session, name = self._session, self._client_node(via)
        succeeded = self._counter(via, only_commands=only_commands)
        with self._load():
            if session.until(succeeded, session.test.plan.scenario_timeout_s if name else None, "the load"):
                session.until(lambda: succeeded() >= wanted, BURST_S, "the load")
        return succeeded()
