"""The scripts of a load, on three stand-in nodes with one bug each. The ordinary search judges their history."""

import contextlib
import copy
import threading
from dataclasses import replace
from random import Random

import pytest
from scripted import player_of

from capsize.checker.budget import Budget
from capsize.checker.cases.script import Event
from capsize.checker.linearizability import check_linearizable
from capsize.cluster.client import Client
from capsize.config import RunConfig
from capsize.errors import NotLeader
from capsize.history.clock import MonotonicClock
from capsize.history.cluster.script_lines import scripted_objects
from capsize.history.cluster.timeline import Timeline
from capsize.history.operation import Reply
from capsize.history.recorder import Recorder
from capsize.run.clients.sender import Sender
from capsize.run.scripts import fault_loop
from capsize.run.scripts.aimed_load import AimedLoad
from capsize.run.scripts.deck import Deck
from capsize.run.scripts.races import collide
from capsize.spec import Spec, command, query, seen
from capsize.waiter import IDLE, Waiter
from capsize.workloads.framework.objects import source_of
from capsize.workloads.framework.spec_workload import workload_of
from capsize.workloads.register import Registers

pytestmark = pytest.mark.slow
NODES = ("n1", "n2", "n3")
HANG_S = 60


@pytest.fixture(autouse=True)
def only_faults_end_a_batch(monkeypatch):
    monkeypatch.setattr(fault_loop, "QUIET_NS", HANG_S * 10**9)
    monkeypatch.setattr(fault_loop, "MAX_AGE_NS", HANG_S * 10**9)


class Lock(Spec):
    def __init__(self):
        self.token = 0

    @command
    def acquire(self):
        if self.token:
            return 0
        self.token = self.new_id("token", increasing=True)
        return self.token

    @command(token=seen("token"))
    def release(self, token):
        if token != self.token:
            return False
        self.token = 0
        return True

    @query
    def get(self):
        return self.token


class OneLock(Lock, one_state=True):
    pass


class Nodes:
    """Only the leader serves."""

    def __init__(self, folder, bug, aim, spec):
        self.bug, self.leader, self.tokens, self.counter, self.stale = bug, "n1", {}, 0, {}
        self.loses_answers, self.requests, self.lock = False, [], threading.Lock()
        self.workload, clock = self.new_workload(spec), MonotonicClock()
        self.recorder = Recorder(folder / "history.jsonl", clock)
        self.player = player_of(self.workload, NODES, self.connect, self.recorder, clock, Waiter())
        self.objects, self.sender = source_of(self.workload), self.new_sender()
        self.find_leader()
        self.load = AimedLoad(
            self.sender, self.objects, RunConfig(seed=1, nodes=3, aim=aim), self.recorder, clock, 2000
        )

    def new_sender(self):
        return self.player

    def find_leader(self):
        """Stands in for the random load."""
        (key,) = self.objects.new_keys(1)
        if self.objects.has_own_keys:
            self.recorder.scripts(key, ["other"])
        self.sender.send(self.objects.command(key))

    def new_workload(self, spec):
        return workload_of(spec)(1, 9)

    def connect(self, node, process):
        answer = self.answer

        class Asking(Client):
            def invoke(self, op):
                return Reply(answer(node, op))

        return Asking()

    def answer(self, node, op):
        self.requests.append((node, op.f))
        if node != self.leader:
            if self.bug == "stale" and op.f == "release" and self.stale.get(op.key) == op.value["token"]:
                return True
            raise NotLeader("not the leader")
        was_free = not self.tokens.get(op.key)
        Waiter().sleep(0.002, IDLE)
        with self.lock:
            result = token = self.tokens.get(op.key, 0)
            if op.f == "acquire" and (not token or (self.bug == "race" and was_free)):
                result = self.tokens[op.key] = self.counter = self.counter + 1
            elif op.f == "acquire":
                result = 0
            elif op.f == "release" and (result := token == op.value["token"]):
                self.tokens[op.key] = 0
            if self.loses_answers and op.f != "get":
                if self.bug == "half-done" and op.f == "release":
                    self.tokens[op.key] = token + 10**6
                raise NotLeader("stepped down") if self.bug == "denied" else TimeoutError
            return result

    @contextlib.contextmanager
    def fault(self, name, targets):
        facts = {"id": len(self.recorder.nemesis_lines), "targets": targets, "fault": {"fault": name}, "landed": True}

        others = [node for node in NODES if node not in targets]
        leader = self.leader if name == "kill" else targets[0]
        detail = {"leader": leader, "cuts": dict.fromkeys(targets, others), "leaders_possible": others}

        def record(*phases):
            for phase in phases:
                self.recorder.nemesis(name, {**facts, "phase": phase, "detail": detail})

        record("intend", "inject", "probe")
        yield
        record("heal", "heal-probe")

    def collide(self):
        self.player.send(self.workload.next_command(0))

    def restart(self):
        with self.fault("kill-all", NODES), self.lock:
            if self.bug == "counter":
                self.counter = max(self.tokens.values(), default=0)

    def depose(self):
        old, self.stale = self.leader, copy.copy(self.tokens)
        self.leader = "n2" if old == "n1" else "n1"
        with self.fault("partition", [old]):
            Waiter().sleep(0.3, IDLE)

    def lead_after_outage(self):
        follower, before = "n2" if self.leader == "n1" else "n1", copy.copy(self.tokens)
        with self.fault("kill", [follower]):
            Waiter().sleep(0.3, IDLE)
        missed = {key: token for key, token in before.items() if token and not self.tokens[key]}
        Waiter().sleep(0.5, IDLE)
        if self.bug == "merged":
            self.tokens.update({key: missed[key] for key in missed})
        self.leader = follower
        self.recorder.nemesis("leader", {"leader": follower})
        self.find_leader()

    def lose_answers(self):
        self.loses_answers = True
        with self.fault("lose-replies", [self.leader]):
            Waiter().sleep(0.2, IDLE)
            self.loses_answers = False

    def verdict(self):
        return check_linearizable(self.recorder.live.history(), self.workload.model(), budget=Budget())

    def run(self, events, is_enough):
        def repeat_events():
            for event in events:
                Waiter().sleep(0.5, IDLE)
                event(self)
            return is_enough()

        self.load.start()
        try:
            assert Waiter().until(repeat_events, HANG_S, IDLE)
        finally:
            self.load.stop()
            self.recorder.close()
        assert self.load.failure is None


