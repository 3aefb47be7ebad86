"""Tells whether a node has appended certain entries, from the bytes that capsize's own disk sees.

No log format is known. But the bytes of an entry are much the same on all nodes, and some of them, such as its index
and its command, are new. So two nodes that append the entries show what a third one would write for them.
"""

import base64
import logging
import re
from collections.abc import Iterable, Mapping, Sequence, Set
from dataclasses import dataclass

from capsize.cluster.node import Node

log = logging.getLogger(__name__)

MARK_BYTES = 12
MIN_MARKS = 24
"""With fewer marks, the nodes' files have too little in common: they may be encrypted."""
APPENDED_FROM = 0.2
"""The share of the marks that a node has written if it has appended the entries.

It is usually over 0.7, but batches change some bytes. Without the entries it is below 0.1: later ones repeat a few.
"""
MIN_WINDOW_BYTES, WINDOW_BYTES_PER_MARK = 8192, 4
"""Only marks that are close together count. Hundreds of later entries would repeat too many, but far apart."""
FAMILIAR_FROM = 0.25
"""A node's log is understood if it repeats earlier bytes more than this share as often as the marked entries did."""
MAX_COMPRESSION = 24
PADDING = re.compile(rb"\0{16,}")


@dataclass(frozen=True, slots=True)
class LogMarks:
    """For each kind of file, pieces of bytes that only some entries have."""

    by_kind: Mapping[str, Set[bytes]]
    lengths: Mapping[str, int]
    """For each kind, the most bytes that a node has written for these entries, without padding."""
    usual: Mapping[str, tuple[Set[bytes], float]]
    """For each kind, the pieces of the earlier entries, and the share of the marked entries that consists of them."""

    @classmethod
    def of(cls, earlier: Sequence[Mapping[str, bytes]], later: Sequence[Mapping[str, bytes]]) -> LogMarks | None:
        """Return the marks of the entries between two looks at the same nodes; None if they have left too few."""
        by_kind: dict[str, Set[bytes]] = {}
        lengths: dict[str, int] = {}
        usual: dict[str, tuple[Set[bytes], float]] = {}
        for kind in set(later[0]).intersection(*earlier, *later):
            new = [after[kind][len(before[kind]) :] for before, after in zip(earlier, later, strict=True)]
            common = _pieces(new[0]).intersection(*map(_pieces, new[1:]))
            known = set[bytes]().union(*(_pieces(before[kind]) for before in earlier))
            marks = common - known
            if len(marks) >= MIN_MARKS:
                by_kind[kind], lengths[kind] = marks, max(len(_without_padding(data)) for data in new)
                usual[kind] = known, min(_share_of(known, _without_padding(data)) for data in new)
        return cls(by_kind, lengths, usual) if by_kind else None

    def share_in(self, written: Mapping[str, bytes]) -> float | None:
        """Return the largest share of the marks that one kind of file has; None if its bytes are not known."""
        if not written.keys() >= self.by_kind.keys():
            return None
        return max(
            _most_together(marks, self.lengths[kind], written[kind]) / len(marks)
            for kind, marks in self.by_kind.items()
        )

    def were_appended(self, written: Mapping[str, bytes], missed: float) -> bool | None:
        """Return whether these bytes have the marked entries; None if they are not all known, or could hide them.

        The node has missed this many times as many entries as are marked.
        """
        share = self.share_in(written)
        log.info("share of the marks of the missed entries that the node has written: %s", share)
        if share is None:
            return None
        if share < APPENDED_FROM and all(self._may_hide(kind, written[kind], missed) for kind in self.by_kind):
            return None
        return share >= APPENDED_FROM

    def _may_hide(self, kind: str, written: bytes, missed: float) -> bool:
        """Return whether a node began with many bytes that do not look like entries, such as a compressed batch."""
        (known, usual_share), length = self.usual[kind], self.lengths[kind]
        data = _without_padding(written)
        has_room = MAX_COMPRESSION * len(data) > missed * length
        return has_room and _share_of(known, data[: 2 * length]) <= FAMILIAR_FROM * usual_share


def written_by(node: Node, kinds: Iterable[str]) -> dict[str, bytes]:
    """Return what a node has written since `record_writes`, without the kinds of files that got too much to keep."""
    return {kind: base64.b64decode(data) for kind, data in node.disk.written(list(kinds)).items() if data is not None}


def _without_padding(data: bytes) -> bytes:
    return PADDING.sub(b"\0", data)


def _share_of(pieces: Set[bytes], data: bytes) -> float:
    """Return the share of the data's positions at which one of the pieces begins."""
    return sum(data[start : start + MARK_BYTES] in pieces for start in range(len(data))) / max(1, len(data))


def _most_together(marks: Set[bytes], length: int, data: bytes) -> int:
    """Return the largest number of marks in one window of the data. On other nodes, they lie within `length` bytes."""
    width, data = max(MIN_WINDOW_BYTES, WINDOW_BYTES_PER_MARK * len(marks), length), _without_padding(data)
    windows = (data[start : start + width] for start in range(0, len(data) + 1, width // 2))
    return max(len(marks & _pieces(window)) for window in windows)


def _pieces(data: bytes) -> set[bytes]:
    parts = set(PADDING.split(data))
    return {part[start : start + MARK_BYTES] for part in parts for start in range(len(part) - MARK_BYTES + 1)}
