"""The base of all workloads. The requests of a run depend only on its seed, unless they use earlier answers.

All threads share a few live keys. After about `ops_per_key` operations a key is replaced by a new one. Only the final
reads use it again, so that the cost of a check does not grow with the length of the run. Written values are unique, so
a read shows which write it saw.
"""

import random
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import TYPE_CHECKING, Any, ClassVar

from capsize.checker.checker import Checker, as_checker, takes_rollbacks
from capsize.cluster.client import Client, GuardedClient
from capsize.cluster.request_ids import with_request_ids
from capsize.errors import Refused
from capsize.history.operation import Invocation, Outcome, Value
from capsize.seed import stream
from capsize.workloads.framework.kept_keys import KeptKeys
from capsize.workloads.framework.on_map import OnMap
from capsize.workloads.framework.spelling import Spelling

if TYPE_CHECKING:
    from capsize.checker.models import Model
    from capsize.checker.survival.rules import QueryRule
    from capsize.cluster.node import Node
    from capsize.cluster.system import System
    from capsize.history.columns import History

LIVE_KEYS = 4
ROLES_FROM = 3
"""With this many clients per node, one has a long timeout, and one hammers a key."""
READ_BESIDE_READER = 0.25
"""The share of reads if another client of the node only reads."""
BEHIND = 3
"""A client that only reads may be this many times as fast as others."""
MAX_SKIPPED = 1000
"""A thread ends after this many requests in a row of skipped kinds."""


