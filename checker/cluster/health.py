"""Checks whether a run proved anything, from its history alone, on three axes:

`coverage`  operations succeeded, every kind of fault landed, reads saw writes, every key was read on every node at last
`liveness`  the system answered again, within its bound, after all faults were healed
`harness`   every fault went as planned and was healed, the recording is complete, and the tool never stopped

docs/explanation/verdicts.md has each rule with the history that justifies it.
"""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import numpy as np

from capsize.checker.cluster.crashed import crashed_nodes, describe_end, lasting_ends
from capsize.checker.cluster.probe_text import fact, in_a_sentence
from capsize.checker.cluster.trouble import trouble_after_heal
from capsize.checker.failure_reasons import NO_ANSWER, NOT_LEADER, reason_of, unknown_replies, why_failed
from capsize.checker.lack_of_evidence import lack_of_evidence
from capsize.checker.liveness.limits import LAST_TRY_S, Limits
from capsize.checker.liveness.limits import LINE as LIMITS
from capsize.checker.liveness.requests import KEY_PROBE, READ_PROBE, WRITE_PROBE
from capsize.checker.liveness.service import MODE, STALLED
from capsize.checker.models.model import Model, typed
from capsize.history.cluster.roster import Roster
from capsize.history.cluster.script_lines import scripted_objects
from capsize.history.cluster.timeline import SCENARIO, Line, RecordedFault, Timeline, names
from capsize.history.cluster.unhealed import unhealed_faults
from capsize.history.cluster.unused_disks import UNUSED_DISKS, found_no_disk_in_use
from capsize.history.columns import OK, History
from capsize.history.json_object import JsonObject
from capsize.history.operation import Operation, freeze
from capsize.history.unknown_replies import may_be_answer
from capsize.history.verdict import Axis, Finding, Verdict
from capsize.text.joining import joined

NO_NODE_LED = "the polls showed no leader meanwhile"
TRIES_THAT_SHOULD_DO = 20
"""An operation type that never succeeded in this many tries counts as untested."""
ENOUGH_ANSWERS, ENOUGH_SHARE = 5, 0.01
"""A load that reaches neither has only stray answers, as a node gives them between two kills."""
RESTART_NS = 3 * 10**9
"""A restart and an election take this long even in a quick system."""


