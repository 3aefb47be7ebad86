"""When a majority of the voters was connected and running, and by when it had to serve, from the recorded faults.

Only faults with one steady effect are understood: nodes are down or paused, links are cut, disks are stalled. While any
other fault is active, and while a fault begins or ends, nothing is known, so there is no period. Neither is
there one while only a voter that never stands could win an election.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import combinations, pairwise

from capsize.checker.liveness.limits import PARTIAL_PARTITION, SLOWER_RESTART, STALLED_DISK, Limits, merge_spans, ns
from capsize.checker.liveness.member_changes import MemberChanges
from capsize.checker.liveness.passive_voters import Candidates
from capsize.checker.liveness.vitals import Vitals
from capsize.history.cluster.node_status import is_raft_role
from capsize.history.cluster.roster import Roster
from capsize.history.cluster.timeline import RecordedFault, Timeline, names

NOTICED_NS = 2_000_000_000
"""A crash is recorded at most this long after it happened."""
MAX_NODES = 13
"""In larger clusters no majority is searched while links are cut, because the search tries all subsets."""
NEVER = 1 << 62
ARRANGED_ELECTION = "election"
"""The step in which a scenario waits for an election that only the step's target can win."""

Link = tuple[str, str]
"""Sender and receiver."""
Span = tuple[int, int]


@dataclass(frozen=True, slots=True)
class Effect:
    """A fault that kept its targets in one state, or these links `cut`, from `start_ns` to `end_ns`."""

    fault: RecordedFault
    start_ns: int
    end_ns: int
    cut: frozenset[Link] = frozenset()


@dataclass(frozen=True, slots=True)
class Period:
    """A time without any change, in which all nodes of `majority` ran, reached each other, and had working disks."""

    start_ns: int
    end_ns: int
    majority: tuple[str, ...]
    effects: tuple[Effect, ...]
    conditions: frozenset[str]
    """Why Raft promises nothing here; empty if the other nodes could not disturb the majority."""
    side: tuple[str, ...]
    """The majority, and the nodes that have a link with it: one of those may be its leader."""
    changes: tuple[str, ...] = ()
    """The faults that are changing the members."""

    @property
    def do_nodes_owe(self) -> bool:
        """Whether reads and single nodes must be served, too. A node may be cut off from the leader, or be leaving."""
        return not self.conditions and not self.changes

    @property
    def faults(self) -> list[str]:
        """The names of the active faults."""
        return list(dict.fromkeys([*(effect.fault.name for effect in self.effects), *self.changes]))


