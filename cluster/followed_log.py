"""Reads the lines that a running node adds to a log."""

from collections.abc import Iterator
from dataclasses import dataclass

from capsize.cluster.file_transfer import MAX_TAIL_BYTES
from capsize.cluster.node import Node


@dataclass
class FollowedLog:
    """A log on a node, and how far it has been read."""

    path: str
    offset: int = 0
    rest: bytes = b""
    """The last line, as far as it was written; of a very long one, its end."""

    def new_lines(self, node: Node) -> Iterator[bytes]:
        """Yield the complete lines written since the last call. Raises CapsizeError or OSError."""
        while True:
            data, self.offset = node.read_tail(self.path, self.offset)
            *lines, rest = (self.rest + data).split(b"\n")
            self.rest = rest[-MAX_TAIL_BYTES:]
            yield from lines
            if len(data) < MAX_TAIL_BYTES:
                return
