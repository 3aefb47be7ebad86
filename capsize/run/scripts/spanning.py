"""Scripts across an event: they reach their state before it, and continue afterwards through a node that it hit."""

from __future__ import annotations

import math
from collections.abc import Collection
from random import Random

from capsize.checker.cases.events import reports_base_index, spanned_events
from capsize.checker.cases.script import Event
from capsize.history.clock import Clock
from capsize.history.cluster.timeline import Timeline
from capsize.run.scripts.player import Player
from capsize.run.scripts.stock import Prepared, Stock

POLL_S = 0.1
MAX_AGE_NS = 25 * 10**9
"""A script continues after this time even without its event, which may have happened unseen."""
WATCHED = 2
"""Watchers follow this many objects of each stock."""


def play_across(event: Event, stock: Stock, player: Player, clock: Clock, rng: Random) -> None:
    """Continue the scripts whose event has happened, until the player's waiter is cancelled."""
    for _ in player.waiter.ticks(POLL_S):
        if not (prepared := stock.prepared):
            continue
        player.workload.watch_also(each.target.key for each in prepared[:WATCHED])
        start_ns, nodes = _latest(event, player, prepared[0].since_ns)
        before_ns, now_s = max(start_ns, clock.now_ns() - MAX_AGE_NS), player.waiter.now_s()
        due = [each for each in prepared if each.since_ns < before_ns or each.expires_s < now_s]
        finish_all(stock.take(due.__contains__), player, rng, prefer=nodes)


def finish_all(
    prepared: list[Prepared], player: Player, rng: Random, *, prefer: Collection[str] = (), until_s: float = math.inf
) -> None:
    """Continue scripts: the newest object first, and the others in random order. Servers share counters."""
    older = prepared[:-1]
    player.run((each.finish(player, prefer=prefer) for each in prepared[-1:] + rng.sample(older, len(older))), until_s)


def _latest(event: Event, player: Player, since_ns: int) -> tuple[int, set[str]]:
    """Return when the event last began on nodes that serve now, and these nodes; 0 if it did not."""
    serving = set(player.routing.serving())
    with player.recorder.live.timeline() as timeline:
        if event is Event.LEADER_CHANGE and timeline.leaders and timeline.leader.node is None:
            return timeline.leader.time_ns, set()  # so they are among the first requests to the next leader
        seen = [(each.start_ns, each.nodes) for each in spanned_events(timeline, since_ns) if each.event is event]
        if not _can_be_seen(event, timeline):
            seen += [
                (fault.start_ns, fault.targets if event is not Event.LEADER_CHANGE else player.routing.nodes)
                for fault in timeline.faults.values()
                if fault.healed and fault.start_ns >= since_ns and (fault.facts.state or fault.facts.kills)
            ]
    hits = [(start_ns, serving.intersection(nodes)) for start_ns, nodes in seen if not serving.isdisjoint(nodes)]
    return max(hits, key=lambda hit: hit[0], default=(0, set[str]()))


def _can_be_seen(event: Event, timeline: Timeline) -> bool:
    """Return whether the statuses would show the event. If not, any fault that may have caused it stands in."""
    if event is Event.LEADER_CHANGE:
        return bool(timeline.leaders)
    return event is not Event.INSTALLED_SNAPSHOT or reports_base_index(timeline)