class RegisterNodes(Nodes):
    def new_workload(self, spec):
        registers = Registers(1, 9)
        registers.confirmed = frozenset({"delete"})
        return registers

    def new_sender(self):
        return Sender(self.workload, self.player.clients, self.player.routing, Waiter(), 15.0)

    def answer(self, node, op):
        self.requests.append((node, op.f))
        if node != self.leader:
            if self.bug == "stale" and op.f == "read" and op.key in self.stale:
                return self.stale[op.key]
            raise NotLeader("not the leader")
        with self.lock:
            old = self.tokens.get(op.key)
            if op.f == "read":
                return old
            if op.f == "cas":
                self.tokens[op.key] = op.value[1] if old == op.value[0] else old
                return old == op.value[0]
            self.tokens[op.key] = op.value
            return None

    def verdict(self):
        return check_linearizable(self.recorder.live.history(), Registers.model(), budget=Budget())


BUGS = {
    "race": ("collision", Nodes.collide),
    "counter": ("restart", Nodes.restart),
    "stale": ("deposed-leader", Nodes.depose),
    "half-done": ("lost-answer", Nodes.lose_answers),
    "denied": ("lost-answer", Nodes.lose_answers),
    "merged": ("lagging-follower", Nodes.lead_after_outage),
}


@pytest.mark.parametrize("bug", BUGS)
def test_the_scripts_of_an_event_find_the_bug_that_needs_it(tmp_path, bug):
    aim, event = BUGS[bug]
    nodes = Nodes(tmp_path, bug, aim, Lock)
    nodes.run([event], lambda: nodes.verdict().valid is False)
    scripts = scripted_objects(Timeline(nodes.recorder.nemesis_lines))
    assert scripts[nodes.verdict().anomalies[0].operations[0].key].startswith(aim)


