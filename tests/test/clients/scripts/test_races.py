"""Collisions on stand-in nodes. The ordinary search checks their history."""

import threading
from collections import defaultdict
from random import Random

import pytest
from scripted import player_of

from capsize.checker.budget import Budget
from capsize.checker.cases.script import Event
from capsize.checker.linearizability import check_linearizable
from capsize.cluster.client import Client
from capsize.history import load_history
from capsize.history.clock import MonotonicClock
from capsize.history.cluster.script_lines import scripted_objects
from capsize.history.cluster.timeline import Timeline
from capsize.history.operation import Reply
from capsize.history.recorder import Recorder
from capsize.spec import Spec, command, query
from capsize.test.clients.scripts.deck import Deck
from capsize.test.clients.scripts.races import collide
from capsize.waiter import Waiter
from capsize.workloads.framework.spec_workload import workload_of

pytestmark = pytest.mark.slow


class Seats(Spec):
    """Random commands hardly ever sell all seats."""

    def __init__(self):
        self.sold = 0

    @command
    def buy(self):
        if self.sold == 12:
            return "sold out"
        self.sold += 1
        return "sold"

    @command(weight=3)
    def cancel(self):
        self.sold = 0

    @query
    def is_sold_out(self):
        return self.sold == 12


class Nodes:
    def __init__(self, folder):
        self.sold, self.lock = defaultdict(int), threading.Lock()
        self.workload, clock = workload_of(Seats)(1, 1), MonotonicClock()
        self.recorder = Recorder(folder / "history.jsonl", clock)
        self.player = player_of(self.workload, ("n1", "n2"), self.connect, self.recorder, clock, Waiter())

    def connect(self, node, process):
        answer = self.answer

        class Asking(Client):
            def invoke(self, op):
                return Reply(answer(op))

        return Asking()

    def answer(self, op):
        with self.lock:
            if op.f == "is_sold_out":
                return self.sold[op.key] == 12
            if op.f == "cancel":
                self.sold[op.key] = 0
                return None
            if self.sold[op.key] == 12:
                return "sold out"
            self.sold[op.key] += 1
            return "sold"

    def history(self):
        self.player.clients.close()
        self.recorder.close()
        return load_history(self.recorder.path)


def test_collisions_come_in_pairs_on_new_objects(tmp_path):
    nodes = Nodes(tmp_path)
    deck = Deck(nodes.workload.exploration.scripts(Event.COLLISION), Random(1))
    collide(deck, nodes.player, Random(1), 10)
    history = nodes.history()
    scripts = scripted_objects(Timeline.of(history))
    assert len(scripts) == 10
    assert all(len(part) >= 2 for key, part in history.by_key() if key in scripts)
    assert check_linearizable(history, nodes.workload.model(), budget=Budget()).valid is True
