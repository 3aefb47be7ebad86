"""A server without `write`, for the cluster in this process, and workloads for it. Each answer counts all changes."""

from fake_cluster import FakeClient, FakeSystem

from capsize.checker.models import Inconsistent, Model
from capsize.workloads import Invocation, Workload

STEPS = {"buy": 1, "refund": -1, "sold": 0}


class TicketClient(FakeClient):
    def _apply(self, op):
        values = self.world.values
        values[op.key] = values.get(op.key, 0) + STEPS[op.f]
        return values[op.key]


class TicketSystem(FakeSystem):
    lacks = frozenset({"read", "write", "cas"})

    def client(self, node, process):
        return TicketClient(self.world, node.name)


class Sold(Model):
    name = "sold"
    anonymous = True

    def init(self):
        return 0

    def step(self, state, op):
        state += STEPS[op.f]
        return Inconsistent(f"expected {state}") if op.outcome == "ok" and op.result != state else state

    def observes(self, op):
        return op.f == "sold"


class Tickets(Workload):
    """Declares nothing about probes."""

    model = Sold
    reads = ("sold",)
    ops_per_key = 10

    def requests(self, thread):
        for rng, key, _ in self.draws(thread):
            yield Invocation(rng.choice(list(STEPS)), key)


class OneConcert(Tickets):
    """One state for the whole server."""

    def requests(self, thread):
        return (Invocation(op.f, 0) for op in super().requests(thread))


class OneAnsweredConcert(OneConcert):
    """The same, and refusals are answers."""

    answers_refusals = True


class SpareConcert(Tickets):
    """Has a spare object, and refusals are answers."""

    answers_refusals = True

    def probe_change(self, key, number):
        return Invocation("buy", key)
