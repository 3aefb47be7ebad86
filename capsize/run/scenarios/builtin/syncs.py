"""Keeps nodes between a write and its fsync, for the scenarios that need that moment to last."""

from __future__ import annotations

import contextlib
from collections.abc import Generator, Iterable

from capsize.cluster.node import Node
from capsize.run.scenarios.manual_nemesis import NotLanded
from capsize.run.scenarios.session import Session


@contextlib.contextmanager
def holding_syncs(session: Session, nodes: Iterable[Node], seconds: float) -> Generator[None, None, None]:
    """Delay the next fsync of each node during the block, if the disk can. A node need not call fsync at all."""
    with contextlib.ExitStack() as holds:
        for node in nodes if session.can("slow-disk:fsync") else ():
            holds.enter_context(session.hold(node, "before sync **", seconds))
        yield
        with contextlib.suppress(NotLanded):
            holds.close()
