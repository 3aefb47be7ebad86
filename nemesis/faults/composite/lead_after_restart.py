"""Make restarted nodes lead, so that clients see the state that they recovered from disk."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any

from capsize.errors import Declined
from capsize.nemesis.active import ActiveFaults, Errors
from capsize.nemesis.catching_up import catching_up
from capsize.nemesis.fault import Fault, Plan, Wait
from capsize.nemesis.faults.admin_requests import TransferLeadership
from capsize.nemesis.faults.process import Kill, stop_gracefully
from capsize.nemesis.promotion import promote

POLL_S = 0.1
CAUGHT_UP_WITHIN_S = 5.0
LEADS_WITHIN_S = 2.0


@dataclass(frozen=True)
class LeadAfterRestart(Kill):
    """End a minority of the followers, restart them, and let each of them lead for a while.

    The first one ends by SIGTERM, so it can save its state; the others by SIGKILL. Elections rarely choose a node that
    has just started, so clients seldom see what it has forgotten.
    """

    target: tuple[str, ...] | str = "follower-minority"
    dead_s: float = 0.2
    serve_s: float = 0.7
    grace_s: float = 3.0

    word = "lead-after-restart"
    hooks = frozenset({"status", "transfer_leadership"})
    hits = ("follower-minority",)
    claims = "leaders"
    picks_leader = True
    phase = 0.9

    def shortened(self) -> Fault:
        """Return the variant for one node, whose log was just repaired or replaced by a snapshot."""
        return replace(self, target="recovered", dead_s=0.0, serve_s=self.serve_s / 2, grace_s=0.3)

    def inject(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        first, *others = plan.targets
        return stop_gracefully(number, [first], active, self.grace_s) | active.hold(self.state, number, others)

    def during(self, number: int, plan: Plan, active: ActiveFaults, wait: Wait) -> Mapping[str, Any]:
        """Restart the nodes, and hand leadership to one after the other, even if the fault's time is over."""
        active.waiter.sleep(self.dead_s, f"the fault {self.word}")
        errors = active.release(self.state, number, plan.targets)
        led: dict[str, str] = {}
        for name in plan.targets:
            led[name] = errors.get(name) or self._let_lead(number, name, active)
        wait(0.0)
        return {"led": led}

    def _let_lead(self, number: int, name: str, active: ActiveFaults) -> str:
        """Make `name` the leader as soon as it has caught up; return "yes", or why it does not lead."""
        admin = active.admin
        if not active.waiter.until(
            lambda: catching_up(active) is None, CAUGHT_UP_WITHIN_S, "a node to catch up", every_s=POLL_S
        ):
            return "it did not catch up in time"
        try:
            leads = promote(
                name,
                lambda: admin.leader()[0],
                lambda leader: TransferLeadership((name,)).inject(number, Plan((leader, name)), active),
                active.waiter,
                within_s=LEADS_WITHIN_S,
                every_s=POLL_S,
            )
        except Declined as reason:
            return str(reason)
        if not leads:
            return "there was no leader" if admin.leader()[0] is None else "another node was elected"
        active.waiter.sleep(self.serve_s, f"the fault {self.word}")
        return "yes"
