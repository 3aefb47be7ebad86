"""Quirks of servers that refuse requests in unusual ways. A refused request has no effect, so its outcome is "fail"."""

from __future__ import annotations

import zlib
from typing import Any

from ..core import Core
from ..server import LEADER, MS
from . import quirk


class Refusing(Core):
    """A server that may refuse a request of a client before it does anything for it."""

    def why_refuse(self) -> str:
        """Return the error for the request that has just arrived, or "" to serve it."""
        return ""

    def submit(self, rid: str, kind: str, client: str, seq: int, data: str) -> None:
        if error := self.why_refuse():
            self.reply(rid, "fail", None, error, 0)
        else:
            super().submit(rid, kind, client, seq, data)

    def submit_read(self, rid: str, key: Any) -> None:
        if error := self.why_refuse():
            self.reply(rid, "fail", None, error, 0)
        else:
            super().submit_read(rid, key)


@quirk("requests.rate_limit", "a node accepts 5 requests a second, and 10 at once; it refuses the others")
class RateLimit(Refusing):
    INTERVAL_NS = 200 * MS
    BURST = 10
    paid_until_ns = 0

    def why_refuse(self) -> str:
        paid_until_ns = max(self.paid_until_ns, self.now_ns) + self.INTERVAL_NS
        if paid_until_ns - self.now_ns > self.BURST * self.INTERVAL_NS:
            return "429 Too Many Requests"
        self.paid_until_ns = paid_until_ns
        return super().why_refuse()


@quirk("errors.other_words", "only the leader serves clients, and every error is a code, such as 'status 0x3f1a'")
class OtherWords(Refusing):
    def why_refuse(self) -> str:
        return super().why_refuse() if self.role == LEADER else "not the leader"

    def reply(
        self, rid: str, outcome: str, result: Any, error: str, log_index: int, *, term: int | None = None
    ) -> None:
        if error:
            error = f"status {zlib.crc32(error.encode()) & 0xFFFF:#06x}"
        super().reply(rid, outcome, result, error, log_index, term=term)
