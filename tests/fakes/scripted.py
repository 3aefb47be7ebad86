"""A player of scripts for tests."""

import itertools

from capsize.test.clients.lanes import Lanes
from capsize.test.clients.routing import Routing, operations_of
from capsize.test.clients.scripts.player import Player
from capsize.test.clients.worker import Worker


def player_of(workload, nodes, connect, recorder, clock, waiter):
    """`connect(node, process)` returns a client."""
    processes = itertools.count(10_000)

    def new_worker(node):
        return Worker(
            node,
            processes=processes,
            make=connect,
            recorder=recorder,
            reads=workload.reads,
            timeout_s=1.0,
            clock=clock,
            is_bounded=True,
        )

    routing = Routing(nodes, operations_of(workload))
    recorder.listeners.append(routing.note)
    lanes = Lanes(nodes, new_worker, {})
    return Player(lanes, routing, waiter, 15.0, workload=workload, recorder=recorder)
