"""The families of faults by which a campaign reports what it has covered."""

from collections.abc import Mapping
from random import Random

from capsize.history.cluster.fault_table import Layer, fault_facts
from capsize.nemesis.faults import FAULTS
from capsize.nemesis.trigger import Failpoint

TYPICAL_FAULTS: Mapping[str, tuple[str, ...]] = {
    "kills": ("kill",),
    "pauses": ("pause-process",),
    "partitions": ("partition",),
    "long outages": ("partition:long", "kill:long"),
    "slow and lossy links": ("shape",),
    "stalled disks": ("pause-disk",),
    "failing disks": ("full-disk",),
    "power losses": ("power-loss",),
    "clocks": ("clock-jump",),
    "skipped time": ("skip-time",),
    "CPU and memory": ("cpu-limit",),
    "snapshots": ("snapshot",),
    "leader transfers": ("transfer-leader",),
    "membership changes": ("remove-member",),
    "failpoints": ("crash-after-append", "crash-before-reply", "crash-point"),
    "disaster recovery": ("restore", "recover-quorum"),
    "upgrades": ("upgrade",),
    "damaged files": ("torn-tail",),
}
"""Family -> its least demanding faults. A system supports the family if one of them is possible."""
BY_LAYER: Mapping[Layer | None, str] = {
    "process": "kills",
    "release": "upgrades",
    "links": "partitions",
    "clients": "partitions",
    "packets": "slow and lossy links",
    "messages": "slow and lossy links",
    "disk": "stalled disks",
    "power": "power losses",
    "files": "damaged files",
    "clock": "clocks",
    "time": "skipped time",
    "resources": "CPU and memory",
    "members": "membership changes",
    "request": "snapshots",
}


def family_of(name: str) -> str | None:
    """Return the family of a fault; None for a user's own."""
    if name not in FAULTS:
        return None
    fault, facts = FAULTS[name], fault_facts(name)
    if fault.is_outage:
        return "long outages"
    if isinstance(fault.when(Random(0), 0), Failpoint):
        return "failpoints"
    if facts.rolls_back_to is not None:
        return "disaster recovery"
    if facts.transfers:
        return "leader transfers"
    if facts.fails_writes:
        return "failing disks"
    if facts.state == "paused":
        return "pauses"
    return BY_LAYER.get(facts.layer)
