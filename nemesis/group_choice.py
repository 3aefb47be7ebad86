"""Chooses the Raft group whose leader and voters the target of a fault means."""

import random
import threading
from collections import Counter
from collections.abc import Collection

from capsize.cluster.groups import KnownGroups, kind_of


class GroupChoice:
    """Lets the kinds of groups take turns, so that one group of metadata is hit among a hundred shards."""

    def __init__(self) -> None:
        self._turns = Counter[str]()
        self._lock = threading.Lock()

    def choose(self, groups: KnownGroups, nodes: Collection[str], min_voters: int, rng: random.Random) -> str | None:
        """Return a group with a voter among `nodes`, if possible with `min_voters` there; None if there is none.

        Groups that clients are writing come first: a fault in an idle group shows little.
        """
        sizes = {name: len(set(groups.voters(name)).intersection(nodes)) for name in groups.names}
        names = [name for name in sizes if sizes[name] >= min_voters] or [name for name in sizes if sizes[name]]
        if not names:
            return None
        rng.shuffle(names)
        with self._lock:
            chosen = min(
                names,
                key=lambda name: (self._turns[kind_of(name)], name not in groups.written, name not in groups.in_use),
            )
            self._turns[kind_of(chosen)] += 1
        return chosen
