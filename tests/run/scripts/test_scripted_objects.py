"""The scripts of --aim, on stand-in nodes with one bug each. The ordinary search judges their history."""

import threading
from collections import defaultdict
from random import Random

import pytest
from scripted import player_of

from capsize.checker.budget import Budget
from capsize.checker.cases.aim import Aim
from capsize.checker.cases.script import Event
from capsize.checker.linearizability import check_linearizable
from capsize.cluster.client import Client
from capsize.history import load_history
from capsize.history.clock import MonotonicClock
from capsize.history.cluster.script_lines import scripted_objects
from capsize.history.cluster.timeline import Timeline
from capsize.history.operation import Reply
from capsize.history.recorder import Recorder
from capsize.run.scripts.deck import Deck
from capsize.run.scripts.races import collide
from capsize.run.scripts.scripted_objects import ScriptedObjects
from capsize.spec import Spec, command, query
from capsize.waiter import Waiter
from capsize.workloads.framework.key_objects import KeyObjects
from capsize.workloads.framework.spec_workload import workload_of
from capsize.workloads.register import Registers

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
    """n1 has the true state. n2 answers from `stale`."""

    def __init__(self, folder, aim):
        self.sold, self.stale, self.lock = defaultdict(int), {}, threading.Lock()
        self.workload, clock = workload_of(Seats)(1, 1), MonotonicClock()
        self.recorder = Recorder(folder / "history.jsonl", clock)
        self.player = player_of(self.workload, ("n1", "n2"), self.connect, self.recorder, clock, Waiter())
        self.source = ScriptedObjects(self.player, self.player, aim, Aim.parse(aim).events, Random(1))
        self.keys = self.source.new_keys(3)

    def connect(self, node, process):
        answer = self.answer

        class Asking(Client):
            def invoke(self, op):
                return Reply(answer(node, op))

        return Asking()

    def answer(self, node, op):
        with self.lock:
            if op.f == "is_sold_out":
                return (self.stale if node == "n2" and self.stale else self.sold).get(op.key) == 12
            if op.f == "cancel":
                self.sold[op.key] = 0
                return None
            if self.sold[op.key] == 12:
                return "sold out"
            self.sold[op.key] += 1
            return "sold"

    def each(self, requests, node="n1"):
        for key in self.keys:
            for op in requests(key):
                answer = self.player.send_to(op, node)
                self.source.note(op, answer.outcome, answer.result)

    def history(self):
        self.player.clients.close()
        self.recorder.close()
        return load_history(self.recorder.path)

    def is_valid(self):
        return check_linearizable(self.history(), self.workload.model(), budget=Budget()).valid


def case_of(text):
    """Return the name of the case whose shortest script ends like this."""
    scripts = workload_of(Seats)(1, 1).exploration.scripts(Event.RESTART)
    return next(name[:-2] for name, script in scripts.items() if name.endswith(".1") and str(script) == text)


SOLD_OUT = "12 × buy(); buy()"


@pytest.mark.parametrize("forgets", [False, True])
def test_a_script_keeps_its_state_across_the_changes_of_a_scenario(tmp_path, forgets):
    nodes = Nodes(tmp_path, f"restart:{case_of(SOLD_OUT)}")
    nodes.each(nodes.source.filling)
    for _ in range(5):
        nodes.each(nodes.source.change)
    assert sum(sold == 12 for key, sold in nodes.sold.items() if key not in nodes.keys) == 12
    if forgets:
        nodes.sold.update({key: sold % 12 for key, sold in nodes.sold.items()})
    nodes.each(nodes.source.draining)
    assert nodes.is_valid() is not forgets


@pytest.mark.parametrize("is_stale", [False, True])
def test_a_stale_node_is_asked_about_the_command_that_it_missed(tmp_path, is_stale):
    nodes = Nodes(tmp_path, "lagging-follower:is_sold_out")
    nodes.each(nodes.source.filling)
    if is_stale:
        nodes.stale = dict(nodes.sold)
    nodes.each(nodes.source.change)
    nodes.each(lambda key: (op for op in nodes.source.queries(key) if op.key != key), "n2")
    assert nodes.is_valid() is not is_stale


def test_the_command_whose_answer_may_be_lost_is_that_of_a_script(tmp_path):
    nodes = Nodes(tmp_path, "lost-answer:buy")
    nodes.each(nodes.source.filling)
    commands = [nodes.source.command(key) for key in nodes.keys]
    scripts = scripted_objects(Timeline.of(nodes.history()))
    assert all(op.f == "buy" and scripts[op.key].startswith("lost-answer:buy#") for op in commands)


def test_collisions_come_in_pairs_on_new_objects(tmp_path):
    nodes = Nodes(tmp_path, "collision")
    nodes.each(nodes.source.filling)
    deck = Deck(Aim().scripts(nodes.workload.exploration, Event.COLLISION), Random(1))
    collide(deck, nodes.player, Random(1), 10)
    history = nodes.history()
    scripts = scripted_objects(Timeline.of(history))
    assert len(scripts) == 10
    assert all(len(part) >= 2 for key, part in history.by_key() if key in scripts)
    assert check_linearizable(history, nodes.workload.model(), budget=Budget()).valid is True


def test_aimed_registers_share_their_keys_and_take_the_named_method():
    source = KeyObjects(Registers(1, 1))
    aimed = source.aimed_at([("collision", {"write"})])
    first, second = source.new_keys(2), aimed.new_keys(2)
    assert len({*first, *second, *source.new_keys(1)}) == 5
    assert [source.script_of(key) for key in (first[0], second[0])] == ["objects", "collision:write"]
    assert {aimed.command(second[0]).f for _ in range(20)} == {"write"}
