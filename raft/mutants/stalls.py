"""Liveness mutants: they harm no data, but keep a working majority, or one of its servers, from serving."""

from __future__ import annotations

from ..core import Core
from ..server import CANDIDATE, LEADER, MS
from . import mutant

WINDOW = 20
"""Entries by which the slowest follower may lag in `stall.waits_for_slowest`."""


@mutant(
    "stall.waits_for_slowest",
    "a leader refuses commands while any follower lags far behind, even one that is down",
    "liveness",
)
class StallWaitsForSlowest(Core):
    def why_not_append(self) -> str:
        slowest = min((progress.match_index for progress in self.progress.values()), default=self.commit_index)
        return "a replica lags too far behind" if self.commit_index - slowest > WINDOW else super().why_not_append()


@mutant(
    "stall.leader_without_disk",
    "a leader whose disk hangs keeps sending heartbeats, so no other server replaces it",
    "liveness",
    bites_with="--faults pause-disk",
)
class StallLeaderWithoutDisk(Core):
    def disk_stalled(self) -> bool:
        return self.role != LEADER and super().disk_stalled()


@mutant(
    "stall.leader_without_majority",
    "a leader that reaches only a minority never steps down, so the followers that hear it block every election",
    "liveness",
)
class StallLeaderWithoutMajority(Core):
    def hears_majority(self) -> bool:
        return True


@mutant(
    "stall.forwarding_ends",
    "a follower that was forwarding a command when the term changed never forwards one again",
    "liveness",
)
class StallForwardingEnds(Core):
    is_jammed = False

    def term_entered(self) -> None:
        super().term_entered()
        self.is_jammed = self.is_jammed or bool(self.forwarded)

    def submit(self, rid: str, kind: str, client: str, seq: int, data: str) -> None:
        if self.is_jammed and self.role != LEADER:
            self.reply(rid, "fail", None, "an earlier command still waits here", 0)
        else:
            super().submit(rid, kind, client, seq, data)


@mutant(
    "stall.no_snapshot_sent",
    "a leader sends no snapshot, so a follower that needs compacted entries never catches up",
    "liveness",
    bites_with="--opt snapshot_every=20",
)
class StallNoSnapshotSent(Core):
    def send_snapshot(self, peer: str) -> None:
        return


@mutant("stall.stands_once", "a candidate that has not won never stands again", "liveness")
class StallStandsOnce(Core):
    def may_campaign(self) -> bool:
        return self.role != CANDIDATE and super().may_campaign()


@mutant("stall.exits_without_leader", "a restarted server exits if it finds no leader within 3 s", "liveness")
class StallExitsWithoutLeader(Core):
    alone_since_ns: int | None = None

    def election_timed_out(self) -> None:
        self.alone_since_ns = self.alone_since_ns or self.now_ns
        is_alone = self.boot > 1 and self.leader_heard_ns < 0 and self.log.last.term <= self.recovered.term
        if is_alone and self.now_ns - self.alone_since_ns > 3000 * MS:
            self.halt("no leader was found")
        else:
            super().election_timed_out()


@mutant(
    "stall.snapshot_too_large",
    "a snapshot of more than 4 MB exceeds the limit of a message, and never arrives",
    "liveness",
    bites_with="--workload large --faults large-snapshot",
)
class StallSnapshotTooLarge(Core):
    def send_snapshot(self, peer: str) -> None:
        if self.snapshot is None or len(self.snapshot.data) <= 4 << 20:
            super().send_snapshot(peer)