class Majorities:
    """Answers from a timeline as it is now: build it anew when the timeline has grown."""

    def __init__(self, timeline: Timeline, nodes: Sequence[str], limits: Limits) -> None:
        self.roster = Roster(timeline, nodes)
        self._timeline, self._nodes, self._limits = timeline, nodes, limits
        self._faults = [
            fault for fault in timeline.faults.values() if not fault.facts.is_harmless and fault.last.keys() != {"skip"}
        ]
        self._effects = [effect for effect in map(steady_effect, self._faults) if effect is not None]
        self._crashes = [(line.time_ns, str(line.value.get("node"))) for line in timeline.lines("crash")]
        self._members = MemberChanges(timeline)
        moves_votes = bool(timeline.groups) or self.roster.moves_votes  # such a system changes its members, too
        understood = [] if moves_votes else [timeline.faults[name] for name in self._members.understood]
        self._unknown = [span for fault in self._faults if fault not in understood for span in _unknown_times(fault)]
        self._unknown += [(time_ns - NOTICED_NS, time_ns) for time_ns, _ in self._crashes]
        self._edges = {0, *self.roster.changes_ns, *(edge for span in self._unknown for edge in span)}
        self._edges |= self._members.edges_ns

    def periods(self, end_ns: int, min_ns: int = 0) -> list[Period]:
        """Return the periods of at least `min_ns` with a working majority before `end_ns`, in order."""
        edges = sorted({end_ns, *(edge for edge in self._edges if 0 <= edge < end_ns)})
        periods = (self._period(start, end) for start, end in pairwise(edges) if end - start >= min_ns)
        return [period for period in periods if period is not None]

    def until(self, now_ns: int) -> Period | None:
        """Return the period that lasts until now; None if no majority is known to work now."""
        return self._period(max((edge for edge in self._edges if edge < now_ns), default=0), now_ns)

    def last_healed(self, time_ns: int, nodes: Collection[str]) -> RecordedFault | None:
        """Return the last fault on one of these nodes that was over at this time."""
        healed = [
            fault
            for fault in self._faults
            if fault.landed and (fault.over_ns or NEVER) <= time_ns and not set(fault.targets).isdisjoint(nodes)
        ]
        return max(healed, key=lambda fault: fault.over_ns or 0, default=None)

    def recovered_ns(self, nodes: Collection[str], start_ns: int, last_write_ns: Mapping[str, int]) -> int:
        """Return by when these nodes must have got over the faults before `start_ns`, however short the limit is.

        Peers and TCP try a lost node less and less often, so they get as long as its outage lasted, and then the time
        for elections. A restarted node that has taken no write since gets that time from its first role in Raft on,
        but at most its start timeout.
        """
        limits, times = self._limits, [0]
        for node in self._nodes:
            for start, end in self._outages(node, start_ns):
                times.append(end + max(end - start, ns(limits.rejoin_s)) + ns(limits.usual_s))
        for node in nodes:
            restarts = (fault for fault in self._faults if node in fault.targets and fault.facts.may("restarts"))
            restart_ns = max((end for fault in restarts if (end := fault.over_ns or NEVER) <= start_ns), default=None)
            if restart_ns is not None and last_write_ns.get(node, -1) < restart_ns:
                slow_ns = restart_ns + ns(SLOWER_RESTART * limits.first_start_s)
                started_ns = max(slow_ns, self._first_role_ns(node, restart_ns))
                times.append(
                    min(started_ns + ns(limits.usual_s), max(slow_ns, restart_ns + ns(limits.start_timeout_s)))
                )
        return max(times)

    def _outages(self, node: str, until_ns: int) -> list[Span]:
        """Return the merged spans in which faults hit the node, as far as these spans ended by `until_ns`."""
        spans: list[Span] = []
        for fault in self._faults:
            if node in fault.targets and fault.facts.layer != "request":
                is_over = fault.over_ns is not None and fault.over_ns <= until_ns
                end_ns = fault.over_ns if is_over else fault.time_ns("inject")  # a hand-over cuts nodes off before that
                if end_ns is not None and end_ns <= until_ns:
                    spans.append((fault.start_ns, end_ns))
        return merge_spans(spans)

    def _first_role_ns(self, node: str, since_ns: int) -> int:
        """Return when the node first reported a role in Raft after this time. In term 0 it is still starting."""
        answers = [(status.time_ns, status.line) for status in self._timeline.statuses if status.node == node]
        answers += Vitals(self._timeline, since_ns, NEVER).answers(node)
        return min(
            (
                time_ns
                for time_ns, status in answers
                if time_ns >= since_ns and is_raft_role(status.get("role")) and status.get("term") != 0
            ),
            default=NEVER,
        )

    def _is_majority(self, nodes: Collection[str], time_ns: int) -> bool:
        """Return whether these nodes have a majority of the votes in every configuration that one of them may use."""
        voting, changing = set(nodes) - self._members.joining(time_ns), self._members.changing(time_ns)
        return all(
            self.roster.is_majority(voting, time_ns, added=changing, removed=removed)
            for removed in self._members.possibly_removed(voting, time_ns)
        )

    def _period(self, start_ns: int, end_ns: int) -> Period | None:
        if any(since < end_ns and start_ns < until for since, until in self._unknown):
            return None
        effects = tuple(effect for effect in self._effects if effect.start_ns <= start_ns and end_ns <= effect.end_ns)
        crashed = {node for time_ns, node in self._crashes if time_ns <= start_ns}
        silent, stalled = (
            crashed | self._members.ended(start_ns) | _nodes_in(effects, "down", "paused"),
            _nodes_in(effects, "stalled"),
        )
        cut = set[Link]().union(*(effect.cut for effect in effects))
        absent = silent | stalled | self.roster.excused(start_ns).keys() | self._members.removed(start_ns)
        groups = _connected_groups([node for node in self._nodes if node not in absent], cut)
        majority = next((group for group in groups if self._is_majority(group, start_ns)), None)
        if majority is None or not self._limits.with_clients(majority):  # no request could reach it
            return None
        conditions: set[str] = set()
        side = list(majority)
        for other in sorted(set(self._nodes) - set(majority)):
            links = {link for node in majority for link in ((node, other), (other, node))}
            if links <= cut:
                continue
            side.append(other)
            if other in silent:
                continue
            if links & cut:
                conditions.add(PARTIAL_PARTITION)
            if other in stalled:
                conditions.add(STALLED_DISK)
        changes = self._members.faults(start_ns)
        period = Period(start_ns, end_ns, majority, effects, frozenset(conditions), tuple(side), changes)
        return None if self._needs_passive_voter(period, silent) else period

    @cached_property
    def _candidates(self) -> Candidates:
        return Candidates(self._timeline)

    def _needs_passive_voter(self, period: Period, silent: Collection[str]) -> bool:
        """Return whether the majority has no leader, and may need the vote of a passive voter whose log is ahead."""
        candidates, start_ns, end_ns = self._candidates, period.start_ns, period.end_ns
        leader = candidates.last_leader(end_ns)
        if leader is None or any(candidates.leads(node, end_ns) for node in period.side if node not in silent):
            return False
        if period.changes and candidates.active.isdisjoint({*period.majority} - self._members.changing(start_ns)):
            return True  # the change may have left only passive voters
        heard_ns = {node: self._heard_ns(node, leader, start_ns) for node in period.majority}
        ahead = candidates.may_be_ahead(heard_ns, start_ns, end_ns)
        return bool(ahead) and not self._is_majority(set(period.majority) - ahead, start_ns)

    def _heard_ns(self, node: str, leader: str, time_ns: int) -> int:
        """Return the last moment up to `time_ns` at which the node could get entries from the leader."""
        spans = merge_spans(
            (effect.fault.start_ns, effect.fault.over_ns or NEVER)
            for effect in self._effects
            if (leader, node) in effect.cut or _nodes_in([effect], "down", "paused", "stalled") & {leader, node}
        )
        return next((since_ns for since_ns, until_ns in spans if since_ns <= time_ns <= until_ns), time_ns)


