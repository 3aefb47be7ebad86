"""etcd's watch, against a recorded order of messages."""

import base64
import json

import pytest

from capsize.cluster.systems.etcd import watch

CREATED = {"header": {"revision": "9"}, "created": True}
PROGRESS = {"header": {"revision": "9"}}
ONE = base64.b64encode(b"1").decode()
EVENTS = {"header": {"revision": "9"}, "events": [{"kv": {"key": ONE, "value": ONE, "mod_revision": "9"}}]}


class Replayed:
    def __init__(self, messages):
        self.lines = [b"HTTP/1.0 200 OK", b"", *(json.dumps({"result": message}).encode() for message in messages)]

    def line(self):
        if not self.lines:
            raise TimeoutError
        return self.lines.pop(0)

    def send(self, data):
        pass

    def expect_within(self, seconds):
        pass


@pytest.mark.parametrize("messages", [(CREATED, EVENTS, PROGRESS), (PROGRESS, CREATED, EVENTS)])
def test_the_confirmation_of_a_watch_is_not_taken_for_progress(monkeypatch, messages) -> None:
    monkeypatch.setattr(watch, "Stream", lambda address, timeout_s: Replayed(messages))
    reply = watch.EtcdWatch(("127.0.0.1", 1)).changes(9, 1.0)
    assert reply.result == ((9, ((1, 1),)),)
    assert reply.meta["next"] == 10
