"""The clients that ask for the status do not outlive their run."""

from __future__ import annotations

import threading
from types import SimpleNamespace

import pytest
from fake_cluster import FakeSystem

from capsize.cluster.loading import requested_hooks


def test_an_idle_status_client_is_closed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(requested_hooks, "IDLE_S", 0.01)
    closed = threading.Event()
    client = SimpleNamespace(open=lambda: None, request=lambda *_: {"role": "leader"}, close=closed.set)
    requests = requested_hooks.HookRequests(FakeSystem(), lambda node: client)
    for name in ("n1", "n2"):
        assert requests._status(SimpleNamespace(name=name)).role == "leader"
        assert closed.wait(60)
        closed.clear()
