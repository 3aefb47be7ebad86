"""Keeps old keys in use while a fault aims at their Raft group. The load would otherwise move on within seconds."""


class KeptKeys:
    """A run sets `keys`; a workload asks `replace` for the key of each request."""

    def __init__(self) -> None:
        self.keys: tuple[int, ...] = ()
        self._kept_at: dict[tuple[int, int], tuple[int, ...]] = {}

    def replace(self, key: int, first: int, thread: int, count: int) -> int:
        """Return the key for a thread's request number `count`, whose live keys begin with `first`.

        Two kept keys take the places of the second and third live key. The same arguments always give the same key,
        because a workload may generate another thread's requests to learn what that thread writes.
        """
        keys = self._kept_at.setdefault((thread, count), self.keys)
        retired = [kept for kept in keys if kept < first][:2]
        return dict(enumerate(retired, first + 1)).get(key, key)
