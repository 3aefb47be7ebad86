"""Writes that were acknowledged, and votes that were given, before they were on disk.

    acknowledged-before-durable   at the answer `ok`, no majority of nodes had synced anything since the call
    vote-before-durable           when a candidate got a vote, the voter had synced nothing since it voted

This needs no power failure. capsize's own disk records for each fsync when it finished, and when the newest data that
it covered was written. Anything that a node syncs after the call counts for the write, so group commit, preallocated
files and memory-mapped files cause no false alarm.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

import numpy as np
import numpy.typing as npt

from capsize.checker.checker import safety_verdict
from capsize.checker.explain.anomalies.phrases import client
from capsize.history.cluster.roster import Roster
from capsize.history.cluster.timeline import RecordedFault, Timeline
from capsize.history.columns import History
from capsize.history.operation import Operation
from capsize.history.verdict import Anomaly, Facts, Verdict
from capsize.text.formatting import seconds
from capsize.text.joining import joined
from capsize.trace.events import TraceEvent

NAME = "durability"
VOTES = "votes-on-disk"
INACCURATE_NS = 1_100_000
"""Some servers log only milliseconds."""
WRITES = frozenset({"write", "put", "add", "append", "incr", "enqueue"})
"""Operations that change something whenever they succeed."""


def changes(operation: Operation) -> bool:
    """Return whether a successful operation certainly changed something."""
    if operation.f != "txn" or not isinstance(operation.value, tuple):
        return operation.f in WRITES
    return any(isinstance(part, tuple) and part[:1] not in (("r",), ("read",)) for part in operation.value)


@dataclass(frozen=True)
class Synced:
    """The fsyncs of one node's disk: when each one finished, in nanoseconds of the run."""

    at_ns: npt.NDArray[np.int64]
    written_ns: npt.NDArray[np.int64]
    """When the newest data was written that was durable by then."""

    @classmethod
    def of(cls, fsyncs: Sequence[tuple[int, int]]) -> Synced:
        """Return them from pairs: when an fsync finished, and when the newest data that it covered was written."""
        pairs = np.array(sorted(fsyncs), dtype=np.int64).reshape(-1, 2)
        return cls(pairs[:, 0], np.maximum.accumulate(pairs[:, 1]))

    def since(self, call_ns: npt.NDArray[np.int64], return_ns: npt.NDArray[np.int64]) -> npt.NDArray[np.bool_]:
        """Return for each operation whether data written after its call was durable at its return."""
        newest = np.concatenate(([-1], self.written_ns))  # -1: nothing was synced yet
        return newest[np.searchsorted(self.at_ns, return_ns, side="right")] >= call_ns

    def around(self, call_ns: int, return_ns: int) -> list[int]:
        """Return the times of the last fsync before an operation's return, and of the first that covered its write."""
        before, durable = (
            np.searchsorted(self.at_ns, return_ns, side="right"),
            np.searchsorted(self.written_ns, call_ns),
        )
        times = {*self.at_ns[max(0, before - 1) : before].tolist(), *self.at_ns[durable : durable + 1].tolist()}
        return sorted(time for time in times if time >= 0)


def check_durability(history: History, disks: Mapping[str, Synced], *, promised: bool) -> Verdict:
    """Check the acknowledged writes; `promised`: the system claims that they are on a majority's disks."""
    writes = [op for op in history if op.outcome == "ok" and changes(op)]
    if not writes or not disks:
        return Verdict(NAME, {})
    calls = np.array([op.call_ns for op in writes], dtype=np.int64)
    returns = np.array([op.return_ns for op in writes], dtype=np.int64)
    synced = {node: disk.since(calls, returns) for node, disk in disks.items()}
    on_disk = np.sum(list(synced.values()), axis=0)
    roster, groups = Roster(Timeline.of(history), list(disks)), Timeline.of(history).groups

    changes_of_members = [fault for fault in Timeline.of(history).faults.values() if fault.facts.fewer_members]

    def is_early(row: int) -> bool:
        call_ns, return_ns = int(calls[row]), int(returns[row])
        under_way = [fault for fault in changes_of_members if _may_be_in_effect(fault, call_ns, return_ns)]
        if under_way and (groups or any(fault.facts.rolls_back_to or not fault.aimed_at for fault in under_way)):
            return False  # any nodes may have been the voters
        nodes = [node for node in disks if synced[node][row]]
        changing = {node for fault in under_way for node in fault.aimed_at}
        group = groups.only_group_of(writes[row].key)
        return not roster.may_be_majority(nodes, call_ns, return_ns, group, changing=changing)

    # A write that most nodes have synced passes, even if learners are among them; not if they may serve other groups.
    doubtful = on_disk < len(disks) if groups else 2 * on_disk <= len(disks)
    early = np.array(list(filter(is_early, np.flatnonzero(doubtful).tolist())), dtype=np.int64)
    figures = {"acknowledged": len(writes), "before_durable": len(early)}
    if not len(early) or not promised:
        return Verdict(NAME, {}, figures=figures)
    worst = early[np.argmin(on_disk[early])]
    write = writes[worst]
    if voter_sets := groups.voter_sets(groups.only_group_of(write.key) or "", write.call_ns, write.call_ns):
        disks = {node: disk for node, disk in disks.items() if any(node in voters for voters in voter_sets)}
    count = sum(bool(synced[node][worst]) for node in disks)
    return safety_verdict(NAME, [_anomaly(write, count, disks, figures)], figures)


