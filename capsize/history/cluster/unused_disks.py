"""What the probe of a disk fault records if its nodes had not written to their disks."""

from collections.abc import Sequence

from capsize.history.cluster.timeline import RecordedFault
from capsize.text.joining import joined

UNUSED_DISKS = "unused_disks"
ALL, TARGETS = "all", "targets"


def unused_detail(targets: Sequence[str], *, is_cluster: bool) -> dict[str, str]:
    """Return the detail of such a probe. `is_cluster`: no other node had written, either."""
    nodes = "no node has written" if is_cluster else f"{joined(targets)} wrote nothing"
    reason = f"{nodes} to its data disk since the first request; the server must keep its files in {{data}}"
    return {UNUSED_DISKS: ALL if is_cluster else TARGETS, "reason": reason}


def found_no_disk_in_use(fault: RecordedFault) -> bool:
    """Return whether no node at all had written to its disk before this fault."""
    return fault.detail("probe").get(UNUSED_DISKS) == ALL