@dataclass(frozen=True, slots=True)
class Health:
    """The checker. `kinds`: the fault words chosen for the run; `nodes`: the nodes that had to answer final reads.

    `rate`: the planned operations a second, 0 if unknown. `model`: the model of the object; `reads`: its operations
    that change nothing. `is_durable`: the adapter promises that commands reach the disks.
    """

    kinds: Sequence[str] = ()
    nodes: Sequence[str] = ()
    rate: float = 0.0
    model: Model[Any] | None = None
    reads: Collection[str] = ("read", "get")
    is_durable: bool = False

    def check(self, history: History) -> Verdict:
        """Return the verdict on coverage, liveness and harness. Cost: linear in the length of the history."""
        timeline = Timeline.of(history)
        by_kind: dict[str, list[RecordedFault]] = {kind: [] for kind in self.kinds}
        for fault in timeline.faults.values():
            if fault.step is None or (fault.step == SCENARIO and fault.name in self.kinds):
                by_kind.setdefault(fault.name, []).append(fault)
        final = final_reads(history, self.nodes)
        recover_ns = timeline.began_ns("recover")
        recovery_ns = max(final.served_ns) - recover_ns if recover_ns is not None and final.served_ns else None
        harness = _harness(history, timeline, final)
        axes = {
            Axis.LIVENESS: _liveness(history, final, harness),
            Axis.COVERAGE: self._coverage(history, timeline, by_kind, final),
            Axis.HARNESS: harness,
        }
        if "final" not in timeline.phases and _has_stalled(timeline):
            del axes[Axis.LIVENESS]  # the stall has ended the test, and `progress.py` checks it
        figures: dict[str, Any] = {
            "operations": len(history),
            "keys": len(history.split()),
            "outcomes": outcomes(history),
            "failures": why_failed(history),
            "faults": {kind: _counts(faults) for kind, faults in by_kind.items()},
            "skipped_because": {kind: why for kind, faults in by_kind.items() if (why := _why_skipped(faults))},
            "missed_because": {kind: why for kind, faults in by_kind.items() if (why := _why_missed(faults))},
            "final_reads": {"asked": final.asked, "answered": final.answered, "refused": final.refused},
            "rate": {"wanted": self.rate or None, "asked": asked_rate(history)},
            "longest_gap_s": longest_gap_s(history),
            "recovery_s": None if recovery_ns is None else round(recovery_ns / 1e9, 3),
            "leaders": sum(leader.node is not None for leader in timeline.leaders),
        }
        if unknown := unknown_replies(history, (WRITE_PROBE, READ_PROBE, KEY_PROBE)):
            figures["unknown_replies"] = unknown
        if seldom := self._seldom_landed(by_kind):
            figures["seldom_landed"] = list(seldom)
        if self._without_disks(history, timeline) is not None:
            figures[UNUSED_DISKS] = True
        if leaderless := _failed_without_leader(history):
            figures["failed_without_leader"] = leaderless
        return Verdict("health", axes, figures=figures)

    def _seldom_landed(self, by_kind: Mapping[str, Sequence[RecordedFault]]) -> dict[str, str]:
        """Return the kinds of faults that landed too seldom for a valid verdict, each with its reason."""
        reasons: dict[str, str] = {}
        has_landed = any(fault.landed for faults in by_kind.values() for fault in faults)
        for kind, faults in by_kind.items():
            faults = [fault for fault in faults if fault.within is None]  # otherwise its scenario was not reached
            landed, missed = sum(fault.landed is True for fault in faults), [f for f in faults if f.landed is False]
            if has_landed and any(found_no_disk_in_use(each) and not self._needs_disks(each) for each in missed):
                continue  # the server may keep its state in memory
            if not landed and (missed or kind in self.kinds):
                why = "; ".join(dict.fromkeys(map(_why, faults))) or "it was never tried"
                reasons[kind] = f"{kind} never landed: {why}"
            elif landed < len(missed):
                reasons[kind] = f"{kind} landed in only {landed} of {landed + len(missed)} tries: {_why(missed[0])}"
        return reasons

    def _needs_disks(self, fault: RecordedFault) -> bool:
        """Return whether the server must use its disks: it says so, or it is meant to survive this loss of power."""
        return self.is_durable or fault.facts.loses_unsynced

    def _without_disks(self, history: History, timeline: Timeline) -> RecordedFault | None:
        """Return a fault which shows that the server keeps its commands elsewhere than on capsize's disks.

        Later faults may seem to land, because a restart rewrites other files.
        """
        changes = history.columns.return_ns[(history.columns.outcome == OK) & ~history.has_f(list(self.reads))]
        if not len(changes):
            return None
        later = (
            fault for fault in timeline.faults.values() if fault.start_ns > changes.min() and self._needs_disks(fault)
        )
        return next(filter(found_no_disk_in_use, later), None)

    def _coverage(
        self, history: History, timeline: Timeline, by_kind: Mapping[str, Sequence[RecordedFault]], final: FinalReads
    ) -> Finding:
        because: list[str] = []
        # An early end comes first: it explains the other reasons, and the terminal shows only a few.
        if interrupted := timeline.phases.get("interrupted"):
            because.append(f"the run was interrupted ({interrupted.value.get('by', 'signal')})")
        if stopped := timeline.phases.get("stopped"):
            where = f"at {stopped.value.get('at_s', round(stopped.time_ns / 1e9, 3))} s"
            if "operation" in stopped.value:
                where = f"operation {stopped.value['operation']}, {where}"
            because.append(f"the run was stopped at its first anomaly ({where})")
        counts = outcomes(history)
        if lack := lack_of_evidence(history, self.model):
            because.append(lack)
        elif not any(by.get("ok") for f, by in counts.items() if f not in self.reads):
            because.append("no write succeeded")
        if idle := _served_nothing(history, timeline):
            because.append(idle)
        for f, by in counts.items():
            if not by.get("ok") and sum(by.values()) >= TRIES_THAT_SHOULD_DO:
                why = f"; {NO_NODE_LED}" if f in _failed_without_leader(history) else ""
                because.append(f"none of {sum(by.values())} {f} operations succeeded{_usual_error(history, f)}{why}")
        seldom = self._seldom_landed(by_kind)
        because += seldom.values()
        untouched = self._without_disks(history, timeline)
        if untouched is not None and not any(_why(untouched) in reason for reason in seldom.values()):
            because.append(f"{untouched.name} did not land: {_why(untouched)}")
        for fault in timeline.faults.values():
            if fault.healed is False and fault.step == SCENARIO:
                because.append(str(fault.detail("heal-probe").get("reason")))
            elif was_not_undone(fault, timeline):
                because.append(f"{fault.name} on {', '.join(fault.targets)} was not undone: no leader could do it")
            because += [
                f"the system refused to add {node} again after {fault.name}, which can be a bug of its own: "
                f"{line.detail.get(node)}"
                for line in fault.errors
                for node in names(line.value.get("refused"))
            ]
        if stopped:  # its final reads only explain the anomaly
            return Finding("unknown", tuple(because))
        if "final" not in timeline.phases:
            because.append("there were no final reads")
        else:
            for node, missing in final.missing.items():
                if missing:
                    why = _why_not_read(history, node, final)
                    because.append(f"{missing} of {final.keys} keys were not read on {node} in the end; {why}")
        return Finding("unknown", tuple(because)) if because else Finding(True)


