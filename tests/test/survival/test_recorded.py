"""Which requests after the load are operations, with which outcome, and which node gets the commands."""

from unittest.mock import Mock

import pytest
from answering import Answering, asker_of
from virtual_time import VirtualWaiter

from capsize.checker.spec.arguments import Arguments
from capsize.checker.survival.by_model import SETTLED
from capsize.checker.survival.rules import QueryRule
from capsize.cluster.protocols.json_lines import NotKnown
from capsize.errors import DefiniteError, NotLeader
from capsize.history.operation import Invocation
from capsize.history.recorder import Recorder
from capsize.history.unknown_replies import UnknownReply
from capsize.test.survival.recorded import RecordedRequests

RULES = {"get": QueryRule(has_body=True), "peek": QueryRule(has_body=True, local=True), "show": QueryRule()}
PUT, GET, PEEK, SHOW = (Invocation(f, 0, Arguments()) for f in ("put", *RULES))
UNKNOWN_REPLY = NotKnown(str(UnknownReply("400 ask n3", "client.py")))


@pytest.fixture
def errors():
    """By node, what its client raises."""
    return {}


@pytest.fixture
def workload():
    return Mock(reads=list(RULES), query_rules=RULES)


@pytest.fixture
def requests(errors, workload, tmp_path):
    def send(node, op):
        clock.advance(1)
        if node in errors:
            raise errors[node]
        return node

    clock = VirtualWaiter()
    recorder = Recorder(tmp_path / "history.jsonl", clock)
    yield RecordedRequests(asker_of(send, workload, recorder), recorder, workload)
    recorder.close()


def test_the_workload_learns_the_answer_to_a_command_once_and_none_to_a_query(requests, workload):
    requests.command(PUT)
    requests.query("n1", GET)
    workload.on_answer.assert_called_once_with(-1, PUT, "ok", "n1")


def test_commands_avoid_a_node_whose_reply_the_client_did_not_know(requests, errors):
    errors.update(n1=UNKNOWN_REPLY, n2=UNKNOWN_REPLY)
    requests.settled_queries([(GET, "n1")])
    assert [requests.command(PUT)[0] for _ in range(3)] == ["info", "ok", "ok"]


def test_queries_without_a_body_show_such_nodes_too(requests, errors):
    errors.update(n1=UNKNOWN_REPLY, n2=UNKNOWN_REPLY)
    for node in ("n1", "n2"):
        assert requests.query(node, SHOW).outcome == "fail"
    assert requests.command(PUT)[0] == "ok"


@pytest.mark.parametrize(("error", "meta"), [(NotLeader("ask n2"), {"not_leader": True}), (DefiniteError("full"), {})])
def test_a_command_that_certainly_failed_goes_to_the_next_node(requests, errors, error, meta):
    errors["n1"] = error
    assert [requests.command(PUT) for _ in range(2)] == [("ok", "n2")] * 2
    assert [(op.outcome, dict(op.meta or {})) for op in requests.history()] == [("fail", meta), ("ok", {}), ("ok", {})]


def test_a_command_whose_client_did_not_connect_has_failed(requests, monkeypatch):
    monkeypatch.setattr(Answering, "open", Mock(side_effect=[TimeoutError(), None]))
    assert requests.command(PUT) == ("ok", "n2")
    assert [op.outcome for op in requests.history()] == ["fail", "ok"]


def test_a_shortage_of_the_machine_is_noted(requests, errors, monkeypatch):
    noted = []
    monkeypatch.setattr("capsize.test.clients.worker.note_error", noted.append)
    errors["n1"] = MemoryError()
    requests.query("n1", GET)
    assert noted == [errors["n1"]]


def test_a_command_with_a_lost_answer_is_not_repeated_and_ends_its_process(requests, errors):
    errors["n1"] = TimeoutError()
    assert requests.command(PUT) == ("info", None)
    errors.clear()
    errors.update(n2=DefiniteError(), n3=DefiniteError())
    assert requests.command(PUT) == ("ok", "n1")
    lost, *_, later = requests.history()
    assert lost.process != later.process


def test_a_linearizable_query_is_an_operation_until_its_first_answer_in_each_stage(requests, errors):
    errors["n1"] = TimeoutError()
    requests.query("n1", GET)
    errors.clear()
    for _ in range(2):
        assert [requests.query("n1", each).result for each in (GET, GET, PEEK, SHOW)] == ["n1"] * 4
        requests.begin_stage()
    assert [(op.f, op.outcome) for op in requests.history()] == [("get", "fail"), ("get", "ok"), ("get", "ok")]


def test_settled_queries_all_overlap(requests):
    requests.settled_queries([(PEEK, "n1"), (GET, "n1"), (PEEK, "n2")])
    history = list(requests.history())
    assert [op.meta for op in history] == [SETTLED] * 3
    assert max(op.call_ns for op in history) < min(op.return_ns for op in history)
