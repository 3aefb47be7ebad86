"""Commands that are sent again: what the server gets, what the history records, and what the checkers make of it."""

import contextvars
import dataclasses
import itertools
import json
import threading
from collections import Counter
from random import Random

import pytest

from capsize.checker.checker import Budget
from capsize.checker.cluster.repeated_answers import check_repeated_answers
from capsize.checker.linearizability import Linearizability
from capsize.cluster.client import Client
from capsize.cluster.protocols.json_lines import request_line
from capsize.cluster.request_ids import Transcript
from capsize.cluster.system import System
from capsize.cluster.systems.raft import ReferenceRaft
from capsize.errors import DefiniteError
from capsize.history.clock import MonotonicClock
from capsize.history.operation import Invocation, Reply
from capsize.history.recorder import Recorder
from capsize.spec import Spec, command, query
from capsize.test.clients.load import Load
from capsize.test.clients.repeatable import RepeatableCommand
from capsize.test.clients.worker import Worker
from capsize.workloads.framework.loading import make
from capsize.workloads.framework.spec_workload import workload_of

INCR, READ = Invocation("incr", 1, 5), Invocation("read", 1)


class Server(System):
    """A map that remembers only each client's last command. `fates` says what happens to the next commands."""

    deduplicates_requests = True

    def __init__(self, *fates, forgets=False):
        super().__init__()
        self.fates, self.forgets = iter(fates), forgets
        self.values, self.sessions, self.delayed, self.received = {}, {}, [], []
        self.effects = Counter()

    def install(self, node): ...

    def command(self, node): ...

    def client(self, node, process):
        return Connection(self)

    def apply(self, op):
        client, seq = op.request_id
        last, result = (0, None) if self.forgets else self.sessions.get(client, (0, None))
        if seq <= last:
            return result  # for an older command, that is the answer to another one
        self.effects[op.request_id] += 1
        held = self.values.get(op.key)
        if op.f == "incr":
            result = self.values[op.key] = (held or 0) + op.value
        elif op.f == "write":
            result, self.values[op.key] = None, op.value
        elif result := held == op.value[0]:
            self.values[op.key] = op.value[1]
        self.sessions[client] = seq, result
        return result


class Connection(Client):
    def __init__(self, server):
        self.server = server

    def invoke(self, op):
        server = self.server
        server.received.append(op)
        if op.f == "read":
            return Reply(server.values.get(op.key))
        fate = next(server.fates, "answered")
        if fate == "refused":
            raise DefiniteError(fate)
        if fate == "delayed":
            server.delayed.append(op)
        elif fate != "lost":
            result = server.apply(op)
        if fate != "answered":
            raise TimeoutError(fate)
        return Reply(result)


class Bench:
    def __init__(self, path, server, workload="counter"):
        self.server, self.workload = server, make(workload, 1, 1) if isinstance(workload, str) else workload
        self.connect = self.workload.fit(server).client
        self.recorder, self.processes = Recorder(path, MonotonicClock()), itertools.count()
        self.worker = Worker.bounded("n1", self.connect, 30, self.processes, reads=["read"], recorder=self.recorder)

    def command(self, op=INCR):
        return RepeatableCommand(op, next(self.processes), self.workload, self.recorder, self.connect, 30)

    @property
    def history(self):
        return self.recorder.live.history()

    @property
    def anomalies(self):
        verdicts = [Linearizability(self.workload.model()).check(self.history, Budget())]
        return [each.name for verdict in verdicts + check_repeated_answers(self.history) for each in verdict.anomalies]


@pytest.fixture
def bench(tmp_path):
    benches = []

    def build(*arguments):
        benches.append(Bench(tmp_path / f"{len(benches)}.jsonl", *arguments))
        return benches[-1]

    yield build
    for each in benches:
        each.recorder.close()


