"""Find the polled indexes of a node that do not fit together: those of its log, its snapshot and its state.

Sound servers show each of these for a moment. A status is not read at one instant, a snapshot is stored before it is
applied, and an entry may be committed before this node has written it. Some servers count only commands as applied, so
that their applied index never reaches the others. Some, such as etcd, do not move it when they install a snapshot. A
follower of hashicorp/raft may install a snapshot that is older than its own, and applies the later entries again only
when it learns of the next commit. Its leader may back off for 10 s before that, or send the snapshot again and again.
So each rule needs answers over some time, and what a sound server might still show is a note.
"""

from bisect import bisect_right
from collections.abc import Iterator, Sequence
from itertools import accumulate, groupby

from capsize.checker.cluster.polled_hints import CONFIRMED, Era, Hint
from capsize.checker.cluster.trouble import every_trouble
from capsize.checker.liveness.limits import Limits, ns
from capsize.history.cluster.active_faults import ActiveFault, faults_between
from capsize.history.cluster.node_status import Status, integer
from capsize.history.json_object import JsonObject
from capsize.text.formatting import seconds

WRITTEN_NS = 2_000_000_000
"""An undisturbed node has written an entry that it has held for this long."""
LASTING_NS = 5_000_000_000
MIN_STALL_S = 10.0
"""A state machine may pause for maintenance, however fast its cluster elects a leader."""
OUTSIDE_A_NODE = frozenset({"links", "packets", "messages", "clients", "request"})
"""The layers of faults that keep no node from writing or applying the entries that it has."""


