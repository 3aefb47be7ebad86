"""The workload chooses the requests that show whether a cluster is ready."""

from types import SimpleNamespace

import pytest
from fake_cluster import FakeSystem
from tickets import OneAnsweredConcert, OneConcert, SpareConcert, TicketSystem

from capsize.cluster import probe_requests
from capsize.cluster.probe_requests import READY_KEY, ProbeRequests
from capsize.errors import DefiniteError
from capsize.history.operation import Invocation


@pytest.mark.parametrize(
    ("system", "workload", "expected"),
    [
        (FakeSystem, None, [Invocation("write", READY_KEY, 1)]),
        (TicketSystem, None, []),
        (FakeSystem, SpareConcert(1, 1), [Invocation("buy", READY_KEY)]),
        (TicketSystem, OneConcert(1, 1), [Invocation("sold", 0)]),
    ],
)
def test_readiness_changes_a_spare_object_or_else_only_asks(system, workload, expected):
    sent = []
    ProbeRequests(system(), workload).check_ready(SimpleNamespace(invoke=sent.append))
    assert sent == expected


def test_a_refused_query_delays_the_start_and_prevents_it_only_if_refusals_are_answers(monkeypatch):
    def refuse(op):
        raise DefiniteError("no such concert")

    client, requests = SimpleNamespace(invoke=refuse), ProbeRequests(TicketSystem(), OneConcert(1, 1))
    monkeypatch.setattr(probe_requests, "REFUSED_QUERY_S", 600)
    with pytest.raises(RuntimeError, match="no such concert"):
        requests.check_ready(client)
    monkeypatch.setattr(probe_requests, "REFUSED_QUERY_S", 0)
    requests.check_ready(client)
    with pytest.raises(DefiniteError):
        ProbeRequests(TicketSystem(), OneAnsweredConcert(1, 1)).check_ready(client)
