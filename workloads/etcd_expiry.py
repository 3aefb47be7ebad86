"""etcd's leases as they expire, and a watch of their keys, as its API reference and its guarantees describe them."""

from capsize.spec import Spec, command, query, seen, unique

KEYS = ["a", "b", "c"]
TTLS_S = [2, 3600]
"""etcd extends a TTL that is shorter than one and a half election timeouts, which are 1 s by default."""
LATE_S = 3
"""A new leader adds an election timeout to every lease, and looks for expired ones twice a second."""
NO_LEASE = {"error": "requested lease not found"}


class Expiry(Spec):
    """Let etcd's leases expire, renew them, and watch their keys."""

    def __init__(self) -> None:
        self.ttls: dict[object, int] = {}
        self.entries: dict[str, dict[str, object]] = {}

    @command(ttl=TTLS_S, weight=0.5)
    def grant(self, ttl: int) -> object:
        """Create a lease."""
        lease = self.new_id("lease")
        self.ttls[lease] = ttl
        self.after(ttl, self.end, lease, late=LATE_S, monotonic=True)
        return {"lease": lease}

    @command(lease=seen("lease"), weight=0.3)
    def keep_alive(self, lease: object) -> int:
        """Renew a lease, and return its TTL; 0 if it has ended."""
        if lease in self.ttls:
            self.after(self.ttls[lease], self.end, lease, late=LATE_S, monotonic=True)
        return self.ttls.get(lease, 0)

    @command(lease=seen("lease"), weight=0.3)
    def revoke(self, lease: object) -> object:
        """End a lease now."""
        if lease not in self.ttls:
            return NO_LEASE
        self.cancel_timer(self.end, lease)
        self.end(lease)
        return None

    def end(self, lease: object) -> None:
        """Delete a lease, and all its keys in one revision."""
        del self.ttls[lease]
        attached = [key for key in KEYS if key in self.entries and self.entries[key]["lease"] == lease]
        for key in attached:
            del self.entries[key]
        if attached:
            self.emit(dict.fromkeys(attached))

    @command(key=KEYS, value=unique("v{}"), lease=seen("lease"))
    def put(self, key: str, value: str, lease: object = None) -> object:
        """Write a key, and return the revision. That detaches the key from the lease that it had."""
        if lease is not None and lease not in self.ttls:
            return NO_LEASE
        self.entries[key] = {"value": value, "lease": lease}
        self.emit({key: value})
        return {"revision": self.new_id("revision", increasing=True)}

    @query
    def read_keys(self) -> object:
        """Read all keys linearizably."""
        return self.entries
