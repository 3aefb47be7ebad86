"""The load of a `Spec`, and whether its histories stay decidable."""

import json
import runpy
import sys
from itertools import islice
from pathlib import Path
from types import SimpleNamespace

import pytest
from leases import Lease

from capsize.api.run_config import run_config
from capsize.checker.linearizability import check_linearizable
from capsize.cluster.probe_requests import READY_KEY, ProbeRequests
from capsize.errors import AdapterError, UsageError
from capsize.history import History
from capsize.history.extras import dump_json
from capsize.history.operation import Invocation, Operation, freeze
from capsize.spec import ANY, Spec, command, query, seen, unique
from capsize.workloads.framework import loading
from capsize.workloads.framework.spec_objects import ServerObject
from capsize.workloads.framework.spec_workload import workload_of

ROOT = Path(__file__).parents[2]
BENCH = runpy.run_path(str(ROOT / "bench/state_machines.py"))


class Tickets(Spec, one_state=True):
    def __init__(self):
        self.sold = {}

    @command(price=range(-(2**63), 2**63), name=unique("guest-{}"))
    def buy(self, name, price=0):
        if price == 1:
            return "sold out"
        ticket = self.new_id("ticket")
        self.sold[ticket] = name
        return ticket

    @command
    def clear(self):
        self.sold.clear()

    @query(ticket=seen("ticket"))
    def owner(self, ticket):
        return {"name": self.sold.get(ticket), "age": ANY}

    @query
    def everything(self):
        return self.sold

    @command(seq=seen("receipts.items.seq"))
    def refund(self, seq): ...

    @query
    def receipts(self): ...


def sent(workload, f, name):
    return [op.value.get(name) for op in islice(workload.load_requests(0), 400) if op.f == f]


def test_ids_come_from_any_answer_but_not_from_refusals():
    workload = workload_of(Tickets)(1, 1)
    assert sent(workload, "owner", "ticket") == []
    for f, result in (("buy", "sold out"), ("buy", 7), ("everything", {"7": "a", "8": "b"})):
        workload.on_answer(0, Invocation(f, 0, {}), "ok", result)
    assert set(sent(workload, "owner", "ticket")) == {7, 8}
    assert [op.value for op in workload.state_queries([0]) if op.f == "owner"] == [{"ticket": 7}, {"ticket": 8}]
    assert workload.query_rules["owner"].has_body


def test_a_field_of_a_bodiless_answer_can_be_an_argument():
    workload = workload_of(Tickets)(1, 1)
    workload.on_answer(0, Invocation("receipts", 0, {}), "ok", {"items": [{"seq": 3}, {"seq": None}]})
    assert set(sent(workload, "refund", "seq")) == {3}


def test_an_operation_that_was_never_sent_is_named():
    unsent = workload_of(Tickets)(1, 1).explain_unsent(History.of([Operation(0, "buy", 0, None, 0, 1, "ok")]))
    assert "buy" not in unsent
    assert "receipts.items.seq" in unsent["refund"]


def test_arguments_are_left_out_take_boundaries_and_depend_on_the_seed():
    prices = sent(workload_of(Tickets)(1, 1), "buy", "price")
    assert {None, -(2**63), -1, 0, 1, 2**63 - 1} < set(prices)
    assert (
        prices == sent(workload_of(Tickets)(1, 1), "buy", "price") != sent(workload_of(Tickets)(2, 1), "buy", "price")
    )


def test_probes_of_one_state_are_recorded_and_idempotent():
    workload = workload_of(Tickets)(1, 1)
    assert workload.probe_change("ready", 1) is None
    assert workload.recorded_change() == Invocation("clear", 0, {})


def test_probes_of_independent_objects_change_a_spare_one():
    workload = workload_of(BENCH["Jobs"])(1, 1)
    change = workload.probe_change("ready", 1)
    assert change.f == "submit"
    assert change.key == workload.probe_query("ready").key > 10**9


def test_a_request_is_translated_for_another_object():
    workload, op = workload_of(Tickets)(1, 1), Invocation("owner", 0, {"ticket": 7})
    assert workload.renamed(op, 5, [("buy", 7, 9)]) == Invocation("owner", 5, {"ticket": 9})
    assert workload.renamed(op, 5, [("buy", 6, 9)]) is None


def test_kinds_of_operations_can_be_left_out():
    own, register = workload_of(Tickets)(1, 1), loading.make("register", 1, 1)
    own.skip_operations("buy,receipts")
    assert {op.f for op in islice(own.load_requests(0), 100)} == {"clear", "everything"}
    with pytest.raises(UsageError, match="did you mean 'clear'"):
        own.skip_operations("claer")
    register.skip_operations("cas")
    assert {op.f for op in islice(register.load_requests(0), 100)} == {"read", "write"}
    register.skip_operations("cas,read,write")
    assert list(register.load_requests(0)) == []


@pytest.mark.parametrize("number", [1, 2**70])
def test_objects_are_recorded_as_objects(number):
    answer = [{"a": {}, "b": [["c", number]]}]
    assert json.loads(dump_json({"result": freeze(answer)})) == {"result": answer}


def test_a_toml_file_names_its_class_from_any_folder(monkeypatch):
    monkeypatch.setattr(sys, "path", [*sys.path])
    monkeypatch.chdir(ROOT / "docs")
    system = "../examples/jobs/capsize-tests/system.toml"
    assert loading.make(run_config(system=system).workload, 1, 1).name == "jobs"
    assert run_config(system=system, workload="register").workload == "register"


