"""The clients of a run: each sends one request after another to its node. Together they record the history.

What a client draws depends only on the seed, its number and the count of its requests. So a run can leave out single
requests without changing the others (`Load.only`).
"""

from __future__ import annotations

import itertools
import random
import zlib
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from capsize.history.operation import Operation, Outcome, freeze
from capsize.trace.events import NOTHING

if TYPE_CHECKING:
    from capsize.simulator.node import SimulatedNode
    from capsize.simulator.run import Run

BEGIN_US = 200_000
"""Before this time there is no leader yet."""
A_BLOCK = 160
"""Requests to the same few keys. Keys with more would take long to judge."""
NEVER = 1 << 60
FEW: tuple[Any, ...] = (0, 1, False, "", [], "a", None)
"""Values that careless code confuses with each other, or with a missing key."""
RETRY_DELAY_US = 1_000_000
"""After an election, both leaders are read for so long."""
PROBE_US = 100_000
"""After all faults were healed, a write is sent so often until one succeeds."""
CHECK_KEY, CHECK_TIMEOUT_US = "check-", 3_000_000


@dataclass(frozen=True, slots=True)
class Load:
    """What clients do."""

    clients: int = 25
    rate: float = 100.0
    """Requests per second of all clients together, if they are answered at once."""
    patience_ms: float = 700.0
    """How long a client waits for an answer."""
    wander: float = 0.1
    """Share of requests that go to any node, not to the client's own."""
    reads: float = 0.5
    few: bool = False
    """Whether they write the values in `FEW` again and again, not each value once."""
    tries: int = 1
    """How often a client sends a write until it has an answer, each time to another node."""
    lost: float = 0.0
    """Share of writes whose first answer is lost, so that the client sends them again."""
    reads_after_election: int = 0
    """How often further clients read the key written last, within a second after each change of the leader: in turn on
    the old leader, which may not know that it was replaced, and on the new one."""
    most: int | None = None
    """How many requests all clients together send at most; None: any number."""
    only: Collection[str] | None = None
    """The requests to send, by their ids; None: all."""


class Request:
    """One request that waits for its answer."""

    __slots__ = ("call_us", "client", "f", "id", "key", "node", "process", "tries", "value")

    def __init__(
        self,
        id: str,
        f: str,
        key: str,
        value: Any,
        node: SimulatedNode,
        call_us: int,
        process: int,
        client: SimulatedClient | None,
    ) -> None:
        self.id, self.f, self.key, self.value = id, f, key, value
        self.node, self.call_us, self.process, self.client = node, call_us, process, client
        self.tries = 0

    @property
    def is_check(self) -> bool:
        """Whether it checks that a node takes writes: it waits long, is sent once, and its answer is not lost."""
        return self.key.startswith(CHECK_KEY)


