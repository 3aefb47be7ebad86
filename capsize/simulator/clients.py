"""The clients of a run: each sends one request after another to its node. Together they record the history.

What a client sends depends only on the seed, its number and the count of its requests. So a run can leave out single
requests without changing the others (`Load.only`).
"""

import itertools
import random
import zlib
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from capsize.history.operation import Operation, Outcome, freeze
from capsize.simulator.checks.successes import Successes
from capsize.simulator.drivers.core import Event
from capsize.simulator.node import SimulatedNode
from capsize.simulator.world import World
from capsize.trace.events import NOTHING

FIRST_REQUEST_US = 200_000
"""Before this time there is no leader yet."""
REQUESTS_PER_KEY_GROUP = 160
"""Then clients move on to a few new keys: longer histories of one key are slow to check."""
CONFUSABLE_VALUES: tuple[Any, ...] = (0, 1, False, "", [], "a", None)
"""Values that careless code confuses with each other, or with a missing key."""
ELECTION_READS_US = 1_000_000
"""After an election, clients read on both leaders for this long."""
PROBE_INTERVAL_US = 100_000
CHECK_KEY, CHECK_TIMEOUT_US = "check-", 3_000_000
NOT_LEADER: Mapping[str, Any] = {"not_leader": True}
"""The last item of a reply from a node that refuses because it does not lead."""


@dataclass(eq=False, slots=True)
class Request:
    """One request that waits for its answer."""

    id: str
    f: str
    key: str
    value: Any
    node: SimulatedNode
    call_us: int
    process: int
    client: SimulatedClient | None = None
    tries: int = 0
    follows_in: int | None = None
    """The term in which its node was a follower when it was sent."""

    @property
    def is_check(self) -> bool:
        """Whether it checks that a node takes writes: it waits long, is sent once, and its answer is not lost."""
        return self.key.startswith(CHECK_KEY)


