"""Requests that are recorded later or never, and when a worker replaces its client."""

import itertools
from unittest.mock import Mock

import pytest

from capsize.cluster.protocols.json_lines import NotKnown
from capsize.errors import DefiniteError, NotLeader
from capsize.history.clock import MonotonicClock
from capsize.history.operation import Invocation, Reply
from capsize.history.recorder import Recorder
from capsize.history.unknown_replies import UnknownReply
from capsize.test.clients.worker import Worker

WRITE, READ = Invocation("write", 0, 1), Invocation("read", 0)


@pytest.fixture
def recorder(tmp_path):
    recorder = Recorder(tmp_path / "history.jsonl", MonotonicClock())
    yield recorder
    recorder.close()


def worker_with(*answers, recorder=None):
    client = Mock(start_s=0, keeps_s=0, **{"invoke.side_effect": answers})
    return Worker.bounded("n1", lambda *_: client, 30, itertools.count(), reads=["read"], recorder=recorder), client


@pytest.mark.parametrize(
    ("op", "answer", "outcome", "is_refused", "connections"),
    [
        (WRITE, Reply(None), "ok", False, 1),
        (WRITE, DefiniteError("full"), "fail", True, 1),
        (WRITE, NotLeader("ask n2"), "fail", False, 1),
        (WRITE, NotKnown(str(UnknownReply("409", "client.py"))), "info", False, 1),
        (WRITE, TimeoutError(), "info", False, 2),
        (READ, TimeoutError(), "fail", False, 2),
        (WRITE, Reply(b"no JSON"), "info", False, 2),
    ],
)
def test_a_client_is_replaced_only_if_a_late_answer_may_come(op, answer, outcome, is_refused, connections):
    worker, client = worker_with(answer, Reply(1))
    sent = worker.send(op)
    assert (sent.outcome, sent.is_refused) == (outcome, is_refused)
    assert (worker.send(READ).result, client.open.call_count) == (1, connections)


def test_a_client_that_did_not_connect_has_sent_nothing_and_connects_again():
    worker, client = worker_with(Reply(1))
    client.open.side_effect = [DefiniteError("closed"), None]
    sent = worker.send(WRITE)
    assert (sent.outcome, sent.asked_ns, sent.is_refused) == ("fail", None, False)
    assert (worker.send(WRITE).outcome, client.open.call_count) == ("ok", 2)


def test_the_client_of_a_last_request_stays_until_it_is_closed():
    worker, client = worker_with(TimeoutError())
    with worker:
        assert (worker.send(WRITE, is_last=True).outcome, client.close.call_count) == ("info", 0)
    assert client.close.call_count == 1


def test_a_request_can_be_recorded_later_or_never(recorder):
    worker, _ = worker_with(Reply(1), Reply(2), Reply(3), recorder=recorder)
    worker.send(READ, record=False)
    worker.send(READ)
    recorder.invoke(7, READ, "n1")
    worker.send(READ, record=False).record(recorder, 7)
    assert [(op.process, op.result) for op in recorder.live.history()] == [(0, 2), (7, 3)]


def test_a_signal_during_a_request_is_raised_after_the_outcome_is_recorded(recorder, monkeypatch):
    monkeypatch.setattr("capsize.test.clients.worker.BoundedClient", lambda client, timeout_s: client)
    worker, _ = worker_with(KeyboardInterrupt(), recorder=recorder)
    with pytest.raises(KeyboardInterrupt):
        worker.send(WRITE)
    assert recorder.outcomes == {"info": 1}


def test_a_retired_worker_sends_nothing():
    worker, client = worker_with(Reply(1))
    worker.send(WRITE)
    worker.retire()
    assert (worker.send(WRITE).outcome, client.invoke.call_count) == ("fail", 1)