def _nodes_in(effects: Sequence[Effect], *states: str) -> set[str]:
    return {node for effect in effects if effect.fault.facts.state in states for node in effect.fault.targets}


def steady_effect(fault: RecordedFault) -> Effect | None:
    """Return what the fault did between its probe and its heal; None if that is not known, or changed meanwhile."""
    state, start_ns = fault.facts.state, fault.time_ns("probe")
    if not fault.landed or fault.errors or start_ns is None:
        return None
    end_ns = fault.time_ns("heal") or NEVER
    if state in ("down", "paused", "stalled"):
        return Effect(fault, start_ns, end_ns)
    dropped = fault.detail("probe").get("dropped")
    if state == "cut" and isinstance(dropped, Mapping):
        cut = frozenset((sender, str(receiver)) for receiver, senders in dropped.items() for sender in names(senders))
        return Effect(fault, start_ns, end_ns, cut=cut)
    return None


def _unknown_times(fault: RecordedFault) -> Iterator[Span]:
    """Yield the times in which the fault's effect is not known."""
    if fault.facts.layer == "request":  # a transfer is over at once, but it causes an election
        yield from ((line.time_ns - 1, line.time_ns) for line in fault.lines if line.value["phase"] != "skip")
        return
    over_ns = NEVER if fault.over_ns is None or fault.errors or fault.healed is False else fault.over_ns
    if effect := steady_effect(fault):
        yield fault.lines[0].time_ns, effect.start_ns
        yield effect.end_ns, over_ns
    else:
        yield fault.lines[0].time_ns, over_ns


def _connected_groups(nodes: Sequence[str], cut: set[Link]) -> Iterator[tuple[str, ...]]:
    """Yield the groups of nodes that all reach each other in both directions, the largest first.

    >>> list(_connected_groups(["n1", "n2", "n3"], {("n1", "n2")}))[:2]
    [('n1', 'n3'), ('n2', 'n3')]
    """
    if not cut:
        yield tuple(nodes)
    elif len(nodes) <= MAX_NODES:
        for size in range(len(nodes), 0, -1):
            for group in combinations(nodes, size):
                if not any((one, other) in cut or (other, one) in cut for one, other in combinations(group, 2)):
                    yield group