def _has_stalled(timeline: Timeline) -> bool:
    return any(line.value.get("outcome") == STALLED for line in timeline.lines(MODE))


def was_not_undone(fault: RecordedFault, timeline: Timeline) -> bool:
    """Return whether a fault stayed for lack of a leader. One with errors counts on the axis `harness` instead."""
    return (fault.healed is False or _was_given_up(fault, timeline)) and not fault.errors


def _was_given_up(fault: RecordedFault, timeline: Timeline) -> bool:
    """Return whether a member stayed removed, although no failure had ended the test."""
    has_ended_early = _has_stalled(timeline) or not timeline.phases.keys().isdisjoint(("stopped", "interrupted"))
    return fault.facts.fewer_members and fault.over_ns is None and "done" in timeline.phases and not has_ended_early


def _why_not_read(history: History, node: str, final: FinalReads) -> str:
    """Return what the history shows about a node that missed final reads, or else what might help."""
    timeline = Timeline.of(history)
    if (end := lasting_ends(history).get(node)) is not None:
        return describe_end(end)
    began_ns = timeline.began_ns("final") or 0
    if timeline.had_no_leader(began_ns, max(began_ns, final.last_ns)):
        return NO_NODE_LED
    failed = history.take(np.flatnonzero((history.columns.call_ns >= began_ns) & (history.columns.outcome != OK)))
    has_timeouts = any(op.node == node and reason_of(op.error or "") == NO_ANSWER for op in failed)
    return f"if it is only slow, raise --recovery-timeout{' and --timeout' if has_timeouts else ''}"


def _failed_without_leader(history: History) -> list[str]:
    """Return the operation types that never succeeded, and were hardly tried while a node led."""
    timeline, kinds = Timeline.of(history), list[str]()
    for f, by in outcomes(history).items():
        if not by.get("ok"):
            calls_ns: list[int] = history.with_f(f).columns.call_ns.tolist()
            with_leader = sum(not timeline.had_no_leader(call_ns, call_ns) for call_ns in calls_ns)
            if with_leader < min(TRIES_THAT_SHOULD_DO, len(calls_ns) / 2):
                kinds.append(f)
    return kinds


