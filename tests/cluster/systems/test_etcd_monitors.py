"""The lease and the watch that are kept open through each node go on checking, or say that they did not."""

from __future__ import annotations

import base64
from collections.abc import Mapping
from typing import Any, cast

import pytest

from capsize.cluster.node import Node
from capsize.cluster.protocols.http_client import HttpStatusError
from capsize.cluster.systems.etcd.monitors import KeptWatch, unchecked
from capsize.cluster.systems.etcd.watch import EtcdWatch


class Nowhere:
    """A node at an address that is never called."""

    name = "n1"

    def reach(self, port: str) -> tuple[str, int]:
        return "127.0.0.1", 1


def change(revision: int, key: bytes = b"1", value: bytes = b"2") -> dict[str, Any]:
    texts = {"key": base64.b64encode(key).decode(), "value": base64.b64encode(value).decode()}
    return {"events": [{"kv": {**texts, "mod_revision": str(revision)}}]}


def watched(monkeypatch: pytest.MonkeyPatch, *steps: Mapping[str, Any] | Exception) -> KeptWatch:
    """Return a kept watch that has got one of these messages or errors in each step."""
    waiting: list[Mapping[str, Any] | Exception] = []

    def message(self: EtcdWatch, wait_s: float) -> Mapping[str, Any]:
        answer = waiting.pop() if waiting else TimeoutError()
        if isinstance(answer, Exception):
            raise answer
        return answer

    monkeypatch.setattr(EtcdWatch, "_begin", lambda *_: None)
    monkeypatch.setattr(EtcdWatch, "_message", message)
    watch = KeptWatch(cast(Node, Nowhere()))
    for step in steps:
        waiting.append(step)
        watch.step()
    return watch


def test_a_watch_goes_on_checking_after_keys_and_values_that_are_not_json(monkeypatch: pytest.MonkeyPatch) -> None:
    watch = watched(monkeypatch, change(2), change(3, b"locks/7/694d", b""), change(4, b"\xff", b"{}"), change(3))
    assert watch.wrong == ["duplicate-event: A watch through n1 showed revision 3 again after revision 4."]
    assert unchecked([watch]) == {}


def test_a_watch_that_no_node_ever_served_says_why(monkeypatch: pytest.MonkeyPatch) -> None:
    refused = watched(monkeypatch, HttpStatusError(401, "user name is empty"))
    assert "user name is empty" in unchecked([refused])[KeptWatch.check]
    assert unchecked([refused, watched(monkeypatch, change(2))]) == {}


def test_a_watch_that_is_stuck_at_a_message_says_so_but_not_one_that_a_fault_cut_off(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    assert "KeyError" in unchecked([watched(monkeypatch, change(2), {"events": [{}]})])[KeptWatch.check]
    assert unchecked([watched(monkeypatch, change(2), {"events": [{}]}, change(3))]) == {}
    assert unchecked([watched(monkeypatch, change(2), ConnectionResetError())]) == {}
