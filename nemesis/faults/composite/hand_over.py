"""Faults that force an election among nodes whose logs are behind."""

import random

from capsize.nemesis.fault import Plan, Situation, Skip
from capsize.nemesis.faults.composite.kind import Details, composite, isolated
from capsize.nemesis.faults.composite.steps import FaultSteps
from capsize.nemesis.faults.process import Kill

ELECTIONS = 3
"""The wait for a successor lasts for at most this many elections, because most candidates must lose."""
LATE_S = 0.7
"""How long the new leader's messages are delayed after the election.

The delay starts only after the election, because with delayed messages every node would vote for itself.
"""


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


def _aim(targets: tuple[str, ...], situation: Situation, rng: random.Random) -> Plan | Skip:
    if behind := left_behind(situation.voting, targets, rng):
        return Plan(targets, isolated(behind, situation, rng).cuts)
    return Skip(f"without {', '.join(targets)}, too few nodes are left to cut one off")


_PLAIN = {"target": "leader-minority", "aim": _aim, "needs": Kill.needs | {"network"}, "nodes": 3, "picks_leader": True}
_LATE = _PLAIN | {"needs": Kill.needs | {"network", "shape"}, "claims": "leaders", "when_caught_up": True}


@composite("hand-over", Kill, **_PLAIN, brisk={"behind_s": 1.0}, phase=0.66)
def hand_over(steps: FaultSteps, behind_s: float = 2.0) -> Details:
    """Cut off a minority, later kill the leader and others, and reconnect the minority at that moment.

    The minority is cut off for `behind_s` and misses all writes of that time. Then it is needed for a majority, and
    one of the few nodes that have these writes must win the election.
    """
    _swap_targets_for_minority(steps, behind_s)
    return _await_successor(steps)


@composite("hand-over:late", Kill, **_LATE, brisk={"behind_s": 1.0}, phase=0.68)
def late_hand_over(steps: FaultSteps, behind_s: float = 2.0, late_ms: float = 200.0) -> Details:
    """Like hand-over, but messages of the leader are late, before the kill and after the election.

    The next leader has then heard less of what was committed than the clients. It must not answer them before it has
    committed again, which takes a while because the minority has to catch up.
    """
    _delay_leader(steps, late_ms)
    _swap_targets_for_minority(steps, behind_s)
    details = _await_successor(steps)
    _delay_leader(steps, late_ms)
    steps.sleep(LATE_S)
    return details


@composite("hand-over:lost", Kill, **_LATE, brisk={"behind_s": 1.0})
def lost_hand_over(steps: FaultSteps, behind_s: float = 2.0, late_ms: float = 200.0) -> Details:
    """Like hand-over:late, but what the leader sent last is lost, and the next one is slow from its first message.

    This fits systems whose elections take seconds: until then, late messages would have arrived.
    """
    _delay_leader(steps, late_ms)
    _swap_targets_for_minority(steps, behind_s, loses_last_messages=True)
    minority = steps.plan.cuts.get(steps.targets[0], ())
    steps.delay(steps.others(*minority), late_ms)
    details = _await_successor(steps)
    _delay_leader(steps, late_ms)
    steps.sleep(LATE_S)
    return details


def _swap_targets_for_minority(steps: FaultSteps, behind_s: float, *, loses_last_messages: bool = False) -> None:
    """Let the minority fall behind, and reconnect it when the targets die.

    The minority must not catch up from the targets. So it is reconnected to the surviving nodes first, and to the
    targets only once they are dead.
    """
    if steps.leave_behind(behind_s):
        dying, cuts = frozenset(steps.targets), dict(steps.plan.cuts)
        for name in cuts.keys() - dying:
            cuts[name] = dying if loses_last_messages else dying.intersection(cuts[name])
        steps.cut(cuts, sever=loses_last_messages)
        steps.kill(steps.targets)
        steps.reconnect()
    steps.confirm()


def _await_successor(steps: FaultSteps) -> Details:
    """Wait for the planned end of the fault, and then until another node leads."""
    end_s = steps.now_s() + ELECTIONS * steps.election_s
    steps.await_end()
    if not steps.has("status"):
        return None

    def successor() -> str | None:
        return None if (leader := steps.leader()) in steps.targets else leader

    return {"next_leader": steps.until(successor, end_s - steps.now_s(), "a leader")}


def _delay_leader(steps: FaultSteps, late_ms: float) -> None:
    leader = steps.leader()
    steps.delay([] if leader is None else [leader], late_ms)