class Clients:
    """All clients of a run, and what they recorded."""

    def __init__(self, world: World, successes: Successes) -> None:
        self.world, self.load, self._successes = world, world.settings.load, successes
        self.seed = world.settings.seed
        self.nodes = world.in_service
        """The nodes that they send requests to."""
        self.request_types = frozenset(world.about.requests)
        self.history: list[Operation] = []
        self.open: dict[str, Request] = {}
        self.latest: dict[str, Any] = {}
        """By key, the value that was written last, as far as clients know."""
        self.written = ""
        """The key that was written last."""
        self.sent: dict[str, str] = {}
        """The ids of all requests, with their keys."""
        self.closing = False
        """Whether they send no new requests."""
        self.resting = False
        """Whether they leave out their requests for now."""
        self.served = False
        """Whether a write succeeded that was sent after `start_probing`."""
        self.followers_serve = False
        """Whether a node has taken a write that was a follower all the time."""
        self._probing_since_us: int | None = None
        self.load_ends_us = int(world.settings.time_limit_s * 1_000_000)
        self._probes = self._elections = 0
        self.processes = itertools.count(self.load.clients)
        """The numbers of further processes."""

    def begin(self) -> None:
        """Let all clients send requests."""
        for number in range(self.load.clients):
            SimulatedClient(number, self)

    def send(self, request: Request) -> Event | None:
        """Send a request; return the event for its core if the node is free."""
        world, node = self.world, request.node
        request.tries += 1
        if not node.up:
            self._handle_refusal(request, "connection refused")
            return None
        request.follows_in = node.state.term if node.state.role == "F" else None
        self.open[request.id] = request
        self.sent[request.id] = request.key
        self._successes.tries[request.f] += 1
        timeout_us = CHECK_TIMEOUT_US if request.is_check else int(self.load.patience_ms * 1000)
        world.after(timeout_us, self._time_out, (request, request.tries))
        return world.request(node, request.id, request.f, request.key, request.value)

    def _time_out(self, attempt: tuple[Request, int]) -> None:
        request, tries = attempt
        if self.open.get(request.id) is request and request.tries == tries:
            self._retry_or_end(request, "no answer in time")

    def on_reply(
        self, request: Request, outcome: Outcome, result: Any = None, meta: Mapping[str, Any] = NOTHING
    ) -> None:
        """Let a node's answer reach the client, unless it is lost."""
        if outcome == "fail":
            why = result if request.is_check and isinstance(result, str) else None
            self._handle_refusal(request, why, NOT_LEADER if meta.get("not_leader") is True else NOTHING)
        elif outcome == "ok" and self._is_lost(request):
            self._retry_or_end(request, "the answer was lost")
        else:
            self.end(request, outcome, result, meta={**meta, "sent_again": True} if request.tries > 1 else meta)

    def _is_lost(self, request: Request) -> bool:
        if not self.load.lost or request.f == "read" or request.tries > 1 or request.is_check:
            return False
        return zlib.crc32(f"{self.seed} {request.id}".encode()) % 1000 < 1000 * self.load.lost

    def _handle_refusal(self, request: Request, why: str | None, meta: Mapping[str, Any] = NOTHING) -> None:
        """End a request that did nothing; if it was sent before, that is not certain."""
        if request.tries == 1:
            self.end(request, "fail", None, why, meta)
        else:
            self._retry_or_end(request, why or "refused, but it was sent before")

    def _retry_or_end(self, request: Request, why: str) -> None:
        """Send a write again, with the same id, or give up."""
        if request.f == "read" or request.tries >= self.load.tries or request.is_check:
            self.end(request, "info", None, why)
        else:
            index = zlib.crc32(f"{request.id} {request.tries}".encode())
            request.node = self.nodes[index % len(self.nodes)]
            self.world.after(0, self._send_again, request)

    def _send_again(self, request: Request) -> Event | None:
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
        f, value, now = request.f, request.value, self.world.now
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
                meta=NOTHING if outcome == "info" else meta,  # the file has no line for an end that never came
            )
        )
        if outcome == "ok" and f != "read":
            self.written = request.key
            if request.follows_in == request.node.state.term and request.call_us > request.node.preempted_until_us:
                self.followers_serve = True
            if f == "write":
                self.latest[request.key] = value
            elif f == "cas" and result:
                self.latest[request.key] = value[1]
            if self._probing_since_us is not None and request.call_us >= self._probing_since_us:
                self.served = True
        if request.client is not None:
            request.client.queue_next(new_process=outcome == "info")

    def disconnect(self, node: SimulatedNode) -> None:
        """End the requests to a node that died."""
        for request in [request for request in self.open.values() if request.node is node]:
            self._retry_or_end(request, "the connection broke")

    def end_all(self) -> None:
        """End all open requests, because the run ends."""
        for request in list(self.open.values()):
            self.end(request, "info", None, "the run ended")

    def read_after_election(self, old: SimulatedNode, new: SimulatedNode) -> None:
        """Let further clients read on the old leader and on the new one."""
        if self.closing:
            return
        self._elections += 1
        for index in range(self.load.reads_after_election):
            id, reader = f"after.{self._elections}.{index}", new if index % 2 else old
            share = zlib.crc32(f"{self.seed} {id}".encode()) / 2**32
            if reader is new:
                share **= 3  # it may return stale data until it has committed an entry
            if self.load.only is None or id in self.load.only:
                request = Request(id, "read", "", None, reader, 0, next(self.processes))
                self.world.after(int(share * ELECTION_READS_US), self._read_written, request)

    def _read_written(self, request: Request) -> Event | None:
        request.key = self.written
        return None if self.closing or not request.key else self._read(request)

    def start_probing(self) -> None:
        """Send writes until one succeeds; then `served` is True."""
        self._probing_since_us, self.served = self.world.now, False
        self.world.after(0, self._probe)

    def _probe(self, _: Any) -> Event | None:
        if self.served:
            return None
        self._probes += 1
        node = self.nodes[self._probes % len(self.nodes)]
        self.world.after(PROBE_INTERVAL_US, self._probe)
        id, process = f"probe.{self._probes}", next(self.processes)
        return self.send(Request(id, "write", "probe", self._probes, node, self.world.now, process))

    def ask(self, node: SimulatedNode, f: str, key: str) -> None:
        """Send a read, or a write of a new value, on behalf of a check."""
        self._probes += 1
        id, value, process = f"check.{self._probes}", self._probes if f == "write" else None, next(self.processes)
        self.world.after(0, self.send, Request(id, f, CHECK_KEY + key, value, node, self.world.now, process))

    def retry(self, f: str, attempt: int, *, key: str | None = None) -> None:
        """Send a request of this kind, by default for a key of its own, to each node in turn."""
        value = {"write": attempt, "cas": [None, attempt], "incr": 1}.get(f)
        node, process = self.nodes[attempt % len(self.nodes)], next(self.processes)
        request = Request(f"again.{f}.{attempt}", f, key or f"again-{f}", value, node, self.world.now, process)
        self.world.after(0, self.send, request)

    def read_all(self, every_us: int) -> int:
        """Read every key once more, each on another node; return how many reads that takes."""
        up = [node for node in self.nodes if node.up]
        keys = dict.fromkeys(str(operation.key) for operation in self.history) if up else {}
        for index, key in enumerate(keys):
            node = up[index % len(up)]
            request = Request(f"last.{key}", "read", key, None, node, 0, next(self.processes))
            self.world.after(index * every_us, self._read, request)
        return len(keys)

    def _read(self, request: Request) -> Event | None:
        request.call_us = self.world.now
        return self.send(request)


