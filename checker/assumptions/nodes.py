"""Assumptions about nodes: from some time on, a node or a group of nodes has a state of its own.

Two histories must then be linearizable. In the first, the group's answers since that time are unknown. In the second
they count, and the other operations count only up to the moment at which both states parted.
"""

from bisect import bisect_left
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from functools import partial
from itertools import combinations, pairwise
from typing import NamedTuple

import numpy as np

from capsize.checker.assumptions.fit import Fit
from capsize.checker.assumptions.recheck import Key, Recheck
from capsize.checker.assumptions.split_brain import sightings_in, writes_kept_apart
from capsize.checker.linearizability.key_columns import Mask
from capsize.checker.models.model import same
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import FAIL, History, Ints
from capsize.history.edits import as_unknown

MAX_NODES = 9
"""Of more nodes, no groups are tried."""
MAX_FITS = 2
MAX_SHARED_KEYS = 3
"""With more keys that no single node explains, own states of several nodes would say little."""


class Group(NamedTuple):
    """`own` has the acknowledged operations of each key that the group answered."""

    nodes: tuple[str, ...]
    own: dict[Key, Mask]
    as_leader: bool = False


def own_state(recheck: Recheck) -> list[Fit]:
    """Try each node with the answers that it gave; if none fits, with all answers while it led."""
    return _fits(recheck, "own-state", _groups(recheck, 1)) or _fits(recheck, "own-state", _leaders(recheck))


