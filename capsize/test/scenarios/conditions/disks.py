"""The condition `slow-disks`: every fsync of every node takes longer, until the test ends.

That is a property of the disks, and no fault. So the nodes stay free for the faults of a scenario, and a stall is
judged as on fast disks.
"""

from capsize.test.scenarios.conditions.outages import UNUSED_DISK, possible
from capsize.test.scenarios.session import Session

SHARE_OF_DECLARED, SHARE_OF_SEEN = 0.01, 0.03
"""The delay is at most this share of the adapter's `election_s`, and of the time that elections really take.

An election must fit into the server's timeout, and can need a dozen fsyncs.
"""


def choose_delay_ms(session: Session) -> int | None:
    """Return the delay of each fsync; None without this condition. It may cut the leader off to see an election."""
    if possible(session, "disks") is None:
        return None
    declared_s = session.test.plan.system.election_s or 1.0
    return max(1, round(1000 * min(SHARE_OF_DECLARED * declared_s, SHARE_OF_SEEN * session.election_s())))


def slow_down(session: Session, delay_ms: int) -> None:
    """Delay every fsync from now on."""
    if not any(map(session.test.active.admin.has_used_disk, session.names)):
        session.test.conditions.skip("slow-disks", UNUSED_DISK)
        return
    for node in session.nodes:
        node.disk.set_fsync_delay(delay_ms)
    session.test.conditions.applied("slow-disks", f"on disks that take {delay_ms} ms for each fsync")
