"""Force an election that includes nodes whose logs are behind."""

from __future__ import annotations

import random
from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from typing import Any

from capsize.cluster.link_quality import LinkQuality
from capsize.nemesis.active import ActiveFaults, Errors
from capsize.nemesis.catching_up import catching_up
from capsize.nemesis.fault import Fault, Plan, Situation, Skip, Wait
from capsize.nemesis.faults.partition import confirm_cut, split
from capsize.nemesis.faults.process import Kill

POLL_S = 0.05
LATE_S = 0.7
"""How long messages are late after the election, not before: then every node would vote for itself."""


@dataclass(frozen=True)
class HandOver(Kill):
    """Cut off a minority, later kill the leader and others, and reconnect the minority at that moment.

    The minority is cut off for `behind_s` and misses all writes of that time. Then it is needed for a majority, and
    one of the few nodes that have these writes must win the election.
    """

    target: tuple[str, ...] | str = "leader-minority"
    behind_s: float = 2.0

    word = "hand-over"
    needs = frozenset({"processes", "network"})
    hits = ("leader-minority",)
    picks_leader = True
    phase = 0.66

    @property
    def least_nodes(self) -> int:
        return 3

    def shortened(self) -> Fault:
        return replace(self, behind_s=self.behind_s / 2)

    def plan(self, situation: Situation, rng: random.Random, active: ActiveFaults) -> Plan | Skip:
        plan = super().plan(situation, rng, active)
        if isinstance(plan, Skip):
            return plan
        behind = left_behind(situation.voting, plan.targets, rng)
        if not behind:
            return Skip(f"without {', '.join(plan.targets)}, too few nodes are left to cut one off")
        return Plan(plan.targets, split([behind, [name for name in situation.nodes if name not in behind]]))

    def inject(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        """Return when the minority is connected again.

        It cannot catch up. Until the nodes are dead that can send it entries, only the others are connected to it, and
        no data waits in connections, because the cut ends them.
        """
        errors = active.links.cut(number, plan.cuts, sever=True)
        until = active.waiter.now_s() + self.behind_s
        if still_open := confirm_cut(plan, active):
            return errors | still_open
        active.waiter.sleep(until - active.waiter.now_s(), f"the fault {self.word}")
        errors |= self._last_cut(number, plan, active)
        return errors | super().inject(number, plan, active) | active.links.heal(number)

    def _last_cut(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        """Connect the minority to all nodes but those that are killed next."""
        hit = frozenset(plan.targets)
        return active.links.cut(
            number, {to: frm if to in hit else hit & frozenset(frm) for to, frm in plan.cuts.items()}
        )

    def during(self, number: int, plan: Plan, active: ActiveFaults, wait: Wait) -> Mapping[str, Any]:
        """Go on until another node leads, but not longer than three elections may take."""
        if not (active.asks and active.admin.has("status")):
            return super().during(number, plan, active, wait)
        until = active.waiter.now_s() + 3 * active.admin.system.election_s  # most candidates must lose this one
        wait(None)
        leader, _ = active.admin.leader()
        while leader in (None, *plan.targets) and active.waiter.now_s() < until:
            active.waiter.sleep(POLL_S, "a leader")
            leader, _ = active.admin.leader()
        return {"next_leader": leader}

    def heal(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        return active.links.heal(number) | super().heal(number, plan, active)


@dataclass(frozen=True)
class LateHandOver(HandOver):
    """Like hand-over, but messages of the leader are late, before the kill and after the election.

    The next leader has then heard less of what was committed than the clients. It must not answer them before it has
    committed again, which takes a while because the minority has to catch up.
    """

    late_ms: float = 200.0

    word = "hand-over:late"
    needs = HandOver.needs | {"shape"}
    claims = "leaders"
    phase = 0.68

    def plan(self, situation: Situation, rng: random.Random, active: ActiveFaults) -> Plan | Skip:
        return catching_up(active) or super().plan(situation, rng, active)

    def inject(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        return self._delay_leader(number, active) | super().inject(number, plan, active)

    def during(self, number: int, plan: Plan, active: ActiveFaults, wait: Wait) -> Mapping[str, Any]:
        seen = super().during(number, plan, active, wait)
        self._delay_leader(number, active)
        active.waiter.sleep(LATE_S, f"the fault {self.word}")
        return seen

    def _delay_leader(self, number: int, active: ActiveFaults) -> Errors:
        leader, _ = active.admin.leader()
        return self._delay(number, [leader] if leader is not None else [], active)

    def _delay(self, number: int, senders: Collection[str], active: ActiveFaults) -> Errors:
        late = LinkQuality(delay_ms=self.late_ms)
        slow = {name: {sender: late for sender in senders if sender != name} for name in active.names}
        return active.links.shape(number, {name: links for name, links in slow.items() if links})


@dataclass(frozen=True)
class LostHandOver(LateHandOver):
    """Like hand-over:late, but what the leader sent last is lost, and the next one is slow from its first message.

    This fits systems whose elections take seconds: until then, late messages would have arrived.
    """

    word = "hand-over:lost"

    def during(self, number: int, plan: Plan, active: ActiveFaults, wait: Wait) -> Mapping[str, Any]:
        behind = plan.cuts[plan.targets[0]]
        self._delay(number, [name for name in active.names if name not in {*plan.targets, *behind}], active)
        return super().during(number, plan, active, wait)

    def _last_cut(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        hit = frozenset(plan.targets)
        cuts = {to: frozenset(frm) if to in hit else hit for to, frm in plan.cuts.items()}
        return active.links.cut(number, cuts, sever=True)


def left_behind(nodes: tuple[str, ...], hit: tuple[str, ...], rng: random.Random) -> tuple[str, ...]:
    """Return the largest minority without the nodes in `hit` that leaves one more node up to date.

    >>> left_behind(("n1", "n2", "n3"), ("n1",), random.Random(1))
    ('n2',)
    >>> left_behind(("n1", "n2", "n3"), ("n1", "n3"), random.Random(1))
    ()
    """
    rest = [name for name in nodes if name not in hit]
    count = min(len(rest) - 1, (len(nodes) - 1) // 2)
    chosen = rng.sample(rest, max(0, count))
    return tuple(name for name in nodes if name in chosen)
