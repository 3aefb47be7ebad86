"""etcd's watch over its JSON gateway: a stream of changes that stays open between two operations.

The request uses HTTP/1.0, which has no chunks, so each line of the response is one message. It also asks for one
progress message: etcd sends it after all changes up to its revision.
"""

import binascii
import json
from collections.abc import Mapping
from itertools import groupby
from typing import Any

import orjson

from capsize.cluster.protocols.stream import Stream
from capsize.errors import DefiniteError
from capsize.history.operation import Reply, Value, freeze

ALL_KEYS = "AA=="
"""As first key and as end of the range, this selects all keys."""
KEPT = b"!capsize-lease/"
"""The beginning of the keys of `monitors.py`, which belong to no client. They sort before all JSON texts."""
WAIT_S = 0.25
"""How long to wait for the first change."""
MORE_S = 0.005
"""How long to wait for each further change."""
MAX_MESSAGES = 2000
"""The most messages in one reply."""


class EtcdWatch:
    """The changes from a revision on. A call that continues where the last one ended uses the same stream.

    `keys` has the fields `key` and `range_end` of a request; by default, all keys are watched.
    """

    def __init__(self, address: tuple[str, int], keys: Mapping[str, str] | None = None, wait_s: float = WAIT_S) -> None:
        self.address = address
        self._keys, self._wait_s = keys or {"key": ALL_KEYS, "range_end": ALL_KEYS}, wait_s
        self.next = 0
        """The first revision that `changes` has not covered yet."""
        self._stream: Stream | None = None

    def changes(self, start: int, timeout_s: float, *, more_s: float = MORE_S) -> Reply:
        """Return the changes since revision `start`; `meta["from"]` is later if etcd has compacted the first ones.

        `meta["ended"]` is the compacted revision if etcd ended the watch although `start` is not before it.
        `more_s` is how long to wait for each change after the first.
        """
        meta: dict[str, Value] = {}
        wait_s = self._wait_s
        if not self.continues_at(start):
            self._begin(start, timeout_s)
            wait_s = WAIT_S  # etcd serves a watch that begins in the past only every 100 ms
        changes: list[Value] = []
        for _ in range(MAX_MESSAGES):
            try:
                message = self._message(wait_s)
            except TimeoutError:
                break
            if message.get("canceled") and changes:
                self.close()
                break
            if message.get("canceled"):
                compacted = int(message["compact_revision"])
                if compacted <= start:
                    meta["ended"] = compacted
                start = max(start, compacted)
                self._begin(start, timeout_s)
                continue
            events = message.get("events", ())
            if not events:  # the progress message
                self.next = max(self.next, int(message["header"]["revision"]) + 1)
                break
            others = (event for event in events if not binascii.a2b_base64(event["kv"]["key"]).startswith(KEPT))
            for revision, group in groupby(others, key=lambda event: int(event["kv"]["mod_revision"])):
                changes.append((revision, tuple(map(_change, group))))
                self.next = max(self.next, revision + 1)
            wait_s = more_s
        return Reply(tuple(changes), {"from": start, "next": self.next, **meta})

    def continues_at(self, start: int) -> bool:
        """Return whether the open stream delivers the changes from `start` on."""
        return self._stream is not None and start == self.next

    def close(self) -> None:
        """Disconnect."""
        if self._stream is not None:
            self._stream.close()
        self._stream = None

    def _begin(self, start: int, timeout_s: float) -> None:
        """Open a new stream of changes from `start` on."""
        self.close()
        self._stream = Stream(self.address, timeout_s)
        create = {**self._keys, "start_revision": str(start)}
        body = json.dumps({"create_request": create}) + json.dumps({"progress_request": {}})
        self._stream.send(f"POST /v3/watch HTTP/1.0\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
        status = self._stream.line().decode(errors="replace")
        if " 200 " not in status:
            raise DefiniteError(f"etcd refused the watch: {status}")
        while self._stream.line():
            pass
        if not self._message(timeout_s).get("created"):
            # The progress message has overtaken the confirmation. It then says nothing about this watch.
            self._message(timeout_s)
        self.next = start

    def _message(self, wait_s: float) -> Mapping[str, Any]:
        assert self._stream is not None
        self._stream.expect_within(wait_s)
        while not (line := self._stream.line()):
            pass
        message = orjson.loads(line)
        if "result" not in message:
            raise ConnectionResetError(f"the watch ended: {message}")
        return dict(message["result"])


def _change(event: Mapping[str, Any]) -> tuple[Value, Value]:
    kv = event["kv"]
    deleted = event.get("type") == "DELETE"
    return _value(kv["key"]), None if deleted else _value(kv.get("value", ""))


def _value(text: str) -> Value:
    """Return a key or value of capsize's clients, which write JSON; others, such as those of locks, as text."""
    data = binascii.a2b_base64(text)
    try:
        if data.isdigit() and not data.startswith(b"0"):  # as most are; `json` takes ten times as long
            return int(data)
        return freeze(json.loads(data))
    except ValueError, TypeError, RecursionError:
        return data.decode(errors="backslashreplace")
