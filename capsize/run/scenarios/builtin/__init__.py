"""Maps each scenario in `nemesis/scenario.py` to its function. The functions use only requests and fair faults."""

from __future__ import annotations

from collections.abc import Callable, Mapping

from capsize.run.scenarios.builtin import (
    crashes,
    followers,
    joins,
    leaders,
    no_fault,
    resends,
    restarts,
    snapshots,
    tails,
)
from capsize.run.scenarios.session import Session

FUNCTIONS: Mapping[str, Callable[[Session], object]] = {
    "no-fault": no_fault.no_fault,
    "restart": restarts.restart,
    "restart:power": restarts.power_loss,
    "restart:snapshot": restarts.restart_from_snapshot,
    "failing-disk": restarts.failing_disk,
    "new-leader": leaders.new_leader,
    "second-term": leaders.second_term,
    "old-leader:deaf": leaders.deaf_leader,
    "old-leader:paused": leaders.paused_leader,
    "forwarding-follower": leaders.lost_replies,
    "lagging-follower": followers.lagging_follower,
    "old-leader:cut-off": tails.cut_off_leader,
    "lost-tail": tails.lost_tail,
    "lost-tail:figure-8": tails.figure_8,
    "installed-snapshot": snapshots.installed_snapshot,
    "broken-transfer": snapshots.broken_transfer,
    "snapshot-crash": crashes.crash_in_own_snapshot,
    "snapshot-crash:received": crashes.crash_in_received_snapshot,
    "resent-commands": resends.resent_commands,
    "join": joins.join,
}
