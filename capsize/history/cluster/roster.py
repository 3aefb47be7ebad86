"""The roster of a run: which nodes vote, and what capsize itself did to each node.

Every check that could blame a node asks here first. A node that capsize damaged may stay out of service, one that it
wiped has forgotten its votes, and a system that moves votes has other voters than at its start.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from functools import cached_property
from typing import Any, NamedTuple

from capsize.history.cluster.active_faults import ActiveFault, faults_between
from capsize.history.cluster.fault_table import Harm, fault_facts
from capsize.history.cluster.groups import is_majority_of
from capsize.history.cluster.node_status import LETTERS, is_learner
from capsize.history.cluster.timeline import RecordedFault, Timeline, names
from capsize.history.json_object import JsonObject

VOTERS = "voters"
"""The line with the voters that one node named, or with what the system declares about its votes."""
FINAL_MEMBERS = "final-members"
REFUSED = "member-refused"
END_NS = 1 << 62
NAMED_LATE_NS = 3_000_000_000
"""A change of the voters is recorded at most this long after it happened."""
MIN_VOTERS = 3
"""A system that moves votes keeps at least this number of voters, if it has the nodes."""


class Excuse(NamedTuple):
    """Why a node need not serve or catch up from `since_ns` on."""

    since_ns: int
    reason: str
    """A clause about the node: "bit-flip had damaged its files"."""
    is_certain: bool
    """If not, the node may have been well: then its failure makes a verdict unknown, not valid."""


class Roster:
    """Answers from a timeline as it is now: build a new roster when the timeline has grown.

    `nodes` are all nodes of the cluster; only the questions about voters need them.
    """

    def __init__(self, timeline: Timeline, nodes: Sequence[str] = ()) -> None:
        self._timeline = timeline
        self._nodes = frozenset(nodes)
        self._faults = timeline.intended()
        if line := timeline.phases.get("survival"):  # the check of the state kills all nodes, outside any fault
            killed = names(line.value.get("nodes"))
            self._faults.append(ActiveFault("kill", killed, line.time_ns, None, facts=fault_facts("kill")))

    # -- what capsize did to a node ----------------------------------------------------------------------------------
    def may_have(self, harm: Harm, node: str, start_ns: int, end_ns: int, *, declared: bool = False) -> bool:
        """Return whether a fault may have done this to the node at some time of the closed interval.

        A fault that does not declare its harm may have done anything; with `declared`, it does not count.
        """
        return any(node in fault.targets for fault in self._doing(harm, start_ns, end_ns, declared))

    def may_have_restarted(self, node: str, start_ns: int, end_ns: int, *, declared: bool = False) -> bool:
        """Return whether the node's process may have ended in the closed interval, by a fault or by itself."""
        crashed = any(start_ns <= time_ns <= end_ns for time_ns in self._timeline.crashes_ns(node))
        return crashed or self.may_have("restarts", node, start_ns, end_ns, declared=declared)

    def may_have_forgotten(self, node: str, start_ns: int, end_ns: int, *, declared: bool = False) -> bool:
        """Return whether the node may have lost synced data in the closed interval: wiped, restored or damaged."""
        is_damaged = self.may_have("damages", node, start_ns, end_ns, declared=declared)
        return is_damaged or self.may_be_emptied(node, start_ns, end_ns, declared=declared)

    def may_be_emptied(self, node: str, start_ns: int, end_ns: int, *, declared: bool = False) -> bool:
        """Return whether the node may have been wiped or restored in the closed interval."""
        is_new = self._may_be_new_replica(node, start_ns, end_ns)
        return is_new or self.may_have("forgets", node, start_ns, end_ns, declared=declared)

    def _may_be_new_replica(self, node: str, start_ns: int, end_ns: int) -> bool:
        """Return whether the timeline's group may have moved off the node, and back to it without the old data."""
        group, groups = self._timeline.group, self._timeline.groups
        if group is None:
            return False
        if groups.was_removed(group, node, start_ns, end_ns):
            return True
        # A node that starts reports its groups only one by one, and must remember them all the same.
        return groups.was_dropped(group, node, start_ns, end_ns) and not self.may_have_restarted(node, start_ns, end_ns)

    def ever(self, harm: Harm, until_ns: int = END_NS, *, declared: bool = False) -> frozenset[str]:
        """Return the nodes to which a fault may have done this up to a time."""
        return frozenset(node for fault in self._doing(harm, -END_NS, until_ns, declared) for node in fault.targets)

    def _doing(self, harm: Harm, start_ns: int, end_ns: int, declared: bool) -> list[ActiveFault]:
        active = faults_between(self._faults, start_ns, end_ns)
        return [fault for fault in active if fault.facts.may(harm) and not (declared and fault.facts.does is None)]

    def wrong_data_cause(self, node: str, *, syncs: bool) -> ActiveFault | None:
        """Return the first fault that may have left wrong data on the node, also by way of another node.

        A fault that declares its harm comes before all that do not. `syncs` is False for a system that may lose
        acknowledged entries with its power. Other systems must repair what a power loss leaves; see `torn_by`.
        """
        for fault in sorted(self._faults, key=lambda fault: fault.facts.does is None):
            facts, hit = fault.facts, node in fault.targets or not fault.targets
            if facts.may("damages") or facts.fails_writes or (facts.loses_unsynced and not syncs):
                return fault
            if hit and facts.layer == "files":
                return fault
        return None

    def torn_by(self, node: str) -> RecordedFault | None:
        """Return the first power loss that may have taken unsynced data from the node; a FUSE disk records that."""
        for fault in sorted(self._timeline.faults.values(), key=lambda fault: fault.start_ns):
            if fault.facts.loses_unsynced and not fault.skipped and (node in fault.targets or not fault.targets):
                lost = JsonObject.of(fault.detail("probe")).child("lost").child(node)
                if "files" not in lost or lost.get("files") or lost.get("names"):
                    return fault
        return None

    def restarts(self, node: str) -> list[ActiveFault]:
        """Return the faults that may have restarted the node."""
        faults = self._doing("restarts", -END_NS, END_NS, False)
        return [fault for fault in faults if node in fault.targets or not fault.targets]

    @property
    def refused(self) -> dict[str, Mapping[str, Any]]:
        """The removed nodes that the system refused to add again, each with its line."""
        return {str(line.value["node"]): line.value for line in self._timeline.lines(REFUSED) if "node" in line.value}

    def excused(self, time_ns: int = END_NS) -> dict[str, Excuse]:
        """Return the nodes that may stay out of service although no fault holds them, each with its best excuse."""
        excuses: dict[str, Excuse] = {}
        for node, excuse in sorted(self._excuses, key=lambda item: (not item[1].is_certain, item[1].since_ns)):
            if excuse.since_ns <= time_ns:
                excuses.setdefault(node, excuse)
        return excuses

    @cached_property
    def _excuses(self) -> list[tuple[str, Excuse]]:
        return list(self._find_excuses())

    def _find_excuses(self) -> Iterator[tuple[str, Excuse]]:
        removed_ns: dict[str, int] = {}
        for fault in self._faults:
            for node in fault.targets:
                if fault.facts.fewer_members:
                    removed_ns[node] = fault.start_ns
                if fault.facts.does is None:
                    yield node, Excuse(fault.start_ns, f"{fault.name} does not declare what it does to a node", False)
                elif fault.facts.may("damages"):
                    yield node, Excuse(fault.start_ns, f"{fault.name} had damaged its files", True)
        for node in self.refused:
            yield node, Excuse(removed_ns.get(node, 0), "the system did not take it back as a member", True)
        for recorded in self._timeline.faults.values():
            if recorded.errors or recorded.healed is False:
                for node in recorded.targets:
                    yield node, Excuse(recorded.start_ns, f"capsize could not heal {recorded.name}", False)

    # -- voters ------------------------------------------------------------------------------------------------------
    @cached_property
    def moves_votes(self) -> bool:
        """Whether the system declares that it gives the vote of one node to another by itself."""
        return any(line.value.get("moves_votes") is True for line in self._timeline.lines(VOTERS))

    def voters(self, time_ns: int = END_NS) -> frozenset[str]:
        """Return the voters that were named last up to a time; all nodes if the run has no word on them."""
        named = [voters for at_ns, _, voters in self._named if at_ns <= time_ns]
        if named:
            return named[-1]
        return next(iter(self._first_and_last), self._nodes)

    def is_majority(
        self, nodes: Collection[str], time_ns: int, *, added: Collection[str] = (), removed: Collection[str] = ()
    ) -> bool:
        """Return whether these nodes, without the excused ones, certainly hold a majority of the votes at a time.

        Nodes learn of a change at different times, so that must be so for the voters that each of them named last.
        With one group, the nodes in `added` have a vote whatever was named, unless they are in `removed`.
        """
        working = frozenset(nodes) - self.excused(time_ns).keys()
        last = {node: voters for at_ns, node, voters in self._named if at_ns <= time_ns}
        if groups := self._timeline.groups:
            group = self._timeline.group
            if groups.guesses_voters(group) and not all(is_majority_of(voters, working) for voters in last.values()):
                return False
            return groups.have_quorum(group, working, self._nodes, time_ns)
        possible = [voters for node, voters in last.items() if node is None or node in working]
        if not possible and self.moves_votes:  # any three nodes may be the voters
            return len(self._nodes - working) <= (1 if len(self._nodes) >= MIN_VOTERS else 0)
        possible = possible or list(last.values()) or self._first_and_last or self._guessed_voters(time_ns)
        return all(is_majority_of(voters.union(added).difference(removed), working) for voters in possible)

    def may_be_majority(
        self,
        nodes: Collection[str],
        start_ns: int,
        end_ns: int,
        group: str | None = None,
        *,
        changing: Collection[str] = (),
    ) -> bool:
        """Return whether these nodes may have held a majority of the votes at some time of the closed interval.

        Of several groups, `group` counts, else that of the timeline, else any. With one group, each node in `changing`
        may or may not have had a vote.
        """
        if groups := self._timeline.groups:
            return groups.may_commit(group or self._timeline.group, nodes, start_ns, end_ns + NAMED_LATE_NS)
        last = {node: voters for at_ns, node, voters in self._named if at_ns <= start_ns}
        later = [voters for at_ns, _, voters in self._named if start_ns < at_ns <= end_ns + NAMED_LATE_NS]
        possible = [*last.values(), *later]
        if not possible and self.moves_votes:
            return 2 * len(nodes) > min(len(self._nodes), MIN_VOTERS)
        absent = self._not_joined(start_ns).difference(nodes)
        possible = possible or self._first_and_last or [voters - absent for voters in self._guessed_voters(start_ns)]
        with_vote = set(changing).intersection(nodes)
        return any(is_majority_of(voters.difference(changing) | with_vote, nodes) for voters in possible)

    @property
    def guesses_among_roles(self) -> bool:
        """Whether the nodes have several roles, and the run does not know which of them vote."""
        return len(self._roles) > 1 and not (self._timeline.groups or self._named or self._first_and_last)

    def _guessed_voters(self, time_ns: int) -> list[frozenset[str]]:
        """Return the sets of nodes that may be the voters, if no node names them: each role without its learners."""
        learners = {node: is_one for at_ns, node, is_one in self._learner_changes if at_ns <= time_ns}
        voting = frozenset(node for node in self._nodes if not learners.get(node))
        return [role & voting for role in self._roles if role & voting] or [self._nodes]

    @cached_property
    def _roles(self) -> list[frozenset[str]]:
        """The nodes of each role that may vote. If statuses show followers, nodes without a term or role do not.

        A role that is wholly outside Raft stays: its nodes may hold the data.
        """
        declared = JsonObject.of(next((line.value for line in self._timeline.lines("liveness")), None))
        roles = [frozenset(declared.child("roles").texts(name)) for name in declared.child("roles")]
        roles = roles or [self._nodes]
        statuses = self._timeline.statuses
        outside = set[str]()
        if any(status.role == "follower" for status in statuses):
            in_raft = {status.node for status in statuses if status.role in LETTERS or status.term is not None}
            outside = {status.node for status in statuses} - in_raft
        return [role - outside or role for role in roles if role]

    @cached_property
    def _learner_changes(self) -> list[tuple[int, str, bool]]:
        """From when on which node reported the role of a learner, or of a voter. Its first one holds from the start."""
        changes: list[tuple[int, str, bool]] = []
        last: dict[str, bool] = {}
        for status in self._timeline.statuses:
            is_one = is_learner(status.role)
            if (is_one or status.role in LETTERS) and last.get(status.node) != is_one:
                changes.append((status.time_ns if status.node in last else 0, status.node, is_one))
                last[status.node] = is_one
        return changes

    def _not_joined(self, time_ns: int) -> frozenset[str]:
        """Return the nodes that may not have joined by then: others had given a status with a term, and they had not.

        The first node of many systems is a cluster of its own until the others join it.
        """
        joined = {node for node, first_ns in self._first_terms_ns.items() if first_ns <= time_ns}
        return self._nodes - joined if self._first_terms_ns else frozenset()

    @cached_property
    def _first_terms_ns(self) -> dict[str, int]:
        return {status.node: status.time_ns for status in reversed(self._timeline.statuses) if status.term}

    @property
    def changes_ns(self) -> list[int]:
        """The times at which `is_majority` or `excused` may change, in order."""
        moves_ns = self._timeline.groups.changes_ns(self._timeline.group)
        moves_ns |= {at_ns for at_ns, _, _ in self._learner_changes if at_ns}
        return sorted(
            {*moves_ns, *(at_ns for at_ns, _, _ in self._named), *(excuse.since_ns for _, excuse in self._excuses)}
        )

    @cached_property
    def _named(self) -> list[tuple[int, str | None, frozenset[str]]]:
        """When which node named which voters; no node for the simulator's own record."""
        named: list[tuple[int, str | None, frozenset[str]]] = []
        for line in self._timeline.lines(VOTERS):
            named.append((line.time_ns, str(line.value.get("node")), frozenset(names(line.value.get("voters")))))
        for line in self._timeline.lines("members"):
            named.append((line.time_ns, None, frozenset(names(line.value.get("members")))))
        return [item for item in sorted(named, key=lambda item: item[0]) if self._are_ours(item[2])]

    @cached_property
    def _first_and_last(self) -> list[frozenset[str]]:
        """The voters of the start and of the end, for runs that were stored without `voters` lines."""
        lists: list[JsonObject] = []
        for line in self._timeline.lines(FINAL_MEMBERS)[-1:]:
            answers = JsonObject.of(line.value).child("answers")
            lists += [JsonObject.of(line.value).child("ordered"), *map(answers.child, answers)]
        return [voters for each in lists if self._are_ours(voters := frozenset(each.texts("voters")))]

    def _are_ours(self, voters: frozenset[str]) -> bool:
        """Return whether a list names nodes of this run: a node that is starting names none."""
        return bool(voters & self._nodes)