def _may_be_in_effect(change: RecordedFault, call_ns: int, return_ns: int) -> bool:
    """Return whether a fault may have changed the voters during an operation.

    A request whose answer the fault has not seen may take effect at any later time.
    """
    is_answered = change.landed and not change.detail("probe").get("open")
    is_over = is_answered and change.healed and change.over_ns is not None and change.over_ns < call_ns
    return change.lines[0].time_ns <= return_ns and not is_over


def _anomaly(write: Operation, count: int, disks: Mapping[str, Synced], figures: Mapping[str, int]) -> Anomaly:
    assert write.return_ns is not None
    events: list[dict[str, object]] = []
    last_syncs: list[str] = []
    for node, disk in disks.items():
        last_ns = int(disk.at_ns[disk.at_ns <= write.return_ns].max(initial=-1))
        had, at_s = ("had last synced", last_ns / 1e9) if last_ns >= 0 else ("had synced nothing in this run", None)
        events.append({"node": node, "ev": had, "at_s": at_s})
        last_syncs.append(f"{node} {had}" if at_s is None else f"{node} {had} at {seconds(last_ns)}")
    synced = {node: disk.around(write.call_ns, write.return_ns) for node, disk in disks.items()}
    some = any(time <= write.return_ns for times in synced.values() for time in times)
    older = ", but only data from before the call" if some and not count else ""
    because = (
        f"Client {client(write)} called {write.f} at {seconds(write.call_ns)} and got ok at "
        f"{seconds(write.return_ns)}, but only {count} of {len(disks)} nodes had synced anything since the call.",
        f"By then, {joined(last_syncs)}{older}.",
        f"The same holds for {figures['before_durable']:,} of {figures['acknowledged']:,} acknowledged writes: a "
        "power failure at that moment loses them.",
    )
    return Anomaly("acknowledged-before-durable", because, (write,), tuple(events), write.key, {"synced": synced})


def check_votes(traces: Iterable[Iterable[TraceEvent]], disks: Mapping[str, Synced], origin_ns: int) -> Verdict:
    """Check the votes whose sending and receipt the traces show. All disks and nodes must share one clock.

    A vote is sent after its event `send`, which may come before the vote is written. `origin_ns` is the start of the
    run on the traces' clock.
    """
    votes: dict[str, TraceEvent] = {}
    receipts: dict[str, TraceEvent] = {}
    for event in (event for trace in traces for event in trace if event.msg.get("type") == "RVR"):
        if event.msg.get("granted") and event.msg.get("id") is not None and event.mono:
            (votes if event.ev == "send" else receipts)[event.msg["id"]] = event
    checked = 0
    early: list[tuple[TraceEvent, TraceEvent]] = []
    for vote, receipt in ((vote, receipts[name]) for name, vote in votes.items() if name in receipts):
        disk, got_ns = disks.get(vote.node), receipt.mono - origin_ns + INACCURATE_NS
        if disk is None or not len(disk.at_ns) or disk.at_ns[-1] < got_ns:  # its log may have ended before
            continue
        checked += 1
        voted_ns = vote.mono - origin_ns - INACCURATE_NS
        if not disk.since(np.array([voted_ns]), np.array([got_ns]))[0]:
            early.append((vote, receipt))
    figures = {"votes": checked, "before_durable": len(early)}
    if not early:
        return Verdict(VOTES, {}, figures=figures)
    vote, receipt = min(early, key=lambda pair: pair[0].mono)
    voter, candidate, term = vote.node, receipt.node, vote.msg["term"]
    because = (
        f"{voter} voted for {candidate} in term {term} at {seconds(vote.mono - origin_ns)}, and {candidate} had the "
        f"vote at {seconds(receipt.mono - origin_ns)}, but {voter} had synced nothing in between.",
        f"The same holds for {len(early)} of {checked} votes. After a power failure, such a node can vote again in the "
        "same term, for another leader (Raft paper, Figure 2: votedFor is on stable storage).",
    )
    voters = sorted({vote.node for vote, _ in early})
    facts = Facts(kind="vote-before-sync", nodes=tuple(voters), term=term, time_ns=vote.mono - origin_ns)
    events = (vote.to_json(), receipt.to_json())
    anomaly = Anomaly("vote-before-durable", because, events=events, details={"nodes": voters}, facts=facts)
    return safety_verdict(VOTES, [anomaly], figures)
