"""The active faults of one cluster: they put nodes into states, and undo a state when no fault wants it any more.

Every hold is noted before anything is done, so that a change that failed half-way is undone, too.
"""

import threading
from collections.abc import Callable, Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial
from typing import Any

from capsize.cluster.agent.results import PowerCut
from capsize.cluster.groups import KnownGroups
from capsize.cluster.node import Node
from capsize.errors import in_words
from capsize.history.clock import Clock, MonotonicClock
from capsize.nemesis.cluster_admin import ClusterAdmin
from capsize.nemesis.state.holds import Holds, StateRules
from capsize.nemesis.state.links import Errors as Errors
from capsize.nemesis.state.links import Links
from capsize.nemesis.state.quorum import Quorum
from capsize.waiter import Waiter


def _nothing(active: ActiveFaults, node: Node) -> None:
    return


@dataclass(frozen=True, slots=True, kw_only=True)
class State(StateRules):
    """A state in which faults hold nodes. The module of these faults adds it to `STATES`."""

    do: Callable[[ActiveFaults, Node], object] = _nothing
    """Puts a node into the state, unless the fault does so itself."""
    undo: Callable[[ActiveFaults, Node], object] = _nothing
    """Runs when the last fault has released the node."""
    finish: Callable[[ActiveFaults], Errors] | None = None
    """Replaces `undo` at the end of a run."""


STATES: dict[str, State] = {}
"""The states of capsize's own faults; each module in `faults` adds those of its family."""

HEAL_FIRST = ("shut", "clock", "cpu", "memory", "damaged")
"""States that `heal_all` undoes before it opens links: peers must not hear a node whose files are still damaged."""