@pytest.mark.parametrize(("bug", "event"), [("stale", Nodes.depose), ("merged", Nodes.lead_after_outage)])
def test_registers_have_scripts_for_stale_nodes(tmp_path, bug, event):
    nodes = RegisterNodes(tmp_path, bug, "", None)
    nodes.run([event], lambda: nodes.verdict().valid is False)
    events = {name.partition(":")[0] for name in scripted_objects(Timeline(nodes.recorder.nemesis_lines)).values()}
    assert events - {"other"} == {"deposed-leader", "lagging-follower"}


@pytest.mark.parametrize("aim", ["collision:cas", "restart:delete#1.1", "lost-answer:write"])
def test_an_aim_selects_the_event_and_the_method_for_registers(tmp_path, aim):
    nodes, name = RegisterNodes(tmp_path, None, aim, None), aim.partition("#")[0]
    nodes.run([Nodes.restart, Nodes.lose_answers], lambda: sum(f == "read" for _, f in nodes.requests) > 20)
    assert set(scripted_objects(Timeline(nodes.recorder.nemesis_lines)).values()) == {name, "other"}
    assert name.partition(":")[2] in {f for _, f in nodes.requests}
    assert nodes.verdict().valid is True


def test_registers_get_no_skipped_operation_and_no_delete_before_it_is_confirmed():
    registers = Registers(1, 9)
    registers.skip_operations("cas")
    assert source_of(registers).methods == ["write", "read"]


@pytest.mark.parametrize(
    ("aim", "methods"),
    [("", {"acquire", "release", "get"}), ("restart:get", {"get"}), ("collision", set()), ("none", set())],
)
def test_an_aim_selects_the_scripts_of_the_objects_of_scenarios(aim, methods):
    source = source_of(workload_of(Lock)(1, 9), aim)
    assert {script.case.method for script in source._scripts} == methods


def test_a_deposed_leader_is_asked_about_the_only_object_of_a_class_with_one_state(tmp_path):
    nodes = Nodes(tmp_path, None, "deposed-leader", OneLock)
    nodes.run([Nodes.depose], lambda: {("n1", "get"), ("n2", "get")} <= set(nodes.requests))
    assert nodes.verdict().valid is True


def test_sound_registers_stay_valid_and_their_random_load_keeps_its_rate(tmp_path):
    nodes = RegisterNodes(tmp_path, None, "", None)
    nodes.run([Nodes.depose, Nodes.lead_after_outage], lambda: len({f for _, f in nodes.requests}) == 4)
    assert nodes.verdict().valid is True
    assert nodes.load.taken_rate == 0


def test_a_class_with_one_state_gets_collisions(tmp_path):
    nodes = Nodes(tmp_path, "race", "", OneLock)
    nodes.run([Nodes.collide], lambda: nodes.verdict().valid is False)
    assert list(nodes.recorder.keys.values()) == [0]


def test_sound_nodes_stay_valid_and_no_final_read_is_owed_to_a_script(tmp_path):
    nodes = Nodes(tmp_path, None, "", Lock)
    nodes.run(
        [Nodes.restart, Nodes.depose, Nodes.lose_answers, Nodes.lead_after_outage], lambda: len(nodes.requests) > 1000
    )
    assert nodes.verdict().valid is True
    assert not nodes.recorder.keys


def test_collisions_find_the_leader_without_any_other_client(tmp_path):
    nodes = Nodes(tmp_path, None, "collision", Lock)
    scripts = nodes.workload.exploration.scripts(Event.COLLISION)
    without_setup = {name: script for name, script in scripts.items() if not script.setup}
    collide(Deck(without_setup, Random(1)), replace(nodes.player, timeout_s=5), Random(1), 3)
    nodes.recorder.close()
    assert nodes.requests.count(("n1", "acquire")) >= 3


def test_a_batch_is_finished_even_if_no_fault_comes(tmp_path, monkeypatch):
    monkeypatch.setattr(fault_loop, "QUIET_NS", 3 * 10**8)
    nodes = RegisterNodes(tmp_path, None, "restart:delete", None)
    nodes.run([lambda _: None], lambda: ("n1", "delete") in nodes.requests)


def test_few_requests_go_to_followers(tmp_path):
    nodes = Nodes(tmp_path, None, "", Lock)
    nodes.run([Nodes.collide], lambda: len(nodes.requests) > 500)
    assert sum(node != "n1" for node, _ in nodes.requests) < 25