def _served_nothing(history: History, timeline: Timeline) -> str | None:
    """Return a sentence if the load got no answers, or only stray ones, once the first fault had landed."""
    landed_ns = [fault.time_ns("inject") or fault.start_ns for fault in timeline.faults.values() if fault.landed]
    _, end_ns = _load(timeline)
    if not landed_ns or end_ns is None or "by-hand" in timeline.phases:  # a test may expect only refusals
        return None
    if end_ns - min(landed_ns) < RESTART_NS:  # a fault at the very end of the load is tested by the final reads
        return None
    columns = history.columns
    since = columns.outcome[(columns.call_ns >= min(landed_ns)) & (columns.call_ns < end_ns)]
    served = int((since == OK).sum())
    if served >= min(ENOUGH_ANSWERS, ENOUGH_SHARE * len(since)):
        return None
    advice = "raise --time-limit" + (", or --timeout if answers are slow" if NO_ANSWER in why_failed(history) else "")
    if timeline.had_no_leader(min(landed_ns) + RESTART_NS, end_ns):
        advice = NO_NODE_LED
    return f"{served} of {len(since):,} operations succeeded from the first fault to the end of the load; {advice}"


def _liveness(history: History, final: FinalReads, harness: Finding) -> Finding:
    """Return the finding; False only if a sound tool asked in time and the system did not answer."""
    timeline = Timeline.of(history)
    if "final" not in timeline.phases:
        return Finding("unknown", ("no final reads: it is open whether the system recovered from the faults",))
    if final.answered:
        return Finding(True)
    if "interrupted" in timeline.phases:
        return Finding("unknown", ("the run was interrupted before a final read was answered",))
    if "stopped" in timeline.phases:
        return Finding("unknown", ("the run was stopped before a final read was answered",))
    if not final.sent:
        return Finding("unknown", ("no final read was asked",))
    if final.unknown_reply is not None:
        return Finding("unknown", (f"the client understood no reply to a final read, such as {final.unknown_reply}",))
    if harness.valid is not True:
        return Finding("unknown", ("no final read was answered, but the tool itself had a problem (see harness)",))
    limits = Limits.of(timeline)
    waited_s = (final.last_ns - (timeline.began_ns("recover") or 0)) / 1e9
    if timeline.lines(LIMITS) and waited_s + LAST_TRY_S < limits.cluster_s:
        if crashed := crashed_nodes(history):
            return Finding("unknown", (f"no final read was answered after {joined(sorted(crashed))} had crashed",))
        gave_up = f"capsize gave up after {waited_s:.0f} s, before the limit of {limits.cluster_s:g} s"
        return Finding("unknown", (f"no final read was answered, but {gave_up}; raise --recovery-timeout",))
    stayed = joined(unhealed_faults(timeline, timeline.began_ns("recover") or 0))
    healed = f"everything but {stayed} was healed" if stayed else "everything was healed"
    if waited := timeline.phases.get("not-recovered"):
        within_s = waited.value.get("within_s", "?")
        return Finding(False, (f"no node answered within {within_s} s after {healed}",))
    return Finding(False, (f"no final read was answered although {healed}",))


def _harness(history: History, timeline: Timeline, final: FinalReads) -> Finding:
    refused = Roster(timeline).refused  # a member that the system refuses is no mistake of the tool
    crashed = crashed_nodes(history)
    because = [
        f"fault {fault.name} on {', '.join(fault.targets)}: {_error(line)}" if fault.targets else _error(line)
        for fault in timeline.faults.values()
        for line in fault.errors
        if refused.keys().isdisjoint(fault.targets) and not line.value.get("refused")
        if not _is_a_crash(fault, line, crashed)
    ]
    because += map(_error, timeline.errors)
    if because:
        return Finding(False, tuple(dict.fromkeys(because)))
    if history.truncated or "done" not in timeline.phases:
        return Finding("unknown", ("the recording ends before the run did: the tool was killed or broke",))
    if final.broke:
        return Finding("unknown", (f"the adapter's client broke in every final read: {final.broke}",))
    if any(final.missing.values()) and (trouble := trouble_after_heal(timeline)):
        return Finding("unknown", (f"final reads got no answer, but {trouble.reason}",))
    return Finding(True)