class Workload(ABC):
    """Base of all workloads. `capsize list workloads` prints the first line of the docstring."""

    name: ClassVar[str] = ""
    """Its name for `--workload`; by default the name of the class in lower case."""
    reads: ClassVar[tuple[str, ...]] = ("read",)
    """The operations that change nothing. If one times out, its outcome is `fail`, not `info`.

    At the end, the first of them reads every key on every node.
    """
    model: ClassVar[type[Model[Any]] | None] = None
    """The answers must be linearizable for this model."""
    checkers: ClassVar[tuple[object, ...]] = ()
    """Further checkers: functions or classes (see `capsize.checker.checker`)."""
    settles_s: float = 0.0
    """How long nodes may still differ after all faults have healed. The final reads wait for this time."""
    needs: ClassVar[frozenset[str]] = frozenset()
    """Operations that the system must have. A workload with `on_map` needs only `read` and `cas`."""
    lacks: frozenset[str] = frozenset()
    """Operations that the system does not have; set by `fit`."""
    isolation: str = ""
    """The isolation level that the system claims for its transactions; set by `fit`."""
    ops_per_key: int = 150
    clients_per_node: int = 1
    """With two or more, the clients of a node have roles: see `only_reads`, `is_patient` and `hammers`."""
    optional: ClassVar[frozenset[str]] = frozenset()
    """Operations that it sends only if the running cluster has shown that it has them; only "delete" is tried."""
    confirmed: frozenset[str] = frozenset()
    """Those of them that the cluster has; set before the first request."""
    answers_refusals: ClassVar[bool] = False
    """Whether a healthy server answers every request at once with `ok`: a refusal such as "sold out" is a result.

    Then any request that keeps failing proves a stall. Otherwise capsize allows for a lock that is held.
    """
    acquiring: ClassVar[frozenset[str]] = frozenset()
    """Operations that take something, such as a lock, which the thread's next request releases.

    If one succeeds, that request is sent even if the load pauses or ends. Otherwise a lease could run out unnoticed.
    """
    kept_keys: KeptKeys | None = None
    """Old keys that stay in use while a fault aims at their Raft group; set by a run with several groups."""
    query_rules: Mapping[str, QueryRule] = {}
    """How to compare the answers to `state_queries`, by the name of the query."""
    skipped_operations: frozenset[str] = frozenset()
    """Kinds of operations that the load leaves out; set before the first request."""
    spelling: Spelling | None = None
    """Makes the values long or unusual that the server gets; set before `fit`."""

    def __init__(self, seed: int, threads: int) -> None:
        self.seed = seed
        self.threads = threads

    def __init_subclass__(cls) -> None:
        cls.name = cls.name or cls.__name__.lower()
        if "on_map" in vars(cls):
            cls.needs = frozenset({"read", "cas"})

    @abstractmethod
    def requests(self, thread: int) -> Iterator[Invocation]:
        """Yield the requests of one thread, without end. capsize may take a request and never send it."""

    def on_answer(self, thread: int, op: Invocation, outcome: Outcome, result: Any) -> None:  # noqa: B027 (optional)
        """Receive the outcome of a request before `thread` takes its next one. All threads call this concurrently.

        `result` has ordinary lists and dicts. It is None unless the outcome is `ok`.
        """

    def _timer_lengths_s(self) -> tuple[float, ...]:
        """Return the lengths of the timers that its requests set. With any, a default run skips time to meet them."""
        return ()

    def skip_operations(self, names: str) -> None:
        """Leave the kinds of operations in a comma-separated list out of the load."""
        self.skipped_operations = frozenset(names.replace(",", " ").split())

    def load_requests(self, thread: int) -> Iterator[Invocation]:
        """Return the requests of one thread without the skipped kinds. They end if only such kinds follow."""
        requests = self.requests(thread)
        return _without(requests, self.skipped_operations) if self.skipped_operations else requests

    def probe_change(self, key: str, number: int) -> Invocation | None:
        """Return a change of the spare object `key`, which a healthy server always accepts; `number` is unique.

        It is not recorded, so it must not affect any answer to the load. Return None if there is no such change.
        Probes then take their changes from `requests`, and the history records them.
        """
        return Invocation("write", key, number)

    def recorded_change(self) -> Invocation | None:
        """Return the change for probes that the history records; None to take the next one from `requests`."""
        return None

    def recordable_repetition(self, op: Invocation) -> Invocation | None:
        """Return a request like the earlier `op` that the checkers accept at any time; None if there is none."""
        return None

    def probe_query(self, key: Value) -> Invocation | None:
        """Return a request that reads the object `key` and changes nothing; None if there is none."""
        return Invocation(self.reads[0], key) if self.reads else None

    def state_queries(self, keys: Iterable[Value]) -> list[Invocation]:
        """Return queries about these objects whose answers must survive a restart, and be equal on all nodes."""
        return []

    def explain_unsent(self, history: History) -> dict[str, str]:
        """Return why operations of the load are not in `history`, by their names. The verdict notes each."""
        return {}

    def on_map(self, op: Invocation, held: Any, process: int) -> tuple[Any, Any]:
        """Return the new value of the key after `op`, and the answer to `op`. `held` is the old value, None at first.

        With this method the workload runs on any system that has a map with `read` and `cas`. Raise DefiniteError to
        refuse `op`.
        """
        raise NotImplementedError

    @property
    def built_on_map(self) -> bool:
        """Whether the workload defines `on_map`."""
        return type(self).on_map is not Workload.on_map

    def only_reads(self, thread: int) -> bool:
        """Return whether a thread is the last of several on its node, which should make no request that may hang.

        A leader that is cut off cannot answer a write, but may answer reads, with old values. A client that also writes
        would spend the whole cut waiting.
        """
        return self.clients_per_node > 1 and thread >= self.threads - self.threads // self.clients_per_node

    def is_patient(self, thread: int) -> bool:
        """Return whether a thread is the first of three or more on its node, which waits longer than an election.

        It sees what a replaced leader answers in the end, and what a node does with a request whose reply was lost.
        """
        return self.clients_per_node >= ROLES_FROM and thread < self.threads // self.clients_per_node

    def hammers(self, thread: int) -> bool:
        """Return whether a thread is the second of three or more on its node, which may use one key only.

        Requests for the same key then overlap, and a write that takes effect twice undoes another one.
        """
        return self.clients_per_node >= ROLES_FROM and thread // (self.threads // self.clients_per_node) == 1

    def other_writers(self, thread: int) -> list[int]:
        """Return all other threads that do not only read, the next one first: those that follow are on other nodes."""
        others = (*range(thread + 1, self.threads), *range(thread))
        return [other for other in others if not self.only_reads(other)]

    def final_reads(self, keys: Iterable[Value]) -> list[Invocation]:
        """Return the reads that every node must answer after recovery."""
        return [Invocation(self.reads[0], key) for key in keys]

    def judges(self) -> list[Checker]:
        """Return the checkers of the history: linearizability for `model`, then `checkers`."""
        from capsize.checker.linearizability import Linearizability

        by_model: list[Checker] = [] if self.model is None else [Linearizability(self.model())]
        return by_model + [as_checker(given) for given in self.checkers]

    def takes_rollbacks(self) -> bool:
        """Return whether its checkers know what a restore or a forced recovery may lose. Call `fit` first."""
        return all(map(takes_rollbacks, self.judges()))

    def fit(self, system: System) -> System:
        """Return `system` with clients for this workload: the adapter's own, or `OnMap` clients."""
        client_of_map, own_client = system.client, system.own_client
        self.lacks, self.isolation = frozenset(system.lacks), system.isolation

        asked = set[int]()

        def client(node: Node, process: int) -> Client:
            if process in asked:  # the adapter's `own_client` called `self.client`
                return client_of_map(node, process)
            made = new_client(node, process)
            return made if self.spelling is None else self.spelling.wrap(made, process)

        def new_client(node: Node, process: int) -> Client:
            asked.add(process)
            try:
                own = own_client(self.name, node, process)
            finally:
                asked.discard(process)
            if own:
                return with_request_ids(system, own, self.reads)
            if lacking := sorted(self.needs & self.lacks):
                raise Refused(f"--workload: {self.name} needs {', '.join(lacking)}, which {system.name} lacks")
            reads = ("read",) if self.built_on_map else self.reads
            of_map = with_request_ids(system, client_of_map(node, process), reads)
            return OnMap(self, GuardedClient(of_map), process) if self.built_on_map else of_map

        system.client = client  # type: ignore[method-assign]
        return system

    def draws(self, thread: int) -> Iterator[tuple[random.Random, int, int]]:
        """Return (random stream, key, unique number) for each request of `thread`.

        Numbers are unique across all threads. A slow thread may still use keys that the others have left, which is
        worth testing, too.
        """
        rng = stream(self.seed, "workload", self.name, thread)
        per_thread = max(1, self.ops_per_key * LIVE_KEYS // self.threads)
        count = 0
        while True:
            first = count // per_thread * LIVE_KEYS
            key = rng.choice(range(first, first + LIVE_KEYS))
            if self.kept_keys is not None:
                key = self.kept_keys.replace(key, first, thread, count)
            yield rng, key, count * self.threads + thread + 1
            count += 1

    def reader_requests(self, thread: int) -> Iterator[Invocation]:
        """Yield the requests of a thread that only reads, without end; nothing for any other thread."""
        if self.only_reads(thread):
            yield from (Invocation(self.reads[0], key) for key in self.watched_keys(thread))

    def share_of_reads(self, alone: float) -> float:
        """Return the share of reads of a thread that also writes; `alone` if no other client of its node only reads."""
        return alone if self.clients_per_node == 1 else min(alone, READ_BESIDE_READER)

    def watched_keys(self, thread: int) -> Iterator[int]:
        """Yield a key for each request of a thread that only reads.

        It is often ahead of threads that wait for their writes. So half of the keys are from further back.
        """
        for count, (rng, key, _) in enumerate(self.draws(thread)):
            group = key // LIVE_KEYS
            yield rng.randrange(group // BEHIND * LIVE_KEYS, (group + 1) * LIVE_KEYS) if count % 2 else key


def with_wrapped_clients(system: System, wrap: Callable[[Client], Client]) -> System:
    """Return `system` with `wrap` around each of its clients."""
    make = system.client
    system.client = lambda node, process: wrap(make(node, process))  # type: ignore[method-assign]
    return system


def _without(requests: Iterator[Invocation], kinds: frozenset[str]) -> Iterator[Invocation]:
    skipped = 0
    for op in requests:
        skipped = skipped + 1 if op.f in kinds else 0
        if not skipped:
            yield op
        elif skipped >= MAX_SKIPPED:
            return
