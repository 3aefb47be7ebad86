"""The doctor with a server that has no `write`, and with a client that routes its requests itself."""

import pytest

from capsize.checker.models import Inconsistent, Model
from capsize.cluster.backends.local import LocalBackend
from capsize.cluster.loading.guard import guard
from capsize.doctor import CHECKS, examine
from capsize.doctor.sequences import shrink
from capsize.errors import DefiniteError
from capsize.history.operation import Invocation, Reply, freeze
from capsize.spec import Spec, command, query, seen
from capsize.workloads import Workload
from capsize.workloads.framework.spec_workload import workload_of

from . import wrong
from .test_doctor import LONG, bad

SLOW = pytest.mark.slow


class Booth(wrong.Wrong):
    """Sells numbered tickets."""

    lacks = frozenset({"read", "write", "cas"})

    class around(wrong.Around):  # noqa: N801
        def invoke(self, op):
            if op.f == "buy":
                return Reply(f"t{op.key}-{super().invoke(Invocation('incr', op.key, 1)).result}")
            sold = super().invoke(Invocation("get", op.key)).result or 0
            if op.f == "count":
                return Reply(freeze({"sold": sold}))
            if op.f == "is_valid":
                return Reply(op.value["ticket"] in [f"t{op.key}-{number + 1}" for number in range(sold)])
            raise DefiniteError(f"no such operation: {op.f}")


class Tickets(Spec):
    def __init__(self):
        self.sold = []

    @command
    def buy(self):
        self.sold.append(self.new_id("ticket"))
        return self.sold[-1]

    @query
    def count(self):
        return {"sold": len(self.sold)}


class OnlyLastIsValid(Tickets):
    @query(ticket=seen("ticket"))
    def is_valid(self, ticket):
        return ticket in self.sold[-1:]


class CountsToOne(Tickets, one_state=True):
    @query
    def count(self):
        return {"sold": min(1, len(self.sold))}


class CountsLocally(Tickets):
    @query(local=True)
    def count(self):
        return {"sold": min(1, len(self.sold))}


class Refunds(Tickets):
    @command
    def refund(self): ...


class OneBooth(Tickets, one_state=True):
    pass


class NeedsIds(Spec):
    @command
    def buy(self): ...

    @query(ticket=seen("buy"))
    def is_valid(self, ticket): ...


class Sales(Model):
    def init(self):
        return 0

    def step(self, state, op):
        if op.f == "buy":
            return state + 1
        return state if dict(op.result) == {"sold": state} else Inconsistent(f"expected {state}")


class Plain(Workload):
    reads, model = ("count",), Sales

    def requests(self, thread):
        return (Invocation(rng.choice(("buy", "count")), key) for rng, key, _ in self.draws(thread))


def examined(adapter, workload, *only, nodes=3):
    cls = workload_of(workload) if workload and issubclass(workload, Spec) else workload
    return examine(
        lambda: guard(adapter()),
        lambda label: LocalBackend(label, disk="plain"),
        only=only,
        nodes=nodes,
        make_workload=cls and (lambda: cls(0, 1)),
    )


def passed(examination):
    return {result.check for result in examination.results if result.verdict == "good"}


@SLOW
@LONG
@pytest.mark.realtime
@pytest.mark.parametrize("workload", [Tickets, OneBooth, NeedsIds, Plain])
def test_all_checks_work_without_write(workload):
    examination = examined(Booth, workload)
    assert bad(examination) == {}
    without_hooks = {"groups", "replica", "dump-log"}
    for_other_clients = {"answers", "lost-answers", "replies"}
    never_played = {"recover-quorum", "restore"} if workload is OneBooth else set()
    expected = CHECKS.keys() - without_hooks - for_other_clients - never_played
    assert passed(examination) >= expected | {"lost-answer", "timeout"}


@SLOW
@pytest.mark.realtime
@pytest.mark.parametrize(
    ("mistake", "workload", "check"),
    [
        (wrong.ForgetsOnRestart, Plain, "restart"),
        pytest.param(wrong.ForgetsOnRestart, NeedsIds, "restart", marks=LONG),
        pytest.param(wrong.KeepsItElsewhere, OneBooth, "wipe", marks=LONG),
        pytest.param(wrong.GoesAround, Tickets, "links", marks=LONG),
    ],
)
def test_a_wrong_adapter_is_found_without_write(mistake, workload, check):
    problems = bad(examined(type("Mistaken", (Booth, mistake), {}), workload, check))
    assert "the check broke" not in problems[check]


@SLOW
@pytest.mark.realtime
@pytest.mark.parametrize(
    ("workload", "last", "actual", "expected"),
    [
        (OnlyLastIsValid, "is_valid", "true", "false"),
        pytest.param(CountsLocally, "count", '{"sold": 2}', '{"sold": 1}', marks=LONG),
        pytest.param(CountsToOne, "count", '{"sold": 2}', '{"sold": 1}', marks=LONG),
    ],
)
def test_a_difference_is_shown_as_the_shortest_sequence(workload, last, actual, expected):
    result = examined(Booth, workload, "model", nodes=1).results[-1]
    _, *calls, expectation = result.lines
    assert result.verdict == "bad"
    assert [line.partition("(")[0].strip() for line in calls] == ["buy", "buy", f"✗ {last}"]
    assert calls[-1].endswith(actual)
    assert f"expected {expected}" in expectation


@SLOW
@pytest.mark.realtime
def test_an_operation_that_the_client_lacks_is_named():
    assert "no such operation: refund" in bad(examined(Booth, Refunds, "model", nodes=1))["model"]


class IgnoresKeys(Booth):
    class around(Booth.around):  # noqa: N801
        def invoke(self, op):
            return super().invoke(Invocation(op.f, 0, op.value))


@SLOW
@pytest.mark.realtime
@pytest.mark.parametrize(("adapter", "mixes_up"), [(IgnoresKeys, True), pytest.param(Booth, False, marks=LONG)])
def test_a_client_that_sends_all_objects_to_one_is_named(adapter, mixes_up):
    assert ("mixes up keys" in bad(examined(adapter, Tickets, "answers", nodes=1)).get("answers", "")) is mixes_up


def test_operations_that_undo_each_other_are_dropped_together():
    def replay(operations):
        return operations if sum(op.value for op in operations) == 7 else []

    operations = [Invocation("add", 0, amount) for amount in (100, 3, -100, 4, 0)]
    assert [op.value for op in shrink(operations, replay, lambda: True)] == [3, 4, 0]
    assert shrink(operations, replay, lambda: False) == operations


class Routes(wrong.AsksAnotherNode):
    client_routes = True


@SLOW
@LONG
@pytest.mark.realtime
def test_a_client_that_routes_passes_once_it_is_declared():
    undeclared = examined(wrong.AsksAnotherNode, None, "refused", "links")
    assert "client_routes" in bad(undeclared)["refused"]
    assert (undeclared.results[-1].check, undeclared.results[-1].verdict) == ("links", "skipped")
    assert passed(examined(Routes, None, "lost-answers", "refused", "links")) == {
        "start",
        "timeout",
        "refused",
        "links",
    }


@SLOW
@LONG
@pytest.mark.realtime
def test_links_that_cannot_be_cut_are_found_with_a_client_that_routes():
    assert "past a cut" in bad(examined(type("Mistaken", (Routes, wrong.GoesAround), {}), None, "links"))["links"]