def _is_a_crash(fault: RecordedFault, error: Line, crashed: Mapping[str, int]) -> bool:
    """Return whether an error says only that servers did not run after the heal, and these had crashed."""
    if fault.healed is not False or error.time_ns < (fault.time_ns("heal-probe") or 0):
        return False
    seen = JsonObject.of(error.detail)
    processes = seen.child("processes") or seen
    dead = [node for node in fault.targets if processes.child(node).get("alive") is False]
    return bool(dead) and all(crashed.get(node, -1) >= fault.start_ns for node in dead)


@dataclass(frozen=True, slots=True)
class FinalReads:
    """The reads after recovery, counted as (node, key) pairs."""

    keys: int
    asked: int
    answered: int
    refused: int
    """Reads that a node refused and another one answered: in some systems only the leader answers."""
    sent: int
    """Reads that clients really called."""
    broke: str
    """The error that the adapter's client raised in every final read; "" if any read reached the system."""
    missing: Mapping[str, int]
    """Node -> keys that it neither answered nor refused."""
    served_ns: Collection[int]
    """When each node first answered a final read."""
    last_ns: int
    """When the last final read ended."""
    unknown_reply: str | None
    """A reply that the client did not know, and that may have been an answer."""


def final_reads(history: History, nodes: Sequence[str]) -> FinalReads:
    """Count the reads that are marked final, on `nodes` or else on every node that appears in them."""
    timeline = Timeline.of(history)
    began = timeline.began_ns("final")
    phase = JsonObject(timeline.phases["final"].value if "final" in timeline.phases else {})
    answered: dict[str, set[Any]] = defaultdict(set)
    refused: dict[str, set[Any]] = defaultdict(set)
    served: dict[str, int] = {}
    reads = [] if began is None else _marked_final(history, began)
    earlier = history if began is None else history.take(np.flatnonzero(history.columns.call_ns < began))
    everything = set(map(typed, (*earlier.keys(), *(op.key for op in reads))))
    everything -= set(map(typed, (*scripted_objects(timeline), *map(freeze, phase.array("without_query")))))
    if "txn" in history.words:  # a transaction has no key of its own; its final reads name their keys
        everything.discard(None)
    asked: set[tuple[str, Any]] = set()
    broke: set[str] = set()
    last_ns, unknown_reply = 0, None
    for op in reads:
        node = str(op.node)
        asked.add((node, op.key))
        last_ns = max(last_ns, op.return_ns or op.call_ns)
        broke.add(str(op.error) if op.meta.get("broke") else "")
        unknown_reply = op.error if may_be_answer(op.error) else unknown_reply
        keys = everything if op.key is None else {typed(op.key)}  # without a key it read everything
        if op.outcome == "ok" and op.return_ns is not None:
            answered[node] |= keys
            served.setdefault(node, op.return_ns)
        elif op.meta.get("refused"):
            refused[node] |= keys
    where = list(nodes) or sorted({node for node, _ in asked})
    anywhere = set[Any]().union(*answered.values())
    if phase.get("one_refusal") is True:
        refused.update(dict.fromkeys(refused, everything))  # the node was not asked for the other keys
    excused = {node: (refused[node] & anywhere) - answered[node] for node in where}
    missing = {node: len(everything - answered[node] - excused[node]) for node in where}
    counts = sum(len(answered[node] & everything) for node in where), sum(map(len, excused.values())), len(asked)
    error = "" if "" in broke else "; ".join(broke)
    return FinalReads(
        len(everything), len(everything) * len(where), *counts, error, missing, served.values(), last_ns, unknown_reply
    )


def _marked_final(history: History, began_ns: int) -> list[Operation]:
    """Return the final reads. Later steps send other requests, also for new keys."""
    later = history.take(np.flatnonzero(history.columns.call_ns >= began_ns))
    return [op for op in later if op.node is not None and op.meta.get("final")]