class ActiveFaults(Holds):
    """The nodes of one cluster and what faults do to them. `launch` starts a node's process."""

    def __init__(
        self,
        nodes: Sequence[Node],
        launch: Callable[[Node], object],
        admin: ClusterAdmin | None = None,
        waiter: Waiter | None = None,
    ) -> None:
        self.waiter = waiter or Waiter()
        """For the waits inside a fault. The end of the load does not cancel it: probes and heals must finish."""
        self._nodes = {node.name: node for node in nodes}
        self._states = dict(STATES)
        super().__init__(self.names, self._states)
        self._launch = launch
        self._admin = admin
        self._notes: dict[type, object] = {}
        self._starting = {name: threading.RLock() for name in self._nodes}
        self._without_power: set[str] = set()
        self.away = frozenset[str]()
        """The nodes in a long outage; see `set_away`."""
        self.links = Links(self._nodes, self.on_each)
        self.quorum = Quorum(self.names, self.links, self.impaired)
        self.clock: Clock = MonotonicClock()
        self.record: Callable[[str, Mapping[str, Any]], object] = lambda word, value: None
        """Writes a line into the history. The nemesis sets this and `clock` to those of its run."""
        self.skipping = threading.Lock()
        """Hold it while you skip time."""
        self.changing = {name: threading.Lock() for name in self._nodes}
        """For each node a lock: hold it while you combine what several faults want, and apply the result."""

    @property
    def names(self) -> tuple[str, ...]:
        """All nodes, in order."""
        return tuple(self._nodes)

    def node(self, name: str) -> Node:
        """Return the node called `name`."""
        return self._nodes[name]

    def notes[N](self, kind: type[N]) -> N:
        """Return this cluster's object of the class `kind`, in which a family of faults keeps its own notes."""
        with self._lock:
            notes = self._notes.setdefault(kind, kind())
        assert isinstance(notes, kind)
        return notes

    @property
    def asks(self) -> bool:
        """Whether there is an `admin`."""
        return self._admin is not None

    @property
    def admin(self) -> ClusterAdmin:
        """Sends requests of an operator to the system under test."""
        assert self._admin is not None, "a fault that asks the system needs an admin"
        return self._admin

    @property
    def groups(self) -> KnownGroups:
        """The cluster's Raft groups with their voters."""
        return KnownGroups(self.names) if self._admin is None else self._admin.groups

    @property
    def fewest_voters(self) -> int:
        """The size of the smallest group."""
        return min(map(len, self.groups.voter_sets()))

    def set_away(self, names: Iterable[str]) -> None:
        """Let faults and requests to the system leave out exactly these nodes, which are in a long outage."""
        self.away = frozenset(names)
        if self._admin is not None:
            self._admin.away = self.away

    def has_no_leader(self) -> bool:
        """Return whether the system reports that it has no leader. Then it cannot take back a removed member."""
        return self.asks and self.admin.has("status") and self.admin.leader()[0] is None

    def on_each(self, names: Iterable[str], action: Callable[[str], object]) -> Errors:
        """Run `action` on these nodes in parallel, wait for all, and return the errors."""
        targets = list(names)
        errors: Errors = {}

        def act(name: str) -> None:
            try:
                action(name)
            except Exception as error:  # the caller reports it; the other nodes go on
                errors[name] = in_words(error)

        if len(targets) == 1:  # faults probe one node every few milliseconds: no thread for that
            act(targets[0])
        elif targets:
            with ThreadPoolExecutor(max_workers=len(targets), thread_name_prefix="nemesis") as pool:
                list(pool.map(act, targets))
        return errors

    # -- states ------------------------------------------------------------------------------------------------
    def add_state(self, state_name: str, state: State) -> None:
        """Add a state that is not in `STATES`, or replace it."""
        with self._lock:
            self._states[state_name] = state

    def hold(self, state: str, fault: int, names: Iterable[str], do: Callable[[Node], object] | None = None) -> Errors:
        """Put these nodes into a state for `fault`; `do` replaces the state's own action.

        Raises Declined, and changes nothing, if another fault already holds what only one may hold.
        """
        targets, usual = list(names), self._states[state].do
        self._add(state, fault, targets)
        return self.on_each(targets, lambda name: do(self.node(name)) if do else usual(self, self.node(name)))

    def release(self, state: str, fault: int, names: Iterable[str]) -> Errors:
        """Release these nodes, and undo the state where no other fault wants it. After an error the hold remains."""
        free = self._begin_release(state, fault, names)
        shared = [name for name in free if self._states[state].gone and self._kept_down(name, state)]
        errors = self.on_each(free, partial(self._undo, state))
        # Two states may be undone at once, and each undo leaves the start to the other one: the last one starts.
        last = [name for name in shared if name not in errors and not self._leave_to_other(state, name)]
        errors |= self.on_each(last, lambda name: self._start_if_gone(self.node(name)))
        self._end_release(state, fault, free, errors)
        return errors

    def _start_if_gone(self, node: Node) -> None:
        if not node.process().alive:
            self.restart_unless_killed(node)

    def _undo(self, state: str, name: str) -> None:
        self._states[state].undo(self, self.node(name))

    def heal_all(self) -> Errors:
        """Undo everything that faults still hold: disks before processes, which need them to start."""
        with self._lock:
            held = {
                state_name: [name for name in self.names if self._holders(state_name, name)]
                for state_name in self._states
            }
            self._faults.clear()
        usual = [
            state_name
            for state_name, state in self._states.items()
            if state.finish is None and state_name not in HEAL_FIRST
        ]
        errors: Errors = {}
        for state_name in HEAL_FIRST:
            errors |= self.on_each(held.get(state_name, ()), partial(self._undo, state_name))
        errors |= self.links.heal_all()
        for state_name in sorted(usual, key=lambda state_name: not self._states[state_name].disk):
            errors |= self.on_each(held[state_name], partial(self._undo, state_name))
        for state in self._states.values():
            errors |= state.finish(self) if state.finish is not None else {}
        return errors

    # -- processes ---------------------------------------------------------------------------------------------
    def is_down(self, name: str) -> bool:
        """Return whether the process of `name` is gone because of a fault. A server may outlive a failing disk."""
        return self.is_stopped_by_fault(name) or (self.excused(name) and not self.node(name).process().alive)

    def start(self, node: Node) -> None:
        """Start the process of `node` unless a fault keeps it down."""
        if not self.held("down", node.name):
            self.restart_unless_killed(node)

    def restart_unless_killed(self, node: Node, but: int | None = None) -> None:
        """Restart `node`, and kill it if a fault wants it down by then: that fault may have found no process yet.

        The fault `but` does not count.
        """
        self.restart(node)
        if self.wanted("down", node.name, but):
            node.kill(wait_s=2.0)

    def restart(self, node: Node) -> None:
        """Start the process of `node` unless it runs, or has no power. The new process is not paused."""
        if self.held("paused", node.name) and not node.process().alive:
            with self._lock:
                self._holders("paused", node.name).clear()
        with self._starting[node.name]:
            if node.name not in self._without_power:
                self._launch(node)

    def power_off(self, node: Node, mode: str = "strict", seed: int = 0) -> PowerCut:
        """Cut the power of `node`, after a start that is in progress.

        No fault can start it until `power_on`. Without its disk, it would run with an empty directory, and the system
        would be blamed for the lost data.
        """
        with self._starting[node.name]:
            self._without_power.add(node.name)
        return node.disk.power_off(mode, seed)

    def power_on(self, node: Node) -> None:
        """Mount the disk of `node`, and start its process unless a fault keeps it down."""
        node.disk.mount()
        self._without_power.discard(node.name)
        self.start(node)

    def bounce(self, fault: int, names: Iterable[str]) -> Errors:
        """Start the nodes that only `fault` keeps down. The fault still holds them, and will kill them again."""
        free = [name for name in names if not self.held_by_others(name, fault)]
        return self.on_each(free, lambda name: self.restart_unless_killed(self.node(name), fault))

    def start_again(self, names: Iterable[str]) -> Errors:
        """Start the nodes that no fault keeps down."""
        free = [name for name in names if not self.excused(name)]
        return self.on_each(free, lambda name: self.start(self.node(name)))