def test_a_file_that_cannot_be_imported_is_named_with_its_line(tmp_path, monkeypatch):
    monkeypatch.setattr(sys, "path", [*sys.path])
    (tmp_path / "queue.py").write_text("from queue import Queue\nmissing\n", encoding="utf-8-sig")
    with pytest.raises(AdapterError, match=r"NameError.*queue\.py:2"):
        loading.make(f"{tmp_path}/queue.py:Jobs", 1, 1)


@pytest.mark.slow
@pytest.mark.parametrize("broken", [False, True])
@pytest.mark.parametrize("one_state", [True, pytest.param(False, marks=pytest.mark.long)])
@pytest.mark.parametrize(
    "cls", [BENCH["CLASSES"][0], *(pytest.param(cls, marks=pytest.mark.long) for cls in BENCH["CLASSES"][1:])]
)
def test_a_default_run_is_decided_with_the_default_budget(cls, one_state, broken):
    run = BENCH["SimulatedRun"](BENCH["with_one_state"](cls) if one_state else cls, 1, broken=broken)
    assert any(op.outcome == "info" for op in run.history)
    assert check_linearizable(run.history, run.workload.model()).valid is not broken


def test_a_server_with_one_state_is_ready_only_when_it_answers_a_query():
    requests = ProbeRequests(SimpleNamespace(lacks=()), workload_of(Tickets)(1, 3))
    assert requests.change(1) is None
    assert requests.query().f == "everything"


class Counter(Spec, one_state=True):
    def __init__(self):
        self.total = 0

    @command(request=unique())
    def add(self, request):
        self.total += 1

    @query
    def total_so_far(self):
        return self.total


def test_a_unique_argument_is_never_sent_twice():
    workload = workload_of(Counter)(1, 1)
    lost = next(op for op in workload.requests(0) if op.f == "add")
    workload.on_answer(0, lost, "info", None)
    assert lost.value["request"] not in sent(workload, "add", "request")
    assert workload.recorded_change() != workload.recorded_change()


def test_a_numeric_id_that_first_shows_as_a_key_stays_a_number():
    workload = workload_of(Tickets)(1, 1)
    for f, result in (("everything", {"7": "a"}), ("buy", 7)):
        workload.on_answer(0, Invocation(f, 0, {}), "ok", result)
    assert set(sent(workload, "owner", "ticket")) == {7}


def test_probes_avoid_skipped_operations():
    workload = workload_of(Tickets)(1, 1)
    workload.skip_operations("clear,everything")
    assert (workload.recorded_change().f, workload.probe_query(0).f) == ("buy", "receipts")


def test_a_skipped_query_is_not_sent_after_the_load():
    workload = workload_of(Tickets)(1, 1)
    workload.skip_operations("everything")
    assert [op.f for op in (*workload.final_reads([0]), *workload.state_queries([0]))] == ["receipts"] * 2


def test_a_subclass_declares_a_query_anew_and_a_local_one_gives_no_ids():
    class Local(Tickets, one_state=True):
        @query(local=True, verbose=[True])
        def everything(self, verbose):
            return self.sold

    workload = workload_of(Local)(1, 1)
    workload.on_answer(0, Invocation("everything", 0, {}), "ok", {"x": "a"})
    assert sent(workload, "owner", "ticket") == []


def test_a_probe_takes_a_new_object_if_the_class_would_refuse_it_again():
    class Lock(Spec):
        def __init__(self):
            self.is_held = False

        @command
        def lock(self):
            was_held, self.is_held = self.is_held, True
            return not was_held

        @query
        def held(self):
            return self.is_held

    locks, jobs = workload_of(Lock)(1, 1), workload_of(BENCH["Jobs"])(1, 1)
    assert [len({each.probe_change(READY_KEY, 1).key for _ in range(3)}) for each in (locks, jobs)] == [3, 1]


def test_seen_never_collects_the_constant_of_a_refusal():
    workload = workload_of(Lease)(1, 1)
    for f, token in (("get", 0), ("acquire", 7), ("acquire", 0)):
        workload.on_answer(0, Invocation(f, 0, {"ttl": 3600} if f == "acquire" else {}), "ok", {"token": token})
    assert set(sent(workload, "release", "token")) == {7}


def test_the_random_load_prefers_the_ids_that_are_alive():
    class Sessions(Spec, one_state=True):
        def __init__(self):
            self.alive = set()

        @command
        def begin(self):
            self.alive.add(session := self.new_id("session"))
            return session

        @command(session=seen("session"))
        def end(self, session):
            self.alive.discard(session)

        @query
        def count(self):
            return len(self.alive)

    workload = workload_of(Sessions)(1, 1)
    for session in range(1, 41):
        workload.on_answer(0, Invocation("begin", 0, {}), "ok", session)
    for session in range(5, 41):
        workload.on_answer(0, Invocation("end", 0, {"session": session}), "ok", None)
    ended = sent(workload, "end", "session")
    assert sum(session < 5 for session in ended) > len(ended) / 2


def test_one_kind_of_timer_does_not_crowd_out_another():
    target = ServerObject(0)
    target.timers["publish"] = 50
    assert (target.takes_timer("publish"), target.takes_timer("subscribe")) == (False, True)


def test_an_object_without_ids_has_no_query_if_each_needs_one():
    class Jobs(Spec):
        @command
        def submit(self):
            return self.new_id("job")

        @query(job=seen("job"))
        def state(self, job):
            return "waiting"

    workload = workload_of(Jobs)(1, 1)
    workload.on_answer(0, Invocation("submit", 1, {}), "ok", "job-1")
    assert workload.without_query([0, 1]) == [0]