class Positions:
    """The indexes in the answers of one era."""

    def __init__(self, era: Era) -> None:
        self._era, self._roster = era, era.roster
        self._faults = [fault for fault in era.timeline.intended() if not fault.facts.is_harmless]
        self._troubles = every_trouble(era.timeline)
        self._limits = Limits.of(era.timeline)
        in_order = sorted(era.answers, key=lambda status: status.time_ns)
        self._times_ns = [status.time_ns for status in in_order]
        self._most_applied = [0, *accumulate((_index(status, "applied") for status in in_order), max)]
        self._ever_applied = sorted({_index(status, "applied") for status in in_order})

    def hints(self) -> Iterator[Hint]:
        """Yield the anomalies and the notes."""
        for answers in self._era.memories:
            yield from self._falls_below_snapshot(answers)
            for applied, alike in groupby(answers, lambda status: _index(status, "applied")):
                if applied and (hint := self._stall(list(alike))):
                    yield hint
        for node in dict.fromkeys(status.node for status in self._era.answers):
            yield from self._dropped_entries([each for each in self._era.answers if each.node == node])

    def _faults_on(self, earlier: Status, later: Status) -> list[ActiveFault]:
        """Return the faults between two answers that may have kept their node from writing or applying."""
        return [
            fault
            for fault in faults_between(self._faults, earlier.call_ns, later.time_ns)
            if fault.facts.layer not in OUTSIDE_A_NODE and (later.node in fault.targets or not fault.targets)
        ]

    def _could_work(self, earlier: Status, later: Status) -> bool:
        """Return whether one process ran between two answers, and nothing held it up."""
        start_ns, end_ns = earlier.call_ns, later.time_ns
        if any(trouble.start_ns <= end_ns and start_ns <= trouble.end_ns for trouble in self._troubles):
            return False
        return not self._faults_on(earlier, later) and not self._roster.may_have_restarted(later.node, start_ns, end_ns)

    # -- below the snapshot ------------------------------------------------------------------------------------------
    def _falls_below_snapshot(self, answers: Sequence[Status]) -> Iterator[Hint]:
        """Yield each applied index that fell below the snapshot's in a running process, or kept growing below it."""
        for is_below, group in groupby(answers, lambda status: 0 < _index(status, "applied") < _index(status, "base")):
            below = list(group) if is_below else []
            for number, first in enumerate(below):
                before = JsonObject.of(first.line).child("before").whole("applied_index")
                if before is None or self._roster.may_have_restarted(first.node, first.last_call_ns, first.time_ns):
                    continue
                last = self._confirm_fall(first, below[number:]) or first
                because = (
                    f"{first.node}'s applied index fell from {before:,} to {_index(first, 'applied'):,} at "
                    f"{seconds(first.time_ns)}, although its snapshot reaches to {_index(first, 'base'):,}.",
                    f"It was still below at {seconds(last.time_ns)}, although there was no fault, and the other nodes "
                    "went on.",
                )
                yield Hint(
                    "applied-below-snapshot", first.node, because, (first, last), is_note=last is first, first_wrong=0
                )
            if below and _index(below[0], "applied") < _index(below[-1], "applied") < _index(below[0], "base"):
                yield from self._applies_below_snapshot(below[0], below[-1])

    def _confirm_fall(self, first: Status, below: Sequence[Status]) -> Status | None:
        """Return the answer by which the node had to be back at its snapshot; None if there is none.

        A node has the shorter limit once it has learned of a further commit beyond its snapshot. Until then it may be
        waiting for a message, and gets as long as after the last heal.
        """
        known = max(_index(first, "commit"), _index(first, "base"))
        informed = next((each for each in below if _index(each, "commit") > known), None)
        for last in below:
            is_late = _apart(first, last, max(LASTING_NS, ns(self._limits.silence_s)))
            is_late = is_late or (informed is not None and _apart(informed, last, LASTING_NS))
            if is_late and self._stayed_in_spite_of_commits(first, last):
                return last
        return None

    def _stayed_in_spite_of_commits(self, first: Status, last: Status) -> bool:
        return (
            self._others_went_on(first, last)
            and not faults_between(self._faults, first.call_ns, last.time_ns)
            and self._could_work(first, last)
        )

    def _others_went_on(self, first: Status, last: Status) -> bool:
        return self._most_applied_by(last) > self._most_applied_by(first)

    def _most_applied_by(self, status: Status) -> int:
        """Return the highest index that any node had applied at the time of an answer."""
        return self._most_applied[bisect_right(self._times_ns, status.time_ns)]

    def _applies_below_snapshot(self, first: Status, last: Status) -> Iterator[Hint]:
        if _apart(first, last, WRITTEN_NS) and self._could_work(first, last):
            because = (
                f"{first.node} went on applying entries below its snapshot at {_index(first, 'base'):,}, from "
                f"{seconds(first.time_ns)} to {seconds(last.time_ns)}.",
            )
            yield Hint("applied-below-snapshot", first.node, because, (first, last), is_note=True, first_wrong=0)

    # -- behind the commit index -------------------------------------------------------------------------------------
    def _stall(self, answers: Sequence[Status]) -> Hint | None:
        """Return the stall in a node's answers with one applied index.

        A node has the shorter limit if it has the entries, and learns of further commits. Any other one may be waiting
        for a message. It gets as long as after the last heal, and every fault starts that time again.
        """
        held_ns = ns(max(MIN_STALL_S, self._limits.node_s if self._limits.election_s else self._limits.silence_s))
        awaited_ns = max(held_ns, ns(self._limits.silence_s))
        note: Hint | None = None
        behind: Status | None = None  # the first answers of the current stretches
        holding: Status | None = None
        unfaulted: Status | None = None
        for previous, status in zip((answers[0], *answers), answers, strict=False):
            if not self._is_behind(status) or not self._could_work(previous, status):
                behind = holding = unfaulted = None
                continue
            behind = behind or status
            holding = (holding or status) if self._has_unapplied_command(status) else None
            is_faulted = bool(faults_between(self._faults, previous.call_ns, status.time_ns))
            unfaulted = None if is_faulted else unfaulted or status
            if status.node not in self._roster.excused(status.time_ns):
                if (
                    holding
                    and _apart(holding, status, held_ns)
                    and _index(status, "commit") > _index(holding, "commit")
                ):
                    return _stall_hint(holding, status, is_note=False)
                if unfaulted and _apart(unfaulted, status, awaited_ns) and self._others_went_on(unfaulted, status):
                    return _stall_hint(unfaulted, status, is_note=False)
            if _apart(behind, status, LASTING_NS):
                note = _stall_hint(behind, status, is_note=True)
        return note

    def _is_behind(self, status: Status) -> bool:
        """Return whether the node knows of later committed entries, and some node has applied more by now."""
        return _state_index(status) < min(self._most_applied_by(status), _index(status, "commit"))

    def _has_unapplied_command(self, status: Status) -> bool:
        """Return whether the node has a committed entry that it has not applied, and that counts on some node."""
        held = min(_index(status, "commit"), _index(status, "last"))
        return bisect_right(self._ever_applied, _state_index(status)) < bisect_right(self._ever_applied, held)

    # -- after a restart ---------------------------------------------------------------------------------------------
    def _dropped_entries(self, answers: Sequence[Status]) -> Iterator[Hint]:
        """Yield each restart after which a node lacked committed entries that it must have written before."""
        written: Status | None = None
        unwritten: list[Status] = []  # the answers since the node was last disturbed that are still too recent
        shorter: list[Status] = []
        for status in filter(_has_loaded, answers):
            if written is not None and self._roster.may_be_emptied(status.node, written.call_ns, status.time_ns):
                yield from self._drop(written, shorter)
                written, shorter = None, []
            if written is not None and _end_of_log(status) < _committed(written):
                since_ns = (unwritten or [written])[-1].call_ns
                if shorter or self._roster.may_have_restarted(status.node, since_ns, status.time_ns):
                    shorter.append(status)
                    continue
                written, unwritten = None, []  # it has installed an older snapshot
            if written is not None and shorter:
                yield from self._drop(written, shorter)
                shorter = []
            if unwritten and not self._could_work(unwritten[-1], status):
                unwritten = []
            unwritten = [*(each for each in unwritten if _committed(each) <= _end_of_log(status)), status]
            while _apart(unwritten[0], status, WRITTEN_NS):
                written = unwritten.pop(0)
        if written is not None:
            yield from self._drop(written, shorter)

    def _drop(self, written: Status, shorter: Sequence[Status]) -> Iterator[Hint]:
        """Yield an anomaly only if the node took part with its shorter log, and no fault can have taken data unseen."""
        active = [each for each in shorter if each.role in ("candidate", "leader") or each.line.get("leader")]
        harmful = [fault for fault in self._faults_on(written, shorter[-1]) if _harms_data(fault)] if shorter else []
        if not active and not harmful:  # it may have been loading its log
            return
        first, last = (active or shorter)[0], (active or shorter)[-1]
        because = (
            f"{first.node}'s log ended at {_end_of_log(first):,} after {harmful[-1].name if harmful else 'a restart'} "
            f"({seconds(first.time_ns)}), although it had held committed entries up to {_committed(written):,}.",
            f"It had reported these entries at {seconds(written.time_ns)}, and had then had time to write them. "
            "Without them, it may vote for a candidate that lacks them, too (Raft paper §5.4.1).",
        )
        is_note = any(map(_takes_data_unseen, harmful)) or len(active) < CONFIRMED
        yield Hint("committed-entries-dropped", first.node, because, (written, first, last), is_note=is_note)