def test_commands_are_numbered_without_gaps_and_queries_have_no_id(bench):
    b = bench(Server("answered", "answered", "refused"))
    for op in (INCR, READ, INCR, INCR, INCR):
        b.worker.send(op)
    ids = [op.request_id for op in b.server.received]
    assert [each and each.seq for each in ids] == [1, None, 2, 3, 1]
    assert ids[0].client == ids[3].client != ids[4].client
    assert json.loads(request_line(1, b.server.received[0]))["request_id"] == {"client": ids[0].client, "seq": 1}


def test_without_the_declaration_a_client_gets_no_ids(bench):
    server = Server()
    server.deduplicates_requests = False
    assert type(bench(server).connect("n1", 0)) is Connection
    assert dataclasses.astuple(INCR) == ("incr", 1, 5)
    assert b"request_id" not in request_line(1, INCR)


def test_a_subclass_of_the_reference_with_its_own_client_declares_nothing():
    own = type("Own", (ReferenceRaft,), {"client": lambda *_: None})
    assert not own.deduplicates_requests
    assert type("Other", (ReferenceRaft,), {}).deduplicates_requests
    assert type("Both", (ReferenceRaft,), {"client": own.client, "deduplicates_requests": True}).deduplicates_requests


@pytest.mark.parametrize("name", ["large", "queue", "set", "lock"])
def test_an_id_reaches_the_adapter_through_the_clients_of_a_workload(bench, name):
    b = bench(Server("unanswered"), name)
    op = next(op for op in b.workload.requests(0) if op.f in ("write", "enqueue", "add", "acquire"))
    repeatable = b.command(op)
    assert repeatable.send("n1").outcome == "info"
    assert repeatable.send_again("n2")
    assert repeatable.send_again("n3")
    first, *later = [each for each in b.server.received if each.f != "read"]
    assert later == [first, first]
    assert ([each.outcome for each in b.history], list(b.server.effects.values())) == (["ok"], [1])


@pytest.mark.parametrize(
    ("fates", "outcome", "sends"),
    [
        (("unanswered", "answered"), "ok", 2),
        (("lost", "answered"), "ok", 2),
        (("unanswered", "refused"), "info", 2),
        (("delayed", "lost"), "info", 2),
        (("answered", "refused"), "ok", 2),
        (("refused",), "fail", 1),
    ],
)
def test_all_sends_are_one_operation(bench, fates, outcome, sends):
    b = bench(Server(*fates))
    repeatable = b.command()
    repeatable.send("n1")
    repeatable.send_again("n2")
    (op,) = b.history
    assert (op.outcome, len(b.server.received)) == (outcome, sends)
    assert op.meta == ({"sent_again": True, "served_by": "n2"} if fates[1:] == ("answered",) else {})


@pytest.mark.parametrize(
    ("fates", "may_repeat", "outcome", "sends"),
    [
        (("unanswered",), True, "ok", 2),
        (("unanswered",), False, "info", 1),
        (("unanswered", "refused"), True, "info", 2),
        (("refused",), True, "fail", 1),
        ((), True, "ok", 1),
    ],
)
def test_a_client_sends_a_command_again_only_after_an_unknown_outcome(bench, fates, may_repeat, outcome, sends):
    b = bench(Server(*fates))
    assert b.worker.perform(INCR, may_repeat=lambda: may_repeat).outcome == outcome
    assert ([op.outcome for op in b.history], len(b.server.received)) == ([outcome], sends)
    assert len(set(b.server.received)) == 1


def test_the_load_sends_some_commands_again(bench):
    b = bench(Server(*["lost"] * 30))
    done = threading.Event()
    requests = itertools.chain([INCR] * 6, iter(done.set, None))
    load = Load(
        b.workload, ["n1"], make=b.connect, recorder=b.recorder, clock=MonotonicClock(), rate=1e-9, timeout_s=30,
        processes=b.processes, requests=[requests], may_repeat=lambda: True,
    )  # fmt: skip
    load._pace.skip = load._pace.next_ns = load._pace.retry_ns = lambda *_: 0
    load.start()
    assert done.wait(30)
    load.stop()
    assert list(Counter(b.server.received).values()) == [2, 1, 1, 2, 1, 1]