class SimulatedClient:
    """One client. It has a plan of its requests; those that come due while it waits for an answer are left out."""

    def __init__(self, number: int, clients: Clients) -> None:
        load = clients.load
        self.process = self._number = number
        self._clients, self._count, self._due_us = clients, 0, FIRST_REQUEST_US
        self._random = random.Random(f"{clients.seed} client {number}").random
        self._every_us = 2_000_000 * load.clients / load.rate
        self._per_group = max(1, REQUESTS_PER_KEY_GROUP // load.clients)
        self._samples: tuple[float, ...] = ()
        self.queue_next(new_process=False)

    def queue_next(self, *, new_process: bool) -> None:
        """Queue the next request that is due."""
        clients, sample = self._clients, self._random
        now, only = clients.world.now, clients.load.only
        if new_process:
            self.process = next(clients.processes)
        due = False
        while not due:
            self._count += 1
            self._due_us += int(sample() * self._every_us)
            self._samples = sample(), sample(), sample(), sample()
            due = self._due_us >= now and (only is None or self._id in only)
            if only is not None and self._due_us > clients.load_ends_us:
                return
        clients.world.after(self._due_us - now, self._send)

    @property
    def _id(self) -> str:
        return f"{self._number}.{self._count}"

    def _send(self, _: Any) -> Event | None:
        clients, load = self._clients, self._clients.load
        if clients.closing or (load.most is not None and len(clients.sent) >= load.most):
            return None
        if clients.resting:
            self.queue_next(new_process=False)
            return None
        for_node, for_read, for_key, for_variant = self._samples
        group, nodes, number = self._count // self._per_group, clients.nodes, self._number
        if for_node < load.wander:
            number = int(for_node / load.wander * len(nodes))
        key = f"k{group}.{int(for_key * 3)}"
        value: Any = None
        if for_read < load.reads:
            f = "read"
            if for_variant < 0.2:
                key = f"c{group}"
        elif for_variant < 0.2 and "incr" in clients.request_types:
            f, key, value = "incr", f"c{group}", 1
        else:
            f, value = "write", self._number * 10_000 + self._count
            old = clients.latest.get(key)
            if load.few:
                value = CONFUSABLE_VALUES[value % len(CONFUSABLE_VALUES)]
                old = CONFUSABLE_VALUES[int(for_variant * 997) % len(CONFUSABLE_VALUES)]
            if for_variant < 0.5 and (load.few or old is not None) and "cas" in clients.request_types:
                f, value = "cas", [old, value]
        node = nodes[number % len(nodes)]
        return clients.send(Request(self._id, f, key, value, node, clients.world.now, self.process, self))