def _counts(faults: Sequence[RecordedFault]) -> dict[str, int]:
    """Return how many of the faults were intended, landed, were skipped and failed.

    A fault that was intended, but then found no target or was declined by the system, counts only as skipped.
    """
    return {
        "intended": sum("intend" in fault.last and not fault.skipped for fault in faults),
        "landed": sum(fault.landed is True for fault in faults),
        "skipped": sum(bool(fault.skipped) for fault in faults),
        "failed": sum(bool(fault.errors) for fault in faults),
    }


def _why_skipped(faults: Iterable[RecordedFault]) -> list[str]:
    """Return why faults were skipped, each reason once."""
    return list(dict.fromkeys(fault.skipped for fault in faults if fault.skipped))


def _why_missed(faults: Iterable[RecordedFault]) -> list[str]:
    """Return what the probes saw of the faults that did not land."""
    missed = ((fault.targets, in_a_sentence(fault.detail("probe"))) for fault in faults if fault.landed is False)
    return [f"on {', '.join(targets)}{seen and f': {seen}'}" for targets, seen in missed]


def _why(fault: RecordedFault) -> str:
    """Return why a fault did not land."""
    if fault.skipped or fault.errors:
        return fault.skipped or _error(fault.errors[0])
    if fault.landed is False:
        return in_a_sentence(fault.detail("probe")) or "its probe saw nothing"
    return "it was injected, and the run ended before it was probed"


def _error(line: Line) -> str:
    facts = (f"; {key}: {fact(value)}" for key, value in line.detail.items() if key != "error")
    return str(line.detail.get("error", "something went wrong")) + "".join(facts)


def outcomes(history: History) -> dict[str, dict[str, int]]:
    """Return operation type -> outcome -> count."""
    pairs = Counter(zip(history.columns.f.tolist(), history.columns.outcome.tolist(), strict=True))
    counts: dict[str, dict[str, int]] = {}
    for (f, outcome), count in sorted(pairs.items()):
        counts.setdefault(history.words[f], {})[("ok", "fail", "info")[outcome]] = count
    return counts


def _usual_error(history: History, f: str) -> str:
    """Return ": " and the most frequent error of that operation type; "" without errors.

    Followers often outnumber the leader with their refusals. The most frequent other error is then added.
    """
    counts = Counter(" ".join(op.error.split()) for op in history.with_f(f) if op.error)
    errors = [error for error, _ in counts.most_common()]
    if not errors:
        return ""
    other = next((error for error in errors if reason_of(error) != NOT_LEADER), errors[0])
    return f": {other}" if other == errors[0] else f": {errors[0]}; otherwise: {other}"


def longest_gap_s(history: History) -> float | None:
    """Return the longest time without a success during the load, in seconds; None without a load phase."""
    begin, end = _load(Timeline.of(history))
    if begin is None:
        return None
    ok = history.columns.outcome == OK
    times = np.sort(history.columns.return_ns[ok])
    last = int(times[-1]) if len(times) else begin
    until = last if end is None else end
    inside = times[(times >= begin) & (times <= until)]
    marks = np.concatenate(([begin], inside, [max(until, begin)]))
    return round(float(np.diff(marks).max()) / 1e9, 3)


def asked_rate(history: History) -> float | None:
    """Return the operations a second during the load; None for a test by hand, or if the load's ends are not recorded.

    The last operation ends the measurement, because the run may still wait for its last faults.
    """
    timeline = Timeline.of(history)
    begin, end = _load(timeline)
    if begin is None or end is None or "by-hand" in timeline.phases:
        return None
    calls = history.columns.call_ns
    asked = calls[(calls >= begin) & (calls < end)]
    last = int(asked.max(initial=0))
    return round(len(asked) * 1e9 / (last - begin), 1) if last > begin else None


def _load(timeline: Timeline) -> tuple[int | None, int | None]:
    """Return when the load began and when it ended."""
    ends = map(timeline.began_ns, ("stopped", "recover", "interrupted"))
    return timeline.began_ns("load"), next((end for end in ends if end is not None), None)
