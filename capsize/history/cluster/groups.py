"""The Raft groups of a run over time: their voters, the groups that they need, and their keys.

A `groups` line has what changed in one node's answer, a `key-group` line where a key is from then on. Other lines that
are about one group name it in `group`. A run without these lines has one group, which is called None.
"""

from collections.abc import Collection
from typing import NamedTuple

from capsize.history.cluster.node_status import LETTERS, is_learner
from capsize.history.json_object import JsonObject
from capsize.history.operation import Value, freeze

GROUPS, KEY_GROUP = "groups", "key-group"
Voters = frozenset[str]


class Configuration(NamedTuple):
    """Each set of voters that a node names from `since_ns` on. They differ while a group moves."""

    since_ns: int
    voter_sets: frozenset[Voters]


class Groups:
    """A group that no node reports any more keeps its last voters: all its nodes may only be starting."""

    def __init__(self) -> None:
        self.configurations: dict[str, list[Configuration]] = {}
        self.needs: dict[str, set[str]] = {}
        """All that a node ever said a group needs."""
        self._claims: dict[str, dict[str, Voters]] = {}
        self._hosts: dict[str, set[str]] = {}
        self._voters: set[str] = set()
        self._has_named_voters: set[str] = set()
        self._learners: dict[str, set[str]] = {}
        self._voted: dict[str, set[str]] = {}
        """For each group, the nodes that have ever reported the role of a learner, and that of a voter."""
        self._dropped_ns: dict[tuple[str, str], list[int]] = {}
        self._places: dict[str, list[tuple[int, str | None]]] = {}

    def __bool__(self) -> bool:
        return bool(self.configurations)

    def add_answer(self, time_ns: int, value: JsonObject) -> None:
        """Take a `groups` line."""
        node, changes = value.text("node"), value.child(GROUPS)
        for name in changes:
            claims, hosts = self._claims.setdefault(name, {}), self._hosts.setdefault(name, set())
            if changes[name] is None:
                claims.pop(node, None)
                self._dropped_ns.setdefault((name, node), []).append(time_ns)
            else:
                claims[node] = frozenset(changes.child(name).texts("voters"))
                hosts.add(node)
                self._voters |= claims[node]
                self.needs.setdefault(name, set()).update(changes.child(name).texts("needs"))
            self._update(name, time_ns)

    def _update(self, name: str, time_ns: int) -> None:
        voter_sets = frozenset(filter(None, self._claims[name].values()))
        if voter_sets:
            if name not in self._has_named_voters:
                self.configurations[name] = []
            self._has_named_voters.add(name)
        elif name in self._has_named_voters:  # often only the leader names them, and there is none now
            return
        else:  # the nodes that report it vote, and did so before their first answer
            self.configurations[name] = [Configuration(0, frozenset({frozenset(self._hosts[name])}))]
            return
        configurations = self.configurations[name]
        if not configurations or configurations[-1].voter_sets != voter_sets:
            configurations.append(Configuration(time_ns, voter_sets))

    def add_status(self, value: JsonObject) -> None:
        """Take a `status` line."""
        if is_learner(value.text("role")):
            self._learners.setdefault(value.text("group"), set()).add(value.text("node"))
        elif value.text("role") in LETTERS:
            self._voted.setdefault(value.text("group"), set()).add(value.text("node"))

    def add_key(self, time_ns: int, value: JsonObject) -> None:
        """Take a `key-group` line."""
        self._places.setdefault(repr(freeze(value.get("key"))), []).append((time_ns, value.text("name") or None))

    # -- keys --------------------------------------------------------------------------------------------------------
    def places(self, key: Value) -> list[tuple[int, str | None]]:
        """Return from when on the key was in which group. The first answer also holds for the time before it."""
        places = self._places.get(repr(freeze(key)), [(0, None)])
        return [(0, places[0][1]), *places[1:]]

    def group_of(self, key: Value, time_ns: int) -> str | None:
        """Return the group that held the key at a time; None if that is unknown."""
        return [name for since_ns, name in self.places(key) if since_ns <= max(0, time_ns)][-1]

    def only_group_of(self, key: Value) -> str | None:
        """Return the group of a key that never moved. A move is noticed late, so its time proves nothing."""
        places = self.places(key)
        return places[0][1] if len(places) == 1 else None

    # -- voters ------------------------------------------------------------------------------------------------------
    def voter_sets(self, name: str, start_ns: int, end_ns: int) -> set[Voters]:
        """Return the voters that the group may have had in a closed interval; before it appeared, its first ones."""
        configurations = self.configurations.get(name, [])
        before = [each for each in configurations if each.since_ns <= start_ns][-1:] or configurations[:1]
        during = [each for each in configurations if start_ns < each.since_ns <= end_ns]
        learners = self._learners.get(name, set())
        without_vote = [learners - self._voted.get(name, set())]
        if name not in self._has_named_voters:  # then it is not known when a learner had a vote
            without_vote.append(learners)
        return {
            voters - left_out for each in (*before, *during) for voters in each.voter_sets for left_out in without_vote
        }

    def guesses_voters(self, group: str | None) -> bool:
        """Return whether no node has named the voters of this group, or of one that it needs."""
        return not self.required_by(group) <= self._has_named_voters

    def unknown_needs(self) -> list[str]:
        """Return the groups that another one needs, but that no node has reported."""
        return sorted(self.required_by(None) - self.configurations.keys())

    def required_by(self, group: str | None) -> set[str]:
        """Return the groups that must work if this one is to serve, with itself. A key of no known group needs all."""
        required, added = set[str](), set(self.configurations) if group is None else {group}
        while added:
            required |= added
            added = {other for name in added for other in self.needs.get(name, ())} - required
        return required

    def have_quorum(self, group: str | None, working: Voters, nodes: Voters, time_ns: int) -> bool:
        """Return whether the working nodes certainly are a majority of this group, and of each that it needs."""
        if group is None and nodes.difference(working, *self._hosts.values(), self._voters):
            return False  # a node outside Raft is missing, and it may hold the key
        for name in self.required_by(group):
            # Any single node may be the only voter of a group that was never reported.
            voter_sets = self.voter_sets(name, time_ns, time_ns) or {frozenset({node}) for node in nodes}
            if not all(is_majority_of(voters, working) for voters in voter_sets):
                return False
        return True

    def may_commit(self, group: str | None, nodes: Collection[str], start_ns: int, end_ns: int) -> bool:
        """Return whether the nodes may have been a majority of this group; of any, if the group is unknown."""
        names = [group] if group in self.configurations else list(self.configurations)
        voter_sets = (voters for name in names for voters in self.voter_sets(str(name), start_ns, end_ns))
        return any(is_majority_of(voters, nodes) for voters in voter_sets)

    def changes_ns(self, group: str | None) -> set[int]:
        """Return the times at which `have_quorum` may change."""
        return {each.since_ns for name in self.required_by(group) for each in self.configurations.get(name, [])[1:]}

    def was_removed(self, group: str, node: str, start_ns: int, end_ns: int) -> bool:
        """Return whether the node was a voter, and also none, by the answers in a closed interval."""
        return len({node in voters for voters in self.voter_sets(group, start_ns, end_ns)}) > 1

    def was_dropped(self, group: str, node: str, start_ns: int, end_ns: int) -> bool:
        """Return whether the node stopped reporting the group in a closed interval."""
        return any(start_ns <= time_ns <= end_ns for time_ns in self._dropped_ns.get((group, node), ()))


def is_majority_of(voters: Voters, nodes: Collection[str]) -> bool:
    """Return whether more than half of the voters are among the nodes."""
    return 2 * len(voters.intersection(nodes)) > len(voters)
