"""The targets of faults: nodes by role, number or name, chosen at the moment when the fault is injected."""

import random
from collections.abc import Callable, Collection, Mapping, Sequence

from capsize.errors import UsageError, no_such

Target = str | tuple[str, ...]
"""One of `SYMBOLS`, or node names."""

SYMBOLS: dict[str, str] = {
    "leader": "the current leader, that is, the one of the highest term",
    "leader-minority": "the leader and random others: together the largest group that is not a majority",
    "follower": "one node that is not the leader",
    "followers": "every node that is not the leader",
    "follower-minority": "random nodes that are not the leader: together the largest group that is not a majority",
    "one": "one node",
    "first": "the first node, which starts the cluster in many systems",
    "some": "a random number of nodes, at least one",
    "minority": "the largest group that is not a majority",
    "majority": "the smallest group that is a majority",
    "all": "every node",
    "old-leader": "the last leader before the current one",
    "recovered": "a node that the last healed fault had hit, the leader of that time if possible; at first any node",
    "same": "the node whose log line triggered the step",
    "most-up-to-date": "the node with the longest log; of several, one that is not the leader",
    "least-up-to-date": "the node with the shortest log, of those that respond",
    "keep-quorum": "as many nodes as can fail without losing the quorum, given all other active faults",
    "lose-quorum": "the fewest nodes whose failure loses the quorum, given all other active faults",
}
OF_LEADER = ("leader", "leader-minority", "follower", "followers", "follower-minority")
"""Symbols that match nothing while the cluster has no leader."""
LEADERS = (*OF_LEADER, "old-leader")
LOGS = ("most-up-to-date", "least-up-to-date")
QUORUMS = ("keep-quorum", "lose-quorum")
MINORITIES = ("minority", "leader-minority", "follower-minority")
OF_VOTERS = (*LEADERS, *LOGS, "minority", "majority", "lose-quorum")
"""Symbols that count the voters of one Raft group, and not all nodes."""
WITHOUT_LEADER = {
    "leader": "one",
    "follower": "one",
    "followers": "all",
    "leader-minority": "minority",
    "follower-minority": "minority",
}
"""What replaces a symbol among nodes that need not have a leader."""
SINGLE = ("leader", "follower", "one", "first", "old-leader", "recovered", "same", *LOGS)


def check_target(target: Target, nodes: Sequence[str]) -> None:
    """Raise UsageError unless `target` is one of `SYMBOLS`, or names nodes of this cluster."""
    if isinstance(target, str):
        if target not in SYMBOLS and target not in nodes:
            raise no_such("target", target, [*SYMBOLS, *nodes], listing="faults")
        return
    if not target:
        raise UsageError("a fault's target is empty; expected node names or one of " + ", ".join(SYMBOLS))
    for name in target:
        if name not in nodes:
            raise no_such("node", name, nodes)


def asks_for_status(target: Target) -> bool:
    """Return whether `target` needs a system that reports its status."""
    return target in LEADERS or target in LOGS


def is_one_node(target: Target) -> bool:
    """Return whether `target` matches at most one node, in a cluster of any size."""
    if isinstance(target, str):
        return target in SINGLE or target not in SYMBOLS
    return len(target) == 1


def no_match(target: Target) -> str:
    """Return why `target` matches no node now.

    >>> no_match("leader")
    'the cluster has no known leader now'
    """
    if target in OF_LEADER:  # without a leader, no node is known to follow
        return "the cluster has no known leader now"
    if target == "old-leader":
        return "no earlier leader is known"
    if target in LOGS:
        return "no node reports where its log ends, or what it has committed"
    if target == "keep-quorum":
        return "no further node can fail without losing the quorum"
    if target == "lose-quorum":
        return "the quorum is lost already"
    return f"no node matches the target {target!r} now"


def resolve(
    target: Target,
    nodes: Sequence[str],
    leader: str | None,
    rng: random.Random,
    *,
    old_leader: str | None = None,
    recovered: Sequence[str] = (),
    last_index: Mapping[str, int] | None = None,
    quorum_without: Callable[[Collection[str]], bool] | None = None,
) -> tuple[str, ...]:
    """Return the nodes that match `target` now, in the order of `nodes`; perhaps none.

    Only some targets need `last_index` and `quorum_without`.

    >>> resolve("leader", ["n1", "n2", "n3"], "n2", random.Random(1))
    ('n2',)
    >>> resolve("leader", ["n1", "n2", "n3"], None, random.Random(1))
    ()
    >>> len(resolve("majority", ["n1", "n2", "n3", "n4", "n5"], None, random.Random(1)))
    3
    """
    if not isinstance(target, str):
        return tuple(name for name in nodes if name in target)
    if target in nodes:
        return (target,)
    if target not in SYMBOLS:  # a node that the fault cannot hit now
        return ()
    count = len(nodes)
    if target == "first":
        return tuple(nodes[:1])
    if target == "leader":
        return (leader,) if leader is not None else ()
    if target in OF_LEADER:
        others = [name for name in nodes if name != leader]
        if leader is None:
            return ()
        if target == "follower":
            return (rng.choice(others),) if others else ()
        if target == "followers":
            return tuple(others)
        few = (count - 1) // 2
        chosen = {leader, *rng.sample(others, max(0, few - 1))}
        if target == "follower-minority":
            chosen = {*rng.sample(others, few)}
        return tuple(name for name in nodes if name in chosen)
    if target == "old-leader":
        return (old_leader,) if old_leader is not None else ()
    if target == "recovered":
        candidates = [name for name in nodes if name in recovered] or list(nodes)
        return (rng.choice(candidates),) if candidates else ()
    if target == "same":
        return ()  # a trigger would have replaced it by its node
    if target in LOGS:
        return _by_log(target == "most-up-to-date", nodes, leader, last_index or {}, rng)
    if target in QUORUMS:
        return _by_quorum(target == "keep-quorum", nodes, quorum_without or _majority_of(nodes), rng)
    size = {
        "one": 1,
        "some": rng.randint(1, count),
        "minority": (count - 1) // 2,
        "majority": count // 2 + 1,
        "all": count,
    }[target]
    chosen = set(rng.sample(list(nodes), size))
    return tuple(name for name in nodes if name in chosen)


def _by_log(
    longest: bool, nodes: Sequence[str], leader: str | None, last_index: Mapping[str, int], rng: random.Random
) -> tuple[str, ...]:
    if not last_index:
        return ()
    wanted = (max if longest else min)(last_index.values())
    matching = [name for name in nodes if last_index.get(name) == wanted]
    others = [name for name in matching if name != leader]
    return (rng.choice(others or matching),)


def _by_quorum(
    keep: bool, nodes: Sequence[str], quorum_without: Callable[[Collection[str]], bool], rng: random.Random
) -> tuple[str, ...]:
    chosen: list[str] = []
    if not quorum_without(chosen):
        return ()
    for name in rng.sample(list(nodes), len(nodes)):
        if quorum_without([*chosen, name]):
            chosen.append(name)
        elif not keep:
            chosen.append(name)
            break
    return tuple(name for name in nodes if name in chosen)


def _majority_of(nodes: Sequence[str]) -> Callable[[Collection[str]], bool]:
    return lambda gone: len(nodes) - len(set(gone)) > len(nodes) // 2
