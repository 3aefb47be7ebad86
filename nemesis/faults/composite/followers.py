"""Composite faults that hit a minority, and leave the leader alone."""

from capsize.errors import Declined
from capsize.nemesis.catching_up import catching_up
from capsize.nemesis.fault import Plan
from capsize.nemesis.faults.admin_requests import TransferLeadership
from capsize.nemesis.faults.composite.kind import Details, composite
from capsize.nemesis.faults.composite.steps import FaultSteps
from capsize.nemesis.faults.partition import Partition, split
from capsize.nemesis.faults.process import Kill
from capsize.nemesis.promotion import promote

POLL_S = 0.1
ELECTIONS = 3
"""A follower that hears nothing may wait longer for a leader than an election takes."""
RESET_S = 0.3
"""How long the old connections stay broken: TCP must try to send on them again within this time."""
CAUGHT_UP_WITHIN_S = 5.0
LEADS_WITHIN_S = 2.0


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


@composite(
    "lead-after-restart",
    Kill,
    target="follower-minority",
    hooks=TransferLeadership.hooks,
    claims="leaders",
    picks_leader=True,
    brisk={"target": "recovered", "dead_s": 0.0, "serve_s": 0.35, "grace_s": 0.3},
    phase=0.9,
)
def lead_after_restart(steps: FaultSteps, dead_s: float = 0.2, serve_s: float = 0.7, grace_s: float = 3.0) -> Details:
    """End a minority of the followers, restart them, and let each of them lead for a while.

    The first one ends by SIGTERM, so it can save its state; the others by SIGKILL. Elections rarely choose a node that
    has just started, so clients seldom see what it has forgotten. In the mix `brisk` it hits one node, whose log was
    just repaired or replaced by a snapshot.
    """
    steps.stop(steps.targets[:1], grace_s)
    steps.kill(steps.targets[1:])
    steps.confirm()
    steps.sleep(dead_s)
    errors = steps.start(steps.targets)
    return {"led": {name: errors.get(name) or _let_lead(steps, name, serve_s) for name in steps.targets}}


def _let_lead(steps: FaultSteps, name: str, serve_s: float) -> str:
    """Make `name` the leader as soon as it has caught up; return "yes", or why it does not lead."""
    active = steps.active
    if not steps.until(lambda: catching_up(active) is None, CAUGHT_UP_WITHIN_S, "a node to catch up", every_s=POLL_S):
        return "it did not catch up in time"

    def transfer(leader: str) -> None:
        TransferLeadership((name,)).inject(steps.number, Plan((leader, name)), active)

    try:
        if not promote(name, steps.leader, transfer, active.waiter, within_s=LEADS_WITHIN_S, every_s=POLL_S):
            return "there was no leader" if steps.leader() is None else "another node was elected"
    except Declined as reason:
        return str(reason)
    steps.sleep(serve_s)
    return "yes"
