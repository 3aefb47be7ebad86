"""etcd's leases and the keys that are attached to them, as its API reference describes them."""

from random import Random

from capsize.spec import Spec, command, query, seen, unique

KEYS = ["a", "b", "c", "d"]
CHOSEN_IDS = [-(2**63), -1, 1, 2, 2**63 - 1]
"""A client may choose any int64 but 0 as the id."""
TTLS_S = [86_400, 1_000_000_000]
"""Longer than a run. The class `etcd_expiry.Expiry` lets leases expire."""
GRANTED = seen("grant.lease")
NO_LEASE = {"error": "requested lease not found"}


def chosen_id(rng: Random) -> int:
    """Return one of the ids that clients choose."""
    return rng.choice(CHOSEN_IDS)


class Leases(Spec, one_state=True):
    """Grant and revoke etcd's leases, and attach keys to them."""

    def __init__(self) -> None:
        self.ttls: dict[object, int] = {}
        self.entries: dict[str, dict[str, object]] = {}

    @command(key=KEYS, value=unique("v{}"), lease=GRANTED, weight=2)
    def put(self, key: str, value: str, lease: object = None) -> object:
        """Write a key. That detaches it from the lease that it had."""
        if lease is not None and lease not in self.ttls:
            return NO_LEASE
        self.entries[key] = {"value": value, "lease": lease}
        return None

    @command(key=KEYS, value=unique("v{}"), weight=0.3)
    def update(self, key: str, value: str) -> object:
        """Write a key with `ignore_lease`, so that it keeps its lease."""
        if key not in self.entries:
            return {"error": "key not found"}
        self.entries[key]["value"] = value
        return None

    @command(key=KEYS, weight=0.3)
    def delete(self, key: str) -> int:
        """Delete a key, and return the number of deleted keys."""
        return 0 if self.entries.pop(key, None) is None else 1

    @command(ttl=TTLS_S, lease=CHOSEN_IDS, weight=0.4)
    def grant(self, ttl: int, lease: object = None) -> object:
        """Create a lease. Without an id, etcd chooses one."""
        if lease is None:
            lease = self.new_id("lease")
        elif lease in self.ttls:
            return {"error": "lease already exists"}
        self.ttls[lease] = ttl
        return {"lease": lease}

    @command(lease=[GRANTED, chosen_id])
    def revoke(self, lease: object) -> object:
        """Delete a lease with its keys."""
        if lease not in self.ttls:
            return NO_LEASE
        del self.ttls[lease]
        for key in self._attached(lease):
            del self.entries[key]
        return None

    @query(weight=2)
    def read_keys(self) -> object:
        """Read all keys linearizably."""
        return self.entries

    @query(local=True)
    def local_keys(self) -> object:
        """Read all keys from one member's copy."""
        return self.entries

    @query(local=True)
    def list_leases(self) -> object:
        """List the leases that one member knows."""
        return set(self.ttls)

    @query(lease=GRANTED, local=True)
    def time_to_live(self, lease: object) -> object:
        """Describe a lease. The leader answers from its own state."""
        if lease not in self.ttls:
            return None
        return {"granted": self.ttls[lease], "keys": self._attached(lease)}

    def _attached(self, lease: object) -> set[str]:
        return {key for key, entry in self.entries.items() if entry["lease"] == lease}
