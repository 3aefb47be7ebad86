"""Composite faults that hit a minority, and leave the leader alone."""

from __future__ import annotations

from capsize.errors import Declined
from capsize.nemesis.faults.composite.kind import Details, composite
from capsize.nemesis.faults.composite.steps import FaultSteps
from capsize.nemesis.faults.partition import Partition, split
from capsize.nemesis.faults.process import Kill

POLL_S = 0.1
ELECTIONS = 3
"""A follower that hears nothing may wait longer for a leader than an election takes."""
RESET_S = 0.3
"""How long the old connections stay broken: TCP must try to send on them again within this time."""


@composite(
    "late-return",
    Partition,
    target="follower-minority",
    sever=True,
    hooks=frozenset({"status"}),
    nodes=3,
    claims="leaders",
    when_caught_up=True,
    phase=0.84,
    last=1,
)
def late_return(steps: FaultSteps) -> Details:
    """Cut off a minority of the followers until one of them tries to become leader, then reconnect them.

    They return in a later term than the leader, which has to give way to a new one (Ongaro's thesis, §4.2.3). Nodes
    that are still catching up when they are cut off may not try to become leader.
    """
    steps.inject()
    steps.confirm()
    admin = steps.active.admin
    _, term = admin.leader()

    def later_terms() -> dict[str, int]:
        terms = {name: status.term or 0 for name, status in admin.statuses().items()}
        return {name: terms[name] for name in steps.targets if terms.get(name, 0) > (term or 0)}

    later = steps.until(later_terms, ELECTIONS * steps.election_s, "the fault late-return", every_s=POLL_S)
    return {"leader_in_term": term, "returned_in_term": later or {}}


@composite("lose-replies", Partition, target="follower-minority", shape="deaf", nodes=3, picks_leader=True, phase=0.56)
def lose_replies(steps: FaultSteps, lost_s: float = 0.15, times: int = 2) -> None:
    """Let followers send but not receive, then reset their connections, so that the replies are lost.

    The leader commits what they forwarded during the cut. A follower that sends it again applies it twice; one
    that reports a failure denies a committed write. New connections work at once, because a retry follows at once.

    The first cut lasts until it is probed, which can outlast the clients' timeout. Each further one lasts `lost_s`.
    """
    steps.inject()
    steps.confirm()
    for nth in range(times):
        if nth:
            steps.reconnect()
            steps.cut(steps.plan.cuts)
            steps.sleep(lost_s)
        steps.reset(split([steps.targets, steps.others()]))
        steps.sleep(RESET_S)


@composite(
    "kill-after-snapshot",
    Kill,
    target="follower-minority",
    hooks=frozenset({"snapshot"}),
    claims="leaders",
    when_caught_up=True,
    only_waits=True,
    phase=0.56,
    last=1,
)
def kill_after_snapshot(steps: FaultSteps) -> None:
    """Make nodes take a snapshot and compact their log, kill them at that moment, then restart them."""
    if refusals := steps.active.on_each(steps.targets, steps.active.admin.snapshot):
        raise Declined(f"the system refused the snapshot: {'; '.join(refusals.values())}")
    steps.kill(steps.targets)
    steps.confirm()
    steps.await_end()
