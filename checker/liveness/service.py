"""The record of one run's service, and the one rule that decides whether a stall in it is proved."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from typing import Literal

from capsize.checker.cluster.trouble import NEW_PROCESS, trouble_between
from capsize.checker.liveness.assumptions import Assumption
from capsize.checker.liveness.limits import Limits, ns
from capsize.checker.liveness.majorities import Majorities
from capsize.checker.liveness.requests import (
    KEY_PROBE,
    READ_PROBE,
    UNSENT,
    WRITE_PROBE,
    Probe,
    Requests,
    tried_until_ns,
)
from capsize.checker.liveness.stall import DID_NOT_RECOVER, KEY_STALLED, LEFT_BEHIND, READS_STALLED, Stall
from capsize.checker.liveness.vitals import Vitals
from capsize.history.cluster.roster import VOTERS
from capsize.history.cluster.timeline import Timeline
from capsize.history.cluster.unhealed import has_stayed, unhealed_faults
from capsize.history.columns import History
from capsize.history.json_object import JsonObject
from capsize.history.unknown_replies import may_be_answer

MODE = "liveness-mode"
SERVED, STALLED, UNDECIDED = "served", "stalled", "undecided"
"""The line at the end of liveness mode, and its outcomes."""
MAY_BE_HONEST = (
    "capsize cannot tell whether the system may refuse that; if it may, let the client answer ok with a result"
)
ONLY_POLLS = "only the polls confirm that: they showed no leader, and capsize had no request that must be accepted"


@dataclass(frozen=True, slots=True)
class CheckedStall:
    """A stall, and what it means: an anomaly, an unknown verdict, or only a note."""

    stall: Stall
    outcome: Literal["proved", "open", "allowed"]
    doubt: str | None = None
    """Why it is open."""
    may_be_full: bool = False
    """Whether it is open because large values may have used up a quota."""


class Service:
    """The requests, faults and limits of one run. `reads` are the operations that change nothing."""

    def __init__(self, history: History, nodes: Sequence[str], reads: Collection[str], start_timeout_s: float) -> None:
        self.history, self.nodes, self.timeline = history, tuple(nodes), Timeline.of(history)
        self.limits = Limits.of(self.timeline, start_timeout_s)
        self.majorities = Majorities(self.timeline, nodes, self.limits)
        is_read = history.has_f(reads)
        self.writes = Requests(history, ~is_read, WRITE_PROBE)
        self.reads = Requests(history, is_read, READ_PROBE)
        self.key_probes = [Probe.of(line) for line in self.timeline.lines(KEY_PROBE)]

    def deadline_ns(self, stall: Stall, since_ns: int, limit_s: float) -> int:
        """Return by when the nodes of a stall had to serve, if their limit began at `since_ns`."""
        last_write_ns = self.writes.last_served_ns(stall.nodes, stall.end_ns)
        vitals = Vitals(self.timeline, since_ns, stall.end_ns)
        return deadline_ns(self.majorities, vitals, stall.nodes, since_ns, limit_s, last_write_ns)

    def decide(self, stall: Stall, deadline_ns: int, tried_ns: int | None, probes: Sequence[Probe]) -> CheckedStall:
        """Decide a stall that lasted too long to be a note. The `probes` of all its nodes failed until `tried_ns`."""
        stall = replace(stall, limit_s=round((deadline_ns - stall.start_ns) / 1e9, 1))
        if tried_ns is None or tried_ns < deadline_ns:
            return CheckedStall(self.with_facts(stall), "open", self._why_open(stall, deadline_ns))
        stall = self.with_facts(replace(stall, end_ns=tried_ns))
        stall = replace(stall, setting=_setting(stall), assumes=self._assumptions(stall, probes))
        doubt = self._doubt(stall, probes) or self._doubt_of_probes(stall, probes, deadline_ns)
        return CheckedStall(stall, "open" if doubt else "proved", doubt)

    def with_facts(self, stall: Stall) -> Stall:
        """Return the stall with its errors, the nodes' last writes and statuses, and the fault before it."""
        stall = replace(stall, standing=Vitals(self.timeline, stall.start_ns, stall.end_ns).standing)
        stall = replace(stall, unhealed=tuple(unhealed_faults(self.timeline, stall.end_ns)) or None)
        if (fault := self.majorities.last_healed(stall.start_ns, stall.nodes)) and not has_stayed(fault):
            stall = replace(stall, after=fault.name, after_ns=fault.over_ns)
        if stall.name in (LEFT_BEHIND, KEY_STALLED) or stall.operation is not None:  # other requests say nothing
            return stall
        if stall.name == READS_STALLED:
            return replace(stall, errors=self.reads.errors(stall.nodes, stall.start_ns, stall.end_ns))
        errors = self.writes.errors(stall.nodes, stall.start_ns, stall.end_ns)
        return replace(stall, errors=errors, last_write_ns=self.writes.last_served_ns(stall.nodes, stall.start_ns))

    def _assumptions(self, stall: Stall, probes: Sequence[Probe]) -> tuple[str, ...]:
        """Return what the stall assumes already, and what its probes and its majority do."""
        assumed = [*stall.assumes, *(probe.assumes for probe in probes if probe.assumes is not None)]
        if stall.others and not self.timeline.lines(VOTERS) and not self.timeline.groups:
            assumed.append(Assumption.ALL_VOTE.value)
        tries = [JsonObject.of(line.value) for line in self.timeline.lines(NEW_PROCESS)]
        if probes and tries and all(each.get("broke") is True for each in tries):
            assumed.append(Assumption.NO_SHARED_STATE.value)
        return tuple(dict.fromkeys(assumed))

    def _why_open(self, stall: Stall, deadline_ns: int) -> str:
        if trouble := trouble_between(self.timeline, stall.start_ns, stall.end_ns):
            return trouble.reason
        if stall.end_ns >= deadline_ns:
            return "only probes with new clients prove a stall, and this run has too few"
        option = "raise --recovery-timeout" if stall.final else "repeat the run, which holds its faults until the limit"
        if not self.limits.is_declared:
            option += ", or declare election_s"
        return f"capsize did not wait for the limit of {stall.limit_s:g} s; {option}"

    def _doubt(self, stall: Stall, probes: Sequence[Probe]) -> str | None:
        """Return why a stall may not be the system's own; None if it is."""
        for probe in probes:
            if probe.broke and probe.node in stall.nodes:  # the node may have served it
                return f"the adapter's client broke in a probe of {probe.node}: {probe.error}"
        for probe in {probe.node: probe for probe in probes if probe.node in stall.nodes}.values():
            if may_be_answer(probe.error):
                return f"the client does not know whether {probe.node} has served its last probe: {probe.error}"
        vitals = Vitals(self.timeline, stall.start_ns, stall.end_ns)
        down = sorted(vitals.down.intersection(stall.nodes))
        roster = self.majorities.roster
        has_majority = roster.is_majority(set(self.nodes) - vitals.down, stall.end_ns)
        if down and (stall.name != DID_NOT_RECOVER or not has_majority):
            return f"the process of {down[0]} was not running"
        if stall.final and self.timeline.groups and not has_majority:
            return "a group that it may need had no majority of voters that ran and were undamaged"
        excuse = roster.excused(stall.start_ns).get(stall.nodes[0])
        if excuse is not None and len(stall.nodes) == 1:
            return excuse.reason
        return vitals.doubt(self.limits.usual_s)

    def _doubt_of_probes(self, stall: Stall, probes: Sequence[Probe], deadline_ns: int) -> str | None:
        """Return why one of the nodes was not really tried until the deadline; None if all were."""
        proving = [probe for probe in probes if probe.doubt is None]
        for probe in reversed(probes):
            if (
                probe.doubt is not None
                and probe.node in stall.nodes
                and (tried_until_ns(proving, [probe.node]) or 0) < deadline_ns
            ):
                if probe.doubt == UNSENT:
                    advice = "if it starts slowly, set reconnects = true under [client]"
                    return f"the client program did not start for the probes of {probe.node} ({probe.error}); {advice}"
                if self.had_no_leader(stall):
                    return f"{ONLY_POLLS}; it got: {probe.error}"
                return f"{MAY_BE_HONEST}, and set answers_refusals in the workload; it got: {probe.error}"
        return None

    def had_no_leader(self, stall: Stall) -> bool:
        """Return whether the polls show no leader in the second half of a stall. No change of the client helps then."""
        return self.timeline.had_no_leader((stall.start_ns + stall.end_ns) // 2, stall.end_ns)


def _setting(stall: Stall) -> str:
    """Return what gives a slow system more time in this stall."""
    if stall.final:
        return "--recovery-timeout"
    return "election_s" if stall.after is None else "election_s, rejoin_s"


def deadline_ns(
    majorities: Majorities,
    vitals: Vitals,
    nodes: Collection[str],
    since_ns: int,
    limit_s: float,
    last_write_ns: dict[str, int],
) -> int:
    """Return by when nodes must serve that owe service from `since_ns` on. `vitals` are those of the time since.

    The run holds its faults until then, and the checker accepts a proof from then on. The limit starts anew while one
    of the nodes catches up, and never ends before they can have recovered from earlier faults.
    """
    start_ns = max(since_ns, vitals.catching_up_ns(nodes))
    return max(start_ns + ns(limit_s), majorities.recovered_ns(nodes, since_ns, last_write_ns))