class Clients:
    """All clients of a run, and what they recorded."""

    def __init__(self, run: Run, load: Load) -> None:
        self.run, self.load = run, load
        self.nodes = list(run.nodes.values())
        """The nodes that they send requests to."""
        self.f_words = frozenset(run.about.requests)
        self.history: list[Operation] = []
        self.open: dict[str, Request] = {}
        self.latest: dict[str, Any] = {}
        """By key, the value that was written last, as far as clients know."""
        self.written = ""
        """The key that was written last."""
        self.leader: SimulatedNode | None = None
        """The node that became leader last."""
        self.sent: dict[str, str] = {}
        """The ids of all requests, with their keys."""
        self.closing = False
        """Whether they send no new requests."""
        self.resting = False
        """Whether they leave out their requests for now."""
        self.since_us, self.served = NEVER, False
        """Whether a write succeeded that was sent after this time."""
        self.load_ends_us = int(run.settings.time_limit_s * 1_000_000)
        self._probes = self._elections = 0
        self.processes = itertools.count(self.load.clients)
        """The numbers of further processes."""

    def begin(self) -> None:
        """Let all clients send requests."""
        for number in range(self.load.clients):
            SimulatedClient(number, self)

    def send(self, request: Request) -> Any:
        """Send a request; return the event for its core if the node is free."""
        run, node = self.run, request.node
        request.tries += 1
        if not node.up:
            self._refused(request, "connection refused")
            return None
        self.open[request.id] = request
        self.sent[request.id] = request.key
        run.successes.asked(request.f)
        patience_us = CHECK_TIMEOUT_US if request.is_check else int(self.load.patience_ms * 1000)
        run.after(patience_us, self._give_up, (request, request.tries))
        return run.offer(node, ("request", request.id, request.f, request.key, request.value))

    def _give_up(self, what: tuple[Request, int]) -> None:
        request, tries = what
        if self.open.get(request.id) is request and request.tries == tries:
            self._unanswered(request, "no answer in time")

    def answer(self, request: Request, outcome: Outcome, result: Any = None, meta: Mapping[str, Any] = NOTHING) -> None:
        """Let a node's answer reach the client, unless it is lost."""
        if outcome == "fail":
            self._refused(request, result if request.is_check and isinstance(result, str) else None)
        elif outcome == "ok" and self._is_lost(request):
            self._unanswered(request, "the answer was lost")
        else:
            self.end(request, outcome, result, meta={**meta, "sent_again": True} if request.tries > 1 else meta)

    def _is_lost(self, request: Request) -> bool:
        if not self.load.lost or request.f == "read" or request.tries > 1 or request.is_check:
            return False
        return zlib.crc32(f"{self.run.seed} {request.id}".encode()) % 1000 < 1000 * self.load.lost

    def _refused(self, request: Request, why: str | None) -> None:
        """End a request that did nothing; if it was sent before, that is not certain."""
        if request.tries == 1:
            self.end(request, "fail", None, why)
        else:
            self._unanswered(request, why or "refused, but it was sent before")

    def _unanswered(self, request: Request, why: str) -> None:
        """Send a write again, with the same id, or give up."""
        if request.f == "read" or request.tries >= self.load.tries or request.is_check:
            self.end(request, "info", None, why)
        else:
            place = zlib.crc32(f"{request.id} {request.tries}".encode())
            request.node = self.nodes[place % len(self.nodes)]
            self.run.after(0, self._send_again, request)

    def _send_again(self, request: Request) -> Any:
        """Send a request again, unless an answer to an earlier try has ended it."""
        return self.send(request) if self.open.get(request.id) is request else None

    def end(
        self,
        request: Request,
        outcome: Outcome,
        result: Any = None,
        error: str | None = None,
        meta: Mapping[str, Any] = NOTHING,
    ) -> None:
        """Record the outcome. After an unknown one, the client continues as a new process."""
        self.open.pop(request.id, None)
        f, value, now = request.f, request.value, self.run.now
        if outcome == "info" and f == "read":
            outcome = "fail"  # a read without an answer changed nothing
        if type(value) is list:
            value = tuple(value)
        if type(result) is list or type(result) is dict:
            result = freeze(result)
        self.history.append(
            Operation(
                request.process,
                f,
                request.key,
                value,
                request.call_us * 1000,
                None if outcome == "info" else now * 1000,
                outcome,
                result,
                node=request.node.name,
                error=error,
                meta=meta,
            )
        )
        if outcome == "ok" and f != "read":
            self.written = request.key
            if f == "write":
                self.latest[request.key] = value
            elif f == "cas" and result:
                self.latest[request.key] = value[1]
            if request.call_us >= self.since_us:
                self.served = True
        if request.client is not None:
            request.client.go_on(new=outcome == "info")

    def broken(self, node: SimulatedNode) -> None:
        """End the requests to a node that died."""
        for request in [request for request in self.open.values() if request.node is node]:
            self._unanswered(request, "the connection broke")

    def new_leader(self, node: SimulatedNode) -> SimulatedNode | None:
        """Let further clients read on the old leader and on the new one. Return the old one."""
        old, self.leader = self.leader, node
        if old is None or old is node or self.closing:
            return None
        self._elections += 1
        for place in range(self.load.reads_after_election):
            id, reader = f"after.{self._elections}.{place}", (old, node)[place % 2]
            share = zlib.crc32(f"{self.run.seed} {id}".encode()) / 2**32
            if reader is node:
                share **= 3  # it may err until it has committed an entry
            if self.load.only is None or id in self.load.only:
                request = Request(id, "read", "", None, reader, 0, next(self.processes), None)
                self.run.after(int(share * RETRY_DELAY_US), self._read_written, request)
        return old

    def _read_written(self, request: Request) -> Any:
        request.key = self.written
        return None if self.closing or not request.key else self._read(request)

    def expect_service(self) -> None:
        """Send writes until one succeeds; then `served` is True."""
        self.since_us, self.served = self.run.now, False
        self.run.after(0, self._probe)

    def _probe(self, _: Any) -> Any:
        if self.served:
            return None
        self._probes += 1
        node = self.nodes[self._probes % len(self.nodes)]
        self.run.after(PROBE_US, self._probe)
        id, process = f"probe.{self._probes}", next(self.processes)
        return self.send(Request(id, "write", "probe", self._probes, node, self.run.now, process, None))

    def check(self, node: SimulatedNode) -> None:
        """Send a write to this node, for a key of its own."""
        self._probes += 1
        id, key, process = f"check.{self._probes}", f"{CHECK_KEY}{node.name}", next(self.processes)
        self.run.after(0, self.send, Request(id, "write", key, self._probes, node, self.run.now, process, None))

    def try_again(self, f: str, nth: int) -> None:
        """Send a request of this kind, for a key of its own, to each node in turn."""
        value = {"write": nth, "cas": [None, nth], "incr": 1}.get(f)
        node, process = self.nodes[nth % len(self.nodes)], next(self.processes)
        request = Request(f"again.{f}.{nth}", f, f"again-{f}", value, node, self.run.now, process, None)
        self.run.after(0, self.send, request)

    def read_all(self, every_us: int) -> int:
        """Read every key once more, each on another node; return how many reads that takes."""
        up = [node for node in self.nodes if node.up]
        keys = dict.fromkeys(str(operation.key) for operation in self.history) if up else {}
        for place, key in enumerate(keys):
            node = up[place % len(up)]
            request = Request(f"last.{key}", "read", key, None, node, 0, next(self.processes), None)
            self.run.after(place * every_us, self._read, request)
        return len(keys)

    def _read(self, request: Request) -> Any:
        request.call_us = self.run.now
        return self.send(request)


