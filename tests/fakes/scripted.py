"""A player of scripts for tests."""

import itertools

from capsize.run.clients.worker import Worker
from capsize.run.scripts.clients import ScriptClients
from capsize.run.scripts.player import Player
from capsize.run.scripts.routing import Routing


def player_of(workload, nodes, connect, recorder, clock, waiter):
    """`connect(node, process)` returns a client."""
    processes = itertools.count(10_000)

    def new_worker(node, make):
        return Worker(
            node, processes=processes, make=make, recorder=recorder, reads=workload.reads, timeout_s=1.0, clock=clock
        )

    routing = Routing(nodes, workload.definition)
    recorder.listeners.append(routing.note)
    return Player(workload, ScriptClients(nodes, 3, connect, new_worker), routing, recorder, waiter, 15.0)