def split_brain(recheck: Recheck) -> Fit | None:
    """Try the group that kept the most writes apart from the other nodes."""
    servers = _servers(recheck)
    if not 1 < len(servers) <= MAX_NODES:
        return None
    sightings = sightings_in(recheck.keys)
    groups = [nodes for size in range(1, len(servers) // 2 + 1) for nodes in combinations(servers, size)]
    nodes = max(groups, key=lambda nodes: writes_kept_apart(sightings, nodes))
    if not writes_kept_apart(sightings, nodes):
        return None
    fit = _fit(recheck, "two-groups", _group(recheck, nodes))
    return None if fit is None else replace(fit, size=1, narrow=True)


def two_groups(recheck: Recheck) -> list[Fit]:
    """Try each group of up to half of the nodes, the small ones first."""
    count = len(_servers(recheck))
    for size in range(2, count // 2 + 1) if count <= MAX_NODES else ():
        if fits := _fits(recheck, "two-groups", _groups(recheck, size)):
            return fits[:1]
    return []


def own_states(recheck: Recheck) -> Fit | None:
    """Find few nodes of which each explains some key alone, and which explain the other keys together.

    `operations` has an own answer of each node.
    """
    own = {group.nodes[0]: group.own for group in _groups(recheck, 1)}
    rows: dict[Key, dict[str, int]] = {}
    for key in recheck.keys:
        starts = {node: _parting(recheck, {key: masks[key]}) for node, masks in own.items()}
        rows[key] = {node: row for node, row in starts.items() if row is not None}
        if sum(not each for each in rows.values()) > MAX_SHARED_KEYS:
            return None
    first = _cover([each for each in rows.values() if each])
    shared = (key for key in recheck.keys if not rows[key])
    if not 1 < len(first) < max(len(own), len(recheck.history.nodes)):  # of all nodes, it would fit almost any loss
        return None
    if not all(_are_apart(recheck, key, [own[node][key] for node in first]) for key in shared):
        return None
    return Fit("own-states", len(rows), tuple(first.values()), tuple(first))


def _cover(left: list[dict[str, int]]) -> dict[str, int]:
    """Return few nodes with their first rows, so that each key has one; of equals, the one that parts last."""
    first: dict[str, int] = {}
    while left:
        rows = {node: [each[node] for each in left if node in each] for node in set[str]().union(*left)}
        _, row, node = max((len(its), min(its), node) for node, its in rows.items())
        first[node] = row
        left = [each for each in left if node not in each]
    return first


def _are_apart(recheck: Recheck, key: Key, masks: Sequence[Mask]) -> bool:
    """Return whether, from some time on, each of these sets of answers can come from a state of its own."""
    first = _first_own(recheck, {key: np.logical_or.reduce(masks)})
    return first is not None and all(_holds_alone(recheck, {key: mask}, first) for mask in masks)


def wrong_node(recheck: Recheck) -> list[Fit]:
    """Disregard the answers of one node, even if they do not agree with each other."""
    fits: list[Fit] = []
    for group in _groups(recheck, 1) if len(_servers(recheck)) > 1 else ():
        if (first := _first_own(recheck, group.own)) is not None:
            fits.append(Fit("wrong-node", 1, (first,), group.nodes))
    return fits[:MAX_FITS]


def _servers(recheck: Recheck) -> list[str]:
    return sorted({str(node) for key in recheck.keys for node in key.servers[key.ok]} - {""})


def _groups(recheck: Recheck, size: int) -> Iterator[Group]:
    servers = _servers(recheck)
    for nodes in combinations(servers, size) if max(len(servers), len(recheck.history.nodes)) > size else ():
        yield _group(recheck, nodes)


def _group(recheck: Recheck, nodes: tuple[str, ...]) -> Group:
    return Group(nodes, {key: key.ok & np.isin(key.servers, nodes) for key in recheck.keys})


def _leaders(recheck: Recheck) -> Iterator[Group]:
    """Yield each leader. Polls find a new one late, so an answer without a known leader counts for the next one."""
    changes = Timeline.of(recheck.history).leaders
    if not changes:
        return
    names = np.array([next((later.node for later in changes[at:] if later.node), "") for at in range(len(changes))])
    times_ns = [change.time_ns for change in changes[1:]]
    led = {key: names[np.searchsorted(times_ns, key.columns.return_ns, side="right")] for key in recheck.keys}
    leaders = sorted({str(name) for key in recheck.keys for name in led[key][key.ok]} - {""})
    for node in leaders if len(leaders) > 1 else ():
        yield Group((node,), {key: key.ok & (led[key] == node) for key in recheck.keys}, as_leader=True)


def _fits(recheck: Recheck, name: str, groups: Iterator[Group]) -> list[Fit]:
    """Return the fits; first the one that begins last, as it doubts the fewest answers."""
    fits = [fit for group in groups if (fit := _fit(recheck, name, group)) is not None]
    fits = [replace(fit, unique=len(fits) == 1) for fit in fits]
    return sorted(fits, key=lambda fit: -fit.operations[0])[:MAX_FITS]


def _fit(recheck: Recheck, name: str, group: Group) -> Fit | None:
    first = _parting(recheck, group.own)
    if first is None:
        return None
    own = _since(recheck, group.own, first)
    others = {key: key.ok & ~own[key] for key in recheck.keys}
    contradicted = _latest_start(recheck, others, lambda key: key.columns.return_ns)
    differing = next(filter(None, (_differing(key, own[key]) for key in recheck.keys)), ())
    size = len(group.nodes)
    return Fit(
        name, size, (first,), group.nodes, as_leader=group.as_leader, contradicted=contradicted, differing=differing
    )


def _parting(recheck: Recheck, own: dict[Key, Mask]) -> int | None:
    """Return the row from which on the `own` answers come from another state; None if that does not fit."""
    first = _first_own(recheck, own)
    return first if first is not None and _holds_alone(recheck, own, first) else None


def _holds_alone(recheck: Recheck, own: dict[Key, Mask], row: int) -> bool:
    return all(recheck.holds(_disregarded(key, key.ok & ~mask)) for key, mask in _since(recheck, own, row).items())


def _since(recheck: Recheck, own: dict[Key, Mask], row: int) -> dict[Key, Mask]:
    since_ns = int(recheck.history.columns.call_ns[row])
    return {key: mask & (key.columns.call_ns >= since_ns) for key, mask in own.items()}


def _first_own(recheck: Recheck, own: dict[Key, Mask]) -> int | None:
    """Return the row from which on the `own` answers must be disregarded; None if that does not help."""
    if not all(mask.any() and recheck.holds(_disregarded(key, mask)) for key, mask in own.items()):
        return None
    return _latest_start(recheck, own, lambda key: key.columns.call_ns)


def _latest_start(recheck: Recheck, doubted: dict[Key, Mask], times_of: Callable[[Key], Ints]) -> int | None:
    """Return the row of the latest operation such that it is enough to disregard the `doubted` ones from then on.

    Disregarding all of them must be enough.
    """
    start: tuple[int, int] | None = None

    def is_too_late(key: Key, start: tuple[int, int]) -> bool:
        return not recheck.holds(_disregarded(key, doubted[key] & (times_of(key) >= start[0])))

    for key, mask in doubted.items():
        if start is None or is_too_late(key, start):
            starts = sorted(zip(times_of(key)[mask].tolist(), key.rows(mask), strict=True))
            start = starts[max(0, bisect_left(starts, True, key=partial(is_too_late, key)) - 1)]
    return None if start is None else start[1]


def _disregarded(key: Key, mask: Mask) -> History:
    """Return the history without the answers of these operations: a change may have happened or not.

    On another state, a refused cas may succeed. It stays if only that can explain a value.
    """
    return as_unknown(key.history, mask).take(~(mask & key.observes & ~key.only_source))


def _differing(key: Key, own: Mask) -> tuple[int, ...]:
    """Return the rows of two reads with different answers, the own one first, while no write was sent or answered."""
    columns = key.columns
    changes = (columns.outcome != FAIL) & ~key.observes
    last_ns = np.maximum(columns.call_ns, columns.return_ns)
    for one, other in pairwise(np.flatnonzero(key.ok & key.reads).tolist()):
        if own[one] != own[other] and not same(key.operations[one].result, key.operations[other].result):
            end_ns = max(last_ns[one], last_ns[other])
            if not (changes & (last_ns >= columns.call_ns[one]) & (columns.call_ns <= end_ns)).any():
                return tuple(key.rows([one, other] if own[one] else [other, one]))
    return ()