def _stall_hint(first: Status, last: Status, *, is_note: bool) -> Hint:
    because = (
        f"{last.node}'s applied index stayed at {_index(last, 'applied'):,} from {seconds(first.time_ns)} to "
        f"{seconds(last.time_ns)}, behind its commit index ({_index(last, 'commit'):,}).",
        "Other nodes had applied more, and no fault held its process or its disk.",
    )
    return Hint("apply-stalled", last.node, because, (first, last), is_note=is_note, first_wrong=0)


def _apart(earlier: Status, later: Status, least_ns: int) -> bool:
    return later.call_ns - earlier.time_ns >= least_ns


def _index(status: Status, name: str) -> int:
    """Return an index of a status; 0 if it has none."""
    return integer(status.line.get(f"{name}_index")) or 0


def _state_index(status: Status) -> int:
    """Return up to where the node's state may reach: an applied index need not count an installed snapshot."""
    return max(_index(status, "applied"), _index(status, "base"))


def _has_loaded(status: Status) -> bool:
    """Return whether an answer says where the log ends. A node that is loading reports 0 for its term or its log."""
    if integer(status.line.get("last_index")) is None or status.term == 0:
        return False
    return _end_of_log(status) > 0 or (status.term is not None and status.role in ("candidate", "leader"))


def _end_of_log(status: Status) -> int:
    """Some servers report a `last_index` below their snapshot."""
    return max(_index(status, name) for name in ("last", "base", "applied", "commit"))


def _committed(status: Status) -> int:
    """Return up to where the node's log is known to be committed."""
    return min(_index(status, "last"), max(_index(status, "commit"), _index(status, "applied")))


def _takes_data_unseen(fault: ActiveFault) -> bool:
    """Return whether a node may lose data without a way to notice. A checksum shows the `damage` to a file."""
    return _harms_data(fault) and fault.facts.damage is None


def _harms_data(fault: ActiveFault) -> bool:
    facts = fault.facts
    return facts.may("damages") or facts.loses_unsynced or facts.fails_writes or facts.layer == "files"
