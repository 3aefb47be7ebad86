"""Composite faults that hit a leader: it is replaced without noticing, or its leadership transfer fails or is late."""

from capsize.errors import Declined
from capsize.nemesis.active import ActiveFaults
from capsize.nemesis.fault import Plan, Probe
from capsize.nemesis.faults.admin_requests import TransferLeadership, request_transfer
from capsize.nemesis.faults.composite.kind import Details, composite, isolated
from capsize.nemesis.faults.composite.steps import FaultSteps
from capsize.nemesis.faults.partition import Partition, link_probe
from capsize.nemesis.faults.process import PauseProcess
from capsize.nemesis.faults.shaping import Shaping

BEHIND_S = 0.1
"""How long a follower misses entries before a transfer to it, so that the leader has to wait for it."""
REFUSAL_S = 0.3
"""How long a failing transfer may take to be answered. Some leaders answer only when a transfer has succeeded."""
TRANSFER_S = 1.0
OVERLAP = 2.5
"""How long a late transfer goes on after the request, as a multiple of the message delay.

The election needs a round trip to start.
"""


class PauseAndCut(PauseProcess):
    """A pause whose probes also check the planned cuts."""

    def probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        return super().probe(plan, active) & link_probe(plan, active, expected=True)

    def heal_probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        return super().heal_probe(plan, active) & link_probe(plan, active, expected=False)


@composite(
    "pause-process:isolated",
    PauseAndCut,
    target="leader",
    aim=isolated,
    needs=PauseProcess.needs | {"network"},
    nodes=3,
    only_waits=True,
    phase=0.24,
)
def pause_isolated(steps: FaultSteps, deaf_s: float = 0.1, alone_s: float = 0.4) -> None:
    """Pause the leader with writes in flight, and resume it behind a partition, where it cannot learn of its successor.

    A partition alone rarely shows such a leader, because it steps down about when the others elect. After a pause
    alone, the waiting messages depose it at once.

    For `deaf_s` before the pause it sends but does not receive: the next leader commits entries whose outcome the old
    one does not know. For `alone_s` after the pause it answers clients from what it knew.
    """
    steps.cut({name: steps.plan.cuts[name] for name in steps.targets})
    steps.sleep(deaf_s)
    steps.pause()
    steps.cut(steps.plan.cuts)
    steps.confirm()
    steps.await_heal()
    steps.resume()
    steps.sleep(alone_s)


@composite(
    "transfer-leader:failing",
    Partition,
    target="follower",
    hooks=TransferLeadership.hooks,
    nodes=3,
    picks_leader=True,
    only_waits=True,
    phase=0.86,
)
def failing_transfer(steps: FaultSteps) -> None:
    """Cut off a follower, and ask the leader to transfer leadership to it.

    Leaders refuse writes during a transfer. This one must give up, and serve again. It may answer in any way.
    """

    def ask_leader() -> Probe:
        leader, heir = steps.leader(), steps.targets[0]
        if leader is None or leader in steps.targets:
            raise Declined(f"the leader changed while {heir} was being cut off")
        return Probe(True, {"leader": leader, "answer": request_transfer(steps.active, leader, heir, REFUSAL_S)})

    steps.inject()
    steps.sleep(BEHIND_S)
    steps.confirm(ask_leader)
    steps.await_end()


@composite(
    "transfer-leader:late",
    Shaping,
    target="leader",
    direction="in",
    hooks=TransferLeadership.hooks,
    nodes=3,
    picks_leader=True,
    phase=0.88,
)
def late_transfer(steps: FaultSteps, delay_ms: float = 150.0) -> Details:
    """Delay messages to the leader, and ask it to transfer leadership.

    A transfer elects a successor within milliseconds, while every lease of the old leader still runs. For `delay_ms`
    two nodes then believe that they lead, and the old one has writes whose outcome it does not know.
    """
    steps.inject()
    steps.confirm()
    active = steps.active
    heirs = [name for name in steps.others(*active.away) if not active.excused(name)]
    if not heirs:
        return None
    heir = heirs[steps.number % len(heirs)]
    answer = request_transfer(active, steps.targets[0], heir, TRANSFER_S)
    steps.sleep(OVERLAP * delay_ms / 1000)
    return {"heir": heir, "answer": answer}
