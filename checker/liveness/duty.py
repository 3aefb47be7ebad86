"""A duty: something that the cluster has served, and must therefore serve again after the last heal."""

from dataclasses import asdict, dataclass
from typing import Any

from capsize.checker.liveness.stall import (
    DID_NOT_RECOVER,
    KEY_STALLED,
    NODE_STALLED,
    OPERATION_STALLED,
    READS_STALLED,
)
from capsize.history.json_object import JsonObject
from capsize.history.operation import Value, freeze

DUTIES, UNSERVED = "duties", "unserved"
"""The line that counts the duties of a run, and the line of one that was not served again."""
OVERWRITES = ("write", "put")
BLIND_WRITES = (*OVERWRITES, "append", "incr")
"""In the built-in models, no value of the key is a reason to refuse these, and they can be sent twice."""
NEED_A_VALUE = ("cas", "delete")
"""Clients may report these as failed if the key has another value, or none."""
MIN_FAILED = 5
"""Fewer failed requests of the workload show nothing: the faults may explain them."""


@dataclass(frozen=True, slots=True)
class Duty:
    """A request that must succeed. A field that is None does not matter, so `Duty()` is any write through any node."""

    f: str | None = None
    node: str | None = None
    key: Value = None
    is_read: bool = False

    @classmethod
    def of(cls, value: JsonObject) -> Duty:
        """Return the duty that `to_json` wrote."""
        f, node = value.text("f") or None, value.text("node") or None
        return cls(f, node, freeze(value.get("key")), value.get("is_read") is True)

    def to_json(self) -> dict[str, Any]:
        """Return the fields that matter."""
        return {name: value for name, value in asdict(self).items() if value is not None}

    @property
    def own_nodes(self) -> tuple[str, ...]:
        """The nodes whose restart or catching up lengthens the limit. None do if any node may serve."""
        return () if self.node is None else (self.node,)

    @property
    def anomaly(self) -> str:
        """The name of the stall in which this duty is not served."""
        if self.is_read:
            return READS_STALLED
        if self.key is not None:
            return KEY_STALLED
        if self.node is not None:
            return NODE_STALLED
        return DID_NOT_RECOVER if self.f is None else OPERATION_STALLED