def test_nothing_is_sent_again_once_a_restore_has_begun(bench):
    b = bench(Server("unanswered"))
    repeatable = b.command()
    repeatable.send("n1")
    b.recorder.nemesis("restore", {"id": 1, "phase": "intend", "fault": {"fault": "restore"}})
    assert not repeatable.send_again("n1")
    assert ([op.outcome for op in b.history], len(b.server.received)) == (["info"], 1)


def test_a_client_that_hangs_beyond_its_send_cannot_send_more(bench):
    """Otherwise it and the second send could both go on after a cas that found another value."""
    b = bench(Server())
    with Transcript().sending():
        context = contextvars.copy_context()
    with pytest.raises(DefiniteError):
        context.run(b.connect("n1", 0).invoke, INCR)
    assert not b.server.received


def test_a_workload_that_makes_another_request_the_second_time_sends_nothing(bench):
    b, transcript = bench(Server()), Transcript()
    with transcript.sending():
        b.connect("n1", 0).invoke(INCR)
    with transcript.sending():
        for _ in range(2):
            with pytest.raises(DefiniteError):
                b.connect("n1", 0).invoke(Invocation("incr", 1, 6))
    assert len(b.server.received) == 1


def test_an_operation_that_has_ended_makes_no_new_request(bench):
    b = bench(Server(forgets=True), "queue")
    repeatable = b.command(Invocation("enqueue", 1, 7))
    repeatable.send("n1")
    repeatable.send_again("n1")
    assert len(b.server.effects) == 1
    assert b.anomalies == ["answer-changed"]


@pytest.mark.parametrize(("forgets", "anomalies"), [(False, []), (True, ["answer-changed"])])
def test_another_answer_is_an_anomaly(bench, forgets, anomalies):
    b = bench(Server(forgets=forgets))
    repeatable = b.command()
    repeatable.send("n1")
    repeatable.send_again("n2")
    assert b.anomalies == anomalies


class Tickets(Spec):
    @command(ignore=["index"])
    def take(self): ...

    @query
    def read(self): ...


@pytest.mark.parametrize(("second", "is_valid"), [({"n": 1, "index": 9}, True), ({"n": 2, "index": 4}, False)])
def test_the_fields_that_a_class_ignores_may_differ(bench, second, is_valid):
    b = bench(Server(), workload_of(Tickets)(1, 1))
    answers = iter([{"n": 1, "index": 4}, second])
    b.server.apply = lambda op: next(answers)
    repeatable = b.command(Invocation("take", 0, ()))
    repeatable.send("n1")
    repeatable.send_again("n1")
    assert check_repeated_answers(b.history)[0].is_valid == is_valid


@pytest.mark.parametrize("forgets", [False, True])
def test_the_verdict_agrees_with_the_servers_own_count_of_effects(bench, forgets):
    """Sends get lost, refused or delayed at random. The truth is whether the server applied an id twice."""
    verdicts = Counter()
    for seed in range(25):
        rng = Random(seed)
        fates = rng.choices(["answered", "answered", "unanswered", "lost", "delayed", "refused"], k=40)
        b = bench(Server(*fates, forgets=forgets))
        commands = []
        for step in range(8):
            op, choice = Invocation("incr", 1, 100**step), rng.random()  # no sum of others explains a second effect
            if choice < 0.3:
                b.worker.perform(op, may_repeat=lambda: True)
            elif choice < 0.6 or not commands:
                commands.append(b.command(op))
                commands[-1].send("n1")
            else:
                rng.choice(commands).send_again("n2")
            if b.server.delayed and rng.random() < 0.5:
                b.server.apply(b.server.delayed.pop(0))
        b.worker.send(READ)
        is_broken = max(b.server.effects.values(), default=0) > 1
        assert bool(b.anomalies) == is_broken, seed
        verdicts[is_broken] += 1
    assert bool(verdicts[True]) == forgets
