"""The lease and the watch that are kept open through each node go on checking, or say that they did not."""

import base64
import threading
from collections.abc import Mapping
from types import SimpleNamespace
from typing import Any, cast

import pytest

from capsize.cluster.node import Node
from capsize.cluster.protocols.http_client import HttpStatusError
from capsize.cluster.systems.etcd.monitors import LeaseMonitor, WatchMonitor, list_unchecked
from capsize.cluster.systems.etcd.watch import EtcdWatch


class Nowhere:
    """A node at an address that is never called."""

    name = "n1"

    def reach(self, port: str) -> tuple[str, int]:
        return "127.0.0.1", 1


def change(revision: int, key: bytes = b"1", value: bytes = b"2") -> dict[str, Any]:
    texts = {"key": base64.b64encode(key).decode(), "value": base64.b64encode(value).decode()}
    return {"events": [{"kv": {**texts, "mod_revision": str(revision)}}]}


def watched(monkeypatch: pytest.MonkeyPatch, *steps: Mapping[str, Any] | Exception) -> WatchMonitor:
    """Return a kept watch that has got one of these messages or errors in each step."""
    waiting: list[Mapping[str, Any] | Exception] = []

    def message(self: EtcdWatch, wait_s: float) -> Mapping[str, Any]:
        answer = waiting.pop() if waiting else TimeoutError()
        if isinstance(answer, Exception):
            raise answer
        return answer

    monkeypatch.setattr(EtcdWatch, "_begin", lambda *_: None)
    monkeypatch.setattr(EtcdWatch, "_message", message)
    watch = WatchMonitor(cast(Node, Nowhere()))
    for step in steps:
        waiting.append(step)
        watch.step()
    return watch


def test_a_watch_goes_on_checking_after_keys_and_values_that_are_not_json(monkeypatch: pytest.MonkeyPatch) -> None:
    watch = watched(monkeypatch, change(2), change(3, b"locks/7/694d", b""), change(4, b"\xff", b"{}"), change(3))
    assert watch.observations == ({"kind": "watch-jumped", "number": 1, "previous": 4, "revision": 3},)
    assert list_unchecked([watch]) == {}


def test_a_watch_that_no_node_ever_served_says_why(monkeypatch: pytest.MonkeyPatch) -> None:
    refused = watched(monkeypatch, HttpStatusError(401, "user name is empty"))
    assert "user name is empty" in list_unchecked([refused])[WatchMonitor.check]
    assert list_unchecked([refused, watched(monkeypatch, change(2))]) == {}


def test_a_watch_that_is_stuck_at_a_message_says_so_but_not_one_that_a_fault_cut_off(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    assert "KeyError" in list_unchecked([watched(monkeypatch, change(2), {"events": [{}]})])[WatchMonitor.check]
    assert list_unchecked([watched(monkeypatch, change(2), {"events": [{}]}, change(3))]) == {}
    assert list_unchecked([watched(monkeypatch, change(2), ConnectionResetError())]) == {}


@pytest.mark.parametrize(("keys", "ended"), [([], True), ([{"key": "AA=="}], False)])
def test_a_lease_has_ended_when_its_key_is_gone(keys: list[Any], ended: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    answers: dict[str, Any] = {
        "lease/grant": {"ID": "255", "TTL": "2"},
        "kv/put": {},
        "lease/keepalive": {"result": {}},
        "kv/range": {"kvs": keys},
    }
    times_s = iter((10.0, 10.5, 10.75))
    monkeypatch.setattr(LeaseMonitor, "_ask", lambda self, path, body: answers[path])
    lease = LeaseMonitor(cast(Node, SimpleNamespace(name="n1", monotonic=lambda: next(times_s))))
    lease.step()
    lease.step()
    observation = {"kind": "lease-ended", "number": 1, "lease": "ff", "ttl_s": 2.0, "after_s": 0.75}
    assert (lease.error, lease.observations) == (None, (observation,) if ended else ())


def test_threads_that_poll_at_once_start_one_monitor(monkeypatch: pytest.MonkeyPatch) -> None:
    """Two threads on one stream saw revisions out of order, which looked like a bug of the server."""
    monitor, started = WatchMonitor(cast(Node, Nowhere())), []
    second = threading.Thread(target=monitor.poll)

    class SlowToStart:
        def __init__(self, **arguments: Any) -> None:
            self.alive = False

        def is_alive(self) -> bool:
            return self.alive

        def start(self) -> None:
            started.append(self)
            if len(started) == 1:
                second.start()
                second.join(0.2)  # with the lock, it cannot end yet
            self.alive = True

    monkeypatch.setattr("capsize.cluster.systems.etcd.monitors.threading", SimpleNamespace(Thread=SlowToStart))
    monitor.poll()
    second.join(60)
    assert len(started) == 1
