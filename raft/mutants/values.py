"""Mutants that show only with large values, or with unusual text."""

from __future__ import annotations

from ..log import Entry
from ..persistence.segments import SegmentedLog
from ..persistence.storage import DiskStorage
from . import mutant

READ_BUFFER = 128 << 10


class _ReadsIntoBuffer(SegmentedLog):
    def decode(self, payload: bytes) -> Entry:
        return super().decode(payload[:READ_BUFFER])


@mutant(
    "recover.long_record_unread",
    "a restart reads each record into a buffer of 128 KB, and takes a longer one for damage",
    "durability",
    needs_scenario=True,
)
class LongRecordUnread(DiskStorage):
    log_class = _ReadsIntoBuffer


class _DropsNul(SegmentedLog):
    def decode(self, payload: bytes) -> Entry:
        entry = super().decode(payload)
        return entry._replace(data=entry.data.replace("\\u0000", ""))


@mutant(
    "recover.nul_dropped",
    "a restart drops the NUL characters of keys and values, as if they were padding",
    "durability",
    needs_scenario=True,
)
class NulDropped(DiskStorage):
    log_class = _DropsNul