class SimulatedClient:
    """One client. It has a plan of its requests; those that come due while it waits for an answer are left out."""

    __slots__ = ("_all", "_block", "_count", "_draws", "_due_us", "_every_us", "_number", "_random", "process")

    def __init__(self, number: int, clients: Clients) -> None:
        load = clients.load
        self.process = self._number = number
        self._all, self._count, self._due_us = clients, 0, BEGIN_US
        self._random = random.Random(f"{clients.run.seed} client {number}").random
        self._every_us = 2_000_000 * load.clients / load.rate
        self._block = max(1, A_BLOCK // load.clients)
        self._draws: tuple[float, ...] = ()
        self.go_on(new=False)

    def go_on(self, *, new: bool) -> None:
        """Send the next request when it is due, perhaps as a `new` process."""
        clients, draw = self._all, self._random
        now, only = clients.run.now, clients.load.only
        if new:
            self.process = next(clients.processes)
        due = False
        while not due:
            self._count += 1
            self._due_us += int(draw() * self._every_us)
            self._draws = draw(), draw(), draw(), draw()
            due = self._due_us >= now and (only is None or self._id in only)
            if only is not None and self._due_us > clients.load_ends_us:
                return
        clients.run.after(self._due_us - now, self._ask)

    @property
    def _id(self) -> str:
        return f"{self._number}.{self._count}"

    def _ask(self, _: Any) -> Any:
        clients, load = self._all, self._all.load
        if clients.closing or (load.most is not None and len(clients.sent) >= load.most):
            return None
        if clients.resting:
            self.go_on(new=False)
            return None
        where, what, which, how = self._draws
        block, nodes, number = self._count // self._block, clients.nodes, self._number
        if where < load.wander:
            number = int(where / load.wander * len(nodes))
        key = f"k{block}.{int(which * 3)}"
        value: Any = None
        if what < load.reads:
            f = "read"
            if how < 0.2:
                key = f"c{block}"
        elif how < 0.2 and "incr" in clients.f_words:
            f, key, value = "incr", f"c{block}", 1
        else:
            f, value = "write", self._number * 10_000 + self._count
            old = clients.latest.get(key)
            if load.few:
                value, old = FEW[value % len(FEW)], FEW[int(how * 997) % len(FEW)]
            if how < 0.5 and (load.few or old is not None) and "cas" in clients.f_words:
                f, value = "cas", [old, value]
        node = nodes[number % len(nodes)]
        return clients.send(Request(self._id, f, key, value, node, clients.run.now, self.process, self))
