"""A clone must get what its original got, or a change that comes with time would be blamed on a restart."""

import itertools
from types import SimpleNamespace

import pytest

from capsize.checker.survival.stages import Round, Stage, SurvivalStep
from capsize.history.columns import History
from capsize.history.operation import Invocation, Operation, freeze, thaw
from capsize.spec import Spec, command, query, seen
from capsize.test.survival.commands import FURTHER_COMMANDS, FURTHER_S, MAX_CLONES_S, SLACK_S, Commands
from capsize.waiter import Waiter
from capsize.workloads.framework.spec_workload import workload_of

S = 10**9


class Leases(Spec):
    @command(ttl=[1, 2, 3])
    def grant(self, ttl): ...

    @command(lease=seen("grant"))
    def renew(self, lease): ...

    @query
    def count(self): ...


class Server:
    """Stands in for the requests and the clock. It answers each command with a new id."""

    def __init__(self, operations=(), outcome="ok", takes_s=0.001, spec=Leases):
        self.operations, self.outcome, self.takes_s = operations, outcome, takes_s
        self.sent, self.ids = [], itertools.count(900)
        self.workload, self.waiter = workload_of(spec)(1, 1), Waiter()
        self.commands = Commands(self.workload, self, self, self.waiter)

    def now_ns(self):
        return round(len(self.sent) * self.takes_s * S)

    def history(self):
        return History.of(self.operations)

    def command(self, op):
        self.sent.append((op.key, op.f, dict(thaw(op.value))))
        return self.outcome, next(self.ids)


def operation(key, at_s, f, *, result=None, outcome="ok", until_s=None, **arguments):
    return_ns = (until_s or at_s) * S + 1
    return Operation(at_s, f, key, freeze(arguments), at_s * S, return_ns, outcome, result)


def change_at_20_s(key):
    asked = Invocation("count", key)
    rounds = [Round(at_s * S, {asked: {"n1": answer}}) for at_s, answer in ((19, 1), (20, 0), (25, 0))]
    return SimpleNamespace(query=asked, right_nodes=("n1",), stage=Stage(SurvivalStep.RESTART, 0, rounds=rounds))


def test_a_clone_gets_the_commands_that_succeeded_before_the_change_with_its_own_ids():
    server = Server(
        [
            operation(50, 1, "count"),
            operation(50, 2, "grant", ttl=1, result=7, until_s=4),
            operation(50, 3, "grant", ttl=2, result=8),
            operation(50, 5, "grant", ttl=3, outcome="fail"),
            operation(50, 6, "renew", lease=99),  # no answer had this id
            operation(50, 7, "renew", lease=7),
            operation(50, 21, "renew", lease=8),
        ]
    )
    (clone,) = server.commands.build_clones([change_at_20_s(50)], None)
    key = clone["key"]
    assert key != 50
    assert clone == {"of": 50, "key": key, "watch_s": 18 + SLACK_S}
    assert server.sent == [(key, "grant", {"ttl": 2}), (key, "grant", {"ttl": 1}), (key, "renew", {"lease": 901})]


@pytest.mark.parametrize(
    ("behaviour", "most", "cloned"),
    [
        ({}, None, [51, 50]),
        ({}, 1, [51]),
        ({"takes_s": MAX_CLONES_S + 1}, None, [51]),
        ({"outcome": "info"}, None, []),
        ({"outcome": "fail"}, None, []),
    ],
)
def test_the_youngest_objects_are_cloned_first_and_only_complete_clones_count(behaviour, most, cloned):
    server = Server([operation(50, 1, "grant", ttl=1), operation(51, 2, "grant", ttl=1)], **behaviour)
    clones = server.commands.build_clones([change_at_20_s(key) for key in (50, 51, 52)], most)
    assert [clone["of"] for clone in clones] == cloned


@pytest.mark.parametrize(
    ("behaviour", "sent"),
    [({"outcome": "fail"}, FURTHER_COMMANDS), ({"outcome": "info"}, 1), ({"takes_s": 0.4 * FURTHER_S}, 3)],
)
def test_further_commands_end_at_a_lost_answer_or_when_their_time_is_over(behaviour, sent):
    server = Server(**behaviour)
    keys = [server.workload.new_object()]
    assert (server.commands.send_further(keys), len(server.sent)) == (keys, sent)


@pytest.mark.parametrize(
    ("one_state", "sent"), [(True, [{"ttl": 3}, {"lease": 99}]), (False, [{"ttl": 1}] * 3 + [{"ttl": 3}])]
)
def test_a_server_with_one_state_is_its_own_clone_and_gets_only_its_latest_commands(monkeypatch, one_state, sent):
    monkeypatch.setattr("capsize.test.survival.commands.MAX_REPEATED", 2)
    key = 0 if one_state else 50
    grants = [operation(key, at_s, "grant", ttl=ttl, result=at_s) for at_s, ttl in enumerate((1, 1, 1, 3), 1)]
    server = Server(
        [*grants, operation(key, 9, "renew", lease=99)], spec=type("Leases", (Leases,), {}, one_state=one_state)
    )
    (clone,) = server.commands.build_clones([change_at_20_s(key)], None)
    assert (clone["key"] == key, [arguments for _, _, arguments in server.sent]) == (one_state, sent)


def test_an_interruption_ends_each_series():
    server = Server([operation(50, 1, "grant", ttl=1)])
    server.waiter.cancel()
    server.commands.send_further([server.workload.new_object()])
    assert len(server.sent) == 1
    assert server.commands.build_clones([change_at_20_s(50)], None) == []
